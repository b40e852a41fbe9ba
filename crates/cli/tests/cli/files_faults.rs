//! Private transfers between processes that are killed, and beside a member without the link.

mod valve;

use std::fs;
use std::path::{Path, PathBuf};

use rs2p_testkit::until;
use serde_json::Value;
use tempfile::TempDir;

use self::valve::Valve;
use super::node::{Node, output, reserved_address};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_file_arrives_whole_while_half_of_its_holders_are_killed() {
    let network = Network::new();
    let (mut sharer, valve) = network.node_behind_valve(&[]);
    let link = network.share(&mut sharer);
    let mut holders = vec![(sharer, valve)];
    while holders.len() < 4 {
        let (mut holder, valve) = network.node_behind_valve(&["--connect", &holders[0].1.address]);
        holder.event("connect");
        let reply = holder.ask(&format!("fetch {link}"));
        network.assert_fetched(&holder, &reply);
        holders.push((holder, valve));
    }
    let mut receiver = network.receiver(None, holders.iter().map(|(_, valve)| valve));

    // Each holder stops in the middle of a part, and half of the file cannot have arrived.
    holders.iter().for_each(|(_, valve)| valve.allow(Some(SIZE / 8 - PART / 2)));
    receiver.say(&format!("fetch {link}"));
    holders.iter().for_each(|(_, valve)| valve.await_limit());
    for (holder, valve) in holders.drain(..2) {
        holder.kill();
        valve.cut();
    }
    holders.iter().for_each(|(_, valve)| valve.allow(None));

    let reply = receiver.wait("the reply", |it| it["reply"] == "fetch" || !it["error"].is_null());
    network.assert_fetched(&receiver, &reply);
    let rest: usize = holders.iter().map(|(_, valve)| valve.passed()).sum();
    assert!((SIZE / 2..SIZE).contains(&rest), "the survivors have sent {rest} more bytes");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_fetch_that_was_killed_receives_only_what_is_missing() {
    let network = Network::new();
    let (mut sharer, valve) = network.node_behind_valve(&[]);
    let link = network.share(&mut sharer);
    let mut receiver = network.receiver(Some(&sharer), [&valve]);
    let downloads = sharer.directory().join("downloads");
    fs::create_dir(&downloads).unwrap();
    let fetch = format!("fetch {link} downloads/");

    valve.allow(Some(SIZE * 3 / 4));
    receiver.say(&fetch);
    valve.await_limit();
    // No event reports that a part is on the disk.
    until("half of the file", || network.bytes_below(&downloads) >= SIZE / 2);
    receiver.kill();
    valve.cut();
    assert!(!downloads.join(NAME).exists(), "an incomplete file has its final name");
    let missing = SIZE - network.bytes_below(&downloads);

    valve.allow(None);
    let mut receiver = network.receiver(Some(&sharer), [&valve]);
    let reply = receiver.ask(&fetch);
    network.assert_fetched(&receiver, &reply);
    let sent = valve.passed();
    assert!((missing..missing + PART / 2).contains(&sent), "{sent} sent, {missing} missing");
    assert_eq!(files_below(&downloads), [downloads.join(NAME)]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_member_without_the_link_receives_nothing_of_a_file() {
    let network = Network::new();
    let mut member = network.node(None, &[]);
    let [mut sharer, mut receiver] = [(); 2].map(|()| {
        let mut node = network.node(None, &["--connect", &member.address]);
        node.wait("the member", |line| line["event"] == "connect" && line["peer"] == member.id);
        member.wait("the node", |line| line["event"] == "connect" && line["peer"] == node.id);
        node
    });
    let link = network.share(&mut sharer);
    let reply = receiver.ask(&format!("fetch {link}"));
    network.assert_fetched(&receiver, &reply);

    // A message follows all that its sender has sent to the member before.
    for (holder, text) in [(&mut sharer, "shared"), (&mut receiver, "fetched")] {
        let reply = holder.ask(&format!("whisper {text}"));
        assert!(reply["error"].is_null(), "{reply}");
        member.wait(text, |line| line.to_string().contains(&format!("\"{text}\"")));
    }
    let status = member.ask("status");
    let received = status["traffic"]["bytes_received"].as_u64().unwrap();
    assert!(received < 16 << 10, "{status}");
    assert_eq!(network.bytes_below(member.directory()), 0);
}

/// A network key, and a file of random bytes.
struct Network {
    directory: TempDir,
    key: String,
    content: Vec<u8>,
}

impl Network {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let key = directory.path().join("key").to_str().unwrap().to_owned();
        assert!(output(&["network", "new", &key]).status.success());
        // No two parts are equal, and none can be compressed.
        let (mut content, mut word) = (Vec::with_capacity(SIZE), 1_u64);
        while content.len() < SIZE {
            word ^= word << 13;
            word ^= word >> 7;
            word ^= word << 17;
            content.extend_from_slice(&word.to_le_bytes());
        }
        fs::write(directory.path().join(NAME), &content).unwrap();
        Self { directory, key, content }
    }

    /// A node in a new directory, or in that of another node.
    fn node(&self, beside: Option<&Node>, args: &[&str]) -> Node {
        let args = [&["mesh", "--key", &self.key], args].concat();
        beside.map_or_else(|| Node::start(&args[1..]), |other| other.start_beside(&args))
    }

    fn node_behind_valve(&self, args: &[&str]) -> (Node, Valve) {
        let listen = reserved_address();
        let (valve, listen) = (Valve::before(listen), listen.to_string());
        let args = [&["--listen", &listen, "--advertise", &valve.address], args].concat();
        (self.node(None, &args), valve)
    }

    /// A node that no other one can dial, so that all it receives passes these valves.
    fn receiver<'a>(
        &self,
        beside: Option<&Node>,
        valves: impl IntoIterator<Item = &'a Valve>,
    ) -> Node {
        let addresses: Vec<&str> = valves.into_iter().map(|valve| &*valve.address).collect();
        let (nowhere, holders) = (reserved_address().to_string(), addresses.join(","));
        let mut node = self.node(beside, &["--advertise", &nowhere, "--connect", &holders]);
        for _ in addresses {
            node.event("connect");
        }
        node
    }

    /// Returns the link.
    fn share(&self, node: &mut Node) -> String {
        let reply = node.ask(&format!("share '{}'", self.directory.path().join(NAME).display()));
        reply["link"].as_str().unwrap_or_else(|| panic!("{reply}")).to_owned()
    }

    fn assert_fetched(&self, node: &Node, reply: &Value) {
        let path = reply["path"].as_str().unwrap_or_else(|| panic!("{reply}"));
        let copy = fs::read(node.directory().join(path)).unwrap();
        assert!(copy == self.content, "the copy differs: {reply}");
    }

    /// The bytes in whole parts of the file that are at their offset in any file below a directory.
    fn bytes_below(&self, directory: &Path) -> usize {
        let parts = |copy: Vec<u8>| {
            copy.chunks(PART).zip(self.content.chunks(PART)).filter(|(is, was)| is == was).count()
        };
        files_below(directory).iter().flat_map(fs::read).map(parts).sum::<usize>() * PART
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect(),
        Err(_) => path.is_file().then(|| path.to_owned()).into_iter().collect(),
    }
}

const NAME: &str = "random.bin";
/// The size of a part in a file this small.
const PART: usize = 256 << 10;
const SIZE: usize = 32 * PART;
