//! The names of commit 0dac5b3 that were only renamed still compile, with their former types.

#![expect(deprecated, reason = "the former names are under test")]

use std::time::Duration;

use rs2p_simnet::{NewNode, Sim};

use crate::base::{CloseReason, Fanout, Highest, Link, LinkId, Links, OutFrame, Protocol, Time};
use crate::bytestag::DhtNode;
use crate::chord::{ChordSocket, Membership, Spot, Stretch, Table};
use crate::mesh::{Birth, Mesh};
use crate::sync::{Owner, Sync, SyncSocket};
use crate::wire::{
    Compression, Element, Elements, EncodeError, Encoded, IdForm, Limits, Message, MessageError,
    MessageWriter,
};

const _: fn(&Message, u64, &Limits) -> Result<Message, EncodeError> = Message::distinct;
const _: fn(&Message) -> IdForm = Message::sender_form;
const _: for<'a> fn(&'a Message, &Limits) -> Option<Element<'a>> = Message::behind;
const _: fn(&Message, &Limits) -> Result<(), MessageError> = Message::check;
const _: fn(Message, &Limits) -> Result<Message, MessageError> = Message::checked;
const _: fn(&mut MessageWriter, &Encoded) = MessageWriter::encoded;
const _: fn(&mut MessageWriter, usize, fn(&mut MessageWriter)) = MessageWriter::behind;
const _: fn(&mut Elements<'static>) -> Option<Encoded> = Elements::next_encoded;
const _: fn(&Element<'static>) -> Option<IdForm> = Element::form;
const _: fn(&mut Fanout, Option<Compression>) -> OutFrame = Fanout::compressed_frame;
const _: [fn(&mut Links, Time, LinkId); 2] = [Links::greet_again, Links::ask_for_peers];
const _: [fn(&mut Link, Time); 2] = [Link::greet_again, Link::ask_for_peers];
const _: fn(&Link) -> (Option<i64>, IdForm, bool) = |it| (it.ahead(), it.form(), it.gathers());
const _: fn(Birth) -> u64 = |it| it.seed;
const _: fn(&Mesh) -> IdForm = Mesh::broadcast_form;
const _: fn(&Owner) -> IdForm = Owner::form;
const _: fn(Stretch) -> bool = |it| it.contains(Spot::of(Table::Sha1, b"key").point());
const _: fn(NewNode<Mesh>) -> u64 = |it| it.seed;
const _: fn(&Sim<Mesh>) -> u64 = Sim::elapsed_micros;

#[test]
fn former_names_mean_what_the_new_ones_do() {
    let protocol = Protocol::new("sync1", "Plaintext");
    assert_eq!(Sync::protocol("sync", "Plaintext", true).id(), protocol.protocol_id());
    assert!(matches!(CloseReason::Replaced, CloseReason::Exchanged));
    assert!(matches!(CloseReason::DuplicateLink, CloseReason::Surplus));
    assert!(matches!(Membership::Syncing, Membership::Settling));
    let mut highest = Highest::new(2);
    *highest.own("a") = 2;
    assert_eq!([highest.raise("a", 1), highest.raise("a", 3)], [false, true]);
}

#[tokio::test]
async fn former_methods_of_nodes_work() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name| directory.path().join(name);
    let sync = SyncSocket::builder().store(file("sync")).start().await.unwrap();
    let chord = ChordSocket::builder().announces(true).store(file("chord")).start().await.unwrap();
    assert!(tokio::time::timeout(Duration::ZERO, sync.store_failed()).await.is_err());
    assert!(tokio::time::timeout(Duration::ZERO, chord.store_failed()).await.is_err());
    let kad = DhtNode::builder().store(file("kad")).start().await.unwrap();
    kad.save_contacts().await.unwrap();
}
