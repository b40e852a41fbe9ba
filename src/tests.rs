//! Nodes that host several protocols, and the builders that are shortcuts for them.

mod options;

use std::time::Duration;

async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.unwrap()
}
