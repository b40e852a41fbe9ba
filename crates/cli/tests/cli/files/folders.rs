//! Folders that change, earlier copies, and what a share selects.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt, symlink};

use rs2p_testkit::Process;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::temporary::{machine, share};
use super::{assert_fails, assert_photos, stdout};
use crate::node::{Node, rs2p};

/// Eight parts, of which no two are equal.
pub(super) fn film() -> Vec<u8> {
    (0..1_u32 << 19).flat_map(u32::to_le_bytes).collect()
}

/// The status and the reply.
pub(super) fn fetch(top: &TempDir, args: &[&str]) -> (Option<i32>, Value) {
    let fetch = Process::start(&mut rs2p(top, &[&["fetch", "--json"], args].concat()));
    let reply = fetch.object(|it| it["event"].is_null());
    (fetch.end().0, reply)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_file_that_changes_or_vanishes_fails_without_its_neighbours_or_its_twin() {
    let top = machine();
    let at = |path| top.path().join(path);
    for path in ["photos/film", "photos/twin"] {
        fs::write(at(path), film()).unwrap();
    }
    let sharer = share(&top, &["--keep-going", "photos"]);
    let link = sharer.line();
    fs::write(at("photos/beach.jpg"), "pebbles").unwrap();
    fs::remove_file(at("photos/film")).unwrap();
    for copy in ["one", "two"] {
        let (status, reply) = fetch(&top, &[&link, copy]);
        assert_eq!((status, &reply["missing_paths"]), (Some(1), &json!(["beach.jpg", "film"])));
        assert_eq!(fs::read_dir(at(copy)).unwrap().count(), 2);
        assert_eq!(fs::read(at(copy).join("index")).unwrap(), b"beach");
        assert!(fs::read(at(copy).join("twin")).unwrap() == film());
    }
    let (status, _, remarks) = sharer.stop("SIGTERM");
    assert!(status == Some(1) && remarks.matches("not sent").count() == 2, "{remarks}");
}

#[test]
fn a_receiver_learns_what_the_link_lacks() {
    let top = machine();
    fs::create_dir_all(top.path().join("photos").join("d/".repeat(300))).unwrap();
    let sharer = share(&top, &["photos"]);
    let (status, reply) = fetch(&top, &[&sharer.line(), "copy"]);
    assert_eq!((status, &reply["missing"]), (Some(1), &json!(1)));
    assert_photos(&top.path().join("copy"));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn only_what_differs_is_sent_beside_an_earlier_copy_or_into_it() {
    let (here, there) = (machine(), TempDir::new().unwrap());
    let read = |path| fs::read(there.path().join(path)).unwrap();
    fs::write(here.path().join("photos/film"), film()).unwrap();
    let sharer = share(&here, &["--once", "photos"]);
    fetch(&there, &[&sharer.line()]);
    assert_eq!(sharer.end().0, Some(0));
    fs::write(here.path().join("photos/beach.jpg"), "pebbles").unwrap();
    fs::write(there.path().join("photos/mine"), "stays").unwrap();
    let sharer = share(&here, &["photos"]);
    let link = sharer.line();

    let (_, beside) = fetch(&there, &[&link]);
    assert!(read("photos/beach.jpg") == b"sand" && read("photos (2)/film") == film());
    assert_fails(&mut rs2p(&there, &["fetch", "--update", &link]), 2, "PATH");
    assert_fails(&mut rs2p(&there, &["fetch", "--update", &link, "photos/mine"]), 1, "exists");
    assert_fails(&mut rs2p(&there, &["fetch", "--update", &link, "."]), 1, "that copy itself");
    let state = || {
        ["photos/film", "photos/beach.jpg"].map(|it| fs::metadata(there.path().join(it)).unwrap())
    };
    fs::set_permissions(there.path().join("photos/beach.jpg"), PermissionsExt::from_mode(0o600))
        .unwrap();
    let unchanged = state()[0].ino();
    let (status, into) = fetch(&there, &["--update", &link, "photos"]);
    assert_eq!((status, &into["extra_paths"]), (Some(0), &json!(["mine"])));
    assert!(
        read("photos/beach.jpg") == b"pebbles"
            && read("photos/film") == film()
            && read("photos/mine") == b"stays"
    );
    assert_eq!((state()[0].ino(), state()[1].mode() & 0o777), (unchanged, 0o600));
    assert!([beside, into].iter().all(|it| it["received"].as_u64().unwrap() < 300_000));
}

#[test]
fn several_paths_arrive_under_their_given_names_without_what_is_excluded() {
    let top = machine();
    let at = |path| top.path().join(path);
    fs::create_dir_all(at("photos/.git/objects")).unwrap();
    fs::write(at("photos/a.log"), "text").unwrap();
    symlink("photos/a.log", at("paper.pdf")).unwrap();
    let sharer = share(&top, &["photos", "paper.pdf", "--exclude", ".git, *.log,[a]"]);
    assert_eq!(stdout(&mut rs2p(&top, &["fetch", &format!("`{}`.", sharer.line())])), "files");
    assert_photos(&at("files/photos"));
    assert_eq!(fs::read_dir(at("files/photos")).unwrap().count(), 2);
    assert_eq!(fs::read(at("files/paper.pdf")).unwrap(), b"text");
    assert_eq!(sharer.stop("SIGTERM").2.matches("excludes nothing").count(), 1);
    assert_fails(
        &mut rs2p(&top, &["share", "--listen", "0", "photos", "files/photos"]),
        1,
        "same name",
    );
}

#[test]
fn standard_input_arrives_on_standard_output() {
    let top = machine();
    let mut sharer =
        Process::with_input(&mut rs2p(&top, &["share", "--listen", "0", "--once", "-"]));
    sharer.say("sand");
    drop(sharer.child.stdin.take());
    assert_eq!(stdout(&mut rs2p(&top, &["fetch", &sharer.line(), "-"])), "sand");
    assert_eq!(sharer.end().0, Some(0));
    let sharer = share(&top, &["photos"]);
    assert_fails(&mut rs2p(&top, &["fetch", &sharer.line(), "-"]), 2, "folder");
}

#[test]
fn a_kad_node_publishes_only_if_it_is_named() {
    // A temporary node listens on all addresses.
    #[cfg(target_os = "linux")]
    if !rs2p_testkit::Namespace::is_inside(rs2p_testkit::Namespace::ONE_ADDRESS) {
        return;
    }
    let mut node = Node::start_as("kad", &[]);
    super::photos(node.directory());
    let sharer = Process::start(&mut node.command(&["share", "photos"]));
    assert!(sharer.line().starts_with("rs2p:"));
    assert_eq!(node.ask("status")["shared_files"], 0);
    assert_fails(&mut node.command(&["share", "--stable", "photos"]), 2, "--node");

    let done = node.command(&["share", "--node", "kad", "photos"]).output().unwrap();
    assert!(String::from_utf8_lossy(&done.stderr).contains("everybody can read"), "{done:?}");
    assert_eq!(node.ask("status")["shared_files"], 2);
}
