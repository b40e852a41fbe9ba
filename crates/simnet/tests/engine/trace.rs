//! Traces of chosen nodes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rs2p_simnet::{Crash, NodeIndex, Output, Sim, Step};

use crate::engine::toy::Toy;
use crate::engine::{A, B, C, MILLI, SECOND, dial, even, link, say, toys};

/// Traces nodes, and returns the lines, without their times and the events of the toys.
fn trace(sim: &mut Sim<Toy>, nodes: &[NodeIndex], run: impl FnOnce(&mut Sim<Toy>)) -> Vec<String> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let kept = Arc::clone(&lines);
    sim.trace(nodes.iter().copied(), Duration::ZERO..60 * SECOND, move |record| {
        let text = record.to_string();
        if !matches!(record.step, Step::Output(Output::Event(_))) {
            kept.lock().unwrap().push(text.split_once(" s  ").unwrap().1.to_owned());
        }
    });
    run(sim);
    let lines = lines.lock().unwrap();
    lines.clone()
}

#[test]
fn a_trace_shows_what_a_node_receives_and_sends_with_its_content() {
    let mut sim = toys(1, even(), 3);
    let lines = trace(&mut sim, &[B], |sim| {
        let (near, _) = link(sim, A, B);
        say(sim, A, near, 1);
        sim.run_for(SECOND);
        dial(sim, B, C);
        sim.run_for(SECOND);
        sim.crash(B, Crash::Process);
    });
    assert_eq!(lines[0], "node 1: link from node 0 accepted");
    assert!(lines[1].starts_with("node 1: received from node 0: Message {"), "{}", lines[1]);
    let rest = ["its user calls it", "dials node 2", "link to node 2 opened", "crashed"];
    assert_eq!(lines[2..], rest.map(|text| format!("node 1: {text}")));
}

#[test]
fn a_trace_names_the_other_end_of_a_closed_link() {
    let mut sim = toys(1, even(), 2);
    let (near, _) = link(&mut sim, A, B);
    let lines = trace(&mut sim, &[A, B], |sim| {
        sim.reset_link(near);
        sim.run_for(SECOND);
    });
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[0].starts_with("node 0: link to node 1 closed: "), "{}", lines[0]);
    assert!(lines[1].starts_with("node 1: link to node 0 closed: "), "{}", lines[1]);
}

#[test]
fn a_trace_covers_its_time_only_and_does_not_change_the_run() {
    let run = |is_traced: bool| {
        let mut sim = toys(7, even(), 3);
        let count = Arc::new(Mutex::new(0));
        let counter = Arc::clone(&count);
        if is_traced {
            sim.trace([A], SECOND..SECOND + 500 * MILLI, move |record| {
                assert!(record.node == A && record.at >= SECOND, "{record}");
                *counter.lock().unwrap() += 1;
            });
        }
        let (near, _) = link(&mut sim, A, B);
        say(&mut sim, A, near, 3);
        sim.run_for(SECOND);
        say(&mut sim, A, near, 3);
        sim.run_for(SECOND);
        let count = *count.lock().unwrap();
        (sim.digest(), count)
    };
    assert_eq!(run(true).0, run(false).0);
    // A call, three messages, and three events of the toy.
    assert_eq!(run(true).1, 7);
}
