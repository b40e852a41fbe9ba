//! The tests of the release that do not run against today's code, and why.
//!
//! Unit tests and doc tests are part of the release's sources, and cannot be compiled without them. Ignored tests need
//! legacy peers, root or minutes, and today's suite has them.

/// The beginning of the names of test programs, and the reason.
const PROGRAMS: &[(&str, &str)] = &[
    ("rs2p-nat/", "`cargo test` does not build that crate"),
    (
        "rs2p/interop",
        "it needs running legacy peers, and `cargo xtask interop` runs today's copy with them",
    ),
    ("rs2p-cli/deploy", "it checks the release's own files in deploy/, which name its version"),
];

const SEEDS: &str = "it runs the scenarios of today's crate with seeds that suited the release's; \
    `cargo xtask test` runs them with today's";

const REPAIRED: &str = "it expects a broadcast to be lost or late that a node now fetches";
const COUNTED: &str = "it expects a loss to go unreported, or to be counted too low";
const FLOOD: &str = "it depends on the flood's notices or paths, which no application sees";
const NUMBER: &str = "it counts the bytes behind a broadcast's payload, which now has a number";
const AT_ONCE: &str = "it expects an absent member's records to be copied before `replace_after`";
const RARE: &str =
    "it demands the speed of a rule for several faults at once, which the ring no longer has";
const TERMS: &str =
    "it has terms that tick once an hour, with which an earlier write beat a later one";

/// A test program, a part of the names of tests, and the reason.
const TESTS: &[(&str, &str, &str)] = &[
    ("rs2p-mesh/mesh", "a_slow_reader_and_the_node_behind_it_count", REPAIRED),
    ("rs2p-mesh/mesh", "a_reader_that_was_disconnected_learns", REPAIRED),
    ("rs2p-mesh/mesh", "a_broadcast_into_a_dead_link_is_missed", REPAIRED),
    ("rs2p-mesh/mesh", "a_link_that_gives_way_delivers", REPAIRED),
    ("rs2p-mesh/mesh", "a_peer_whose_clock_is_behind_causes_no_report", COUNTED),
    ("rs2p-mesh/mesh", "a_loss_that_is_too_old_to_list", COUNTED),
    ("rs2p-mesh/mesh", "a_broadcast_in_the_other_direction_hides", COUNTED),
    ("rs2p-mesh/mesh", "what_another_peer_has_delivered", FLOOD),
    ("rs2p-mesh/mesh", "lists_of_missed_broadcasts_count", FLOOD),
    ("rs2p-mesh/mesh", "two_equal_broadcasts_within_a_second", NUMBER),
    ("rs2p-mesh/mesh", "the_size_of_a_broadcast_includes", NUMBER),
    ("rs2p-chord/chord", "a_restarted_owner_that_has_waited_for_a_dial", RARE),
    ("rs2p-chord/chord", "a_member_without_a_lease_asks_a_withdrawn", RARE),
    ("rs2p-chord/chord", "a_claim_whose_future_replica_withdraws", RARE),
    ("rs2p-chord/chord", "an_heir_serves_a_new_lease_for_the_waiting", RARE),
    ("rs2p-sync/sync", "page::every_message", TERMS),
    ("rs2p-sync/sync", "each_write_carries_its_term", TERMS),
    ("rs2p-sync/sync", "a_later_write_counts_if_the_earlier", TERMS),
    ("rs2p-sync/sync", "a_renewal_does_not_bring_back_what", TERMS),
    ("rs2p-sync/sync", "a_date_in_the_future_gets_no_delta", TERMS),
    ("rs2p-sync/sync", "an_author_whose_copy_has_expired", TERMS),
    ("rs2p-sync/sync", "a_deleted_value_does_not_replace_that", TERMS),
    (
        "rs2p-bytestag/bytestag",
        "a_disk_that_never_answers",
        "it expects values to be read for a peer that has no room for them",
    ),
    (
        "rs2p/facade",
        "increments_that_time_out_in_their_queue",
        "it expects increments to time out that now share a request, and succeed",
    ),
    (
        "rs2p-cli/cli",
        "the_server_has_exactly_the_methods",
        "it has to cause each status of today's document, which also has PATCH",
    ),
    ("rs2p-chord/chord", "with_consistency_an_outdated_copy_is_dropped", AT_ONCE),
    ("rs2p-chord/chord", "a_takeover_neither_lists_nor_copies_the_range", AT_ONCE),
    (
        "rs2p-chord/chord",
        "page::every_message",
        "it expects a key's fifth writer to ask for a counter, which no application sees",
    ),
    (
        "rs2p-cli/cli",
        "every_limit_has_a_counter",
        "it expects no limits but those in the release's source",
    ),
    ("rs2p-scenarios/scenarios", "byzantine::", SEEDS),
    ("rs2p-scenarios/scenarios", "chaos::", SEEDS),
    ("rs2p-scenarios/scenarios", "scenarios::", SEEDS),
];

/// Why a whole program is left out.
pub(super) fn program(name: &str) -> Option<&'static str> {
    PROGRAMS.iter().find(|(start, _)| name.starts_with(start)).map(|(_, reason)| *reason)
}

/// The filters for the tests of a program that are left out.
pub(super) fn tests(program: &str) -> impl Iterator<Item = &'static str> {
    TESTS.iter().filter(move |it| it.0 == program).map(|it| it.1)
}
