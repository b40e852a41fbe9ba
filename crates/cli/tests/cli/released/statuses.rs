//! The exit status in each kind of outcome.

use std::net::{TcpListener, TcpStream};

use rs2p_testkit::Process;

use super::{Listing, check};
use crate::node::{Node, output};

#[test]
fn exit_statuses_remain() {
    check("statuses", observe, |_, _| false);
}

fn observe() -> Listing {
    let mut listing = Listing::new();
    let mut note = |what: &str, status: std::process::ExitStatus| {
        listing.insert(format!("{what}: {}", status.code().unwrap()));
    };
    note("--version", output(&["--version"]).status);
    note("unknown flag", output(&["sync", "--nonsense"]).status);
    note("missing configuration", output(&["sync", "--config", "absent.toml"]).status);
    note("get without a node", output(&["get", "a"]).status);
    note("invalid frame", output(&["inspect", "frame", "00"]).status);

    let (mut one, mut two) = Node::sync_pair();
    two.ask("set leased 1");
    one.event("update");
    let mut chord = Node::start_chord(&[]);
    chord.ask("set a 1");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let (taken, other) = (taken.local_addr().unwrap().to_string(), one.address.as_str());
    // A socket that is connected holds its port, and accepts no connections there.
    let holder = TcpStream::connect(&taken).unwrap();
    let closed = holder.local_addr().unwrap().to_string();
    let cases: &[(&str, &Node, &[&str])] = &[
        ("set", &one, &["set", "a", "1"]),
        ("get", &one, &["get", "a"]),
        ("get of an absent key", &one, &["get", "absent"]),
        ("del of an absent key", &one, &["del", "absent"]),
        ("set of a leased key", &one, &["set", "leased", "2"]),
        ("lock of a leased key", &one, &["lock", "leased", "--wait", "1s", "--", "true"]),
        ("lock whose command exits with 42", &one, &["lock", "b", "--", "sh", "-c", "exit 42"]),
        ("unknown node", &one, &["get", "a", "--node", "absent"]),
        ("cas", &chord, &["cas", "a", "1", "2"]),
        ("cas of another value", &chord, &["cas", "a", "1", "3"]),
        ("port in use", &chord, &["mesh", "--memory", "--listen", &taken]),
        ("other network", &chord, &["mesh", "--memory", "--fail-fast", "--connect", other]),
        ("no node reached", &chord, &["mesh", "--memory", "--fail-fast", "--connect", &closed]),
        ("stop", &chord, &["stop"]),
    ];
    for (what, node, args) in cases {
        note(what, Process::with_input(&mut node.command(args)).wait());
    }
    note("node after stop", chord.end().0);
    one.signal(nix::sys::signal::Signal::SIGTERM);
    note("node after SIGTERM", one.end().0);
    two.signal(nix::sys::signal::Signal::SIGINT);
    note("node after SIGINT", two.end().0);
    listing
}
