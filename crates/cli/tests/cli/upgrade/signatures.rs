//! Both versions verify the signatures that several records share.

use rs2p_testkit::until;

use super::Version::{Current, Released};
use super::machine::{Machine, ask};

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_released_node_gets_the_writes_that_share_a_signature_while_their_author_is_away() {
    let mut machines = Machine::network_with_key(
        &["--signed"],
        &["sync", "--no-leasing"],
        &[Current, Current, Released],
    );
    machines[2].stop();
    machines[..2].iter().for_each(|machine| machine.await_ready(2));
    machines[0].ask(&["update", "a", "1", "b", "2", "c", "3"]);
    let owner = await_value(&machines[1], "c", "3")["owner"].take();
    assert!(owner.is_string());
    machines[0].stop();

    machines[2].start(Released, &[]);
    for (key, value) in [("a", "1"), ("b", "2"), ("c", "3")] {
        await_value(&machines[2], key, value);
    }
    machines[2].await_ready(2);
    assert_eq!(await_value(&machines[1], "c", "3")["owner"], owner);

    machines[2].stop();
    machines[2].start(Current, &[]);
    machines[2].await_ready(2);
    assert_eq!(await_value(&machines[2], "c", "3")["owner"], owner);
}

fn await_value(machine: &Machine, key: &str, value: &str) -> serde_json::Value {
    until("the value", || {
        let reply = ask(&machine.socket(), &["entry", key])?;
        if reply["value"] == value { Ok(reply) } else { Err(reply.to_string()) }
    })
}
