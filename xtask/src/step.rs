//! A step: one command line, shown, timed, and repeatable by hand.

use std::cell::Cell;
use std::error::Error;
use std::fmt;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// Runs steps in order, and prints how far it is.
///
/// # Errors
/// The first step that fails.
pub(crate) fn run_all(steps: &[Step], root: &Path) -> Result<(), StepError> {
    let start = now();
    for (index, step) in steps.iter().enumerate() {
        let minutes = start.elapsed().as_secs_f64() / 60.0;
        println!("\n[{}/{} after {minutes:.1} min]", index + 1, steps.len());
        step.run(root)?;
    }
    Ok(())
}

/// Gives the lowest priority to all steps that this thread creates from now on.
pub(crate) fn yield_processor() {
    IS_BACKGROUND.set(true);
}

thread_local! {
    static IS_BACKGROUND: Cell<bool> = const { Cell::new(false) };
}

/// One command line with a name.
pub(crate) struct Step {
    name: String,
    words: Vec<String>,
    env: Vec<(&'static str, String)>,
}

impl Step {
    /// `line` is split at white space; there is no quoting.
    pub(crate) fn new(name: impl Into<String>, line: &str) -> Self {
        let words = line.split_whitespace().map(str::to_owned).collect();
        let step = Self { name: name.into(), words, env: Vec::new() };
        if IS_BACKGROUND.get() { step.in_background() } else { step }
    }

    /// As [`new`](Self::new), for a program whose path can have white space.
    pub(crate) fn of(name: impl Into<String>, program: &Path, arguments: &str) -> Self {
        let step = Self::new(name, "").arg(program.to_string_lossy());
        arguments.split_whitespace().fold(step, Self::arg)
    }

    /// Adds one word, white space and all.
    pub(crate) fn arg(mut self, word: impl Into<String>) -> Self {
        self.words.push(word.into());
        self
    }

    pub(crate) fn env(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.env.push((name, value.into()));
        self
    }

    /// Gives it the lowest priority, where the system has `nice`.
    pub(crate) fn in_background(mut self) -> Self {
        if cfg!(unix) {
            self.words.splice(..0, ["nice", "-n", "19"].map(str::to_owned));
        }
        self
    }

    /// Runs it in `root`, says what runs and how long it took.
    ///
    /// # Errors
    /// It cannot be started, or ends with another status than 0.
    pub(crate) fn run(&self, root: &Path) -> Result<(), StepError> {
        self.report(|| self.command(root).status())
    }

    /// As [`run`](Self::run), and calls `read` for each line of its output and its errors, which are shown.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub(crate) fn run_reading(
        &self,
        root: &Path,
        mut read: impl FnMut(&str),
    ) -> Result<(), StepError> {
        self.report(|| {
            let (lines, output) = io::pipe()?;
            let mut child =
                self.command(root).stdout(output.try_clone()?).stderr(output).spawn()?;
            for line in BufReader::new(lines).split(b'\n') {
                let line = String::from_utf8_lossy(&line?).into_owned();
                println!("{line}");
                read(&line);
            }
            child.wait()
        })
    }

    fn report(&self, run: impl FnOnce() -> io::Result<ExitStatus>) -> Result<(), StepError> {
        println!("==> {}: {}", self.name, self.line());
        let start = now();
        let status = run().map_err(|error| self.failed(error))?;
        if !status.success() {
            return Err(self.failed(status));
        }
        println!("    {}: passed in {:.1} s", self.name, start.elapsed().as_secs_f64());
        Ok(())
    }

    /// Runs it, and returns its standard output. Its standard error is shown.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    #[cfg(test)]
    pub(crate) fn capture(&self, root: &Path) -> Result<String, StepError> {
        let output = self.command(root).stderr(Stdio::inherit()).output();
        let output = output.map_err(|error| self.failed(error))?;
        if !output.status.success() {
            return Err(self.failed(output.status));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs a short command with `input`, and returns its standard output. Input and output must fit
    /// into the buffer of a pipe.
    ///
    /// # Errors
    /// As [`run`](Self::run), or it does not end within [`TIMEOUT`].
    pub(crate) fn output(&self, root: &Path, input: &str) -> Result<String, StepError> {
        let run = || {
            let mut command = self.command(root);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
            let mut child = command.spawn()?;
            child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes())).transpose()?;
            let start = now();
            while child.try_wait()?.is_none() {
                if start.elapsed() > TIMEOUT {
                    child.kill()?;
                    return Err(io::Error::from(io::ErrorKind::TimedOut));
                }
                thread::sleep(Duration::from_millis(10));
            }
            child.wait_with_output()
        };
        let output = run().map_err(|error| self.failed(error))?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(self.failed(format!("{}: {}", output.status, errors.trim())));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn failed(&self, cause: impl fmt::Display) -> StepError {
        StepError { name: self.name.clone(), line: self.line(), cause: cause.to_string() }
    }

    /// Whether it runs at all and ends with status 0; its output is swallowed.
    pub(crate) fn succeeds(&self, root: &Path) -> bool {
        self.command(root).output().is_ok_and(|output| output.status.success())
    }

    /// As one would type it.
    pub(crate) fn line(&self) -> String {
        let env = self.env.iter().map(|(name, value)| format!("{name}={}", quoted(value)));
        let words = self.words.iter().map(|word| quoted(word));
        env.chain(words).collect::<Vec<_>>().join(" ")
    }

    fn command(&self, root: &Path) -> Command {
        let (program, args) = self.words.split_first().map_or(("true", &[][..]), |(p, a)| (p, a));
        let mut command = Command::new(program);
        command.args(args).current_dir(root);
        // `cargo run` has set these for xtask. The build script of ring watches them, so cargo would
        // rebuild its dependents whenever the same command alternates between a step and a shell.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
                command.env_remove(&name);
            }
        }
        command.envs(self.env.iter().map(|(name, value)| (name, value)));
        command
    }
}

/// A step that did not end well.
#[derive(Debug)]
pub(crate) struct StepError {
    name: String,
    line: String,
    cause: String,
}

impl fmt::Display for StepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "step `{}` failed ({})\nRepeat it with:\n  {}", self.name, self.cause, self.line)
    }
}

impl Error for StepError {}

#[expect(clippy::disallowed_methods, reason = "the time of a step, for a person to read")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

fn quoted(word: &str) -> String {
    if word.contains(char::is_whitespace) { format!("'{word}'") } else { word.to_owned() }
}

/// The longest time that [`Step::output`] waits.
const TIMEOUT: Duration = Duration::from_secs(120);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_step_names_itself_and_the_line_to_repeat() {
        let step = Step::new("docs", "false --no-deps").env("RUSTDOCFLAGS", "-D warnings");
        let error = step.run(Path::new(".")).unwrap_err().to_string();
        assert!(error.contains("step `docs` failed"), "{error}");
        assert!(error.ends_with("RUSTDOCFLAGS='-D warnings' false --no-deps"), "{error}");
    }

    #[test]
    fn the_output_of_a_step_can_be_read() {
        let step =
            Step::new("errors", "sh -c").arg("echo shown; echo one >&2; echo two >&2; exit 3");
        let mut lines = Vec::new();
        let error = step.run_reading(Path::new("."), |line| lines.push(line.to_owned()));
        assert!(error.unwrap_err().to_string().contains("exit status: 3"));
        assert_eq!(lines, ["shown", "one", "two"]);
    }

    #[test]
    fn a_short_command_returns_its_output_or_its_errors() {
        assert_eq!(Step::new("copy", "cat").output(Path::new("."), "one\n").unwrap(), "one\n");
        let step = Step::new("errors", "sh -c").arg("echo two >&2; exit 3");
        let error = step.output(Path::new("."), "").unwrap_err().to_string();
        assert!(error.contains("exit status: 3: two"), "{error}");
    }

    #[test]
    fn a_program_that_is_not_there_is_an_error_and_no_panic() {
        let step = Step::new("gone", "no-such-program-anywhere");
        assert!(!step.succeeds(Path::new(".")));
        assert!(step.run(Path::new(".")).is_err());
    }
}
