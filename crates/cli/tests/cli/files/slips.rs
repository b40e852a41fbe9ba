//! Small mistakes that would send secrets, destroy files or lose data.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use super::folders::fetch;
use super::temporary::{machine, share};
use super::{assert_fails, assert_photos, stdout};
use crate::node::{Node, rs2p};

#[test]
fn a_script_is_warned_of_paths_that_escape_a_pattern() {
    let top = machine();
    fs::write(top.path().join("a.key"), "secret").unwrap();
    let sharer =
        share(&top, &["--quiet", "photos", "--exclude", "*.key", "photos/.index", "a.key"]);
    sharer.line();
    let (status, _, remarks) = sharer.stop("SIGTERM");
    assert_eq!(status, Some(0));
    assert!(remarks.contains(r#""photos/.index" is shared by itself"#), "{remarks}");
    assert!(remarks.contains(r#""a.key" is shared, because"#), "{remarks}");
}

#[test]
fn a_terminal_refuses_a_path_inside_another_one() {
    let top = machine();
    symlink("../outside", top.path().join("photos/link")).unwrap();
    for inner in ["./photos/.index", "photos/link"] {
        let terminal = nix::pty::openpty(None, None).unwrap();
        let mut command = rs2p(&top, &["share", "--listen", "0", inner, "photos", "absent"]);
        assert_fails(command.stdin(terminal.slave), 2, &format!("{inner:?} is inside"));
    }
}

#[test]
fn even_a_quiet_script_is_warned_if_an_unnamed_node_publishes() {
    let node = Node::start_as("kad", &[]);
    super::photos(node.directory());
    stdout(&mut node.command(&["network", "new", "photos/k"]));
    let done = node.command(&["share", "--quiet", "photos"]).output().unwrap();
    assert!(
        done.status.success() && String::from_utf8_lossy(&done.stderr).contains("everybody"),
        "{done:?}"
    );
    assert!(String::from_utf8_lossy(&done.stderr).contains("a network key"), "{done:?}");
    assert_fails(
        &mut node.command(&["share", "-n", "kad", "--exclude", "a", "photos"]),
        2,
        "--temporary",
    );
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_sharer_is_warned_if_an_option_passes_over_its_node() {
    use rs2p_testkit::{Namespace, Process};
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let (node, _other) = super::nodes::pair("mesh");
    for variable in ["", "mesh"] {
        let mut command = node.command(&["share", "--quiet", "--exclude", ".index", "photos"]);
        let sharer = Process::start(command.env("RS2P_NODE", variable));
        assert_eq!(fetch(&machine(), &[&sharer.line()]).1["files"], 1);
        assert!(sharer.stop("SIGTERM").2.contains("anyone with the link"));
    }
    let top = machine();
    let sharer = Process::start(
        rs2p(&top, &["share", "-q", "--once", "photos"]).env("RS2P_NODE", "stopped"),
    );
    sharer.line();
    assert!(sharer.stop("SIGTERM").2.contains("anyone with the link"));
}

#[test]
fn only_force_updates_another_folder() {
    let top = machine();
    let home = top.path().join("other");
    fs::create_dir(&home).unwrap();
    for name in [".index", "tax", "letter"] {
        fs::write(home.join(name), "mine").unwrap();
    }
    let sharer = share(&top, &["photos"]);
    let link = sharer.line();
    assert_fails(&mut rs2p(&top, &["fetch", "--update", &link, "other"]), 1, ".index");
    assert_eq!(fs::read(home.join(".index")).unwrap(), b"mine");
    assert_eq!(fs::read_dir(&home).unwrap().count(), 3);
    let (status, reply) = fetch(&top, &["--update", "--force", &link, "other"]);
    assert_eq!((status, &reply["replaced_paths"]), (Some(0), &json!([".index"])));
    assert_photos(&home);
}

#[test]
fn a_file_that_was_empty_fails_both_sides_and_an_outside_link_is_named() {
    let top = machine();
    fs::write(top.path().join("photos/dump"), "").unwrap();
    symlink("/", top.path().join("photos/root")).unwrap();
    let sharer = share(&top, &["photos"]);
    let link = sharer.line();
    let (status, reply) = fetch(&top, &[&link, "one"]);
    assert_eq!((status, &reply["skipped_paths"]), (Some(0), &json!(["root"])));
    fs::write(top.path().join("photos/dump"), "rows").unwrap();
    let (status, reply) = fetch(&top, &[&link, "two"]);
    assert_eq!(
        (status, &reply["missing_paths"], &reply["skipped"]),
        (Some(1), &json!(["dump"]), &json!(1))
    );
    let (status, _, remarks) = sharer.end();
    assert!(status == Some(1) && remarks.contains("dump"), "{remarks}");
}

#[test]
fn a_folder_for_standard_output_does_not_use_up_its_link() {
    let top = machine();
    let sharer = share(&top, &["--once", "photos"]);
    let link = sharer.line();
    assert_fails(&mut rs2p(&top, &["fetch", &link, "-"]), 2, "folder");
    assert_eq!(fetch(&top, &[&link, "copy"]).0, Some(0));
    assert_eq!(sharer.end().2.matches("sent a copy").count(), 1);
}

#[cfg(target_os = "linux")]
#[test]
fn pipes_and_files_of_the_kernel_are_refused_with_their_remedy() {
    let top = machine();
    for path in ["/dev/stdin", "/proc/version"] {
        let mut command = rs2p(&top, &["share", "--listen", "0", path]);
        assert_fails(command.stdin(std::process::Stdio::piped()), 1, "rs2p share -");
    }
}

#[track_caller]
fn assert_fails_at_terminal(top: &tempfile::TempDir, args: &[&str], status: i32, part: &str) {
    let terminal = nix::pty::openpty(None, None).unwrap();
    assert_fails(rs2p(top, args).stdin(terminal.slave), status, part);
}

/// Standard error of a command that succeeds.
#[track_caller]
fn remarks(mut command: std::process::Command) -> String {
    let done = command.output().unwrap();
    assert!(done.status.success(), "{done:?}");
    String::from_utf8(done.stderr).unwrap()
}

#[test]
fn a_pattern_that_the_shell_has_expanded_beside_the_folder_is_noticed() {
    let top = machine();
    for name in ["a.key", "b.key"] {
        fs::write(top.path().join(name), "secret").unwrap();
    }
    let (args, text) = (["--exclude", "a.key", "b.key", "photos"], r#""b.key" counts as a path"#);
    assert_fails_at_terminal(
        &top,
        &[&["share", "--listen", "0", "absent"], &args[..]].concat(),
        2,
        text,
    );
    let sharer = share(&top, &args);
    sharer.line();
    assert!(sharer.stop("SIGTERM").2.contains(text));
}

#[test]
fn commas_and_braces_exclude_and_the_remaining_secrets_are_named() {
    let top = machine();
    for key in ["photos/k", "photos/old.key"] {
        stdout(&mut rs2p(&top, &["network", "new", key]));
    }
    let digits = "1f".repeat(32);
    for (name, text) in
        [("Doe, J.pdf", "x"), ("sum", &digits), ("t", &format!("rs2p-token-{digits}"))]
    {
        fs::write(top.path().join("photos").join(name), text).unwrap();
    }
    let sharer =
        share(&top, &["-q", "photos", "--exclude", "Doe, J.pdf", "--exclude", "*.{key,key.admin}"]);
    assert_eq!(fetch(&top, &[&sharer.line(), "copy"]).1["files"], 6);
    let remarks = sharer.stop("SIGTERM").2;
    assert_eq!(remarks.lines().count(), 3, "{remarks}");
    assert!(
        ["network key", "administrator", "token"].iter().all(|it| remarks.contains(it)),
        "{remarks}"
    );
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_update_guards_secrets_and_files_with_other_names() {
    let top = machine();
    stdout(&mut rs2p(&top, &["network", "new", "k"]));
    fs::write(top.path().join("thesis"), "years").unwrap();
    fs::create_dir(top.path().join("folder")).unwrap();
    let sharer = share(&top, &["photos/beach.jpg"]);
    let link = sharer.line();
    for (path, doubt) in [("thesis", "beach.jpg"), ("k", "a network key")] {
        assert_fails_at_terminal(&top, &["fetch", "--update", &link, path], 1, doubt);
        assert!(remarks(rs2p(&top, &["fetch", "-q", "--update", &link, path])).contains(doubt));
        assert_eq!(fs::read(top.path().join(path)).unwrap(), b"sand");
    }
    assert_fails(&mut rs2p(&top, &["fetch", "--update", &link, "folder"]), 1, "as a directory");
    assert_fails(&mut rs2p(&top, &["fetch", "--update", &link, "k.admin"]), 1, "--force");
    assert_eq!(fetch(&top, &["--update", "--force", &link, "k.admin"]).1["replaced"], 1);

    let node = Node::start_sync(&["--store", "store"]);
    assert_fails(
        &mut node.command(&["fetch", "--update", "--force", &link, "store"]),
        1,
        "running node",
    );
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_export_replaces_no_secret_and_an_import_without_keys_warns() {
    let node = Node::start_sync(&["--store", "store"]);
    stdout(&mut node.command(&["network", "new", "k"]));
    stdout(&mut node.command(&["backup", "copy"]));
    fs::write(node.directory().join("unlabelled"), "1f".repeat(32)).unwrap();
    symlink("k", node.directory().join("link")).unwrap();
    for name in ["k", "k.admin", "copy", "unlabelled", "link"] {
        let before = fs::read(node.directory().join(name)).unwrap();
        assert_fails(&mut node.command(&["export", "--force", name]), 1, "would destroy");
        assert_eq!(fs::read(node.directory().join(name)).unwrap(), before);
    }
    for text in ["[]", r#"{"header":{}}"#] {
        fs::write(node.directory().join("data"), text).unwrap();
        assert!(remarks(node.command(&["import", "data"])).contains("has no keys"));
    }
    stdout(&mut node.command(&["export", "data"]));
    assert_eq!(remarks(node.command(&["import", "data"])), "");
}
