//! `rs2p lock` in a shell with job control, at a pseudo-terminal.

use std::fs::File;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::mpsc;

use nix::pty::openpty;
use rs2p_testkit::{DEADLINE, Process, lines, through};

use super::try_lock;
use crate::node::Node;

struct Shell {
    _process: Process,
    keys: File,
    screen: mpsc::Receiver<String>,
}

impl Shell {
    /// Runs a script in which `$0` is the program.
    fn start(node: &Node, script: &str) -> Self {
        let pty = openpty(None, None).unwrap();
        let end = || Stdio::from(pty.slave.try_clone().unwrap());
        let mut shell = Command::new("setsid");
        shell.args(["--ctty", "env", "--default-signal", "bash", "-c", script]);
        let mut command = through(shell, &node.command(&[]));
        let _process = Process::spawn(command.stdin(end()).stdout(end()).stderr(end()));
        let keys = File::from(pty.master);
        Self { _process, screen: lines(keys.try_clone().unwrap()), keys }
    }

    fn press(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).unwrap();
    }

    fn wait(&self, end: &str) {
        let mut shown = Vec::new();
        while let Ok(line) = self.screen.recv_timeout(DEADLINE) {
            if line.ends_with(end) {
                return;
            }
            shown.push(line);
        }
        panic!("{end:?} was not shown: {shown:?}");
    }
}

#[test]
fn the_command_reads_the_terminal_and_returns_it_to_the_script() {
    let node = Node::start_chord(&[]);
    let script = r#"
        "$0" lock job -- sh -c 'read line; echo "first $line"'
        echo | "$0" lock job -- sh -c 'read line </dev/tty; echo "second $line"'
        read line; echo "third $line""#;
    let mut shell = Shell::start(&node, script);
    shell.press("a\nb\nc\n");
    ["first a", "second b", "third c"].into_iter().for_each(|line| shell.wait(line));
}

#[test]
fn ctrl_c_ends_the_command_and_the_script_that_runs_it() {
    let node = Node::start_chord(&[]);
    let script = r#"trap 'echo "interrupted $?"; exit' INT
        "$0" lock job -- sh -c 'read line; echo "got $line"; read line'"#;
    let mut shell = Shell::start(&node, script);
    shell.press("a\n");
    shell.wait("got a");
    shell.press("\x03");
    shell.wait("interrupted 130");
    assert_eq!(try_lock(&node), Some(0));
}

#[test]
fn ctrl_z_suspends_the_job_and_fg_continues_it() {
    let node = Node::start_chord(&[]);
    let script = r#"set -m
        "$0" lock job -- sh -c 'read line; echo "got $line"; read line; echo "got $line"'
        echo "suspended $?"; read line; fg; echo "ended $?""#;
    let mut shell = Shell::start(&node, script);
    shell.press("a\n");
    shell.wait("got a");
    shell.press("\x1a");
    shell.wait("suspended 148");
    assert_eq!(try_lock(&node), Some(7));
    shell.press("for the shell\nb\n");
    shell.wait("got b");
    shell.wait("ended 0");
}
