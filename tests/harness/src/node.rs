//! A running node of the program `rs2p`, which takes lines and prints JSON.

use std::env;
use std::ffi::OsStr;
use std::fmt::Display;
use std::path::Path;
use std::process::{Command, ExitStatus};

use serde_json::{Value, json};

use crate::process::Process;
use crate::wait::{DEADLINE, until};

/// This program with all its files in `home`, and without the options of the caller's environment.
pub fn rs2p(program: impl AsRef<OsStr>, home: impl AsRef<Path>, args: &[&str]) -> Command {
    let (mut command, home) = (Command::new(program), home.as_ref());
    command.args(args).current_dir(home);
    for name in DIRECTORIES {
        command.env(name, home);
    }
    for (name, _) in env::vars_os().filter(|it| it.0.to_string_lossy().starts_with("RS2P_")) {
        command.env_remove(name);
    }
    command
}

/// The variables by which the program finds the user's nodes and data, on any system.
const DIRECTORIES: [&str; 6] =
    ["APPDATA", "HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME"];

/// A node with `--json`. Dropping it kills it.
pub struct Node {
    /// Its process.
    pub process: Process,
    /// Its id.
    pub id: String,
    /// Where it listens for peers.
    pub address: String,
    /// The event `ready`.
    pub ready: Value,
    /// The lines that no wait has taken yet.
    unread: Vec<Value>,
    /// Whether a command has failed, which the exit status then shows.
    has_failed: bool,
}

impl Node {
    /// Starts a command of [`rs2p`], and waits until the node listens.
    pub fn start(command: &mut Command) -> Self {
        let process = Process::with_input(command.arg("--json"));
        let (id, address, ready, unread) = Default::default();
        let mut node = Self { process, id, address, ready, unread, has_failed: false };
        node.ready = node.event("ready");
        node.id = node.ready["id"].as_str().unwrap().to_owned();
        node.address = node.ready["listen"].as_str().unwrap().to_owned();
        node
    }

    /// Sends a command, and does not wait for its answer.
    pub fn say(&mut self, line: &str) {
        self.process.say(line);
    }

    /// Sends a command, and returns the reply or the error that answers it.
    #[track_caller]
    pub fn ask(&mut self, line: &str) -> Value {
        self.say(line);
        self.wait(line, |line| !line["reply"].is_null() || !line["error"].is_null())
    }

    /// Repeats a command until this holds for its answer.
    #[track_caller]
    pub fn ask_until(&mut self, line: &str, is: impl Fn(&Value) -> bool) -> Value {
        until(line, || {
            let answer = self.ask(line);
            if is(&answer) { Ok(answer) } else { Err(answer) }
        })
    }

    /// Takes the first line of output for which this holds. Other lines stay for later waits.
    #[track_caller]
    pub fn wait(&mut self, what: &str, is: impl Fn(&Value) -> bool) -> Value {
        if let Some(index) = self.unread.iter().position(&is) {
            return self.unread.remove(index);
        }
        while let Ok(text) = self.process.line_within(DEADLINE) {
            let line = serde_json::from_str(&text).ok().filter(Value::is_object);
            let Some(line) = line else { panic!("no JSON object: {text}") };
            self.has_failed |= line["error"].is_string() || line["incomplete"].is_string();
            if is(&line) {
                return line;
            }
            self.unread.push(line);
        }
        panic!("{what} did not come after {:?}\n{}", self.unread, self.process.errors());
    }

    /// Takes the first event of this name.
    #[track_caller]
    pub fn event(&mut self, name: &str) -> Value {
        self.wait(name, |line| line["event"] == name)
    }

    /// Sends a signal by its name, such as `SIGTERM`.
    pub fn signal(&self, signal: impl Display) {
        self.process.signal(signal);
    }

    /// Waits for its end: exit status and standard error.
    #[track_caller]
    pub fn end(mut self) -> (ExitStatus, String) {
        self.process.finish()
    }

    /// Ends it with `quit`. It must not have logged anything, and succeeds unless a command has failed.
    #[track_caller]
    pub fn quit(mut self) {
        assert_eq!(self.ask("quit"), json!({ "reply": "quit" }));
        let has_failed = self.has_failed;
        let (status, errors) = self.end();
        assert_eq!(status.success(), !has_failed, "{status}: {errors}");
        // An incomplete reply is the only failure whose reason is repeated at the end.
        assert!(errors.is_empty() || (has_failed && errors.starts_with("error: ")), "{errors}");
    }
}
