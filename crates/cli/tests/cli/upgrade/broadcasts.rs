//! Nodes of both versions form one mesh.

use super::Version::{Current, Released};
use super::machine::Machine;

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn each_node_gets_each_broadcast_once_in_each_stage_of_an_upgrade() {
    const COUNT: usize = 5;
    let mut machines = Machine::network(&["mesh"], &[Released; COUNT]);
    for stage in 0..COUNT {
        machines[stage].stop();
        machines[stage].start(Current, &[]);
        machines.iter().for_each(|machine| machine.await_ready(COUNT));
        for turn in 0..3 * COUNT {
            let (author, text) = (turn % COUNT, format!("stage-{stage}-turn-{turn}"));
            machines[author].ask(&["send", &text]);
            for reader in (0..COUNT).filter(|reader| *reader != author) {
                // A second copy of an earlier one would come first.
                assert_eq!(machines[reader].event("message")["packets"][0], text);
            }
        }
    }
}
