//! The idle traffic of a list of members, and the time until all of them notice a failure.

use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::{NODES, Result, meter, run};

/// A node of a library, with [`METADATA`].
pub(crate) trait Member: Sized + Send + 'static {
    async fn start(seed: Option<SocketAddr>) -> Result<(Self, SocketAddr)>;
    /// The number of members that it lists, including itself.
    async fn count(&self) -> Result<usize>;
}

pub(crate) const METADATA: &str = "Ann, in the lobby";

pub(crate) fn compare() -> Result<()> {
    println!("\n{NODES} members in plain text; the time until all have removed one:\n");
    println!("| library | idle bytes / node / s | crashed process | frozen process |");
    println!("| --- | ---: | ---: | ---: |");
    println!("| rs2p | {} |", run(measure::<rs2p_mesh::Handle<rs2p_mesh::Presence<String>>>())?);
    println!("| chitchat, gossip every second | {} |", run(measure::<chitchat::ChitchatHandle>())?);
    Ok(())
}

async fn measure<M: Member>() -> Result<String> {
    let (first, seed) = M::start(None).await?;
    let (crashing, freezing) = (start_apart::<M>(seed), start_apart::<M>(seed));
    let mut members = vec![first];
    while members.len() < NODES - 2 {
        members.push(M::start(Some(seed)).await?.0);
    }
    until_all_list(&members, NODES).await?;
    sleep(WARM_UP).await;

    let bytes = meter::loopback_bytes()?;
    sleep(IDLE).await;
    let idle = (meter::loopback_bytes()? - bytes) / IDLE.as_secs() / NODES as u64;

    drop(crashing()?);
    let crash = until_all_list(&members, NODES - 1).await?;
    // The search for further failures would find the next one early.
    sleep(WARM_UP).await;
    let _frozen = freezing()?;
    let freeze = until_all_list(&members, NODES - 2).await?;
    Ok(format!("{idle} | {crash:.1?} | {freeze:.1?}"))
}

async fn until_all_list(members: &[impl Member], count: usize) -> Result<Duration> {
    let start = Instant::now();
    for member in members {
        while member.count().await? != count {
            sleep(Duration::from_millis(20)).await;
        }
    }
    Ok(start.elapsed())
}

/// Starts a member on a thread of its own. The returned function freezes it.
fn start_apart<M: Member>(seed: SocketAddr) -> impl FnOnce() -> Result<Frozen<M>> {
    let (freeze, signal) = oneshot::channel::<()>();
    let serve = move || -> Result<_> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (member, _) = runtime.block_on(M::start(Some(seed)))?;
        let _ = runtime.block_on(signal);
        Ok(Frozen { runtime: Some(runtime), _member: member })
    };
    let thread = thread::spawn(|| serve().inspect_err(|error| eprintln!("{error}")).ok());
    move || {
        drop(freeze);
        Ok(thread.join().ok().flatten().ok_or("a member has failed")?)
    }
}

/// A member that no thread runs. Dropping it closes its sockets, as the end of a process does.
struct Frozen<M> {
    runtime: Option<Runtime>,
    _member: M,
}

impl<M> Drop for Frozen<M> {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

const WARM_UP: Duration = Duration::from_secs(10);
const IDLE: Duration = Duration::from_secs(20);
