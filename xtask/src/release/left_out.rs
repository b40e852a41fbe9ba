//! The tests of the release that do not run against today's code, and why.
//!
//! The guard keeps the tests that use public items, flags and routes. Unit tests and doc tests are part of the release's
//! sources, and cannot be compiled without them. Ignored tests need legacy peers, root or minutes, and today's suite has them.

/// The beginning of the names of test programs, and the reason.
const PROGRAMS: &[(&str, &str)] = &[
    ("rs2p-nat/", "`cargo test` does not build that crate"),
    (
        "rs2p/interop",
        "it needs running legacy peers, and `cargo xtask interop` runs today's copy with them",
    ),
    ("rs2p-cli/deploy", "it checks the release's own files in deploy/, which name its version"),
];

const INTERNAL: &str = "they script or list messages between rs2p nodes, which no application sees; \
    the upgrades check that both versions understand each other";
const HISTORIES: &str = "their scripted peers announce the histories of maps, or they inspect or edit \
    stored bytes; today's copies announce entries";
const SEEDS: &str = "they run the scenarios of today's crate with seeds that suited the release's; \
    `cargo xtask test` runs them with today's";

/// A test program, its modules that are left out, and the reason.
const MODULES: &[(&str, &[&str], &str)] = &[
    (
        "rs2p-chord/chord",
        &[
            "chord::floors::",
            "chord::hostile::",
            "chord::increments::",
            "chord::leases::",
            "chord::limits::",
            "chord::repeats::",
            "chord::rounds::",
            "chord::signed::",
            "page::",
        ],
        INTERNAL,
    ),
    ("rs2p-files/files", &["protocol::access::"], INTERNAL),
    ("rs2p-mesh/mesh", &["mesh::liars::", "mesh::notices::"], INTERNAL),
    ("rs2p-sync/sync", &["page::", "sync::nonsense::", "sync::writes::"], INTERNAL),
    (
        "rs2p-sync/sync",
        &[
            "sync::conflicts::",
            "sync::deltas::a_map_with_a_merged_delta_loses",
            "sync::deltas::a_node_that_restarts_with_a_part_of_a_merge",
            "sync::maps::a_delta_brings_back_no_entry",
            "sync::maps::a_delta_to_a_large_map_saves_only_itself",
            "sync::maps::a_map_that_an_older_release_has_changed",
            "sync::maps::removed_entries_do_not_add_up",
            "sync::whole_updates::a_file_with_a_part_of_the_first_fetch",
            "sync::whole_updates::a_peer_that_never_completes_its_answer",
            "sync::wrong_clocks::a_delta_that_is_dated_ahead",
        ],
        HISTORIES,
    ),
    ("rs2p-scenarios/scenarios", &["byzantine::", "chaos::", "scenarios::"], SEEDS),
];

/// A test program, a part of the name of a test, and the result of the release that is corrected on purpose.
const CORRECTED: &[(&str, &str, &str)] = &[
    ("rs2p-base/base", "a_foreign_page_is_refused", "the library names a flag of the program"),
    ("rs2p-sync/sync", "is_waited_for_for_five_seconds", "a timeout means \"caught up\""),
    ("rs2p-mesh/mesh", "an_inbox_that_nobody_reads_holds_up_nobody", BY_BYTES),
    ("rs2p-mesh/mesh", "an_unread_subscription_is_bounded", BY_BYTES),
    ("rs2p-mesh/mesh", "broadcasts_that_expire_in_a_queue_are_missed", BY_DATE),
    ("rs2p-mesh/mesh", "a_loss_that_is_too_old_to_fetch_reaches", BY_DATE),
    ("rs2p-mesh/mesh", "a_broadcast_in_the_other_direction_hides_no_loss", BY_DATE),
    ("rs2p-mesh/mesh", "the_broadcasts_of_a_peer_whose_clock_is_behind", BY_DATE),
    ("rs2p-mesh/mesh", "a_slow_queue_is_not_mistaken_for_a_clock", BY_DATE),
    ("rs2p-mesh/mesh", "a_newcomer_expects_nothing_earlier_but_shows", BY_DATE),
    ("rs2p-bytestag/bytestag", "a_flood_of_authors_hides_no_author", "a list refuses the newest"),
    ("rs2p-cli/cli", "a_key_that_others_can_access_is_used", SHORT_ID),
    ("rs2p-cli/cli", "an_id_that_no_local_node_knows", SHORT_ID),
    ("rs2p-cli/cli", "manual::ring_on_three_machines", SELF_CREATED),
    ("rs2p-cli/cli", "the_folder_has_the_shipped_files", SELF_CREATED),
    ("rs2p-sync/sync", "a_peer_that_sends_nothing_is_waited_for", "silence counts as caught up"),
    ("rs2p-sync/sync", "a_new_expiry_loses_against_a_delta", "an earlier delta cancels an expiry"),
    ("rs2p-sync/sync", "a_write_in_a_backup_does_not_beat_its_deletion", TERM_AHEAD),
];

const BY_BYTES: &str = "a queue drops messages beyond 1,024 although they fit its bytes";
const BY_DATE: &str = "a broadcast is lost for its date although a peer has it";
const TERM_AHEAD: &str =
    "with leases, a redated write stays up to an hour ahead, and beats later writes for as long";
const SHORT_ID: &str = "`network revoke` lists the beginning of an id, which excludes no node";
const SELF_CREATED: &str = "the members of `network ring` create a ring without `rs2p init`";

/// Why a whole program is left out.
pub(super) fn program(name: &str) -> Option<&'static str> {
    PROGRAMS.iter().find(|(start, _)| name.starts_with(start)).map(|(_, reason)| *reason)
}

/// The filters for the tests of a program that are left out.
pub(super) fn tests(program: &str) -> impl Iterator<Item = &'static str> {
    let modules = MODULES.iter().filter(move |(name, ..)| *name == program);
    let corrected = CORRECTED.iter().filter(move |(name, ..)| *name == program);
    let modules = modules.flat_map(|(_, modules, _)| modules.iter().copied());
    modules.chain(corrected.map(|(_, test, _)| *test))
}
