//! A network of its own for a test that needs an address other than loopback.

use std::io::Write as _;
use std::process::Command;

/// Whether the test runs in a network namespace with the address 10.9.0.1 and without a route out. If
/// not, this runs the test again in one, and the caller returns.
pub(crate) fn is_inside() -> bool {
    const INSIDE: &str = "TEST_IS_IN_NAMESPACE";
    const NETWORK: &str = "ip link set lo up; ip link add v0 type veth peer name v1; \
        ip address add 10.9.0.1/24 dev v0; ip link set v0 up; ip link set v1 up; exec \"$@\"";
    if std::env::var_os(INSIDE).is_some() {
        return true;
    }
    let inside = || {
        let mut command = Command::new("unshare");
        command.args(["-rn", "sh", "-ec", NETWORK, "sh"]).env(INSIDE, "1");
        command
    };
    let name = std::thread::current().name().unwrap().to_owned();
    if inside().arg("true").output().is_ok_and(|done| done.status.success()) {
        let done = inside().arg(std::env::current_exe().unwrap()).args(["--exact", &name]).output();
        let output = String::from_utf8(done.unwrap().stdout).unwrap();
        assert!(output.contains("ok. 1 passed"), "{output}");
    } else {
        let note = format!("skipped {name}: this user cannot create a network namespace\n");
        std::io::stderr().write_all(note.as_bytes()).unwrap();
    }
    false
}
