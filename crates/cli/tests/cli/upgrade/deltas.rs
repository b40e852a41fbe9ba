//! Nodes of both versions change one map.

use std::thread;

use rs2p_testkit::until;
use serde_json::{Value, json};

use super::Version::{Current, Released};
use super::machine::{Machine, ask};

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn simultaneous_deltas_all_count_in_each_stage_of_an_upgrade() {
    const COUNT: usize = 3;
    for key in [&[][..], &["--signed"]] {
        let mut machines =
            Machine::network_with_key(key, &["sync", "--no-leasing"], &[Released; COUNT]);
        let mut expected = json!({});
        for stage in 0..COUNT {
            machines[stage].stop();
            // The released program has to fetch a delta that it has missed.
            let other = &machines[(stage + 1) % COUNT];
            other.ask(&["delta", "map", &json!({"away": stage}).to_string()]);
            expected["away"] = stage.into();
            for (round, version) in [Released, Current].into_iter().enumerate() {
                if round > 0 {
                    machines[stage].stop();
                }
                machines[stage].start(version, &[]);
                machines.iter().for_each(|machine| machine.await_ready(COUNT));
                await_map(&machines, &expected);
                thread::scope(|scope| {
                    for (index, machine) in machines.iter().enumerate() {
                        let (name, socket) = (format!("{stage}/{round}/{index}"), machine.socket());
                        expected[&name] = 1.into();
                        let delta = json!({ name: 1 }).to_string();
                        scope.spawn(move || ask(&socket, &["delta", "map", &delta]).unwrap());
                    }
                });
                await_map(&machines, &expected);
            }
            machines[stage].ask(&["patch", "map", r#"{"away":null}"#]);
            expected.as_object_mut().unwrap().remove("away");
            await_map(&machines, &expected);
        }
    }
}

fn await_map(machines: &[Machine], expected: &Value) {
    for machine in machines {
        until("the map", || {
            let found = ask(&machine.socket(), &["get", "map"])?["value"].take();
            (found == *expected).then_some(()).ok_or(format!("{found} is not {expected}"))
        });
    }
}
