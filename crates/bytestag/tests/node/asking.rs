//! Operations with one chosen node, through the async handle.

use rs2p_bytestag::{AskError, Contact, DhtEvent, StoreOutcome, ValueId};

use crate::node::{nodes, within};

#[tokio::test]
async fn a_value_is_stored_on_one_node_read_from_it_and_spread_by_it() {
    let nodes = nodes(3).await;
    let [first, second, third] =
        [0, 1, 2].map(|at| Contact::new(nodes[at].id(), nodes[at].address()));
    let value = b"0123456789".repeat(500);
    let id = ValueId::of(&value);
    let asker = &nodes[1];
    assert_eq!(asker.ping_timed(first.address).await.unwrap().node, first);
    assert!(asker.find_at(first, id.key).await.unwrap().nodes.contains(&third));
    assert!(asker.store_at(first, None, value.clone(), None).await.unwrap());
    let values = asker.find_value_at(first, id.key, None).await.unwrap().values;
    assert_eq!(values[0].size, Some(5_000));
    assert_eq!(asker.read_at(first, id, 1_234).await.unwrap(), value[1_234..]);
    assert_eq!(asker.downloads().unwrap(), []);
    let absent = asker.read_at(third, id, 0).await;
    assert!(
        matches!(absent.as_ref().unwrap_err().downcast_ref(), Some(AskError::Absent(_))),
        "{absent:?}"
    );
    let holders = asker.locate(id.key, None).await.unwrap().holders;
    assert_eq!(Vec::from_iter(holders.iter().map(|holder| holder.node)), [first]);

    let mut events = nodes[0].events().unwrap();
    nodes[0].report_stores(true).unwrap();
    let stores = nodes[0].republish(id).await.unwrap().stores;
    assert_eq!(stores.len(), 2);
    assert!([second, third].iter().all(|node| stores.contains(&(*node, StoreOutcome::Stored))));
    within(async {
        while !matches!(events.recv().await.unwrap(), DhtEvent::StoreEnded { node, .. } if node == third) {}
    })
    .await;
}
