//! Tests with a relay and a router of their own.
//!
//! iroh contacts the machine's router and name servers. Each test therefore runs in a
//! network namespace from which no packet can leave.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod relay;
mod router;

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

/// Far more than anything here takes.
const SOON: Duration = Duration::from_secs(60);

/// Runs `test` in a new process with a network of its own, whose only machine is also its default gateway.
fn isolated(test: impl Future<Output = ()>) {
    const INSIDE: &str = "TEST_IS_IN_NAMESPACE";
    const NETWORK: &str = "ip link set lo up; ip link add v0 type veth peer name v1; \
        ip address add 10.9.0.1/24 dev v0; ip link set v0 up; ip link set v1 up; \
        ip route add default via 10.9.0.1; exec \"$@\"";
    if std::env::var_os(INSIDE).is_some() {
        return tokio::runtime::Runtime::new().unwrap().block_on(test);
    }
    let inside = || {
        let mut command = Command::new("unshare");
        command.args(["-rn", "sh", "-ec", NETWORK, "sh"]).env(INSIDE, "1");
        command
    };
    let name = std::thread::current().name().unwrap().to_owned();
    if !inside().arg("true").output().is_ok_and(|done| done.status.success()) {
        let note = format!("skipped {name}: this user cannot create a network namespace\n");
        return std::io::stderr().write_all(note.as_bytes()).unwrap();
    }
    let done = inside().arg(std::env::current_exe().unwrap()).args(["--exact", &name]).output();
    let output = String::from_utf8(done.unwrap().stdout).unwrap();
    assert!(output.contains("ok. 1 passed"), "{output}");
}
