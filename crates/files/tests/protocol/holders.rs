//! Finding holders, and holders that fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rs2p_files::{FetchError, Files, FilesConfig, FilesEvent, Link, Memory, ShareError, Source};
use rs2p_simnet::{Crash, NodeIndex};

use crate::protocol::network::{FilesNet as _, Net, PART, SECOND, content};

/// Counts the bytes that are read.
#[derive(Debug)]
struct Counted(Memory, AtomicUsize);

impl Source for Counted {
    fn read(&self, offset: u64, into: &mut [u8]) -> Result<(), ShareError> {
        self.1.fetch_add(into.len(), Relaxed);
        Source::read(&self.0, offset, into)
    }
}

/// Makes all nodes holders of one link.
fn spread(net: &mut Net, nodes: &[NodeIndex], bytes: &[u8]) -> Link {
    let link = net.share(nodes[0], bytes);
    for node in &nodes[1..] {
        net.fetch(*node, &link, bytes);
    }
    link
}

#[test]
fn all_holders_contribute_and_no_part_is_sent_twice() {
    let mut net = Net::new();
    let [receiver, holders @ ..] = net.add::<4>();
    let bytes = content(3 << 20);
    let link = spread(&mut net, &holders, &bytes);
    let sources = holders.map(|holder| {
        let source = Arc::new(Counted(Memory::new(bytes.clone()), 0.into()));
        assert_eq!(net.share_from(holder, &bytes, source.clone()), link);
        source
    });
    net.fetch(receiver, &link, &bytes);
    let read = sources.map(|source| source.1.load(Relaxed));
    assert_eq!(read.iter().sum::<usize>(), bytes.len());
    assert!(read.iter().all(|read| *read > bytes.len() / 4), "{read:?}");
}

#[test]
fn a_fetch_survives_holders_that_crash_or_fall_silent() {
    let mut net = Net::new();
    let [receiver, holders @ ..] = net.add::<4>();
    let (bytes, copy) = (content(3 << 20), Memory::default());
    let link = spread(&mut net, &holders, &bytes);
    net.begin(receiver, &link, &copy);
    net.run(SECOND / 2);
    net.sim.crash(holders[0], Crash::Process);
    let _cut = net.sim.partition(&[holders[1]]);
    assert!(net.finish(receiver).unwrap().received < bytes.len() as u64 + 4 * PART as u64);
    assert!(copy.to_vec() == bytes);
}

#[test]
fn a_holder_that_needs_longer_than_the_time_limit_for_each_answer_still_delivers() {
    for delay in [12, 25] {
        let mut net = Net::new();
        let [holder, receiver] = net.add();
        let (bytes, copy) = (content(4 * PART), Memory::default());
        let link = net.share(holder, &bytes);
        net.slow_disks = vec![holder];
        let request = net.begin(receiver, &link, &copy);
        for _ in 0..40 {
            net.run(delay * SECOND);
            net.run_jobs(holder);
        }
        assert_eq!(net.call(receiver, |files, _| files.progress(request)), None, "{delay} s");
        net.finish(receiver).unwrap();
        assert!(copy.to_vec() == bytes);
    }
}

#[test]
fn another_holder_takes_over_from_a_slow_one_that_stops_answering() {
    let mut net = Net::new();
    let [slow, other, receiver] = net.add();
    let (bytes, copy) = (content(4 * PART), Memory::default());
    let link = spread(&mut net, &[slow, other], &bytes);
    let cut = net.sim.partition(&[other]);
    net.slow_disks = vec![slow];
    let request = net.begin(receiver, &link, &copy);
    // The first read is late, and the second sends the manifest in time. The third never ends.
    for _ in 0..2 {
        net.run(12 * SECOND);
        net.run_jobs(slow);
    }
    net.run(SECOND);
    net.sim.heal(cut);
    net.run(40 * SECOND);
    assert!(net.call(receiver, |files, _| files.progress(request)).is_some());
    net.run(10 * SECOND);
    assert_eq!(net.call(receiver, |files, _| files.progress(request)), None);
    net.finish(receiver).unwrap();
    assert!(copy.to_vec() == bytes);
}

#[test]
fn a_stalled_holder_is_asked_for_one_piece_until_it_answers() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let (bytes, copy) = (content(4 * PART), Memory::default());
    let source = Arc::new(Counted(Memory::new(bytes.clone()), 0.into()));
    let link = net.share_from(holder, &bytes, source.clone());
    net.slow_disks = vec![holder];
    net.begin(receiver, &link, &copy);
    net.run(SECOND);
    // This read sends the manifest. The next one waits while the receiver gives up four times.
    net.run_jobs(holder);
    net.run(45 * SECOND);
    net.slow_disks.clear();
    net.run_jobs(holder);
    net.finish(receiver).unwrap();
    assert!(copy.to_vec() == bytes);
    let piece = 4 << 10;
    let wasted = source.1.load(Relaxed) - bytes.len();
    assert!(wasted <= 4 * piece, "{wasted}");
}

#[test]
fn wrong_parts_are_never_written_and_come_from_another_holder() {
    let mut net = Net::new();
    let [honest, liar, receiver] = net.add();
    let (bytes, copy) = (content(40 * PART), Memory::default());
    let link = spread(&mut net, &[honest, liar], &bytes);
    net.share_from(liar, &bytes, Arc::new(Memory::new(vec![7; bytes.len()])));
    net.fetch(receiver, &link, &bytes);

    assert!(net.call(honest, |files, _| files.unshare("file".as_ref())));
    assert!(net.call(receiver, |files, _| files.unshare("memory".as_ref())));
    net.begin(receiver, &link, &copy);
    assert!(matches!(net.finish(receiver), Err(FetchError::Changed)));
    assert!(copy.to_vec().iter().all(|byte| *byte == 0));
}

#[test]
fn a_share_that_has_changed_is_withdrawn() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let link = net.share_from(holder, &content(PART), Arc::new(Memory::default()));
    net.begin(receiver, &link, &Memory::default());
    assert!(matches!(net.finish(receiver), Err(FetchError::Changed)));
    assert!(matches!(net.events[..], [(node, FilesEvent::Withdrawn { .. })] if node == holder));
    assert_eq!(net.call(holder, |files, _| files.shared()), []);
}

#[test]
fn a_fetch_waits_for_a_holder_to_return_but_not_for_ever() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let (bytes, copy) = (content(3 << 20), Memory::default());
    let link = net.share(holder, &bytes);
    net.begin(receiver, &link, &copy);
    net.run(SECOND);
    let cut = net.sim.partition(&[holder]);
    net.run(25 * SECOND);
    net.sim.heal(cut);
    net.finish(receiver).unwrap();
    assert!(copy.to_vec() == bytes);

    net.call(receiver, |files, _| files.unshare("memory".as_ref()));
    net.begin(receiver, &link, &Memory::default());
    net.run(SECOND);
    net.call(holder, |files, _| files.unshare("file".as_ref()));
    assert!(matches!(net.finish(receiver), Err(FetchError::HoldersLost { seconds: 60 })));
}

#[test]
fn a_node_can_keep_what_it_has_fetched_to_itself() {
    let mut net = Net::new();
    let mut config = FilesConfig::default();
    config.serves_fetched = false;
    let receiver = net.add_with(Files::new(config), |_| {});
    let [holder, other] = net.add();
    let link = spread(&mut net, &[holder, receiver], b"a note");
    net.sim.stop(holder);
    net.begin(other, &link, &Memory::default());
    assert!(matches!(net.finish(other), Err(FetchError::NotFound { seconds: 20 })));
}

#[test]
fn the_mesh_keeps_a_link_while_it_carries_a_transfer() {
    let mut net = Net::with(20_000, SECOND / 50);
    let nodes = net.add::<16>();
    let is_stranger = |node: &&NodeIndex| net.sim.neighbours(nodes[15]).all(|it| it != **node);
    let holder = *nodes[1..15].iter().rfind(is_stranger).unwrap();
    let bytes = content(3 << 20);
    let link = net.share(holder, &bytes);
    let request = net.begin(nodes[15], &link, &Memory::default());
    net.run(3 * SECOND);
    let link_to_holder = |net: &Net| net.sim.machine(nodes[15])?.mesh().link_to(net.id(holder));
    let first = link_to_holder(&net).unwrap();
    net.run(120 * SECOND);
    assert!(net.call(nodes[15], |files, _| files.progress(request)).is_some());
    assert_eq!(link_to_holder(&net), Some(first));
}

#[test]
fn a_holder_that_is_no_peer_is_found_if_either_node_can_be_dialled() {
    for (holder_listens, receiver_listens) in [(true, true), (false, true), (true, false)] {
        let mut net = Net::new();
        net.add::<1>();
        let [holder, receiver] = [holder_listens, receiver_listens].map(|listens| {
            net.add_with(Files::default(), |init| {
                init.config.max_outgoing = 1;
                init.advertised.take_if(|_| !listens);
            })
        });
        net.run(SECOND);
        assert!(net.sim.neighbours(holder).all(|it| it != receiver));
        let bytes = content(3 * PART);
        let link = net.share(holder, &bytes);
        net.fetch(receiver, &link, &bytes);
    }
}
