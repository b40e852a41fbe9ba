//! Network namespaces without a route out. They need no root, and end with their processes.

use std::ffi::OsStr;
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::{env, fs};

use super::Result;

/// A namespace in which only loopback is up.
pub(super) struct Namespace {
    /// A `cat` that keeps the namespace alive.
    keeper: Child,
}

impl Namespace {
    pub(super) fn new() -> Result<Self> {
        Self::kept_by(Command::new("unshare").arg("--map-root-user"))
    }

    /// Another namespace of the same owner, so that an interface can connect the two.
    pub(super) fn sibling(&self) -> Result<Self> {
        Self::kept_by(&mut self.command("unshare"))
    }

    fn kept_by(unshare: &mut Command) -> Result<Self> {
        let needs = "the comparison needs `unshare`, `nsenter`, `ip`, `tc` and user namespaces";
        unshare.args(["--net", "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let keeper = unshare.spawn().map_err(|error| format!("{needs}: {error}"))?;
        let mut namespace = Self { keeper };
        // The process is in its namespace once `cat` answers.
        let Child { stdin: Some(input), stdout: Some(output), .. } = &mut namespace.keeper else {
            return Err("`cat` has no pipes".into());
        };
        input.write_all(b"\n").and_then(|()| output.read_exact(&mut [0])).map_err(|_| needs)?;
        namespace.run("ip link set lo up")?;
        Ok(namespace)
    }

    /// The process by which `ip` knows the namespace.
    pub(super) fn id(&self) -> u32 {
        self.keeper.id()
    }

    /// A command that runs inside. It inherits no options and no proxy from the environment.
    pub(super) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut path = env::var_os("PATH").unwrap_or_default();
        path.push(":/usr/sbin:/sbin");
        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", self.id())).env_clear().env("PATH", path);
        command.args(["--user", "--net", "--preserve-credentials"]).arg(program);
        command
    }

    /// Runs lines of shell inside, up to the first that fails.
    pub(super) fn run(&self, script: &str) -> Result<()> {
        let output = self.command("sh").args(["-ec", script]).output();
        let output = output.map_err(|error| format!("cannot run `nsenter`: {error}"))?;
        if output.status.success() {
            return Ok(());
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        Err(format!("`{script}` failed: {}", errors.trim()).into())
    }

    /// The bytes that an interface has received.
    pub(super) fn received(&self, interface: &str) -> Result<u64> {
        let table = fs::read_to_string(format!("/proc/{}/net/dev", self.id()))?;
        let name = format!("{interface}:");
        let row = table.lines().find_map(|line| line.trim_start().strip_prefix(&name));
        let bytes = row.and_then(|row| row.split_whitespace().next());
        Ok(bytes.ok_or(format!("no interface {interface}"))?.parse()?)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // This closes its input first, which ends it.
        _ = self.keeper.wait();
    }
}
