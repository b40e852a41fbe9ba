//! Nodes of a replicated dictionary on real sockets or in virtual time, and their files.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::path::Path;
use std::time::Duration;

use rs2p_mesh::cause::StartError;
use rs2p_net::{Memory, Tcp, Transport as _};
use rs2p_simnet::hosts as sim;
use rs2p_store::StoreError;
use rs2p_sync::{SyncBuilder, SyncEvent, SyncSocket, Watch, WriteError, WriteOptions};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(30);

async fn start() -> SyncSocket {
    SyncSocket::builder().start().await.unwrap()
}

fn in_file(path: &Path) -> SyncBuilder {
    SyncSocket::builder().store(path)
}

/// Waits until a node holds what is looked for.
async fn until(node: &SyncSocket, holds: impl Fn(&SyncSocket) -> bool) {
    let mut events = node.events().unwrap();
    let wait = async {
        while !holds(node) {
            events.recv().await.unwrap();
        }
    };
    timeout(DEADLINE, wait).await.unwrap();
}

fn text(node: &SyncSocket, key: &str) -> Option<String> {
    Some(node.get(key).unwrap()?.as_str().unwrap().to_owned())
}

rs2p_testkit::in_all_modes! {
    SyncSocket::builder;
    what_one_writes_the_other_has_and_may_not_change,
    simultaneous_deltas_and_updates_reach_all_nodes,
    an_update_tells_who_wrote_it,
    a_node_comes_back_with_its_records_and_its_id,
    a_node_that_is_closed_leaves_its_keys_to_others_and_one_that_dies_keeps_them,
    what_others_write_is_kept_as_well,
    a_watch_reports_what_is_there_and_then_every_change_of_its_keys,
    a_value_expires_and_an_absent_key_is_set_once,
    a_node_that_has_just_joined_does_not_take_leased_keys,
}

async fn what_one_writes_the_other_has_and_may_not_change(builder: fn() -> SyncBuilder) {
    let (one, two) = (builder().start().await.unwrap(), builder().start().await.unwrap());
    two.connect(one.address().unwrap()).await.unwrap();
    one.set("colour", "green").await.unwrap();
    until(&two, |two| text(two, "colour").as_deref() == Some("green")).await;
    let entry = two.entry("colour").unwrap().unwrap();
    assert_eq!(entry.meta.owner.node_id(), Some(one.id()));
    let refused = two.set("colour", "red").await.unwrap_err();
    let Some(WriteError::Leased { owner, until: end, .. }) = refused.downcast_ref() else {
        unreachable!("{refused}")
    };
    assert_eq!((owner, Some(*end)), (&entry.meta.owner, entry.meta.lease_end));
    assert!(refused.to_string().contains(&one.id().to_string()), "{refused}");
    one.del("colour").await.unwrap();
    until(&two, |two| !two.contains("colour").unwrap()).await;
    two.set("colour", "red").await.unwrap();
    until(&one, |one| text(one, "colour").as_deref() == Some("red")).await;
    assert_eq!(two.pop("colour").await.unwrap().unwrap().as_str(), Some("red"));
    assert_eq!(text(&two, "colour"), None);
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_node_that_has_caught_up_can_read_every_key() {
    let first = start().await;
    timeout(DEADLINE, first.caught_up()).await.unwrap().unwrap();
    let read_by_newcomers = async |count: usize, key: String| {
        for _ in 0..count {
            let new = start().await;
            new.connect(first.address().unwrap()).await.unwrap();
            timeout(DEADLINE, new.caught_up()).await.unwrap().unwrap();
            assert!(new.contains(&key).unwrap(), "{key}");
        }
    };
    first.set("0", 0).await.unwrap();
    read_by_newcomers(50, "0".to_owned()).await;
    first.update((0..20_000).map(|key| (key.to_string(), key))).await.unwrap();
    read_by_newcomers(2, "19999".to_owned()).await;
}

async fn simultaneous_deltas_and_updates_reach_all_nodes(builder: fn() -> SyncBuilder) {
    let node = async || builder().leasing(false).start().await.unwrap();
    let (one, two, late) = (node().await, node().await, node().await);
    two.connect(one.address().unwrap()).await.unwrap();
    one.mesh().joined(1).await.unwrap();
    for node in [&one, &two] {
        timeout(DEADLINE, node.caught_up()).await.unwrap().unwrap();
    }
    for (node, first) in [(&one, 0), (&two, 10)] {
        // Without an await, so that neither node hears of the other's.
        for number in first..first + 10 {
            let delta = [(number.into(), 1.into())];
            node.mesh()
                .protocol::<rs2p_sync::Replica>()
                .unwrap()
                .with(|sync, cx| sync.apply_delta(cx, "map", &delta))
                .unwrap()
                .unwrap();
        }
    }
    one.update([("a", "1"), ("b", "2")]).await.unwrap();
    let has_all = |node: &SyncSocket| {
        let node = &node.local();
        let map = node.get("map").unwrap();
        text(node, "b").is_some() && map.is_some_and(|it| it.as_map().unwrap().len() == 20)
    };
    until(&one, has_all).await;
    until(&two, has_all).await;
    late.connect(two.address().unwrap()).await.unwrap();
    until(&late, has_all).await;
}

async fn an_update_tells_who_wrote_it(builder: fn() -> SyncBuilder) {
    let (one, two) = (builder().start().await.unwrap(), builder().start().await.unwrap());
    let mut events = two.events().unwrap();
    two.connect(one.address().unwrap()).await.unwrap();
    one.apply_delta("map", [("a".into(), 1.into())]).await.unwrap();
    let heard = async {
        loop {
            if let SyncEvent::Update { key, value, meta } = events.recv().await.unwrap() {
                return (key, value, meta);
            }
        }
    };
    let (key, value, meta) = timeout(DEADLINE, heard).await.unwrap();
    assert_eq!((&key[..], value.to_string().as_str()), (&b"map"[..], "{\"a\": 1}"));
    assert_eq!(meta.owner.node_id(), Some(one.id()));
}

async fn a_node_comes_back_with_its_records_and_its_id(builder: fn() -> SyncBuilder) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let node = builder().store(&path).start().await.unwrap();
    let id = node.id();
    node.set("kept", "yes").await.unwrap();
    node.set("deleted", "no").await.unwrap();
    node.del("deleted").await.unwrap();
    node.close().await.unwrap();
    drop(node);

    let node = builder().store(&path).start().await.unwrap();
    assert_eq!(node.id(), id);
    assert_eq!(text(&node, "kept").as_deref(), Some("yes"));
    assert_eq!(node.status().unwrap().tombstones, 1);
    // Its lease is still its own.
    node.set("kept", "still").await.unwrap();

    let second = builder().store(&path).start().await.unwrap_err();
    assert!(
        matches!(second.downcast_ref(), Some(StartError::Store(StoreError::InUse { .. }))),
        "{second}"
    );
    node.close().await.unwrap();
    drop(node);
    for other in [builder().store(&path).leasing(false), builder().store(&path).subnet("another")] {
        let other = other.start().await.unwrap_err();
        assert!(
            matches!(other.downcast_ref(), Some(StartError::Store(StoreError::OtherKind { .. }))),
            "{other}"
        );
    }
    let node = builder().store(&path).start().await.unwrap();
    node.update([("a", 1), ("b", 2)]).await.unwrap();
    node.close().await.unwrap();
    let node = builder().store(&path).start().await.unwrap();
    assert_eq!(node.len().unwrap(), 3);
}

async fn a_node_that_is_closed_leaves_its_keys_to_others_and_one_that_dies_keeps_them(
    builder: fn() -> SyncBuilder,
) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let one = builder().start().await.unwrap();
    let join = async || {
        let two = builder().store(&path).start().await.unwrap();
        two.connect(one.address().unwrap()).await.unwrap();
        timeout(DEADLINE, two.caught_up()).await.unwrap().unwrap();
        two
    };
    let two = join().await;
    two.set("colour", "green").await.unwrap();
    until(&one, |one| one.contains("colour").unwrap()).await;
    // As when it is killed: nobody is told.
    two.mesh().close().await.unwrap();
    two.close().await.unwrap();
    drop(two);
    assert!(one.set("colour", "red").await.unwrap_err().downcast_ref::<WriteError>().is_some());

    let two = join().await;
    two.set("colour", "blue").await.unwrap();
    until(&one, |one| text(one, "colour").as_deref() == Some("blue")).await;
    let mut events = one.events().unwrap();
    two.close().await.unwrap();
    let released =
        async { while !matches!(events.recv().await.unwrap(), SyncEvent::Released { .. }) {} };
    timeout(DEADLINE, released).await.unwrap();
    assert_eq!(text(&one, "colour").as_deref(), Some("blue"));
    one.set("colour", "red").await.unwrap();
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_closed_node_has_closed_its_file_whoever_still_has_a_handle() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let mut old = Vec::new();
    for number in 0..30 {
        let node = in_file(&path).start().await.unwrap();
        node.set("number", number).await.unwrap();
        node.close().await.unwrap();
        old.push(node);
    }
}

#[tokio::test]
async fn a_write_that_the_end_of_its_node_overtakes_is_in_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let node = in_file(&path).start().await.unwrap();
    // The node stops between the write and the moment when the file is written.
    let both = async { tokio::join!(node.set("key", "yes"), node.mesh().close()) };
    assert_eq!(timeout(DEADLINE, both).await.unwrap(), (Ok(()), Ok(())));
    node.close().await.unwrap();
    assert_eq!(text(&in_file(&path).start().await.unwrap(), "key").as_deref(), Some("yes"));
}

async fn what_others_write_is_kept_as_well(builder: fn() -> SyncBuilder) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let (one, two) =
        (builder().start().await.unwrap(), builder().store(&path).start().await.unwrap());
    two.connect(one.address().unwrap()).await.unwrap();
    one.set("theirs", "yes").await.unwrap();
    until(&two, |two| text(two, "theirs").is_some()).await;
    two.save().await.unwrap();
    two.close().await.unwrap();
    drop(two);
    let two = builder().store(&path).start().await.unwrap();
    let entry = two.entry("theirs").unwrap().unwrap();
    assert_eq!(entry.meta.owner.node_id(), Some(one.id()));
}

#[tokio::test]
async fn a_damaged_file_is_set_aside_and_told() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let node = in_file(&path).start().await.unwrap();
    node.set("key", "value").await.unwrap();
    node.close().await.unwrap();
    drop(node);
    let mut bytes = std::fs::read(&path).unwrap();
    let half = bytes.len() / 2;
    bytes.truncate(half);
    std::fs::write(&path, &bytes).unwrap();

    let error = in_file(&path).start().await.unwrap_err();
    let Some(StartError::Store(StoreError::Damaged { set_aside, .. })) = error.downcast_ref()
    else {
        panic!("{error}")
    };
    assert_eq!(std::fs::metadata(set_aside).unwrap().len(), half as u64);
    let node = in_file(&path).start().await.unwrap();
    assert!(node.local().is_empty().unwrap());
}

#[tokio::test]
async fn a_killed_node_finds_its_network_again_without_seeds() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dictionary");
    let (one, two) = (start().await, start().await);
    let node = in_file(&path).start().await.unwrap();
    node.connect(one.address().unwrap()).await.unwrap();
    node.connect(two.address().unwrap()).await.unwrap();
    node.save().await.unwrap();
    // No farewell: it is dropped, and its file is closed some time later.
    drop(node);
    let again = async {
        loop {
            match in_file(&path).start().await {
                Ok(node) => return node,
                Err(error)
                    if matches!(
                        error.downcast_ref(),
                        Some(StartError::Store(StoreError::InUse { .. }))
                    ) =>
                {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Err(error) => unreachable!("{error}"),
            }
        }
    };
    let node = timeout(DEADLINE, again).await.unwrap();
    until(&node, |node| node.mesh().peers().unwrap().len() == 2).await;
}

/// The next changes of a watch, as text.
async fn changes(watch: &mut Watch, count: usize) -> Vec<String> {
    let mut changes = Vec::new();
    while changes.len() < count {
        let change = timeout(DEADLINE, watch.recv()).await.unwrap().unwrap();
        let key = String::from_utf8_lossy(&change.key).into_owned();
        changes
            .push(change.value.map_or_else(|| format!("-{key}"), |value| format!("{key}={value}")));
    }
    changes
}

async fn a_watch_reports_what_is_there_and_then_every_change_of_its_keys(
    builder: fn() -> SyncBuilder,
) {
    let (one, two) = (builder().start().await.unwrap(), builder().start().await.unwrap());
    one.update([("a/1", 1), ("a/2", 2), ("b", 3)]).await.unwrap();
    two.connect(one.address().unwrap()).await.unwrap();
    two.caught_up().await.unwrap();
    let mut watch = two.watch("a/").unwrap();
    assert_eq!(changes(&mut watch, 2).await, ["a/1=1", "a/2=2"]);
    one.set("b", 4).await.unwrap();
    one.set("a/2", 2).await.unwrap();
    one.set("a/3", 3).await.unwrap();
    one.del("a/1").await.unwrap();
    assert_eq!(changes(&mut watch, 2).await, ["a/3=3", "-a/1"]);
    // More changes than the stream holds: the last ones are not missed.
    for number in 0..5_000 {
        one.set(format!("a/{}", number % 10), 100_000 + number).await.unwrap();
    }
    let is_last = |two: &rs2p_sync::Replica| (two.get("a/9") == Some(104_999.into())).then_some(());
    timeout(DEADLINE, two.wait_for(is_last)).await.unwrap().unwrap();
    let mut last = std::collections::BTreeMap::new();
    while last.values().filter(|value: &&u64| **value >= 104_990).count() < 10 {
        let change = timeout(DEADLINE, watch.recv()).await.unwrap().unwrap();
        last.insert(change.key, change.value.unwrap().as_u64().unwrap());
    }
    two.close().await.unwrap();
    assert_eq!(timeout(DEADLINE, watch.recv()).await.unwrap(), Err(rs2p_sync::Stopped.into()));
}

async fn a_value_expires_and_an_absent_key_is_set_once(builder: fn() -> SyncBuilder) {
    tokio::time::pause();
    let node = builder().transport(Memory::new()).start().await.unwrap();
    let lasting = |seconds| WriteOptions::new().expire_after(Duration::from_secs(seconds));
    node.set("session", "open").with(lasting(3_600)).await.unwrap();
    assert_eq!(node.setdefault("session", "new").await.unwrap(), "open".into());
    node.set("session", "open").with(lasting(1)).await.unwrap();
    until(&node, |node| !node.contains("session").unwrap()).await;
    assert_eq!(node.setdefault("session", "new").await.unwrap(), "new".into());
}

async fn a_node_that_has_just_joined_does_not_take_leased_keys(builder: fn() -> SyncBuilder) {
    let one = builder().start().await.unwrap();
    one.set("colour", "green").await.unwrap();
    for by_seed in [true, false] {
        let seeds = by_seed.then(|| one.address().unwrap().into());
        let new = builder().seeds(seeds).start().await.unwrap();
        if !by_seed {
            new.connect(one.address().unwrap()).await.unwrap();
        }
        let refused = new.set("colour", "red").await.unwrap_err();
        assert!(matches!(refused.downcast_ref(), Some(WriteError::Leased { .. })), "{refused}");
    }
}

#[cfg(feature = "serde")]
#[tokio::test]
async fn values_of_any_type_are_read_and_written() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Limits {
        cpu: u32,
        names: Vec<String>,
    }
    let node = start().await;
    let limits = Limits { cpu: 2, names: vec!["a".to_owned()] };
    node.set("limits", &limits).await.unwrap();
    assert_eq!(node.typed("").get("limits").await.unwrap(), Some(limits));
    assert_eq!(node.typed::<Limits>("").get("none").await.unwrap(), None);
    node.set("limits", 5).await.unwrap();
    assert!(node.typed::<Limits>("").get("limits").await.is_err());
}

#[tokio::test]
async fn a_member_cannot_write_in_the_name_of_another_if_members_sign() {
    use rs2p_wire::{MainFlag, Value};
    let key = rs2p_base::NetworkKey::generate().unwrap().with_signatures(true);
    let start = async || SyncSocket::builder().key(key.clone()).start().await.unwrap();
    let (node, forger) = (start().await, start().await);
    node.set("key", "genuine").await.unwrap();
    forger.connect(node.address().unwrap()).await.unwrap();
    until(&forger, |forger| forger.local().contains("key").unwrap()).await;
    let meta = node.entry("key").unwrap().unwrap().meta;
    let owner = Value::Binary(meta.owner.text().into());
    let mut payload = vec![0x2b.into(), Value::Array(vec![owner]), "key".into(), "forged".into()];
    payload.extend([0.into(), crate::sync::bench::version(meta.term + 2, meta.timestamp, 3_600)]);
    payload.push(Value::Binary(vec![7; 96]));
    for kind in [MainFlag::Broadcast, MainFlag::Whisper] {
        let sent = forger.mesh().protocol::<rs2p_sync::Replica>().unwrap().with(|_, cx| {
            let now = cx.now();
            cx.mesh().broadcast_payload(now, kind, &payload)
        });
        sent.unwrap().unwrap();
    }
    forger.set("last", 1).await.unwrap();
    until(&node, |node| node.contains("last").unwrap()).await;
    assert_eq!(node.status().unwrap().counts.unsigned, 2);
    assert_eq!(text(&node, "key").as_deref(), Some("genuine"));
}

/// What a later release would announce.
struct Later;

impl rs2p_mesh::Protocol for Later {
    const NAME: &'static str = "dictionary";
    const VERSION: u8 = 2;
    type Event = ();
    type Timer = ();

    fn on_message(&mut self, _: &mut rs2p_mesh::Context<'_, Self>, _: &rs2p_mesh::Received) {}
}

#[tokio::test]
async fn catching_up_with_a_seed_of_a_later_version_fails_with_both_versions() {
    let later = rs2p_mesh::MeshSocket::builder().subnet("sync1").host(Later).await.unwrap();
    let seed = later.mesh().address().map(Into::into);
    let node = SyncSocket::builder().seeds(seed).start().await.unwrap();
    let error = timeout(DEADLINE, node.ready()).await.unwrap().unwrap_err();
    let expected = "dictionary version 2, and this node dictionary version 1: upgrade this node";
    assert!(error.to_string().ends_with(expected), "{error}");
}

#[test]
fn a_wait_that_cannot_end_reports_why() {
    sim::run(1, async |_| {
        let key = || rs2p_sync::NetworkKey::generate().unwrap();
        let keyed = SyncSocket::builder().key(key()).start().await.unwrap();
        let plain = start().await;
        let refusal = async |builder: SyncBuilder, seed: &SyncSocket, expected: &str| {
            let seed = seed.address().unwrap();
            let node = builder.seeds([seed]).start().await.unwrap();
            let (ready, mesh) = tokio::join!(node.ready(), node.mesh().ready());
            assert!(
                mesh.as_ref()
                    .is_err_and(|it| it.downcast_ref::<rs2p_sync::cause::SeedRefusal>().is_some()),
                "{mesh:?}"
            );
            let error = ready.unwrap_err().to_string();
            assert!(error.contains(expected) && error.contains(&seed.to_string()), "{error}");
        };
        let all = async {
            tokio::join!(
                refusal(SyncSocket::builder().key(key()), &keyed, "another network key"),
                refusal(SyncSocket::builder().key(key()), &plain, "or none"),
                refusal(SyncSocket::builder(), &keyed, "have a key"),
                refusal(SyncSocket::builder().subnet("other"), &plain, "another network"),
            )
        };
        timeout(DEADLINE, all).await.unwrap();
    });
}

#[tokio::test]
async fn a_wait_reports_a_duplicate_id_and_an_exclusion() {
    use rs2p_sync::cause::ConnectError;
    use rs2p_sync::{CloseReason, Identity, MeshSocket, NetworkKey};
    let [admin, member, excluded] = [1, 2, 3].map(|secret| Identity::from_secret([secret; 32]));
    let key = NetworkKey::generate().unwrap().with_admin(admin.id());
    let list = rs2p_base::RevocationList::sign(&admin, 1, [excluded.id()]);
    let builder = |identity| SyncSocket::builder().key(key.clone()).identity(identity);
    let with_list = MeshSocket::builder().revocations([list]);
    let seed = builder(member.clone()).mesh(with_list).start().await.unwrap();
    let error = async |identity| {
        let node = builder(identity).seeds(seed.address()).start().await.unwrap();
        timeout(DEADLINE, node.ready()).await.unwrap().unwrap_err()
    };
    let (twin, excluded) = tokio::join!(error(member), error(excluded));
    assert!(twin.downcast_ref::<rs2p_sync::cause::DuplicateId>().is_some(), "{twin}");
    let is_excluded =
        matches!(excluded.downcast_ref(), Some(ConnectError::Closed(CloseReason::Revoked)));
    assert!(is_excluded, "{excluded}");
}

#[test]
fn only_the_first_write_waits_for_a_seed_that_is_down() {
    sim::run(1, async |_| {
        let silent = Tcp.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let node =
            SyncSocket::builder().seeds([silent.local_addr().unwrap()]).start().await.unwrap();
        let writes = async {
            for number in 0..100 {
                node.set("key", number).await.unwrap();
            }
        };
        timeout(DEADLINE, writes).await.unwrap();
        assert_eq!(node.get("key").unwrap(), Some(99.into()));
    });
}
