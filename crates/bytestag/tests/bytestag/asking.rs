//! Operations with one chosen rs2p node, and reports on single nodes, in the simulator.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_bytestag::{
    AskError, Contact, Dht, DhtConfig, DhtEvent, GetError, Key, Located, MAX_VALUE, Placement,
    PutError, ReachError, Response, StoreOutcome, Unpublished, ValueId,
};
use rs2p_simnet::{Crash, NodeIndex};

use crate::bytestag::network::{DhtNet as _, Net, SECOND};

/// A network, whose first node asks.
struct Asker {
    net: Net,
    nodes: Vec<NodeIndex>,
}

impl Asker {
    fn among(count: usize, config: &DhtConfig) -> Self {
        let net = Net::settled(count, 1, config);
        Self { nodes: net.sim.nodes().collect(), net }
    }

    fn dht(&self, number: usize) -> &Dht {
        self.net.sim.machine(self.nodes[number]).unwrap()
    }

    fn contact(&self, number: usize) -> Contact {
        Contact::new(self.dht(number).id(), self.nodes[number].address_v4())
    }

    fn run(&mut self, start: impl FnOnce(&mut Dht, Time) -> RequestId) -> DhtEvent {
        let request = self.net.sim.call(self.nodes[0], start).unwrap();
        self.net.wait(self.nodes[0], request)
    }

    fn ask(
        &mut self,
        start: impl FnOnce(&mut Dht, Time) -> RequestId,
    ) -> Result<Response, AskError> {
        let DhtEvent::Answered { result, .. } = self.run(start) else { panic!("another event") };
        result
    }

    fn read(&mut self, node: Contact, id: ValueId, offset: u64) -> Result<Bytes, AskError> {
        let event = self.run(|dht, now| dht.read_at(now, node, id, offset));
        let DhtEvent::Read { result, .. } = event else { panic!("{event:?}") };
        result
    }

    fn store(
        &mut self,
        node: Contact,
        key: Option<Key>,
        value: &Bytes,
        stamp: Option<Time>,
    ) -> Result<bool, AskError> {
        let event = self.run(|dht, now| dht.store_at(now, node, key, value.clone(), stamp));
        let DhtEvent::Offered { result, .. } = event else { panic!("{event:?}") };
        result
    }

    fn locate(&mut self, key: Key) -> Result<Located, GetError> {
        let event = self.run(|dht, now| dht.locate(now, key, None));
        let DhtEvent::Located { result, .. } = event else { panic!("{event:?}") };
        result
    }

    fn republish(&mut self, id: ValueId) -> Result<Placement, PutError> {
        let event = self.run(|dht, now| dht.republish(now, id));
        let DhtEvent::Republished { result, .. } = event else { panic!("{event:?}") };
        result
    }

    /// The other nodes that have a value.
    fn holders(&self, id: &ValueId) -> BTreeSet<Contact> {
        let holding = (1..self.nodes.len()).filter(|number| self.dht(*number).has(id));
        holding.map(|number| self.contact(number)).collect()
    }
}

pub(crate) fn value(length: usize) -> Bytes {
    (0..length).map(|at| (at % 251) as u8).collect()
}

#[test]
fn one_node_reports_its_contacts_and_values() {
    let mut asker = Asker::among(5, &DhtConfig::default());
    let (node, data) = (asker.contact(1), value(3_000));
    let id = ValueId::of(&data);
    let pong = asker.ask(|dht, now| dht.ping(now, node.address)).unwrap();
    assert_eq!((pong.node, pong.nodes.len(), pong.values.len()), (node, 0, 0));
    assert!(pong.round_trip > Duration::ZERO && pong.round_trip < SECOND);

    let contacts: Vec<_> = asker.dht(1).table().closest(&id.key).copied().collect();
    assert_eq!(contacts.len(), 4);
    assert_eq!(asker.ask(|dht, now| dht.find_at(now, node, id.key)).unwrap().nodes, contacts);
    let absent = asker.ask(|dht, now| dht.find_value_at(now, node, id.key, None)).unwrap();
    assert_eq!((absent.nodes, absent.values), (contacts, vec![]));

    asker.store(node, None, &data, None).unwrap();
    let entry = asker.dht(1).record(&id).unwrap().entry(id);
    assert_eq!((entry.size, asker.dht(1).entries(&id.key)), (Some(3_000), vec![entry]));
    for index in [None, Some(id.index)] {
        let response = asker.ask(|dht, now| dht.find_value_at(now, node, id.key, index));
        assert_eq!(response.unwrap().values, [entry]);
    }
}

#[test]
fn a_value_is_stored_on_one_node_and_read_from_any_offset() {
    // Without the extension, both nodes speak as legacy peers.
    for extended in [true, false] {
        let mut asker = Asker::among(3, &DhtConfig { extended, ..DhtConfig::default() });
        let (node, other) = (asker.contact(1), asker.contact(2));
        for size in [0, 10, 5_000] {
            let data = value(size);
            let id = ValueId::of(&data);
            assert_eq!(asker.store(node, None, &data, None), Ok(true), "{size}");
            assert_eq!(asker.store(node, None, &data, None), Ok(false), "{size}");
            for offset in [0, size / 2, size] {
                assert_eq!(asker.read(node, id, offset as u64), Ok(data.slice(offset..)));
            }
            let size = size as u64;
            for offset in [size + 1, u64::MAX] {
                assert_eq!(asker.read(node, id, offset), Err(AskError::PastEnd { offset, size }));
            }
            assert_eq!(asker.read(other, id, 0), Err(AskError::Absent(id)));
            assert_eq!(asker.net.copies(&id), 1);
        }
        assert_eq!(asker.dht(0).status().operations, 0);
    }
}

#[test]
fn a_node_refuses_a_value_with_a_foreign_key_or_an_expired_timestamp() {
    let mut asker = Asker::among(2, &DhtConfig::default());
    let (node, key) = (asker.contact(1), Key::new([7; 20]));
    // A long value is checked after its transfer, whose end has no room for a reason.
    for (data, reason) in [(value(10), Unpublished::Invalid), (value(5_000), Unpublished::Refused)]
    {
        let foreign = asker.store(node, Some(key), &data, None);
        assert_eq!(foreign, Err(AskError::Refused(reason)));
        let expired = asker.store(node, None, &data, Some(Time::from_secs(1)));
        assert_eq!(expired, Err(AskError::Refused(Unpublished::Clock)));
    }
    let long = asker.store(node, None, &vec![0; MAX_VALUE + 1].into(), None);
    assert_eq!(long, Err(AskError::TooLong(MAX_VALUE + 1)));
    assert_eq!(asker.dht(1).values().count(), 0);
}

#[test]
fn each_operation_fails_with_another_node_and_with_a_silent_one() {
    let mut asker = Asker::among(3, &DhtConfig::default());
    let (node, dead, data) = (asker.contact(1), asker.contact(2), value(10));
    let id = ValueId::of(&data);
    asker.net.sim.crash(asker.nodes[2], Crash::Host);
    let silent = AskError::Reach(ReachError::Silent(vec![dead.address]));
    assert_eq!(asker.ask(|dht, now| dht.ping(now, dead.address)), Err(silent.clone()));
    let v6 = Contact::new(node.id, "[2001:db8::1]:1".parse().unwrap());
    for (to, error) in [
        (dead, silent),
        (Contact::new(Key::new([7; 20]), node.address), AskError::OtherNode(node)),
        (v6, ReachError::IpVersion(vec![v6.address]).into()),
    ] {
        assert_eq!(asker.ask(|dht, now| dht.find_at(now, to, id.key)), Err(error.clone()));
        let values = asker.ask(|dht, now| dht.find_value_at(now, to, id.key, None));
        assert_eq!(values, Err(error.clone()));
        assert_eq!(asker.read(to, id, 0), Err(error.clone()));
        assert_eq!(asker.store(to, None, &data, None), Err(error));
    }
    assert_eq!(asker.net.copies(&id), 0);
}

#[test]
fn a_download_shows_its_progress_and_fails_if_its_node_dies() {
    let mut asker = Asker::among(2, &DhtConfig::default());
    let (node, data) = (asker.contact(1), value(300_000));
    let id = ValueId::of(&data);
    asker.store(node, None, &data, None).unwrap();
    let request = asker.net.sim.call(asker.nodes[0], |dht, now| dht.read_at(now, node, id, 100));
    let download = (0..5_000).find_map(|_| {
        asker.net.run_for(SECOND / 1_000);
        asker.dht(0).downloads().into_iter().find(|download| download.received > 0)
    });
    let download = download.unwrap();
    assert_eq!((download.id, download.from, download.request), (id, node.address, request));
    assert!(download.size == Some(299_900) && download.received < 299_900);

    asker.net.sim.crash(asker.nodes[1], Crash::Host);
    let event = asker.net.wait(asker.nodes[0], request.unwrap());
    let DhtEvent::Read { result, .. } = event else { panic!("{event:?}") };
    assert_eq!(result, Err(AskError::Lost(node.address)));
    assert_eq!(asker.dht(0).downloads(), []);
}

#[test]
fn a_lookup_names_the_holders_closest_first() {
    let mut asker = Asker::among(8, &DhtConfig::default());
    let data = value(10);
    let id = ValueId::of(&data);
    let absent = asker.locate(id.key).unwrap();
    assert_eq!((absent.nodes.len(), absent.holders.len(), absent.common_entry(&id)), (7, 0, None));

    let mut holders = [2, 4, 6].map(|number| asker.contact(number));
    for node in holders {
        asker.store(node, None, &data, None).unwrap();
    }
    holders.sort_by_key(|node| id.key.distance(&node.id));
    let located = asker.locate(id.key).unwrap();
    assert_eq!(Vec::from_iter(located.holders.iter().map(|holder| holder.node)), holders);
    assert_eq!(located.common_entry(&id).unwrap().size, Some(10));

    assert_eq!(Asker::among(1, &DhtConfig::default()).locate(id.key), Err(GetError::Alone));
}

#[test]
fn a_held_value_of_another_publisher_is_republished_with_its_timestamp() {
    for data in [value(10), value(5_000)] {
        let mut asker = Asker::among(5, &DhtConfig::default());
        let id = ValueId::of(&data);
        assert_eq!(asker.republish(id), Err(PutError::Absent(id)));
        let own = asker.contact(0);
        let store = |dht: &mut Dht, now| dht.store_at(now, own, None, data.clone(), None);
        asker.net.sim.call(asker.nodes[1], store);
        asker.net.run_for(10 * SECOND);
        let stamp = asker.dht(0).record(&id).unwrap().stamp;

        let placement = asker.republish(id).unwrap();
        let mut holders = Vec::from_iter(asker.holders(&id));
        holders.sort_by_key(|node| id.key.distance(&node.id));
        let stored = holders.iter().map(|node| (*node, StoreOutcome::Stored));
        assert_eq!((placement.stores, placement.copies.stored), (stored.collect(), 4));
        assert!((0..5).all(|number| asker.dht(number).record(&id).unwrap().stamp == stamp));
        assert_eq!(asker.dht(0).status().own_values, 0);
    }
}

#[test]
fn republishing_an_own_value_renews_its_copies() {
    let mut asker = Asker::among(3, &DhtConfig::default());
    let (id, _) = asker.net.put(asker.nodes[0], value(5_000)).unwrap();
    let stamp = asker.dht(1).record(&id).unwrap().stamp;
    asker.net.run_for(10 * SECOND);
    assert_eq!(asker.republish(id).unwrap().copies.had, 2);
    assert!((0..3).all(|number| asker.dht(number).record(&id).unwrap().stamp > stamp + 9 * SECOND));

    asker.net.sim.crash(asker.nodes[1], Crash::Host);
    asker.net.sim.crash(asker.nodes[2], Crash::Host);
    assert_eq!(asker.republish(id), Err(PutError::Nowhere { refused: 0, silent: 2 }));
}

#[test]
fn single_stores_are_reported_in_pairs_once_that_is_switched_on() {
    let mut asker = Asker::among(4, &DhtConfig::default());
    let full = asker.net.add(&DhtConfig { capacity: 0, ..DhtConfig::default() });
    asker.nodes.push(full);
    asker.net.run_for(10 * SECOND);
    asker.net.put(asker.nodes[0], value(20)).unwrap();
    assert!(asker.net.stores.is_empty());

    asker.net.sim.call(asker.nodes[0], |dht, _| dht.report_stores(true));
    for data in [value(10), value(5_000)] {
        let (published, _) = asker.net.put(asker.nodes[0], data).unwrap();
        let (mut open, mut stored, mut refused) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for event in std::mem::take(&mut asker.net.stores) {
            match event {
                DhtEvent::StoreStarted { request: Some(_), id, node, .. } if id == published => {
                    assert!(open.insert(node));
                }
                DhtEvent::StoreEnded { request: Some(_), node, outcome, .. } => {
                    assert!(open.remove(&node));
                    match outcome {
                        StoreOutcome::Stored => assert!(stored.insert(node)),
                        other => refused.push((node, other)),
                    }
                }
                other => panic!("{other:?}"),
            }
        }
        assert!(open.is_empty());
        assert_eq!((stored.len(), stored), (3, asker.holders(&published)));
        assert_eq!(refused, [(asker.contact(4), StoreOutcome::Refused)]);
    }
}
