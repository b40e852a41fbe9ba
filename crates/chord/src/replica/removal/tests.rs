//! A node has horizons exactly where it has all records that they cover.

use super::*;
use crate::config::{ChordConfig, Partition};
use crate::context::with_cx;
use crate::replica::message::Batch;
use crate::replica::numbers::RoundNumber;
use crate::replica::{Epoch, Group, ReplicaMessage};
use crate::ring::Peers;
use crate::space::{Contact, Execution, Horizons, Record, Table, WriteId, ZERO};

fn purged() -> Horizons {
    let mut horizons = Horizons::default();
    horizons.close(Range::WHOLE, (1, 2));
    horizons.on_purged(Range::WHOLE, 2);
    horizons
}

/// In the order of the ring.
fn slots() -> [Slot; 5] {
    let mut slots = [b"a", b"b", b"c", b"d", b"e"].map(|key| Slot::of(Table::HOME, key));
    slots.sort_by_key(|it| it.point());
    slots
}

#[test]
fn a_page_whose_horizons_are_not_trusted_completes_no_transfer() {
    with_cx(|mut cx| {
        let cx = &mut cx;
        let (mut replica, range) = (Replica::default(), Range { from: cx.id, to: cx.id });
        replica.acceptor.pull(cx, &mut replica.outbox, &replica.store, ZERO, range, 1);
        let Some((_, ReplicaMessage::ListChanges { number, .. })) = replica.outbox.pop_front()
        else {
            unreachable!()
        };
        let (changes, horizons) = (Vec::new(), Some(purged().list(range)));
        let page = ReplicaMessage::Changes { number, changes, until: 1, is_last: true, horizons };
        replica.on_message(cx, &mut Peers::default(), ZERO, page);
        assert!(!replica.acceptor.pull(cx, &mut replica.outbox, &replica.store, ZERO, range, 1));
    });
}

#[test]
fn a_node_that_hands_a_record_off_keeps_the_horizons_of_other_ranges() {
    with_cx(|mut cx| {
        let cx = &mut cx;
        let (mut replica, points) = (Replica::default(), slots().map(Slot::point));
        replica.store.change_horizons(|it| *it = purged());
        assert!(replica.acceptor.grant(
            cx,
            Range { from: points[0], to: points[4] },
            Epoch::new(2)
        ));
        replica.discard(slots()[2], Some(points[1]));
        let covered = points.map(|point| replica.store.horizons().cover(point, 1));
        assert_eq!(covered, [true, false, false, true, true]);
    });
}

#[test]
fn a_replica_takes_no_horizon_while_it_lacks_an_earlier_round() {
    with_cx(|mut cx| {
        let cx = &mut cx;
        let (Replica { mut acceptor, mut store, .. }, epoch) = (Replica::default(), Epoch::new(2));
        assert!(acceptor.grant(cx, Range::WHOLE, epoch));
        acceptor.copies.begin(Range::WHOLE, epoch, Some(0));
        let replicas = [ZERO, cx.id]
            .map(|id| (Contact { id, ..cx.contact().unwrap() }, acceptor.disk.incarnation(cx)));
        acceptor.promises.propose(Range::WHOLE, &Group::new(epoch, replicas.into()));
        let has_purged = [1, 0].map(|round| {
            let (after, purged) =
                (RoundNumber::FIRST + round, vec![(slots()[0], Version::default())]);
            let batch = Batch { after, purged, records: Vec::new() };
            acceptor.on_replicate(
                cx,
                &mut store,
                Range::WHOLE,
                epoch,
                (after, after.next()),
                batch,
            );
            store.horizons().has_purged(Range::WHOLE)
        });
        assert_eq!(has_purged, [false, true]);
    });
}

#[test]
fn an_owner_has_the_horizon_of_a_purge_before_it_sends_the_round() {
    with_cx(|mut cx| {
        let cx = &mut cx;
        let mut replica = Replica::default();
        replica.found(cx, crate::space::RingId(1));
        replica.begin_first_lease(cx);
        replica.purge(vec![(slots()[0], Version::default())], false);
        assert!(replica.store.horizons().has_purged(Range::WHOLE));
    });
}

#[test]
fn a_late_round_brings_back_no_record_that_a_transfer_has_retired() {
    with_cx(|cx| {
        let config = ChordConfig { partition: Partition::Availability, ..ChordConfig::default() };
        let cx = &mut Cx { config: &config, ..cx };
        for owner in [cx.id, ZERO] {
            let Replica { mut acceptor, mut store, .. } = Replica::default();
            let (range, epoch) = (Range { from: owner, to: owner }, Epoch::new(2));
            assert!(acceptor.grant(cx, range, epoch));
            let replicas = [owner, cx.id]
                .map(|id| (Contact { id, ..cx.contact().unwrap() }, acceptor.disk.incarnation(cx)));
            acceptor.promises.propose(range, &Group::new(epoch, replicas.into()));
            store.change_horizons(|it| *it = purged());
            let mut record = Record {
                version: Version { epoch: 1, counter: 1 },
                key: Some("a".into()),
                ..Record::default()
            };
            record.writers.insert(Execution::new(WriteId::default(), record.version, true, false));
            let records = vec![(Slot::of(Table::HOME, b"a"), record)];
            let rounds = (RoundNumber::FIRST, RoundNumber::FIRST.next());
            let batch = Batch { records, ..Batch::default() };
            assert!(acceptor.on_replicate(cx, &mut store, range, epoch, rounds, batch).is_some());
            assert_eq!(store.len(), 0);
        }
    });
}

#[test]
fn a_record_notes_each_open_epoch_that_it_has_replaced() {
    with_cx(|cx| {
        let config = ChordConfig { partition: Partition::Availability, ..ChordConfig::default() };
        let cx = &mut Cx { config: &config, ..cx };
        let (mut store, slot) = (Replica::default().store, Slot::of(Table::HOME, b"a"));
        store.change_horizons(|it| *it = purged());
        let noted = [1, 2, 3, 4, 5].map(|epoch| {
            let version = Version { epoch, counter: epoch };
            let mut record = Record { version, key: Some("a".into()), ..Record::default() };
            store.note_replaced(slot, epoch, &mut record);
            assert_eq!(store.merge(cx, slot, record), Ok(true));
            store.get(slot).unwrap().replaced()
        });
        assert_eq!(noted, [None, None, Some((2, 2)), Some((2, 3)), Some((0, 4))]);
    });
}
