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
];

/// Why a whole program is left out.
pub(super) fn program(name: &str) -> Option<&'static str> {
    PROGRAMS.iter().find(|(start, _)| name.starts_with(start)).map(|(_, reason)| *reason)
}

/// The filters for the tests of a program that are left out.
pub(super) fn tests(program: &str) -> impl Iterator<Item = &'static str> {
    TESTS.iter().filter(move |it| it.0 == program).map(|it| it.1)
}
