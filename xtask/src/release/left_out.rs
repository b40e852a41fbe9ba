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
const REVISIONS: &str = "their scripted peers announce the capabilities of 0.1.0, which a ring \
    refuses; today's copies announce those of 0.1.3";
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
    (
        "rs2p-cli/cli",
        &[
            "control::reach::a_node_without_heartbeats",
            "lock::protocol::a_grant_that_arrives_after",
            "lock::protocol::a_late_grant_is_a_conflict",
            "lock::protocol::a_node_of_an_earlier_release",
            "lock::protocol::a_waiter_that_is_terminated",
            "members::a_lock_and_a_kept_key_",
            "members::a_read_is_repeated_on_another_member",
            "members::only_a_write_that_reached",
            "url::an_endless_answer_is_refused",
        ],
        "their scripted nodes are older than 0.1.3, without heartbeats, calls or WebSocket; today's copies script later ones",
    ),
    (
        "rs2p-chord/chord",
        &[
            "chord::durability::calls_to_leave_and_to_join_that_cross_all_end",
            "chord::locks::an_owner_of_an_earlier_release_gets_a_read_and_a_step_with_the",
            "chord::majorities::a_handover_waits_until_its_promise_is_saved",
            "chord::mirrors::a_refused_offer_is_repeated_although_an_earlier_one_is",
            "chord::mirrors::an_owner_accepts_a_mirror_without_a_round",
            "chord::mirrors::mirrors_that_were_full_catch_up_and_cost_little_until_then",
            "chord::mirrors::the_owner_of_a_lost_range_waits_longer_for_silent_mirrors",
            "chord::outages::a_claim_whose_future_replica_withdraws_begins_again",
            "chord::outages::a_voter_rejects_a_proposal_whose_epoch_it_has_not_granted",
            "chord::outages::an_heir_serves_its_own_range_while_a_voter_of_the_inherited",
            "chord::outages::an_owner_serves_the_part_of_a_member_that_only_others_reach",
            "chord::partitions::an_owner_shows_no_range_of_which_a_replica_has_promised_a",
            "chord::placement::the_number_of_replicas_changes_only_through_a_member",
            "chord::renewals::a_late_copy_of_a_renewal_changes_no_later_value",
            "chord::renewals::an_owner_of_an_earlier_release_renews_a_known_value_by",
            "chord::sickness::a_voter_asks_a_member_within_a_claimed_range_whether_it",
            "legacy::keys::keys_are_announced_only_while_the_network_has_legacy_peers",
            "legacy::limits::adoptions_cause_a_limited_number_of_dials",
            "legacy::member::mirrors_that_still_had_a_tombstone_confirm_a_write_to_a_home",
        ],
        REVISIONS,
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
    (
        "rs2p-cli/cli",
        "a_page_needs_a_listed_origin",
        "a page cannot tell its refusal from an outage",
    ),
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
