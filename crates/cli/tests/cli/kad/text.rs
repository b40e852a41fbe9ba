//! What people are shown.

use std::fs;

use tempfile::TempDir;

use super::network;
use crate::node::rs2p;

#[test]
fn people_get_plain_lines() {
    let nodes = network(1);
    let directory = TempDir::new().unwrap();
    let script = "id\nput hello\nwait\nget aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d\nwait\n\
        table\nshare text\nwait\nshared\nstatus\ncancel\nget 00\nquit\n";
    fs::write(directory.path().join("text"), script).unwrap();
    let done = rs2p(&directory, &["kad", "--join", &nodes[0].address])
        .stdin(fs::File::open(directory.path().join("text")).unwrap())
        .output()
        .unwrap();
    let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    assert_ne!(done.status.code(), Some(0), "the last command fails");
    assert!(!text.contains('{') && !text.contains('\x1b'), "{text}");
    for part in [
        "listens on 127.0.0.1:",
        "aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d\n",
        "all is done",
        "hello",
        "in common with this node",
        &nodes[0].address,
        "magnet:?xt=urn:bstagih:",
        "publishes",
        "nothing is going on",
        "error: `00` is a key of 1 bytes",
    ] {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}
