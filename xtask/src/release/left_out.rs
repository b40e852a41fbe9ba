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

/// A test program, a part of the names of tests, and the reason.
const TESTS: &[(&str, &str, &str)] = &[
    ("rs2p-scenarios/scenarios", "byzantine::", SEEDS),
    ("rs2p-scenarios/scenarios", "chaos::", SEEDS),
    ("rs2p-scenarios/scenarios", "scenarios::", SEEDS),
    (
        "rs2p-cli/cli",
        "tokens_follow_their_file_and_a_read_only_one_changes_nothing",
        "it expects a wrong result: a token that works although its file no longer lists it",
    ),
    (
        "rs2p-chord/chord",
        "with_availability_both_sides_write_and_the_higher_version_wins",
        "it expects a wrong result: an earlier write that beats a later one",
    ),
    (
        "rs2p-chord/chord",
        "a_key_that_was_deleted_after_a_forced_claim_stays_deleted_however_late",
        "it expects the purge of tombstones without which deleted keys return",
    ),
    (
        "rs2p-chord/chord",
        "every_message_on_the_page_is_one_that_a_node_sends",
        "its page shows records without the stamp, an additional field that the release ignores",
    ),
    (
        "rs2p-cli/cli",
        "a_changed_file_ends_its_share_and_fails_the_fetch",
        "it expects a wrong result: one changed file that keeps all others of its folder from arriving",
    ),
    (
        "rs2p-cli/cli",
        "the_server_has_exactly_the_methods_and_statuses_of_its_document",
        "it demands a request for each route of today's document, also for added ones",
    ),
    (
        "rs2p-cli/cli",
        "a_mistake_gets_its_remedy_and_never_shows_the_token",
        "it expects the refusal of commands that now work by URL",
    ),
    (
        "rs2p-chord/chord",
        "random_steps_break_nothing_and_reach_claims_transfers_and_limits",
        "its sum of bytes lacks withheld records, which its random steps now cause",
    ),
    (
        "rs2p-sync/sync",
        "replicas_agree_after_a_wrong_clock_has_dropped_the_only_copy_of_a_value",
        "it expects a wrong result: a replaced value that returns",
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
