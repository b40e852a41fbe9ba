//! The commands for files of running nodes.

use std::fs;

use rs2p_testkit::Process;
use serde_json::json;
use tempfile::TempDir;

use super::{assert_fails, assert_photos, photos, stdout};
use crate::node::{Node, rs2p};

/// Two connected nodes with a key. The first one has `photos` in its directory.
pub(super) fn pair(layer: &str) -> (Node, Node) {
    let top = TempDir::new().unwrap();
    stdout(&mut rs2p(&top, &["network", "new", "key"]));
    let key = top.path().join("key").display().to_string();
    let mut one = Node::start_as(layer, &["--key", &key]);
    let two = Node::start_as(layer, &["--key", &key, "--connect", &one.address]);
    one.event("connect");
    photos(one.directory());
    (one, two)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn each_layer_shares_fetches_lists_and_unshares() {
    for layer in ["mesh", "sync", "chord"] {
        let (mut one, mut two) = pair(layer);
        let shared = one.ask("share photos");
        let link = shared["link"].as_str().unwrap();
        let expected = json!({ "reply": "share", "link": link, "path": "photos", "files": 2, "size": 9,
            "skipped_paths": [], "skipped": 0, "skipped_by": {} });
        assert_eq!(shared, expected, "{layer}");

        two.say(&format!("fetch <{link}>"));
        let fetched = two.ask("wait");
        assert_eq!(
            (&fetched["path"], &fetched["files"], &fetched["size"]),
            (&json!("photos"), &json!(2), &json!(9)),
            "{fetched}"
        );
        two.wait("wait", |line| line["reply"] == "wait");
        assert_photos(&two.directory().join("photos"));

        let listed = one.ask("shared");
        let path = &listed["paths"][0];
        assert_eq!(listed["files"], json!([{ "path": path, "size": 9, "files": 2, "link": link }]));
        assert_eq!(one.event("sent"), json!({ "event": "sent", "peer": two.id, "path": path }));
        assert_eq!(two.ask("shared")["files"][0]["link"], link, "a receiver serves its copy");
        assert_eq!(one.ask("unshare ./photos/")["reply"], "unshare");
        assert_eq!(one.ask("shared")["files"], json!([]));
        assert!(one.ask("unshare photos")["error"].as_str().unwrap().contains("is not shared"));
        // The second `unshare` has failed.
        for (mut node, status) in [(two, 0), (one, 1)] {
            node.ask("quit");
            assert_eq!(node.end().0.code(), Some(status), "{layer}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn subcommands_take_paths_from_their_own_directory_and_print_bare_data() {
    let (one, two) = pair("sync");
    let here = TempDir::new().unwrap();
    photos(here.path());
    fs::rename(here.path().join("photos"), here.path().join("mine")).unwrap();
    let link = stdout(one.command(&["share", "--hidden", "mine"]).current_dir(&here));
    assert!(link.starts_with("rs2p:") && !link.contains('\n'), "{link}");
    let copy = stdout(two.command(&["fetch", &link, "copy"]).current_dir(&here));
    assert!(copy.ends_with("copy"), "{copy}");
    assert_photos(&here.path().join("copy"));
    stdout(one.command(&["unshare", "mine"]).current_dir(&here));
    assert_fails(&mut one.command(&["share", "absent"]), 1, "absent");

    assert_fails(&mut rs2p(&here, &["fetch", &link]), 3, "only within its network");
    let (kad, keyless) = (Node::start_as("kad", &[]), Node::start(&[]));
    assert!(
        !assert_fails(&mut kad.command(&["fetch", &link]), 2, "private network").contains(&link)
    );
    for args in [&["fetch", &link][..], &["share", "."], &["shared"], &["unshare", "."]] {
        assert_fails(&mut keyless.command(args), 2, "rs2p network new");
    }
    assert_fails(&mut two.command(&["fetch", "magnet:?xt=urn:bstagih:00"]), 2, "rs2p kad");
    let _second = keyless.start_beside(&["sync"]);
    assert_fails(&mut keyless.command(&["share", "."]), 2, "--temporary");
}

#[test]
fn every_node_fetches_the_link_of_a_temporary_share_and_gets_no_peer_by_that() {
    let top = TempDir::new().unwrap();
    photos(top.path());
    let sharer = Process::start(&mut rs2p(&top, &["share", "--listen", "0", "photos"]));
    let link = sharer.line();
    for layer in ["chord", "kad"] {
        let mut node = Node::start_as(layer, &[]);
        assert_eq!(node.ask(&format!("fetch {link} copy"))["files"], 2, "{layer}");
        assert_photos(&node.directory().join("copy"));
        assert_eq!(node.ask("members")["members"].as_array().unwrap().len(), 1);
    }
}

#[test]
fn a_fetch_runs_in_the_background_until_it_is_cancelled() {
    let (mut one, mut two) = pair("chord");
    let link = one.ask("share photos")["link"].as_str().unwrap().to_owned();
    one.ask("unshare photos");
    // One write, so that the node has all lines before the search can end.
    assert_eq!(two.ask(&format!("fetch {link}\nid\ncancel"))["reply"], "id");
    assert_eq!(two.wait("cancel", |line| line["reply"] == "cancel")["cancelled"], 1);
    let stopped = two.wait("the error", |line| line["error"].is_string());
    assert!(stopped["error"].as_str().unwrap().contains("give the command again"), "{stopped}");
}

#[test]
fn a_changed_file_fails_alone_and_its_share_goes_on() {
    let (mut one, mut two) = pair("mesh");
    let link = one.ask("share photos")["link"].as_str().unwrap().to_owned();
    fs::write(one.directory().join("photos/beach.jpg"), "pebbles").unwrap();
    let reply = two.ask(&format!("fetch {link}"));
    assert_eq!(
        (&reply["kind"], &reply["missing_paths"]),
        (&json!("incomplete"), &json!(["beach.jpg"]))
    );
    assert!(one.event("left_out")["reason"].as_str().unwrap().contains("beach.jpg"));
    assert_eq!(fs::read(two.directory().join("photos/index")).unwrap(), b"beach");
    assert!(!two.directory().join("photos/beach.jpg").exists());
    assert_eq!(one.ask("shared")["files"][0]["link"], link);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_shares_several_paths_without_what_is_excluded_and_updates_a_copy() {
    let (mut one, mut two) = pair("mesh");
    fs::write(one.directory().join("notes"), "first").unwrap();
    let args = ["share", "-n", "mesh", "photos", "notes", "--exclude", "*.jpg,typo"];
    let (status, link, remarks) = Process::start(&mut one.command(&args)).end();
    assert!(
        status == Some(0) && remarks.contains("Members of") && remarks.contains("excludes nothing"),
        "{remarks}"
    );
    assert_eq!(two.ask(&format!("fetch {}", link[0]))["files"], 2);

    fs::write(one.directory().join("notes"), "second").unwrap();
    let link = stdout(&mut one.command(&args));
    let (status, _, remarks) =
        Process::start(&mut two.command(&["fetch", "--update", &link, "files"])).end();
    assert_eq!((status, remarks.trim()), (Some(0), "replaced: notes"));
    assert_eq!(two.ask("shared")["paths"].as_array().unwrap().len(), 1);
    assert_eq!(one.ask("shared")["paths"].as_array().unwrap().len(), 2);
    one.ask("unshare photos");
    assert_eq!(one.ask("shared")["paths"], json!([]));
    // The updated copy is the only holder.
    stdout(&mut one.command(&["fetch", &link, "back"]));
    assert_eq!(fs::read(one.directory().join("back/notes")).unwrap(), b"second");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn nodes_carry_standard_input_to_standard_output_once() {
    let (mut one, mut two) = pair("mesh");
    let mut sharer = Process::with_input(&mut one.command(&["share", "-n", "mesh", "--once", "-"]));
    sharer.say("sand");
    drop(sharer.child.stdin.take());
    assert_eq!(stdout(&mut two.command(&["fetch", &sharer.line(), "-"])), "sand");
    assert_eq!(sharer.end().0, Some(0));
    for node in [&mut one, &mut two] {
        assert_eq!(node.ask("shared")["paths"], json!([]));
    }
    let link = stdout(&mut one.command(&["share", "photos"]));
    assert_fails(&mut two.command(&["fetch", &link, "-"]), 2, "folder");
}

#[cfg(target_os = "linux")]
#[test]
fn a_path_that_leads_the_node_elsewhere_is_refused() {
    let ((one, two), here) = (pair("mesh"), TempDir::new().unwrap());
    photos(here.path());
    let link = stdout(&mut one.command(&["share", "photos"]));
    // Like a private /tmp, this is another directory for each process.
    let (copy, folder) = ("/proc/self/cwd/copy", "/proc/self/cwd/photos");
    assert_fails(
        two.command(&["fetch", &link, copy]).current_dir(&here),
        1,
        "does not see the same",
    );
    assert!(!two.directory().join("copy").exists());
    assert_fails(one.command(&["share", folder]).current_dir(&here), 1, "does not see the same");
}
