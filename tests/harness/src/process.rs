//! Child processes that end with their owner, and commands that run to their end.

use std::fmt::Display;
use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, iter, thread};

use serde_json::Value;

use crate::wait::{DEADLINE, until};

/// A child process. Dropping it kills that process, and no other.
pub struct Process {
    /// Its pipes, apart from those that this type reads.
    pub child: Child,
    /// Its standard output. Once this is dropped, the next line closes the pipe.
    pub lines: Option<Receiver<String>>,
    /// Its standard error. The thread that reads it holds the other reference.
    errors: Arc<Mutex<Vec<u8>>>,
}

impl Process {
    /// Starts a command without input, and reads its output and its errors.
    pub fn start(command: &mut Command) -> Self {
        Self::reading(command.stdin(Stdio::null()))
    }

    /// As [`start`](Self::start), with a pipe as its input.
    pub fn with_input(command: &mut Command) -> Self {
        Self::reading(command.stdin(Stdio::piped()))
    }

    /// Starts a command with the input and output that the caller has set.
    pub fn spawn(command: &mut Command) -> Self {
        let child = command.spawn();
        let child =
            child.unwrap_or_else(|error| panic!("cannot run {:?}: {error}", command.get_program()));
        Self { child, lines: None, errors: Arc::default() }
    }

    fn reading(command: &mut Command) -> Self {
        let mut process = Self::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        process.lines = process.child.stdout.take().map(lines);
        let (mut pipe, errors) = (process.child.stderr.take().unwrap(), process.errors.clone());
        thread::spawn(move || {
            let mut chunk = [0; 4096];
            while let Ok(length @ 1..) = pipe.read(&mut chunk) {
                errors.lock().unwrap().extend(&chunk[..length]);
            }
        });
        process
    }

    /// Writes a line to its input.
    pub fn say(&mut self, line: &str) {
        self.child.stdin.as_mut().unwrap().write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    /// The next line of output, unless that takes longer or the output has ended.
    pub fn line_within(&self, limit: Duration) -> Result<String, RecvTimeoutError> {
        self.lines.as_ref().unwrap().recv_timeout(limit)
    }

    /// The next line of output; `None` once all processes that could print one have ended.
    #[track_caller]
    pub fn next_line(&self) -> Option<String> {
        match self.line_within(DEADLINE) {
            Err(RecvTimeoutError::Timeout) => panic!("no output and no end: {}", self.errors()),
            line => line.ok(),
        }
    }

    /// The next line of output.
    #[track_caller]
    pub fn line(&self) -> String {
        let Some(line) = self.next_line() else { panic!("the output ends: {}", self.errors()) };
        line
    }

    /// Skips JSON objects until this holds for one.
    pub fn object(&self, is: impl Fn(&Value) -> bool) -> Value {
        iter::repeat_with(|| serde_json::from_str(&self.line()).unwrap()).find(is).unwrap()
    }

    /// Its standard error so far.
    pub fn errors(&self) -> String {
        String::from_utf8_lossy(&self.errors.lock().unwrap()).into_owned()
    }

    /// Sends a signal by its name, such as `SIGTERM`. The shell does that, which spares a dependency.
    pub fn signal(&self, signal: impl Display) {
        let name = signal.to_string().replacen("SIG", "", 1);
        run(Command::new("sh").args(["-c", &format!("kill -s {name} {}", self.child.id())]));
    }

    /// Ends it as a power failure would, unless it has ended.
    pub fn kill(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }

    /// Waits for its end. Its input stays open.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        until("the end of a process", || self.child.try_wait().unwrap())
    }

    /// Waits for its end, and for that of its standard error, which it returns.
    #[track_caller]
    pub fn finish(&mut self) -> (ExitStatus, String) {
        let status = self.wait();
        until("the end of standard error", || Arc::strong_count(&self.errors) == 1);
        (status, self.errors())
    }

    /// Waits for the end of all processes that share its output: exit status, remaining lines, errors.
    pub fn end(mut self) -> (Option<i32>, Vec<String>, String) {
        let lines = iter::from_fn(|| self.next_line()).collect();
        let (status, errors) = self.finish();
        (status.code(), lines, errors)
    }

    /// Sends a signal, and waits for the [`end`](Self::end).
    pub fn stop(self, signal: impl Display) -> (Option<i32>, Vec<String>, String) {
        self.signal(signal);
        self.end()
    }

    /// On Linux: whether it has ended. Does not collect it, so its CPU time stays readable.
    pub fn is_zombie(&self) -> bool {
        self.stat()[0] == "Z"
    }

    /// On Linux: its user and system time.
    pub fn cpu_time(&self) -> Duration {
        let ticks: u32 = self.stat()[11..13].iter().map(|it| it.parse::<u32>().unwrap()).sum();
        Duration::from_millis(10) * ticks
    }

    /// On Linux: the most bytes that it has had in memory. `None` once it has ended.
    pub fn peak_memory(&self) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id())).ok()?;
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        Some(peak.trim_end_matches("kB").trim().parse::<u64>().ok()? * 1024)
    }

    /// The fields of `/proc/ID/stat` that follow the name.
    fn stat(&self) -> Vec<String> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child.id())).unwrap();
        stat.rsplit_once(')').unwrap().1.split_whitespace().map(str::to_owned).collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Reads lines on a thread, so that a wait for one can have a deadline.
pub fn lines(reader: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = channel();
    let mut read = BufReader::new(reader).lines().map_while(Result::ok);
    thread::spawn(move || read.try_for_each(|line| sender.send(line)));
    lines
}

/// Runs a command that has to succeed, and returns its output.
#[track_caller]
pub fn run(command: &mut Command) -> String {
    match try_run(command) {
        Ok(output) => output,
        Err(error) => panic!("{error}"),
    }
}

/// Runs a command. The error has its status and all that it has printed.
pub fn try_run(command: &mut Command) -> Result<String, String> {
    let done = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    let [output, errors] = [&done.stdout, &done.stderr].map(|it| String::from_utf8_lossy(it));
    if done.status.success() {
        return Ok(output.into_owned());
    }
    Err(format!("{command:?}: {}\n{output}{errors}", done.status))
}

/// Runs a command with this input. It may end before it has read all.
pub fn feed(command: &mut Command, input: impl AsRef<[u8]>) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let (mut pipe, input) = (child.stdin.take().unwrap(), input.as_ref());
    thread::scope(|scope| {
        scope.spawn(move || pipe.write_all(input));
        child.wait_with_output().unwrap()
    })
}

/// Appends `inner` to a command that runs its arguments, and passes on its variables and directory.
pub fn through(mut outer: Command, inner: &Command) -> Command {
    outer.arg(inner.get_program()).args(inner.get_args());
    for (name, value) in inner.get_envs() {
        match value {
            Some(value) => outer.env(name, value),
            None => outer.env_remove(name),
        };
    }
    if let Some(directory) = inner.get_current_dir() {
        outer.current_dir(directory);
    }
    outer
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_process_is_gone() {
        let process = Process::with_input(&mut Command::new("cat"));
        let path = format!("/proc/{}", process.child.id());
        assert!(fs::exists(&path).unwrap());
        drop(process);
        assert!(!fs::exists(&path).unwrap());
    }
}
