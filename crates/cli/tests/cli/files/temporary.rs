//! `rs2p share` and `rs2p fetch` without a running node.

use std::fs::{self, File};
use std::io::{Read as _, copy};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use nix::sys::signal::Signal::{SIGINT, SIGTERM};
use rs2p_testkit::{Process, until};
#[cfg(target_os = "linux")]
use serde_json::json;
use tempfile::TempDir;

use super::{assert_fails, assert_photos, photos, stdout};
use crate::node::{Node, reserved_address, rs2p};

pub(super) fn machine() -> TempDir {
    let top = TempDir::new().unwrap();
    photos(top.path());
    top
}

pub(super) fn share(top: &TempDir, args: &[&str]) -> Process {
    Process::start(&mut rs2p(top, &[&["share", "--listen", "127.0.0.1:0"], args].concat()))
}

#[test]
fn the_link_is_the_only_output_and_a_signal_is_the_normal_end() {
    for signal in [SIGINT, SIGTERM] {
        let (here, there) = (machine(), TempDir::new().unwrap());
        let sharer = share(&here, &["photos"]);
        let link = sharer.line();
        assert_eq!(stdout(&mut rs2p(&there, &["fetch", &link])), "photos");
        assert_photos(&there.path().join("photos"));
        fs::write(there.path().join("link"), format!("{link}\r\nignored")).unwrap();
        let input = File::open(there.path().join("link")).unwrap();
        assert_eq!(stdout(rs2p(&there, &["fetch", "-", "copy"]).stdin(input)), "copy");
        assert_photos(&there.path().join("copy"));

        let (status, lines, remarks) = sharer.stop(signal);
        assert_eq!((status, lines.len()), (Some(0), 0), "{remarks}");
        assert!(remarks.contains("2 files, 9 B") && !remarks.contains(&link), "{remarks}");
        assert!(!here.path().join("rs2p").exists(), "a temporary node keeps nothing");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn without_options_the_link_has_all_addresses_and_loopback_last() {
    use rs2p_testkit::Namespace;
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let (here, there) = (machine(), TempDir::new().unwrap());
    let sharer = Process::start(&mut rs2p(&here, &["share", "--json", "photos"]));
    let reply = sharer.object(|it| it["reply"] == "share");
    assert_eq!(reply["reach"], "network");
    let port = reply["addresses"][0].as_str().unwrap().rsplit(':').next().unwrap();
    assert_eq!(
        reply["addresses"],
        json!([format!("10.9.0.1:{port}"), format!("127.0.0.1:{port}")])
    );
    stdout(&mut rs2p(&there, &["fetch", reply["link"].as_str().unwrap()]));
    sharer.object(|it| it["event"] == "sent");

    let args = ["share", "--json", "--advertise", "10.9.0.1:4448", "photos"];
    let sharer = Process::start(&mut rs2p(&here, &args));
    let reply = sharer.object(|it| it["reply"] == "share");
    assert_eq!(reply["addresses"], json!(["10.9.0.1:4448"]));
    stdout(&mut rs2p(&there, &["fetch", reply["link"].as_str().unwrap(), "copy"]));
}

#[test]
fn a_running_node_is_passed_over_unless_a_flag_names_it() {
    let node = Node::start_as("kad", &[]);
    photos(node.directory());
    let args = ["share", "--quiet", "--temporary", "--listen", "0", "photos"];
    let sharer = Process::start(node.command(&args).env("RS2P_NODE", "kad"));
    stdout(node.command(&["fetch", &sharer.line(), "copy"]).env("RS2P_NODE", "absent"));
    assert_photos(&node.directory().join("copy"));
    assert_eq!(sharer.stop(SIGTERM), (Some(0), Vec::new(), String::new()));
    assert_fails(
        &mut node.command(&["share", "-n", "kad", "--listen", "0", "photos"]),
        2,
        "--node",
    );
    assert_fails(
        &mut node.command(&["-n", "kad", "share", "--listen", "0", "photos"]),
        2,
        "--node",
    );
}

#[test]
fn mistakes_get_their_remedy_and_never_show_the_link() {
    let (top, closed) = (machine(), reserved_address().to_string());
    let sharer = share(&top, &["--advertise", &closed, "photos"]);
    let link = sharer.line();
    let text = assert_fails(&mut rs2p(&top, &["fetch", &link]), 3, &closed);
    assert!(text.contains("still runs") && !text.contains(&link), "{text}");
    let part = &link[..link.len() - 4];
    assert!(!assert_fails(&mut rs2p(&top, &["fetch", part]), 2, "copy all of it").contains(part));
    assert_fails(&mut rs2p(&top, &["fetch", "magnet:?xt=urn:bstagih:00"]), 3, "rs2p kad --join");
    assert_fails(&mut rs2p(&top, &["fetch", "-"]), 2, "no link");
    assert_fails(&mut rs2p(&top, &["share", "--listen", "0", "absent"]), 1, "absent");
    assert_fails(&mut rs2p(&top, &["share", "-n", "absent", "photos"]), 3, "no node named");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    assert_fails(&mut rs2p(&top, &["share", "--listen", &address, "photos"]), 1, "in use");
}

#[test]
fn skipped_entries_are_named_and_those_that_should_be_there_fail_the_share() {
    let top = machine();
    std::os::unix::fs::symlink("/", top.path().join("photos/root")).unwrap();
    let sharer = share(&top, &["--quiet", "photos"]);
    sharer.line();
    let (status, _, remarks) = sharer.stop(SIGTERM);
    assert!(status == Some(0) && remarks.starts_with("not shared: root: "), "{remarks}");

    fs::create_dir_all(top.path().join("photos").join("d/".repeat(300))).unwrap();
    let sharer = share(&top, &["photos"]);
    sharer.line();
    let (status, _, remarks) = sharer.stop(SIGTERM);
    assert!(status == Some(1) && remarks.contains("the link lacks 1 of the entries"), "{remarks}");
}

#[test]
fn a_changed_file_fails_both_sides() {
    let top = machine();
    let sharer = share(&top, &["photos"]);
    let link = sharer.line();
    fs::write(top.path().join("photos/beach.jpg"), "pebbles").unwrap();
    let fetch = Process::start(&mut rs2p(&top, &["fetch", &link, "copy"]));
    let (status, _, remarks) = sharer.end();
    assert!(status == Some(1) && remarks.contains("beach.jpg"), "{remarks}");
    assert_eq!(fetch.end().0, Some(1));
}

#[test]
fn an_interrupted_fetch_fails_and_the_same_command_resumes_it() {
    let (top, listen) = (TempDir::new().unwrap(), reserved_address());
    let film: Vec<u8> = (0..500_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::write(top.path().join("film"), &film).unwrap();
    let (listen, proxy) = (listen.to_string(), stalling_proxy(listen).to_string());
    let sharer = Process::start(&mut rs2p(
        &top,
        &["share", "--listen", &listen, "--advertise", &proxy, "film"],
    ));
    let args = ["fetch", "--json", &sharer.line(), "copy"];

    let fetch = Process::start(&mut rs2p(&top, &args));
    fetch.object(|it| it["doing"] == "fetching" && it["bytes_done"].as_u64() > Some(1_000_000));
    // No event reports that a part is on the disk.
    let has_part = |entry: fs::DirEntry| {
        let staged = fs::read(entry.path().join("content")).unwrap_or_default();
        staged.chunks(PART).zip(film.chunks(PART)).any(|(staged, part)| staged == part)
    };
    until("a staged part", || fs::read_dir(&top).unwrap().flatten().any(has_part));
    let (status, lines, remarks) = fetch.stop(SIGINT);
    assert!(status == Some(130) && remarks.contains("the same command resumes"), "{remarks}");
    assert!(lines.last().unwrap().contains("\"error\"") && !top.path().join("copy").exists());

    let reply = Process::start(&mut rs2p(&top, &args)).object(|it| it["event"].is_null());
    assert!(reply["received"].as_u64().unwrap() < 2_000_000, "{reply}");
    assert!(fs::read(top.path().join("copy")).unwrap() == film);
}

/// Shares a film through a proxy, and fetches it until the connection stalls.
fn stalled(top: &TempDir) -> (Process, Process) {
    let listen = reserved_address();
    fs::write(top.path().join("photos/film"), super::folders::film()).unwrap();
    let (listen, proxy) = (listen.to_string(), stalling_proxy(listen).to_string());
    let sharer = Process::start(&mut rs2p(
        top,
        &["share", "--listen", &listen, "--advertise", &proxy, "photos"],
    ));
    let fetch = Process::start(&mut rs2p(top, &["fetch", "--json", &sharer.line(), "copy"]));
    fetch.object(|it| it["bytes_done"].as_u64() > Some(1_000_000));
    (sharer, fetch)
}

#[test]
fn a_silent_connection_is_replaced() {
    let top = machine();
    let (_sharer, fetch) = stalled(&top);
    assert_eq!(fetch.object(|it| it["event"].is_null())["files"], 3);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_fetch_ends_with_its_sharer_and_that_of_a_new_link_keeps_what_has_arrived() {
    let top = machine();
    let (sharer, fetch) = stalled(&top);
    sharer.stop(SIGTERM);
    let error = fetch.object(|it| it["event"].is_null());
    assert!(error["error"].as_str().unwrap().contains("the share has ended"), "{error}");
    fetch.end();
    fs::write(top.path().join("photos/a new file"), "shifts all parts").unwrap();
    let sharer = share(&top, &["photos"]);
    let (_, reply) = super::folders::fetch(&top, &[&sharer.line(), "copy"]);
    assert!(reply["received"].as_u64().unwrap() < 1_600_000, "{reply}");
    assert!(fs::read(top.path().join("copy/film")).unwrap() == super::folders::film());
    assert!(fs::read_dir(&top).unwrap().flatten().all(|it| it.path().extension().is_none()));
}

/// Its first connection stalls after 1.5 MB.
fn stalling_proxy(to: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for limit in [1_500_000, u64::MAX] {
            let (mut near, Ok(mut far)) = (listener.accept().unwrap().0, TcpStream::connect(to))
            else {
                return;
            };
            let (mut to_near, from_far) = (near.try_clone().unwrap(), far.try_clone().unwrap());
            thread::spawn(move || copy(&mut from_far.take(limit), &mut to_near));
            thread::spawn(move || copy(&mut near, &mut far));
        }
    });
    address
}

/// The size of the parts of a small share.
const PART: usize = 256 << 10;
