//! The tests of the release that do not run against today's code, and why.
//!
//! Unit tests and doc tests are part of the release's sources, and cannot be compiled without them. Ignored tests need
//! legacy peers, root or minutes, and today's suite has them.

/// The beginning of the names of test programs, and the reason.
const PROGRAMS: &[(&str, &str)] = &[
    ("rs2p-nat/", "`cargo test` does not build that crate"),
    (
        "rs2p/interop",
        "it needs running legacy peers, and `cargo xtask test` runs today's copy with them",
    ),
    ("rs2p-cli/deploy", "it checks the release's own files in deploy/, which name its version"),
    ("rs2p-scenarios/byzantine", SEEDS),
    ("rs2p-scenarios/chaos", SEEDS),
    ("rs2p-scenarios/scenarios", SEEDS),
];

const SEEDS: &str = "it runs the scenarios of today's crate with seeds that suited the release's; \
    `cargo xtask test` runs them with today's";

/// A test program, a part of the names of tests, and the reason.
const TESTS: &[(&str, &str, &str)] = &[
    (
        "rs2p-cli/cli",
        "_opens_with_its_id_and_all_data",
        "the values of other nodes in its samples of kad have expired, so it fails with the release, too",
    ),
    (
        "rs2p-chord/chord",
        "an_expired_value_does_not_return_with_an_owner_whose_clock_is_behind",
        "it expects that one wrong clock of four deletes a value",
    ),
    (
        "rs2p-chord/chord",
        "a_full_replica_stops_new_keys_until_deletions_make_room",
        "it expects that one full replica of three refuses new keys",
    ),
    (
        "rs2p-chord/chord",
        "an_owner_fills_a_replica_to_twice_its_limit_at_most",
        "it expects that tombstones fill a node",
    ),
    (
        "rs2p-chord/chord",
        "random_steps_break_nothing_and_reach_claims_transfers_and_limits",
        "it counts tombstones towards the limits",
    ),
    (
        "rs2p-cli/cli",
        "a_store_of_a_later_format_is_refused_and_left_unchanged",
        "its later format of a ring is today's",
    ),
    (
        "rs2p-cli/cli",
        "the_tables_of_the_manual_have_the_metrics_of_each_kind_of_node",
        "it allows no metric that the release's manual lacks",
    ),
    (
        "rs2p-cli/cli",
        "neither_watches_nor_idle_strangers_keep_probes_out",
        "it expects that a watch takes the place of a request",
    ),
    (
        "rs2p-cli/cli",
        "the_server_has_exactly_the_methods_and_statuses_of_its_document",
        "it expects that a watch takes the place of a request, and allows no new route",
    ),
    (
        "rs2p-cli/cli",
        "a_mistake_gets_its_remedy_and_never_shows_the_token",
        "it expects that `backup` and `export` fail by URL",
    ),
    (
        "rs2p-store/opening",
        "a_file_of_a_later_format_is_left_as_it_is",
        "its later format of a file is today's",
    ),
    (
        "rs2p-store/opening",
        "a_file_of_each_format_opens_whole",
        "it expects that a migration ends with the release's format; today's copy has its samples",
    ),
    (
        "rs2p-chord/chord",
        "an_incomplete_write_does_not_replace_an_earlier_one_that_was_reported",
        "its second owner writes without a group, which no node does; a read writes only if a group is in doubt",
    ),
    (
        "rs2p-simnet/engine",
        "every_kind_of_fault_is_tested_here",
        "it allows no kind of fault that the release lacks",
    ),
];

/// Why a whole program is left out.
pub(super) fn program(name: &str) -> Option<&'static str> {
    PROGRAMS.iter().find(|(start, _)| name.starts_with(start)).map(|(_, reason)| *reason)
}

/// The filters for the tests of a program that are left out.
pub(super) fn tests(program: &str) -> impl Iterator<Item = &'static str> {
    TESTS.iter().filter(move |it| it.0 == program).map(|it| it.1)
}
