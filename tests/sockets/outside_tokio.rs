//! Once a node runs, its calls work on threads without a runtime.

use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use rs2p::Node;
use rs2p::bytestag::DhtNode;
use rs2p::chord::{Bootstrap, ChordConfig, ChordSocket};
use rs2p::files::FilesConfig;
use rs2p::mesh::NetworkKey;
use rs2p::sync::SyncConfig;
use tokio::runtime::Runtime;

use super::LEASE;

/// An executor that is not tokio.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Bell(mpsc::Sender<()>);
    impl Wake for Bell {
        fn wake(self: Arc<Self>) {
            let _ = self.0.send(());
        }
    }
    let (bell, rung) = mpsc::channel();
    let (waker, mut future) = (Waker::from(Arc::new(Bell(bell))), pin!(future));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(result) => return result,
            Poll::Pending => rung.recv_timeout(Duration::from_secs(60)).unwrap(),
        }
    }
}

#[test]
fn the_calls_of_a_dictionary_a_dht_and_file_sharing_need_no_runtime() {
    let (runtime, folder) = (Runtime::new().unwrap(), tempfile::tempdir().unwrap());
    let (key, path) = (NetworkKey::generate().unwrap(), |name| folder.path().join(name));
    let builder = |name| {
        let builder =
            Node::builder().key(key.clone()).store(path(name)).sync(SyncConfig::default());
        builder.chord(ChordConfig::default()).files(FilesConfig::default())
    };
    let one = runtime.block_on(builder("one").start()).unwrap();
    let two = runtime.block_on(builder("two").seeds(one.address()).start()).unwrap();
    let seed = runtime.block_on(ChordSocket::builder().subnet(Bootstrap::SUBNET).start()).unwrap();
    block_on(async {
        let (sync, chord) = (two.sync().unwrap(), two.chord().unwrap());
        sync.set("early", 1).await.unwrap();
        sync.ready().await.unwrap();
        sync.update([("a", 1), ("b", 2)]).await.unwrap();
        assert_eq!(sync.clear().await.unwrap(), 3);
        sync.release_all().await;

        chord.ready().await.unwrap();
        chord.update([("a", 1), ("b", 2)]).await.unwrap();
        assert_eq!(chord.page(None).await.unwrap().items.len(), 2);
        assert_eq!(chord.copy().await.unwrap().len(), 2);
        chord.serves().await.unwrap();
        chord.caught_up().await.unwrap();
        let guard = chord.lock_within("job", LEASE, LEASE).await.unwrap().unwrap();
        let lost = pin!(guard.lost()).poll(&mut Context::from_waker(Waker::noop()));
        assert!(lost.is_pending());
        guard.release().await;
        assert_eq!(chord.clear().await.unwrap(), 2);
        Bootstrap::new(seed.address()).enlist(&two).await.unwrap().leave().await;
        Bootstrap::new(seed.address()).keep_enlisted(&two).leave().await;

        two.backup(path("backup")).await.unwrap();
        let link = one.files().unwrap().share(path("backup"), |_| {}).await.unwrap().link;
        two.files().unwrap().fetch(&link, path("copy"), |_| {}).await.unwrap();
        sync.close().await.unwrap();
        two.close().await.unwrap();
    });
}

#[test]
fn the_calls_of_a_kademlia_node_need_no_runtime() {
    let (runtime, folder) = (Runtime::new().unwrap(), tempfile::tempdir().unwrap());
    let path = |name| folder.path().join(name);
    let start = |name| runtime.block_on(DhtNode::builder().store(path(name)).start()).unwrap();
    let (one, two) = (start("one"), start("two"));
    std::fs::write(path("letter"), "dear all").unwrap();
    block_on(async {
        two.join([one.address()]).await.unwrap();
        one.ready().await.unwrap();
        let preview = one.preview(path("letter")).await.unwrap();
        one.share_previewed(preview, |_| ControlFlow::Continue(())).await.unwrap();
        let shared = one.share(path("letter"), |_| ControlFlow::Continue(())).await.unwrap();
        one.rescan(|_| ControlFlow::Continue(())).await.unwrap();
        one.published().await.unwrap();
        two.fetch(&shared.magnet, path("copy"), |_| {}).await.unwrap();
        assert!(one.unshare(path("letter")).await.unwrap());
        one.backup(path("backup")).await.unwrap();
        one.close().await.unwrap();
    });
    assert_eq!(std::fs::read_to_string(path("copy")).unwrap(), "dear all");
}

#[test]
fn a_node_whose_runtime_has_ended_fails_to_close_and_frees_its_store() {
    let folder = tempfile::tempdir().unwrap();
    let start = || rs2p::sync::SyncSocket::builder().store(folder.path().join("store")).start();
    let runtime = Runtime::new().unwrap();
    let node = runtime.block_on(start()).unwrap();
    block_on(node.set("key", 1)).unwrap();
    drop(runtime);
    assert!(block_on(node.close()).is_err());
    assert_eq!(block_on(node.stopped()), rs2p::mesh::admin::StopCause::RuntimeEnded);
    let runtime = Runtime::new().unwrap();
    assert_eq!(runtime.block_on(start()).unwrap().get("key").unwrap(), Some(1.into()));
}
