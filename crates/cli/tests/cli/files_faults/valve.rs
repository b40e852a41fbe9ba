//! A proxy in front of a node, which stops the node's output after a number of bytes.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use rs2p_testkit::DEADLINE;

/// It is open at first.
pub(super) struct Valve {
    pub(super) address: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    passed: usize,
    limit: Option<usize>,
    /// How often the connections were cut.
    cuts: u32,
    clients: Vec<TcpStream>,
}

impl Valve {
    pub(super) fn before(node: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let valve = Self { address, shared: Arc::default() };
        let shared = valve.shared.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // The client of a node that is gone sees its connection close.
                _ = connect(&shared, client, node);
            }
        });
        valve
    }

    /// Counts from zero, and lets so many bytes pass, or all.
    pub(super) fn allow(&self, limit: Option<usize>) {
        let mut state = self.shared.state.lock().unwrap();
        (state.passed, state.limit) = (0, limit);
        self.shared.changed.notify_all();
    }

    pub(super) fn passed(&self) -> usize {
        self.shared.state.lock().unwrap().passed
    }

    pub(super) fn await_limit(&self) {
        let Shared { state, changed } = &*self.shared;
        let is_open = |state: &mut State| Some(state.passed) != state.limit;
        let (state, _) =
            changed.wait_timeout_while(state.lock().unwrap(), DEADLINE, is_open).unwrap();
        assert_eq!(Some(state.passed), state.limit, "the node has not sent that much");
    }

    /// Closes all connections. What they have not delivered is lost.
    pub(super) fn cut(&self) {
        let mut state = self.shared.state.lock().unwrap();
        state.cuts += 1;
        state.clients.drain(..).for_each(|client| drop(client.shutdown(Shutdown::Both)));
        self.shared.changed.notify_all();
    }
}

impl Drop for Valve {
    fn drop(&mut self) {
        if !thread::panicking() {
            self.cut();
        }
    }
}

fn connect(shared: &Arc<Shared>, client: TcpStream, node: SocketAddr) -> io::Result<()> {
    let node = TcpStream::connect(node)?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let (mut from_client, mut to_node) = (client.try_clone()?, node.try_clone()?);
    let mut state = shared.state.lock().unwrap();
    state.clients.push(client.try_clone()?);
    let (shared, cuts) = (shared.clone(), state.cuts);
    thread::spawn(move || {
        _ = io::copy(&mut from_client, &mut to_node);
        to_node.shutdown(Shutdown::Both)
    });
    thread::spawn(move || {
        _ = meter(&shared, cuts, &node, &client);
        client.shutdown(Shutdown::Both)
    });
    Ok(())
}

/// Copies what the limit allows, until either side closes or the connection is cut.
fn meter(shared: &Shared, cuts: u32, mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    while let length @ 1.. = from.read(&mut buffer)? {
        let mut rest = &buffer[..length];
        while !rest.is_empty() {
            let is_shut = |it: &mut State| it.cuts == cuts && Some(it.passed) == it.limit;
            let mut state =
                shared.changed.wait_while(shared.state.lock().unwrap(), is_shut).unwrap();
            if state.cuts != cuts {
                return Ok(());
            }
            let count = rest.len().min(state.limit.unwrap_or(usize::MAX) - state.passed);
            state.passed += count;
            drop(state);
            shared.changed.notify_all();
            to.write_all(&rest[..count])?;
            rest = &rest[count..];
        }
    }
    Ok(())
}
