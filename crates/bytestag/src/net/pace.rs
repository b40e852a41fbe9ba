//! Keeps fetches from outrunning the store.
//!
//! A node keeps fetched values that their publisher is about to store here. Those that do not fit into the
//! writer's queue would cross the network again.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rs2p_store::Writer;

/// The bytes that all fetches have received since one of them waited.
#[derive(Debug, Default)]
pub(crate) struct Pace(AtomicUsize);

impl Pace {
    /// With the parts that are under way, it fits into the writer's queue.
    const BYTES: usize = 16 << 20;

    /// Counts a fetched part, and from time to time waits for the writer's queue.
    pub(crate) async fn after(&self, bytes: usize, writer: &Writer) {
        if self.0.fetch_add(bytes, Relaxed) + bytes >= Self::BYTES {
            self.0.store(0, Relaxed);
            // A store that fails keeps no values, and the fetch does not need it.
            let _ = writer.flush().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::{Context, Waker};

    use rs2p_store::{Changes, Store, WriterConfig};

    use super::*;

    #[tokio::test]
    async fn a_fetch_waits_for_the_store_only_after_many_bytes() {
        let is_ready = |future: std::pin::Pin<&mut dyn Future<Output = ()>>| {
            future.poll(&mut Context::from_waker(Waker::noop())).is_ready()
        };
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().join("values"), "test 1").unwrap();
        let writer = Writer::start(Arc::new(store), WriterConfig::default()).unwrap();
        let (pace, mut changes) = (Pace::default(), Changes::new());
        changes.put(b"part".to_vec(), vec![1; 1 << 20]);
        let number = writer.write(changes).unwrap();
        assert!(is_ready(std::pin::pin!(pace.after(Pace::BYTES - 1, &writer))));
        pace.after(1, &writer).await;
        assert!(is_ready(std::pin::pin!(async { writer.saved(number).await.unwrap() })));
    }
}
