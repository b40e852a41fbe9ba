//! The program reports a write that has lost.

use serde_json::json;

use crate::node::Node;

#[test]
fn the_node_whose_write_has_lost_names_the_value_and_the_winner() {
    let mut nodes = [(); 2].map(|()| Node::start_sync(&["--subnet", "conflicts", "--memory"]));
    nodes[0].ask("set colour green");
    // The second one wins also within the same second.
    nodes[1].ask("set colour blue");
    nodes[1].ask("set colour red");
    let (address, winner) = (nodes[1].address.clone(), nodes[1].ready["id"].clone());
    nodes[0].ask(&format!("connect {address}"));
    let event = nodes[0].event("conflict");
    let found = [&event["key"], &event["value"], &event["winner"]];
    assert_eq!(found, [&json!("colour"), &json!("green"), &winner]);
}
