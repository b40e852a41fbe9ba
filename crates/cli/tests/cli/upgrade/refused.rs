//! A node of the release before the last one is refused, and both remedies that the refusal names work.

use rs2p_testkit::until;
use serde_json::json;

use super::Version::{Current, Refused, Released};
use super::dictionary::await_copies;
use super::machine::Machine;

const KINDS: [&[&str]; 3] = [&["mesh"], &["sync"], &["chord", "--partition", "consistency"]];

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_node_that_skips_the_last_release_gets_no_peer_and_both_sides_name_that_release() {
    for args in KINDS {
        let mut machines = Machine::network(args, &[Refused; 2]);
        if args[0] == "sync" {
            // An empty dictionary would wait for the upgrade of its peer.
            machines[0].ask(&["set", "key", "value"]);
        }
        machines[0].stop();
        machines[0].start(Current, &[]);
        // A node dials its stored peers before it prints events.
        let refusal =
            until("the refusal", || machines[0].ask(&["status"])["incompatible"].get(0).cloned());
        assert!(refusal["what"].as_str().unwrap().contains("upgrade all nodes to 0.1.4 first"));
        until("the remedy on the refused node", || {
            let status = machines[1].ask(&["status"]).to_string();
            status.contains("needs 0.1.4 on this node").then_some(()).ok_or(status)
        });
        let status = machines[0].ask(&["status"]);
        assert_eq!(status["peers"], 0, "{status}");
        assert_eq!(status["incompatible"][0]["id"], machines[1].ready()["id"]);

        machines[1].stop();
        machines[1].start(Released, &[]);
        machines.iter().for_each(|machine| machine.await_ready(2));
        assert_eq!(machines[0].ask(&["status"])["incompatible"], json!([]));
    }
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_network_skips_the_last_release_with_its_data_if_all_nodes_stop() {
    for args in &KINDS[1..] {
        let mut machines = Machine::network(args, &[Refused; 3]);
        machines[0].ask(&["set", "colour", "red"]);
        machines[1].ask(&["delta", "map", r#"{"a":1}"#]);
        machines[1].ask(&["delta", "map", r#"{"b":2}"#]);
        let expected = json!({ "colour": "red", "map": { "a": 1, "b": 2 } });
        await_copies(&machines, &expected);
        machines.iter_mut().for_each(Machine::stop);
        machines.iter_mut().for_each(|machine| machine.start(Current, &[]));
        machines.iter().for_each(|machine| machine.await_ready(3));
        await_copies(&machines, &expected);
    }
}
