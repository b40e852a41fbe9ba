//! Faults of the machine that a node runs on.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rs2p_base::Endpoint;
use rs2p_net::{Connection, Incoming, Listener, Memory, NetConfig, NetFault, Transport};
use tokio::time::{Instant, timeout};

use crate::net::{Running, talk};

/// A network that fails with this error as long as there is one.
#[derive(Clone)]
struct Faulty {
    network: Memory,
    error: Arc<Mutex<Option<i32>>>,
    attempts: Arc<AtomicU32>,
}

impl Faulty {
    fn new() -> Self {
        Self { network: Memory::new(), error: Arc::default(), attempts: Arc::default() }
    }

    fn fail(&self, with: Option<i32>) {
        *self.error.lock().unwrap() = with;
    }

    fn check(&self) -> io::Result<()> {
        self.attempts.fetch_add(1, Ordering::Relaxed);
        match *self.error.lock().unwrap() {
            Some(code) => Err(io::Error::from_raw_os_error(code)),
            None => Ok(()),
        }
    }
}

struct FaultyListener {
    network: Faulty,
    listener: Box<dyn Listener>,
}

#[async_trait::async_trait]
impl Transport for Faulty {
    fn encryption(&self) -> &'static str {
        self.network.encryption()
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = self.network.listen(address).await?;
        Ok(Box::new(FaultyListener { network: self.clone(), listener }))
    }

    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection> {
        self.check()?;
        match to {
            Endpoint::Name(name, port) if &**name == "found" => {
                self.network.dial(&SocketAddr::from(([127, 0, 0, 1], *port)).into(), deadline).await
            }
            Endpoint::Name(..) => Err(io::Error::new(io::ErrorKind::NotFound, "no such name")),
            Endpoint::Socket(_) => self.network.dial(to, deadline).await,
        }
    }
}

#[async_trait::async_trait]
impl Listener for FaultyListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    async fn accept(&mut self) -> io::Result<Incoming> {
        self.network.check()?;
        self.listener.accept().await
    }
}

const NO_DESCRIPTORS: i32 = 24;

#[tokio::test(start_paused = true)]
async fn exhausted_descriptors_are_one_problem_until_they_are_over() {
    let network = Faulty::new();
    network.fail(Some(NO_DESCRIPTORS));
    let node = Running::start(network.clone(), talk(1), NetConfig::default()).await;
    let mut problems = node.node.problems();
    problems.changed().await.unwrap();
    assert_eq!(problems.borrow_and_update()[0].fault, NetFault::NoDescriptors);
    // An hour of it costs neither the processor nor the log.
    assert!(timeout(Duration::from_secs(3_600), problems.changed()).await.is_err());
    assert!(network.attempts.load(Ordering::Relaxed) < 4_000);
    network.fail(None);
    let solved = Instant::now();
    problems.changed().await.unwrap();
    assert!(problems.borrow().is_empty());
    assert!(solved.elapsed() < Duration::from_secs(30));
    let peer = Running::start(network, talk(2), NetConfig::default()).await;
    peer.connected(node.address).await;
}

#[tokio::test(start_paused = true)]
async fn descriptors_that_run_out_again_and_again_are_one_problem() {
    let network = Faulty::new();
    let node = Running::start(network.clone(), talk(1), NetConfig::default()).await;
    let peer = Running::start(network.clone(), talk(2), NetConfig::default()).await;
    let mut problems = peer.node.problems();
    let mut changes = 0;
    for _ in 0..100 {
        network.fail(Some(NO_DESCRIPTORS));
        peer.connect(node.address).await;
        network.fail(None);
        peer.connected(node.address).await;
        changes += u32::from(problems.has_changed().unwrap());
        problems.mark_unchanged();
    }
    assert_eq!(changes, 1);
}

#[tokio::test(start_paused = true)]
async fn a_name_that_fails_again_is_a_problem_until_it_is_tried_no_more() {
    let network = Faulty::new();
    let node = Running::start(network.clone(), talk(1), NetConfig::default()).await;
    let mut problems = node.node.problems();
    let host = |name: &str| Endpoint::new(name, 80).unwrap();
    node.connect(host("typo")).await;
    node.connect(host("lost")).await;
    assert!(!problems.has_changed().unwrap(), "its caller knows it");
    node.connect(host("lost")).await;
    let listed = problems.borrow_and_update().clone();
    let [problem] = &listed[..] else { panic!("{listed:?}") };
    assert_eq!(problem.fault, NetFault::Name("lost".into()));
    assert!(problem.to_string().contains("lost cannot be resolved: no such name"), "{problem}");
    node.connect(host("found")).await;
    assert!(timeout(Duration::from_secs(600), problems.changed()).await.is_err());
    timeout(Duration::from_secs(600), problems.changed()).await.unwrap().unwrap();
    assert!(problems.borrow().is_empty());
}
