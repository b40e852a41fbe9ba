//! Network namespaces of Linux, without a route out. They need no root, and end with their processes.

use std::io::{self, Write as _};
use std::process::Command;
use std::{env, fs, thread};

use crate::process::{Process, run, through, try_run};

/// A network in which only loopback is up.
pub struct Namespace {
    /// A `cat` that keeps the namespace alive.
    keeper: Process,
}

impl Namespace {
    /// A setup for [`is_inside`](Self::is_inside): an interface `v0` with the address 10.9.0.1.
    pub const ONE_ADDRESS: &str = "ip link add v0 type veth peer name v1
        ip address add 10.9.0.1/24 dev v0; ip link set v0 up; ip link set v1 up";

    /// Fails if this user cannot create one.
    pub fn new() -> Result<Self, String> {
        Self::kept_by(Command::new("env").args(["unshare", "--map-root-user"]))
    }

    /// Another namespace of the same owner, so that an interface can connect the two.
    pub fn sibling(&self) -> Result<Self, String> {
        Self::kept_by(&mut self.enter(&Command::new("unshare")))
    }

    fn kept_by(unshare: &mut Command) -> Result<Self, String> {
        let mut keeper = Process::with_input(unshare.args(["--net", "sh", "-c", "echo; exec cat"]));
        if keeper.next_line().is_none() {
            return Err(format!("cannot create a network namespace: {}", keeper.finish().1.trim()));
        }
        let namespace = Self { keeper };
        namespace.run("ip link set lo up").map(|_| namespace)
    }

    /// The process by which `ip` knows the namespace.
    pub fn id(&self) -> u32 {
        self.keeper.child.id()
    }

    /// The same command, inside. It inherits no options and no proxy from the environment.
    pub fn enter(&self, command: &Command) -> Command {
        let mut nsenter = Command::new("nsenter");
        nsenter.arg(format!("--target={}", self.id())).env_clear().env("PATH", path());
        nsenter.args(["--user", "--net", "--preserve-credentials"]);
        through(nsenter, command)
    }

    /// Runs lines of shell inside, up to the first that fails.
    pub fn run(&self, script: &str) -> Result<String, String> {
        try_run(&mut self.enter(Command::new("sh").args(["-ec", script])))
    }

    /// The bytes that an interface has received.
    pub fn received(&self, interface: &str) -> u64 {
        let table = fs::read_to_string(format!("/proc/{}/net/dev", self.id())).unwrap();
        let name = format!("{interface}:");
        let row = table.lines().find_map(|line| line.trim_start().strip_prefix(&name)).unwrap();
        row.split_whitespace().next().unwrap().parse().unwrap()
    }

    /// Whether the current test has a network of its own, which the lines of shell in `setup` have prepared.
    ///
    /// If not, this runs the test again in one, and the caller returns. Where this user cannot create the
    /// network, the test is [skipped](skip).
    pub fn is_inside(setup: &str) -> bool {
        Self::is_inside_with(setup, |unshare| _ = unshare.arg("--map-root-user"))
    }

    /// As [`is_inside`](Self::is_inside), with the caller's options and variables for `unshare --net`.
    pub fn is_inside_with(setup: &str, configure: impl Fn(&mut Command)) -> bool {
        const INSIDE: &str = "TEST_IS_IN_NAMESPACE";
        if env::var_os(INSIDE).is_some() {
            return true;
        }
        let script = format!("ip link set lo up\n{setup}\nexec \"$@\"");
        let inside = || {
            let mut command = Command::new("timeout");
            configure(command.args(["-sKILL", "15m", "unshare", "--net"]).env("PATH", path()));
            command.args(["sh", "-ec", &script, "sh"]).env(INSIDE, "1");
            command
        };
        let name = thread::current().name().unwrap().to_owned();
        if let Err(error) = try_run(inside().arg("true")) {
            let cause = error.lines().last().unwrap_or_default();
            skip(&format!("{name}: this user cannot create a network namespace ({cause})"));
            return false;
        }
        let test = ["--include-ignored", "--nocapture", "--exact", &name];
        let log = run(inside().arg(env::current_exe().unwrap()).args(test));
        println!("{log}");
        assert!(log.contains("ok. 1 passed"));
        false
    }
}

/// Reports what cannot run on this machine, and why. `cargo xtask test` repeats that in its summary.
pub fn skip(what: &str) {
    // The test harness would capture `eprintln!`.
    io::stderr().write_all(format!("skipped {what}\n").as_bytes()).unwrap();
}

/// Only the path of root is sure to have `ip` and `tc`.
fn path() -> String {
    env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin"
}
