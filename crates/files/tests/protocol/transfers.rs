//! What crosses the wire between one holder and one receiver.

use std::path::Path;

use rs2p_files::{FetchError, FilesEvent, Manifest, Memory};

use crate::protocol::network::{FilesNet as _, Net, PART, SECOND, content};

fn manifest_len(bytes: &[u8]) -> u64 {
    Manifest::of_bytes("file", bytes, PART as u32).unwrap().as_bytes().len() as u64
}

#[test]
fn files_of_any_length_arrive_and_each_byte_is_sent_once() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    for length in [0, 1, PART - 1, PART, PART + 1, 20 * PART + 7] {
        let bytes = content(length);
        let link = net.share(holder, &bytes);
        let fetched = net.fetch(receiver, &link, &bytes);
        assert_eq!((fetched.size, fetched.files), (length as u64, 1));
        assert_eq!(fetched.received, length as u64 + manifest_len(&bytes));
    }
}

#[test]
fn equal_parts_are_sent_once_and_parts_of_zeros_never() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    // The copies exceed what one step writes.
    let bytes = [content(PART).repeat(2_100), vec![0; 3 * PART + 5]].concat();
    let link = net.share(holder, &bytes);
    assert_eq!(net.fetch(receiver, &link, &bytes).received, PART as u64 + manifest_len(&bytes));
}

#[test]
fn a_resumed_fetch_receives_only_missing_and_damaged_parts() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let bytes = [content(10 * PART), vec![0; 2 * PART]].concat();
    let link = net.share(holder, &bytes);
    let mut staged = bytes.clone();
    staged[8 * PART..10 * PART].fill(0);
    staged[PART + 1] ^= 1;
    staged[11 * PART] = 1;
    let copy = Memory::new(staged);
    net.begin(receiver, &link, &copy);
    assert_eq!(net.finish(receiver).unwrap().received, 4 * PART as u64 + manifest_len(&bytes));
    assert!(copy.to_vec() == bytes);
}

#[test]
fn a_cancelled_fetch_ends_and_another_one_resumes_it() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let (bytes, copy) = (content(2 << 20), Memory::default());
    let link = net.share(holder, &bytes);
    let request = net.begin(receiver, &link, &copy);
    net.run(SECOND);
    let progress = net.call(receiver, |files, _| files.progress(request)).unwrap();
    assert!(0 < progress.done && progress.done < progress.total, "{progress:?}");
    let [upload] = &net.call(holder, |files, _| files.uploads())[..] else { panic!() };
    assert_eq!((upload.peer, upload.progress.total), (net.id(receiver), progress.total));
    assert!((1..=progress.done).contains(&upload.progress.done));

    assert!(net.call(receiver, |files, cx| files.cancel(cx, request)));
    assert!(matches!(net.finish(receiver), Err(FetchError::Cancelled)));
    net.begin(receiver, &link, &copy);
    assert!(net.finish(receiver).unwrap().received < progress.total - progress.done / 2);
    assert!(copy.to_vec() == bytes);
    net.run(SECOND);
    assert_eq!(net.call(holder, |files, _| files.uploads()), []);
    assert!(
        matches!(&net.events[..], [(_, FilesEvent::Sent { path, .. })] if path == Path::new("file"))
    );
}

#[test]
fn fetches_from_one_holder_take_turns() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let (large, small) = (content(4 << 20), content(5 * PART));
    let link = net.share(holder, &large);
    let request = net.begin(receiver, &link, &Memory::default());
    let manifest = Manifest::of_bytes("small", &small, PART as u32).unwrap().into();
    let source = std::sync::Arc::new(Memory::new(small.clone()));
    let link = net.call(holder, |files, _| files.share(manifest, source, "small".into())).unwrap();
    net.fetch(receiver, &link, &small);
    let progress = net.call(receiver, |files, _| files.progress(request)).unwrap();
    assert!(progress.done < progress.total / 4, "{progress:?}");
}

#[test]
fn a_node_fetches_its_own_share_without_peers() {
    let mut net = Net::new();
    let [node] = net.add();
    let bytes = content(20 * PART);
    let link = net.share(node, &bytes);
    net.fetch(node, &link, &bytes);
    assert_eq!(net.call(node, |files, _| files.shared())[0].path, Path::new("file"));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_slow_disk_pauses_a_fetch_at_either_end() {
    let mut net = Net::with(100_000_000, SECOND / 100);
    let [holder, receiver] = net.add();
    let (bytes, copy) = (content(24 << 20), Memory::default());
    let link = net.share(holder, &bytes);
    let request = net.begin(receiver, &link, &copy);
    net.run(SECOND / 10);
    for (node, pause) in [(holder, 30), (receiver, 120)] {
        net.slow_disks = vec![node];
        net.run(pause * SECOND);
        assert!(net.call(receiver, |files, _| files.progress(request)).is_some());
        assert_eq!(net.call(holder, |files, _| files.shared()).len(), 1);
        net.slow_disks.clear();
        net.run_jobs(node);
    }
    net.finish(receiver).unwrap();
    assert!(copy.to_vec() == bytes);
}

#[test]
fn progress_includes_the_parts_that_wait_for_the_disk() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let link = net.share(holder, &content(1 << 20));
    let request = net.begin(receiver, &link, &Memory::default());
    net.run(SECOND / 4);
    net.slow_disks = vec![receiver];
    net.run(5 * SECOND);
    let progress = net.call(receiver, |files, _| files.progress(request)).unwrap();
    assert_eq!((progress.done, progress.total), (1 << 20, 1 << 20));
}

#[test]
fn a_fetch_opens_its_destination_only_after_a_cancelled_one_has_released_it() {
    let mut net = Net::new();
    let [holder, receiver] = net.add();
    let link = net.share(holder, &content(1 << 20));
    let first = net.begin(receiver, &link, &Memory::default());
    net.run(SECOND / 4);
    net.slow_disks = vec![receiver];
    net.run(SECOND / 4);
    let write = net.call(receiver, |files, _| files.take_jobs()).pop().unwrap();
    net.slow_disks.clear();
    net.call(receiver, |files, cx| files.cancel(cx, first));
    assert!(net.finish(receiver).is_err());

    let copy = Memory::default();
    net.begin(receiver, &link, &copy);
    net.run(100 * SECOND);
    assert!(copy.to_vec().is_empty());
    net.call(receiver, |files, cx| files.on_done(cx, write.run()));
    net.finish(receiver).unwrap();
}

#[test]
fn a_limited_share_or_fetch_keeps_its_rate() {
    for (limits_share, rate) in [(true, 40_000), (false, 40_000), (true, 400_000), (false, 400_000)]
    {
        let mut net = Net::new();
        let [holder, receiver] = net.add();
        let (bytes, copy) = (content(12 * rate as usize), Memory::default());
        let (link, begun) = (net.share(holder, &bytes), net.sim.elapsed());
        let request = net.begin(receiver, &link, &copy);
        match limits_share {
            true => net.call(holder, |files, _| files.limit_share(&link, rate)),
            false => net.call(receiver, |files, _| files.limit_fetch(request, rate)),
        }
        net.finish(receiver).unwrap();
        let took = net.sim.elapsed() - begun;
        assert!((11 * SECOND..14 * SECOND).contains(&took), "{limits_share} {rate}: {took:?}");
        assert!(copy.to_vec() == bytes);
    }
}
