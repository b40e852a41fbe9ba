//! Each kind of fault has its effect, and one that has none is told.

use std::collections::BTreeSet;

use rs2p_simnet::{FaultOutcome, Outcome, Pace, Scenario, Settings, Trial as _, html_report, run};

use crate::engine::layer::Talk;

fn source(fault: &str) -> String {
    format!(
        r#"
        name = "a fault"
        about = "What a fault does."
        layer = "talk"
        nodes = 8
        [[phase]]
        name = "calm"
        lasts = "5 s"
        workload = {{ every = "250 ms" }}
        [[phase]]
        name = "trouble"
        lasts = "20 s"
        workload = {{ every = "250 ms" }}
        {fault}
        [[phase]]
        name = "after"
        lasts = "20 s"
        workload = {{ every = "250 ms" }}
        "#
    )
}

fn play(fault: &str, seed: u64) -> Outcome {
    let source = source(fault);
    let scenario: Scenario<(), Pace> = Scenario::read(&source, Talk::VOCABULARY).unwrap();
    let settings = Settings { seed, ..Settings::default() };
    run::<Talk>(&scenario, &source, &settings, &mut |_| {})
}

fn fault(words: &str) -> String {
    format!("[[phase.fault]]\n{words}\n")
}

/// All kinds, without the nodes that they affect.
const KINDS: &[&str] = &[
    "kind = \"crash\"",
    "kind = \"crash\"\nsilent = true\nkeep = false",
    "kind = \"partition\"",
    "kind = \"partition\"\none_way = true",
    "kind = \"bridge\"",
    "kind = \"bridge\"\none_way = true",
    "kind = \"reboot\"",
    "kind = \"pause\"",
    "kind = \"slow\"\neach = \"20 ms\"",
    "kind = \"flap\"\nevery = \"1 s\"",
    "kind = \"break\"\nchance = 0.2",
    "kind = \"delay\"\nby = \"100 ms\"",
    "kind = \"narrow\"\nbandwidth = 1000",
    "kind = \"churn\"\nup = \"2 s\"\ndown = \"2 s\"",
    "kind = \"churn\"\nup = \"2 s\"\ndown = \"2 s\"\nsilent = true\nkeep = false",
    "kind = \"skew\"\nahead = \"1 h\"",
    "kind = \"skew\"\nbehind = \"1 h\"",
    "kind = \"byzantine\"\ndoes = \"hush\"",
    "kind = \"pair\"",
    "kind = \"tail\"\nmedian = \"20 ms\"",
    "kind = \"datagrams\"\nloss = 0.3",
    "kind = \"datagrams\"\nduplication = 0.3",
    "kind = \"datagrams\"\nreordering = 0.3\nheld_up = \"2 s\"",
    "kind = \"drift\"\nppm = 10000",
    "kind = \"drift\"\nppm = 10000\nslow = true",
    "kind = \"disk\"\ndelay = \"100 ms\"",
    "kind = \"disk\"\nfull = true",
    "kind = \"disk\"\nerrors = 0.5",
    "kind = \"hang\"",
    "kind = \"power\"",
    "kind = \"corrupt\"",
    "kind = \"duplicate\"",
    "kind = \"restore\"",
];

#[test]
fn every_kind_of_fault_is_tested_here() {
    let error = Scenario::<(), Pace>::read(&source(&fault("kind = \"quake\"")), Talk::VOCABULARY);
    let error = error.unwrap_err().to_string();
    let (_, kinds) = error.split_once("one of ").unwrap();
    for kind in kinds.lines().next().unwrap().split(", ").filter(|kind| *kind != "chaos") {
        let line = format!("kind = \"{kind}\"");
        assert!(KINDS.iter().any(|tested| tested.starts_with(&line)), "{kind}");
    }
}

fn the_fault(outcome: &Outcome) -> &FaultOutcome {
    let [fault] = &outcome.phases[1].faults[..] else { panic!("{:?}", outcome.phases[1].faults) };
    fault
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn each_kind_of_fault_has_an_effect_whether_it_ends_or_not() {
    for kind in KINDS {
        for lasts in ["", "\nlasts = \"10 s\""] {
            if lasts.is_empty() && kind.contains("restore") {
                // Nodes are put back when the fault ends.
                continue;
            }
            let outcome = play(&fault(&format!("{kind}\nnodes = 3{lasts}")), 1);
            assert!(outcome.passed(), "{kind}{lasts}: {:?}", outcome.failures);
            let fault = the_fault(&outcome);
            assert!(fault.hits > 0, "{fault:?}");
            let until = if lasts.is_empty() { 45.0 } else { 15.0 };
            assert_eq!((fault.from, fault.to), (5.0, until));
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn each_kind_of_fault_that_hits_nobody_fails_the_run() {
    for kind in KINDS {
        for nobody in ["nodes = 0", "share = 0.0", "only = [77]"] {
            let outcome = play(&fault(&format!("{kind}\n{nobody}")), 1);
            let [failure] = &outcome.failures[..] else { panic!("{kind}: {:?}", outcome.failures) };
            assert_eq!(failure.rule, "fault without effect", "{kind}");
            assert_eq!((failure.at, the_fault(&outcome).hits), (5.0, 0));
        }
    }
}

#[test]
fn a_fault_keeps_its_number_when_others_are_left_out() {
    let kinds = ["skew\"\nahead = \"1 h", "pause", "crash"];
    let faults = kinds.map(|kind| fault(&format!("kind = \"{kind}\"\nshare = \"0.3 .. 0.5\"")));
    let source = source(&faults.concat());
    let scenario: Scenario<(), Pace> = Scenario::read(&source, Talk::VOCABULARY).unwrap();
    let settings = Settings { without: BTreeSet::from([0, 1]), ..Settings::default() };
    let outcome = run::<Talk>(&scenario, &source, &settings, &mut |_| {});
    let crash = the_fault(&outcome);
    assert_eq!((crash.number, outcome.drawn.contains_key("fault.2.share")), (2, true));
    let report = html_report(std::slice::from_ref(&outcome));
    let row = format!("<td class=\"n\">2</td><th scope=\"row\">{}</th>", crash.fault);
    assert!(report.contains(&row), "{row}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn only_a_crash_that_ends_says_how_nodes_restart() {
    for (options, text) in [
        ("", "crash of a node, from 5.0 s on"),
        ("\nlasts = \"10 s\"", "crash of a node, from 5.0 s to 15.0 s, then restart with state"),
        (
            "\nlasts = \"10 s\"\nkeep = false",
            "crash of a node, from 5.0 s to 15.0 s, then restart without state",
        ),
    ] {
        let outcome = play(&fault(&format!("kind = \"crash\"\nnodes = 1{options}")), 1);
        assert_eq!(the_fault(&outcome).fault, text);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_pair_of_nodes_is_cut_off_from_each_other_and_from_nobody_else() {
    // With two nodes there is nothing else to say; with a third one, messages get through.
    for (nodes, is_cut) in [("[0, 1]", true), ("[0]", true), ("[0, 77]", false)] {
        let outcome = play(&fault(&format!("kind = \"pair\"\nonly = {nodes}")), 1);
        assert_eq!(outcome.passed(), is_cut, "{nodes}: {:?}", outcome.failures);
        // The others still connect the two.
        assert_eq!(outcome.figure("components"), Some(1.0));
    }
}

#[test]
fn a_partition_of_everybody_parts_nobody_and_fails_the_run() {
    let outcome = play(&fault("kind = \"partition\""), 1);
    assert_eq!(outcome.failures.len(), 1);
}

#[test]
fn a_fault_in_a_silent_network_hits_nothing() {
    let source = r#"
        name = "silence"
        about = "Nobody says anything."
        layer = "talk"
        nodes = 8
        [[phase]]
        name = "silence"
        lasts = "20 s"
        [[phase.fault]]
        kind = "partition"
        share = 0.5
        [[phase.fault]]
        kind = "crash"
        share = 0.5
    "#;
    let scenario: Scenario<(), Pace> = Scenario::read(source, Talk::VOCABULARY).unwrap();
    let outcome = run::<Talk>(&scenario, source, &Settings::default(), &mut |_| {});
    assert!(!outcome.passed());
    assert_eq!(outcome.phases[0].faults.iter().map(|fault| fault.hits).collect::<Vec<_>>(), [0, 0]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_fault_on_top_of_another_has_its_effect_too() {
    for (under, over) in [
        ("kind = \"partition\"", "kind = \"pause\""),
        ("kind = \"delay\"\nby = \"2 s\"", "kind = \"flap\"\nevery = \"1 s\""),
        ("kind = \"byzantine\"\ndoes = \"hush\"", "kind = \"crash\""),
    ] {
        let two = [
            fault(&format!("{under}\nonly = [3]\nlasts = \"8 s\"")),
            fault(&format!("{over}\nonly = [3]\nat = \"4 s\"\nlasts = \"10 s\"")),
        ];
        let outcome = play(&two.concat(), 1);
        let hits: Vec<_> = outcome.phases[1].faults.iter().map(|it| it.hits > 0).collect();
        assert_eq!(hits, [true, true], "{under}, {over}: {:?}", outcome.failures);
    }
}

#[test]
fn a_byzantine_node_that_restarts_is_still_byzantine() {
    let hush = fault("kind = \"byzantine\"\ndoes = \"hush\"\nonly = [3]");
    let crash = fault("kind = \"crash\"\nonly = [3]\nat = \"1 s\"\nlasts = \"1 s\"");
    let hits = |faults: &str| play(faults, 1).phases[1].faults[0].hits;
    let (undisturbed, restarted) = (hits(&hush), hits(&[hush, crash].concat()));
    assert!(restarted > undisturbed / 2, "{restarted} of {undisturbed}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_same_seed_gives_the_same_outcome_and_a_fault_left_out_another() {
    let chaos = fault("kind = \"chaos\"\nfaults = 8");
    let (one, again, other) = (play(&chaos, 1), play(&chaos, 1), play(&chaos, 2));
    assert_eq!((&one.digest, &one.phases), (&again.digest, &again.phases));
    assert_ne!(one.digest, other.digest);
}
