//! Signed records, stable links, and what a node says of its copies.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::network;

#[test]
fn a_record_is_replaced_listed_and_removed() {
    let mut nodes = network(2);
    nodes[1].ask("set_record home old");
    let set = nodes[1].ask("set_record home new 10m");
    assert_eq!(
        (&set["copies"], &set["author"]),
        (&json!(1), &nodes[1].ask("status")["author"]),
        "{set}"
    );
    let named = format!("get_records home {}", set["author"].as_str().unwrap());
    assert_eq!(nodes[0].ask(&named)["records"][0]["value"], "new");
    nodes[0].ask("set_record home other");
    assert_eq!(nodes[0].ask("get_records home")["records"].as_array().unwrap().len(), 2);
    let listed = rs2p_testkit::run(&mut nodes[0].command(&["get_records", "home"]));
    assert!(listed.contains("new") && listed.contains("other"), "{listed}");
    nodes[1].ask("remove_record home");
    for (command, error) in [
        (&*named, "no such record"),
        ("set_record home new 2days", "between a minute and a day"),
        ("get_records home no-one", "not the full id"),
        ("get_records home 2Mi2nSPn35", "not the full id"),
        ("fetch --limit-rate 1K link", "at least 32K"),
        ("share --limit-rate 1M .", "start it with --limit-rate"),
    ] {
        let reply = nodes[0].ask(command).to_string();
        assert!(reply.contains(error), "{command}: {reply}");
    }
}

#[test]
fn an_update_follows_a_stable_link_and_replaces_no_unrelated_folder() {
    let (mut nodes, directory) = (network(2), TempDir::new().unwrap());
    let [shared, copy, other] = ["photos", "copy", "other"].map(|name| directory.path().join(name));
    let write = |folder: &std::path::Path, files: &[(&str, &str)]| {
        fs::create_dir_all(folder).unwrap();
        files.iter().for_each(|(name, text)| fs::write(folder.join(name), text).unwrap());
    };
    let share = format!("share --stable {}", shared.display());
    write(&shared, &[("a", "first"), ("b", "same")]);
    let link = nodes[1].ask(&share)["magnet"].as_str().unwrap().to_owned();
    nodes[0].ask(&format!("fetch --update {link} {}", copy.display()));
    write(&shared, &[("a", "second")]);
    nodes[1].ask(&share);
    assert_eq!(nodes[0].ask(&format!("fetch --update {link} {}", copy.display()))["files"], 2);
    assert_eq!(fs::read_to_string(copy.join("a")).unwrap(), "second");

    write(&other, &[("a", "mine"), ("x", "1"), ("y", "2")]);
    let done = rs2p_testkit::feed(
        &mut nodes[0].command(&["fetch", "--update", &link, other.to_str().unwrap()]),
        "",
    );
    assert!(format!("{done:?}").contains("--force updates this folder"), "{done:?}");
    assert_eq!(fs::read_to_string(other.join("a")).unwrap(), "mine");
    nodes[0].ask(&format!("fetch --update --force {link} {}", other.display()));
    assert_eq!(fs::read_to_string(other.join("a")).unwrap(), "second");
}

#[test]
fn a_stable_link_stays_and_its_sharer_reports_lost_copies_and_missing_files() {
    let (mut nodes, directory) = (network(2), TempDir::new().unwrap());
    let [file, copy] = ["notes", "copy"].map(|name| directory.path().join(name));
    let share = format!("share --stable {}", file.display());
    let [first, second] = ["first", "second"].map(|text| {
        fs::write(&file, text).unwrap();
        nodes[1].ask(&share)
    });
    assert_eq!(first["magnet"], second["magnet"]);
    let listed = nodes[1].ask("shared");
    assert_eq!(listed["stable"][listed["paths"][0].as_str().unwrap()], first["magnet"]);
    assert!(second["copies"] == 1 && second["copies_until"].is_u64(), "{second}");
    nodes[0].ask(&format!(
        "fetch --limit-rate 1M {} {}",
        first["magnet"].as_str().unwrap(),
        copy.display()
    ));
    assert_eq!(fs::read_to_string(copy).unwrap(), "second");

    nodes.remove(0).quit();
    let alone = nodes[0].ask(&share);
    assert!(alone["copies"] == 0 && alone["unpublished_files"] == 1, "{alone}");
    fs::remove_file(&file).unwrap();
    assert_eq!(nodes[0].ask("status")["missing_files"], 1);
    let health = nodes[0].ask("health").to_string();
    assert!(health.contains("is missing 1") && health.contains("a copy of 1 file"), "{health}");

    fs::write(file, "another text").unwrap();
    assert_eq!(nodes[0].ask("status")["missing_files"], 0);
    assert!(nodes[0].ask("health").to_string().contains("has changes in 1"));
    nodes[0].ask(&share);
    assert!(!nodes[0].ask("health").to_string().contains("has changes"));
}

#[test]
#[cfg(unix)]
fn a_share_in_a_script_warns_of_missing_copies_and_of_a_symbolic_link() {
    let node = network(1).remove(0);
    fs::write(node.directory().join("first"), "text").unwrap();
    std::os::unix::fs::symlink("first", node.directory().join("current")).unwrap();
    let done =
        rs2p_testkit::feed(&mut node.command(&["share", "-n", "kad", "--stable", "current"]), "");
    let [link, remarks] = [done.stdout, done.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(link.starts_with("magnet:") && link.lines().count() == 1, "{link}");
    assert!(
        remarks.contains("keep this node running") && remarks.contains("first, also if"),
        "{remarks}"
    );
}
