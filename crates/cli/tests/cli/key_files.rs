//! Key files: their rotation, their permissions, and what editors make of them.

use std::fs;
use std::process::Output;

use tempfile::TempDir;

use super::node::{Node, output};

/// The files of a new network.
pub(crate) struct Keys(TempDir);

impl Keys {
    pub(crate) fn new() -> Self {
        let keys = Self(TempDir::new().unwrap());
        assert!(output(&["network", "new", &keys.path("key")]).status.success());
        keys
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    /// Copies the key as it is now, and returns the path of the copy.
    pub(crate) fn copy(&self, name: &str) -> String {
        fs::copy(self.path("key"), self.path(name)).unwrap();
        self.path(name)
    }
}

fn rotate(file: &str, args: &[&str]) -> Output {
    output(&[&["network", "rotate", file], args].concat())
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn nodes_one_step_of_a_rotation_apart_connect_and_the_old_key_loses_access() {
    let keys = Keys::new();
    let (key, first) = (keys.path("key"), keys.copy("first"));
    let mut node = Node::start_sync(&["--key", &first]);
    assert_eq!(node.ask("set colour green")["reply"], "set");
    for (step, next) in [("add", "key switch"), ("switch", "key drop"), ("drop", "complete")] {
        let rotated = rotate(&key, &[step]);
        assert!(rotated.status.success() && text(&rotated.stdout).contains(next), "{rotated:?}");
        let mut later = Node::start_sync(&["--key", &keys.copy(step), "--connect", &node.address]);
        later.wait("the record", |line| line["key"] == "colour");
        let status = later.ask("status");
        let current = &status["key"][0].as_str().unwrap()[..8];
        assert!(text(&rotated.stdout).contains(&format!("on each: {current}")), "{status}");
        node = later;
    }
    let refused = output(&["sync", "--fail-fast", "--key", &first, "--connect", &node.address]);
    assert!(text(&refused.stderr).contains("another network key"), "{refused:?}");
    let revoked = output(&["network", "revoke", &key, &node.id]);
    assert!(!text(&revoked.stderr).contains("too short"), "{revoked:?}");
    assert!(revoked.status.success(), "{revoked:?}");
}

#[test]
fn a_step_that_is_repeated_skipped_or_run_on_a_copy_changes_nothing() {
    let keys = Keys::new();
    let refused = |file: &str, args: &[&str], advice: &str| {
        let (before, refused) = (fs::read(file).unwrap(), rotate(file, args));
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        assert!(text(&refused.stderr).contains(advice), "{refused:?}");
        assert_eq!(fs::read(file).unwrap(), before);
    };
    let (key, copy) = (keys.path("key"), keys.copy("copy"));
    refused(&key, &["switch"], "no rotation is in progress");
    refused(&copy, &[], "--force");
    assert!(rotate(&copy, &["--force"]).status.success());
    assert!(rotate(&key, &[]).status.success());
    refused(&key, &[], "key switch");
    refused(&key, &["drop"], "key switch");
}

#[test]
fn a_key_that_windows_has_saved_is_read() {
    let keys = Keys::new();
    let key = keys.path("key");
    let node = Node::start(&["--key", &key]);
    let saved = format!("\u{feff}{}", fs::read_to_string(&key).unwrap().replace('\n', "\r\n"));
    let utf16: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let latin1 = [b"# B\xfcro\n", &fs::read(&key).unwrap()[..]].concat();
    for bytes in [saved.into_bytes(), utf16, latin1] {
        fs::write(&key, bytes).unwrap();
        let mut other = Node::start(&["--key", &key, "--connect", &node.address]);
        assert_eq!(other.event("connect")["peer"], node.id);
    }
}

#[cfg(unix)]
#[test]
fn a_key_that_others_can_access_is_used_with_a_warning_and_rotated_into_a_private_file() {
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    let keys = Keys::new();
    let key = keys.path("key");
    let chmod = |path: &str, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode));
    for (mode, access) in [(0o400, None), (0o644, Some("can read")), (0o620, Some("can change"))] {
        chmod(&key, mode).unwrap();
        let mut node = Node::start(&["--key", &key]);
        node.say("quit");
        let (status, log) = node.end();
        assert!(status.success() && log.contains("chmod 600") == access.is_some(), "{log}");
        assert!(access.is_none_or(|access| log.matches(access).count() == 1), "{log}");
    }
    let link = keys.path("link");
    symlink(&key, &link).unwrap();
    assert!(rotate(&link, &["--force"]).status.success());
    assert_eq!(fs::read(&link).unwrap(), fs::read(&key).unwrap());
    assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);

    chmod(&keys.path("key.admin"), 0o644).unwrap();
    let revoked = output(&["network", "revoke", &key, &"2".repeat(66)]);
    assert!(revoked.status.success() && text(&revoked.stderr).contains("chmod 600"), "{revoked:?}");
}

/// Multicast stays in a network namespace without a route out, in which the test runs itself.
#[cfg(target_os = "linux")]
#[test]
fn nodes_one_step_of_a_rotation_apart_find_each_other_in_the_local_network() {
    use rs2p_testkit::Namespace;
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let keys = Keys::new();
    let start = |name| Node::start(&["--lan", "--listen", "10.9.0.1:0", "--key", &keys.copy(name)]);
    let mut node = start("first");
    for step in ["add", "switch", "drop"] {
        assert!(rotate(&keys.path("key"), &[step]).status.success());
        let mut later = start(step);
        assert_eq!(later.event("connect")["peer"], node.id, "{step}");
        node = later;
    }
}
