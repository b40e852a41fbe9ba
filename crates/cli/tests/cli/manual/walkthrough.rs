//! Follows a page from its first command to its last, and compares the results with its transcripts.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::{Command, Stdio};

use rs2p_testkit::{DEADLINE, Process, until};
use tempfile::TempDir;

use super::ROOT;
use super::page::{Place, Step};
use super::server::Server;
use crate::node::{PROGRAM, rs2p};

/// The reader's own machine, with the switch to which the servers connect.
pub(super) const SETUP: &str = "ip link add lan up type bridge; ip address add 10.0.0.7/24 dev lan";

/// `scp FILE.. HOST:` copies into the home directory of that server.
const SCP: &str = r#"scp() { local to=${!#}; cp -p "${@:1:$#-1}" "$HOME/${to%:}"; }"#;

pub(super) struct Walkthrough {
    /// The nodes in the reader's terminals. They and the servers end before `home` is removed.
    nodes: Vec<Process>,
    servers: Vec<Server>,
    /// The lines that have changed the state of the reader's shell.
    prelude: String,
    home: TempDir,
}

impl Walkthrough {
    /// The reader has installed the program, and is in a checkout.
    pub(super) fn new(servers: &[&str]) -> Self {
        let home = TempDir::new().unwrap();
        let [bin, checkout] = ["bin", "checkout"].map(|name| home.path().join(name));
        for directory in [&bin, &checkout] {
            fs::create_dir(directory).unwrap();
        }
        symlink(format!("{ROOT}/deploy"), checkout.join("deploy")).unwrap();
        // The page copies the program to each server, and a build for tests is large.
        fs::write(bin.join("rs2p"), format!("#!/bin/sh\nexec '{PROGRAM}' \"$@\"\n")).unwrap();
        fs::set_permissions(bin.join("rs2p"), fs::Permissions::from_mode(0o755)).unwrap();

        Self {
            nodes: Vec::new(),
            servers: servers.iter().map(|address| Server::new(home.path(), address)).collect(),
            prelude: format!("set -eo pipefail\n{SCP}\nPATH=$HOME/bin:$PATH\ncd checkout\n"),
            home,
        }
    }

    pub(super) fn run(&mut self, step: &Step) {
        let command = &step.command;
        match &step.place {
            Place::Prompt => panic!("a walkthrough cannot type at a prompt"),
            // A server takes the command from its installed unit.
            Place::Unit => {}
            Place::Remote(name) => {
                let is_meant =
                    |server: &&mut Server| name == "each machine" || server.address == *name;
                let servers: Vec<_> = self.servers.iter_mut().filter(is_meant).collect();
                assert!(!servers.is_empty(), "there is no server `{name}`");
                for server in servers {
                    server.run(command);
                }
            }
            Place::Shell if ["cd ", "export ", ". "].iter().any(|it| command.starts_with(it)) => {
                self.prelude += &format!("{command}\n");
            }
            Place::Shell if command.starts_with("rs2p chord ") => {
                let words: Vec<_> = command.split_whitespace().skip(1).collect();
                self.nodes.push(Process::with_input(&mut rs2p(&self.home, &words)));
            }
            // A transcript shows a ring that has settled.
            Place::Shell => until(command, || self.attempt(step)),
        }
    }

    /// Runs a command at a terminal, where the program prints what the transcript shows.
    fn attempt(&self, step: &Step) -> Result<(), String> {
        let done = self.shell(&step.command).output().unwrap();
        let printed = String::from_utf8_lossy(&done.stdout);
        let is_printed = |shown: &String| {
            printed.lines().map(str::trim_end).any(|line| match shown.strip_suffix("...") {
                Some(start) => line.starts_with(start),
                None => line == shown,
            })
        };
        if done.status.code() == Some(i32::from(step.fails)) && step.output.iter().all(is_printed) {
            return Ok(());
        }
        let logs = self.nodes.iter().map(Process::errors);
        let logs: String = logs.chain(self.servers.iter().map(Server::log)).collect();
        Err(format!("{}: {printed}\nThe logs of the nodes:\n{logs}", done.status))
    }

    fn shell(&self, line: &str) -> Command {
        let (seconds, script) = (DEADLINE.as_secs().to_string(), format!("{}{line}", self.prelude));
        let arguments = [seconds.as_str(), "script", "-qec", &script, "/dev/null"];
        let mut shell = rs2p_testkit::rs2p("timeout", &self.home, &arguments);
        shell.envs([("SHELL", "/bin/bash"), ("NO_COLOR", "1"), ("no_proxy", "*")]);
        shell.env_remove("NO_PROXY").stdin(Stdio::null());
        shell
    }
}
