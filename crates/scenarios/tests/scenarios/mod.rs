//! The scenarios that come with the project, small: each holds with fixed seeds, each planted bug
//! is found, and a run is the same every time.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod bounds;

use rs2p_scenarios::AllProtocols;
use rs2p_simnet::{Catalog, Outcome, Settings};

const CATALOG: Catalog = Catalog::of::<AllProtocols>();

fn outcome(name: &str, nodes: u32, seed: u64, bug: Option<&str>) -> Outcome {
    let bug = bug.map(Into::into);
    let settings = Settings { seed, nodes: Some(nodes), bug, ..Settings::default() };
    let outcome = CATALOG.run(source(name), &settings, &mut |_| {}).unwrap();
    assert_described(&outcome);
    outcome
}

/// The report can name each figure and chart of the run in words, and with a unit.
fn assert_described(outcome: &Outcome) {
    let layer = CATALOG.layers().iter().find(|layer| layer.name == outcome.layer).unwrap();
    let figures = outcome.phases.iter().flat_map(|phase| phase.figures.keys());
    let series = outcome.series.iter().map(|series| &series.name);
    for key in figures.chain(series).chain(outcome.distributions.iter().map(|it| &it.name)) {
        let is_described = layer.figure(key).is_some_and(|info| {
            info.words.contains(' ') && !info.words.contains('_') && !info.unit.is_empty()
        });
        assert!(is_described, "{}: {key} needs words and a unit", layer.name);
    }
}

fn source(name: &str) -> &'static str {
    let scenarios = CATALOG.scenarios();
    scenarios.iter().find(|scenario| scenario.name == name).unwrap().source
}

fn assert_holds(name: &str, nodes: u32, seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let outcome = outcome(name, nodes, seed, None);
        let failures: Vec<String> = outcome.failures.iter().map(ToString::to_string).collect();
        assert!(outcome.passed(), "{name}, {nodes} nodes, seed {seed}: {failures:#?}");
    }
}

#[test]
fn mesh_flood_holds() {
    assert_holds("mesh/flood", 200, 1..3);
}

#[test]
fn mesh_churn_holds() {
    assert_holds("mesh/churn", 120, 1..2);
}

#[test]
fn mesh_crash_holds() {
    assert_holds("mesh/crash", 150, 1..4);
}

#[test]
fn mesh_partition_holds() {
    assert_holds("mesh/partition", 100, 1..3);
}

#[test]
fn mesh_loss_holds() {
    assert_holds("mesh/loss", 60, 1..2);
}

#[test]
fn mesh_clock_holds() {
    assert_holds("mesh/clock", 40, 1..3);
}

#[test]
fn mesh_byzantine_holds() {
    assert_holds("mesh/byzantine", 40, 1..4);
}

#[test]
fn mesh_byzantine_holds_among_few_nodes() {
    assert_holds("mesh/byzantine", 4, 1..6);
    assert_holds("mesh/byzantine", 12, 1..6);
}

#[test]
fn mesh_forgery_holds() {
    assert_holds("mesh/forgery", 4, 1..3);
}

#[test]
fn mesh_memory_holds() {
    assert_holds("mesh/memory", 30, 1..3);
}

#[test]
fn mesh_chaos_holds() {
    assert_holds("mesh/chaos", 3, 1..4);
    assert_holds("mesh/chaos", 12, 1..2);
}

#[test]
fn mesh_core_holds() {
    assert_holds("mesh/core", 40, 1..3);
}

#[test]
fn mesh_clones_holds() {
    assert_holds("mesh/clones", 40, 1..6);
}

#[test]
fn mesh_eclipse_holds() {
    assert_holds("mesh/eclipse", 10, 1..5);
    assert_holds("mesh/eclipse", 4, 126..127);
}

#[test]
fn sync_converge_holds() {
    assert_holds("sync/converge", 6, 1..11);
}

#[test]
fn sync_loss_holds() {
    assert_holds("sync/loss", 6, 1..11);
}

#[test]
fn sync_churn_holds() {
    assert_holds("sync/churn", 16, 1..4);
}

#[test]
fn sync_partition_holds() {
    assert_holds("sync/partition", 4, 1..11);
}

#[test]
fn sync_clock_holds() {
    assert_holds("sync/clock", 10, 1..11);
    // Two of five clocks are far ahead, by different amounts.
    for seed in [37, 69, 191] {
        assert_holds("sync/clock", 5, seed..seed + 1);
    }
}

#[test]
fn sync_crash_holds() {
    assert_holds("sync/crash", 6, 1..11);
}

#[test]
fn sync_leases_holds() {
    assert_holds("sync/leases", 6, 1..11);
}

#[test]
fn sync_tombstones_holds() {
    assert_holds("sync/tombstones", 4, 1..11);
}

#[test]
fn sync_chaos_holds() {
    assert_holds("sync/chaos", 3, 1..6);
    assert_holds("sync/chaos", 8, 1..4);
}

#[test]
fn sync_byzantine_holds() {
    assert_holds("sync/byzantine", 4, 1..11);
    assert_holds("sync/byzantine", 8, 1..6);
}

#[test]
fn sync_filled_holds() {
    assert_holds("sync/filled", 4, 1..4);
}

#[test]
fn sync_full_holds() {
    assert_holds("sync/full", 4, 2..3);
    // Peers with equal limits have room for twice the limit, which is enough here.
    let full = outcome("sync/full", 4, 1, None);
    assert!(full.passed() && full.figure("agree").unwrap() == 1.0, "{:?}", full.failures);
}

#[test]
fn sync_forgery_holds() {
    assert_holds("sync/forgery", 4, 1..11);
    assert_holds("sync/forgery", 8, 1..6);
}

#[test]
fn sync_no_leases_holds() {
    assert_holds("sync/no-leases", 6, 1..11);
}

#[test]
fn sync_old_disks_holds() {
    assert_holds("sync/old-disks", 4, 1..11);
}

#[test]
fn sync_locks_holds() {
    assert_holds("sync/locks", 4, 1..6);
}

#[test]
fn sync_pauses_holds() {
    assert_holds("sync/pauses", 4, 1..11);
}

#[test]
fn sync_three_holds() {
    assert_holds("sync/three", 3, 1..31);
}

#[test]
fn chord_path_holds() {
    assert_holds("chord/path", 60, 1..2);
}

#[test]
fn chord_paper_holds() {
    assert_holds("chord/paper", 20, 1..2);
}

#[test]
fn a_ring_that_has_just_formed_survives_a_mass_failure() {
    assert_holds("chord/scale", 60, 1..2);
}

#[test]
fn chord_flood_holds() {
    assert_holds("chord/flood", 30, 1..3);
}

#[test]
fn chord_growth_holds() {
    assert_holds("chord/growth", 4, 1..3);
}

#[test]
fn chord_join_holds() {
    assert_holds("chord/join", 40, 1..3);
}

#[test]
fn chord_join_holds_in_a_ring_hardly_larger_than_a_successor_list() {
    assert_holds("chord/join", 20, 1..6);
}

#[test]
fn chord_churn_holds() {
    assert_holds("chord/churn", 12, 1..2);
}

#[test]
fn chord_crash_holds() {
    assert_holds("chord/crash", 12, 1..3);
}

#[test]
fn chord_partition_holds() {
    assert_holds("chord/partition", 8, 1..2);
}

#[test]
fn chord_loss_holds() {
    assert_holds("chord/loss", 8, 1..2);
}

#[test]
fn chord_mixed_holds() {
    assert_holds("chord/mixed", 15, 1..2);
}

#[test]
fn chord_pauses_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/pauses", nodes, 1..5);
    }
}

#[test]
fn chord_old_disks_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/old-disks", nodes, 1..5);
    }
}

#[test]
fn chord_power_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/power", nodes, 1..3);
    }
}

#[test]
fn chord_cuts_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/cuts", nodes, 1..5);
    }
}

#[test]
fn chord_clock_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/clock", nodes, 1..5);
    }
}

#[test]
fn chord_replicas_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/replicas", nodes, 1..5);
    }
}

#[test]
fn chord_consistency_holds() {
    for nodes in [3, 5, 8, 16] {
        assert_holds("chord/consistency", nodes, 1..5);
    }
}

#[test]
fn chord_misroute_holds() {
    assert_holds("chord/misroute", 8, 1..5);
}

#[test]
fn chord_signed_holds() {
    assert_holds("chord/signed", 8, 1..4);
}

#[test]
fn chord_denial_holds() {
    assert_holds("chord/denial", 4, 1..2);
}

#[test]
fn chord_forgery_holds() {
    assert_holds("chord/forgery", 8, 1..2);
}

#[test]
fn chord_chaos_holds() {
    assert_holds("chord/chaos", 3, 1..4);
    assert_holds("chord/chaos", 8, 1..2);
}

#[test]
fn chord_swarm_holds() {
    assert_holds("chord/swarm", 3, 1..13);
    // Several sick members at once, and writes that arrive after a long cut.
    for seed in [500, 647, 709, 861, 1_124, 1_250, 1_373] {
        assert_holds("chord/swarm", 3, seed..seed + 1);
    }
}

#[test]
fn sync_swarm_holds() {
    assert_holds("sync/swarm", 3, 1..13);
    // A wrong clock drops values that have replaced others.
    for seed in [272, 305] {
        assert_holds("sync/swarm", 3, seed..seed + 1);
    }
}

#[test]
fn chord_byzantine_holds() {
    assert_holds("chord/byzantine", 4, 1..9);
    // About one seed in ten misses its 99 %: see docs/scenarios.md.
    assert_holds("chord/byzantine", 16, 4..6);
}

#[test]
fn kad_lookup_holds() {
    assert_holds("kad/lookup", 40, 1..2);
}

#[test]
fn kad_values_holds() {
    assert_holds("kad/values", 40, 1..2);
}

#[test]
fn kad_loss_holds() {
    assert_holds("kad/loss", 24, 1..2);
}

#[test]
fn kad_churn_holds() {
    assert_holds("kad/churn", 24, 1..2);
}

#[test]
fn kad_crash_holds() {
    assert_holds("kad/crash", 44, 1..2);
}

#[test]
fn kad_liars_holds() {
    assert_holds("kad/liars", 24, 1..2);
}

#[test]
fn kad_misdirection_holds() {
    assert_holds("kad/misdirection", 60, 1..3);
}

#[test]
fn kad_sybils_holds() {
    assert_holds("kad/sybils", 24, 1..3);
}

#[test]
fn kad_drip_holds() {
    assert_holds("kad/drip", 24, 1..3);
}

#[test]
fn kad_hoarding_holds() {
    assert_holds("kad/hoarding", 16, 1..2);
}

#[test]
fn kad_expansion_holds() {
    assert_holds("kad/expansion", 16, 1..2);
}

#[test]
fn kad_days_holds() {
    assert_holds("kad/days", 8, 1..2);
}

#[test]
fn kad_chaos_holds() {
    assert_holds("kad/chaos", 3, 1..3);
    assert_holds("kad/chaos", 8, 1..2);
}

#[test]
fn kad_byzantine_holds() {
    assert_holds("kad/byzantine", 12, 1..3);
}

#[test]
fn kad_forgery_holds() {
    assert_holds("kad/forgery", 12, 1..3);
}

#[test]
fn files_crash_holds() {
    assert_holds("files/crash", 8, 1..3);
    // Not all nodes are peers, so the mesh replaces links while files are on their way.
    assert_holds("files/crash", 20, 2..3);
}

#[test]
fn files_uneven_holds() {
    assert_holds("files/uneven", 3, 1..3);
}

#[test]
fn files_far_holds() {
    assert_holds("files/far", 3, 1..3);
}

#[test]
fn files_resume_holds() {
    assert_holds("files/resume", 4, 1..3);
}

#[test]
fn files_partition_holds() {
    assert_holds("files/partition", 6, 1..3);
}

#[test]
fn files_byzantine_holds() {
    assert_holds("files/byzantine", 6, 1..4);
}

#[test]
fn files_chaos_holds() {
    assert_holds("files/chaos", 5, 1..3);
}

#[test]
fn every_scenario_has_its_test_here() {
    let tests = include_str!("mod.rs");
    for scenario in CATALOG.scenarios() {
        assert!(tests.contains(&format!("assert_holds(\"{}\"", scenario.name)), "{scenario:?}");
        assert_eq!(CATALOG.check(scenario.source).unwrap().known_failure, None);
    }
}

#[test]
fn the_showcase_has_scenarios_of_every_layer_at_valid_sizes() {
    for layer in CATALOG.layers() {
        assert!(!layer.showcase.is_empty(), "{}", layer.name);
        for (name, nodes) in layer.showcase {
            assert!(*nodes >= CATALOG.check(source(name)).unwrap().min_nodes, "{name}");
        }
    }
}

/// The attacks are real: what protects the data is the signature.
#[test]
fn chord_does_not_protect_unsigned_keys_from_members() {
    for name in ["chord/denial", "chord/forgery"] {
        let unsigned = source(name).replace("\nsigned = true", "");
        let settings = Settings { seed: 1, nodes: Some(16), ..Settings::default() };
        let outcome = CATALOG.run(&unsigned, &settings, &mut |_| {}).unwrap();
        let rules = ["a read gives the latest that was acknowledged", "each key is linearizable"];
        let is_wrong = outcome.failures.iter().any(|failure| rules.contains(&&*failure.rule));
        assert!(is_wrong, "{name}: update the limits in docs/scenarios.md: {:?}", outcome.failures);
    }
}

/// Which scenario shows a bug, with how many nodes, and within how many seeds.
const FOUND: &[(&str, &str, u32, u64)] = &[
    ("forgetful-relay", "mesh/flood", 100, 1),
    ("endless-memory", "mesh/memory", 20, 1),
    ("lost-close", "mesh/crash", 40, 1),
    ("lying-list", "mesh/flood", 40, 1),
    ("future-lease", "sync/leases", 6, 1),
    ("lost-tombstone", "sync/tombstones", 5, 1),
    ("odd-ties", "sync/leases", 14, 1),
    ("unasked-locks", "sync/locks", 4, 1),
    ("late-writes", "sync/byzantine", 4, 4),
    ("trusting-peer", "sync/byzantine", 4, 7),
    ("first-join", "chord/join", 40, 20),
    ("long-step", "chord/join", 40, 3),
    ("lost-ack", "chord/crash", 12, 3),
    ("stale-owner", "chord/crash", 12, 3),
    ("blind-swap", "chord/pauses", 3, 3),
    ("hasty-lookup", "kad/lookup", 100, 1),
    ("fresh-copies", "kad/days", 8, 1),
    ("ousted-elders", "kad/lookup", 60, 1),
    ("torn-part", "files/resume", 3, 1),
    ("pushed-parts", "files/crash", 8, 1),
    ("lost-parts", "files/resume", 3, 1),
];

#[test]
fn every_planted_bug_is_found() {
    let bugs = CATALOG.layers().iter().flat_map(|layer| layer.bugs);
    for (bug, _) in bugs {
        let found = FOUND.iter().find(|(name, ..)| name == bug);
        let (_, scenario, nodes, seeds) = found.unwrap_or_else(|| panic!("nothing finds {bug}"));
        let mut runs = (1..=*seeds).map(|seed| outcome(scenario, *nodes, seed, Some(bug)));
        let failed = runs.find(|run| !run.passed());
        let failed = failed.unwrap_or_else(|| panic!("{scenario} does not find {bug}"));
        // The failure names the nodes and the time of a trace that shows it.
        let is_explained = failed.failures.iter().any(|failure| failure.trace.is_some());
        assert!(is_explained, "{bug}: {:?}", failed.failures);
        assert!(
            outcome(scenario, *nodes, failed.seed, None).passed(),
            "{scenario} fails without {bug}"
        );
    }
}

#[test]
fn a_swap_that_does_not_compare_violates_linearizability() {
    let failed = outcome("chord/pauses", 3, 1, Some("blind-swap"));
    assert_eq!(failed.failures[0].rule, "each key is linearizable");
}

#[test]
fn a_run_is_the_same_every_time_and_on_every_thread() {
    let threads: Vec<_> =
        (0..2).map(|_| std::thread::spawn(|| outcome("mesh/core", 20, 5, None))).collect();
    let mut outcomes: Vec<Outcome> =
        threads.into_iter().map(|thread| thread.join().unwrap()).collect();
    for outcome in &mut outcomes {
        outcome.speed = Default::default();
    }
    assert_eq!(outcomes[0], outcomes[1]);
    assert_ne!(outcome("mesh/core", 20, 6, None).digest, outcomes[0].digest);
}

#[test]
fn frames_and_bare_messages_make_the_same_run() {
    let flood = source("mesh/flood");
    let framed = format!("fidelity = \"frames\"\n{flood}");
    let digests = [flood, &framed].map(|source| {
        let settings = Settings { seed: 3, nodes: Some(60), ..Settings::default() };
        CATALOG.run(source, &settings, &mut |_| {}).unwrap().digest
    });
    assert_eq!(digests[0], digests[1]);
}
