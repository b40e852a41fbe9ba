//! Progress on standard error: a bar on a terminal, and lines elsewhere.

use std::io::{self, Write as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::numbers;
use super::plan::Job;
use crate::scenario::outcome::Outcome;

/// The progress of all runs, weighted by their estimated duration.
pub(super) struct Progress {
    bar: ProgressBar,
    lines: Lines,
    steps_per_weight: f64,
    total: Total,
    ended: AtomicUsize,
    failed: AtomicUsize,
}

/// How many runs there will be.
#[derive(Clone, Copy)]
enum Total {
    Runs(usize),
    /// Each scenario runs for a time, from this seed on.
    Unknown {
        first_seed: u64,
    },
}

/// Which lines are printed in addition to the bar.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lines {
    None,
    /// Up to [`MOST_LINES`] in all, or one for each scenario that runs for a time, if there is no
    /// terminal for the bar.
    WithoutTerminal,
    /// The verdict and the digest of each run.
    EachRun,
}

/// The part of the bar for one run.
pub(super) struct Share<'a> {
    bar: &'a ProgressBar,
    steps: f64,
    shown: u64,
}

impl Progress {
    pub(super) fn new(jobs: &[Job], lines: Lines) -> Self {
        Self::of(jobs, lines, Total::Runs(jobs.len()))
    }

    /// As [`new`](Self::new), for jobs that continue with further seeds.
    pub(super) fn timed(jobs: &[Job], lines: Lines) -> Self {
        let first_seed = jobs.first().map_or(0, |job| job.seed);
        Self::of(jobs, lines, Total::Unknown { first_seed })
    }

    fn of(jobs: &[Job], lines: Lines, total: Total) -> Self {
        let weight = jobs.iter().map(|job| job.weight).fold(0, u64::saturating_add);
        let bar = ProgressBar::new(STEPS);
        if let Ok(style) = ProgressStyle::with_template(TEMPLATE) {
            bar.set_style(style.progress_chars("=> "));
        }
        let progress = Self {
            bar,
            lines,
            steps_per_weight: STEPS as f64 / weight.max(1) as f64,
            total,
            ended: AtomicUsize::new(0),
            failed: AtomicUsize::new(0),
        };
        progress.count();
        progress.bar.enable_steady_tick(Duration::from_millis(250));
        progress
    }

    /// The part for a job.
    pub(super) fn share(&self, job: &Job) -> Share<'_> {
        Share { bar: &self.bar, steps: job.weight as f64 * self.steps_per_weight, shown: 0 }
    }

    /// A run has ended.
    pub(super) fn ended(&self, outcome: &Outcome) {
        let before = self.ended.fetch_add(1, Ordering::Relaxed);
        if !outcome.passed() {
            self.failed.fetch_add(1, Ordering::Relaxed);
        }
        self.count();
        let is_due = match self.total {
            Total::Runs(runs) => {
                let step = |ended: usize| ended * MOST_LINES / runs.max(1);
                step(before + 1) > step(before)
            }
            Total::Unknown { first_seed } => outcome.seed == first_seed,
        };
        if self.lines == Lines::WithoutTerminal && self.bar.is_hidden() && is_due {
            let verdict = if outcome.passed() { "passed" } else { "FAILED" };
            let line = format!("{}: {} {verdict}\n", self.bar.message(), outcome.scenario);
            // Without a reader of standard error, nothing is lost.
            _ = io::stderr().write_all(line.as_bytes());
        }
        if self.lines == Lines::EachRun {
            let (name, seed, digest) = (&outcome.scenario, outcome.seed, &outcome.digest);
            let verdict = match outcome.failures.first() {
                None => format!("passed, digest {digest}"),
                Some(failure) => format!("FAILED, {failure}"),
            };
            let wall = numbers::seconds(outcome.speed.wall);
            let line = format!("{name} seed {seed}: {verdict}, in {wall}\n");
            // Without a reader of standard error, nothing is lost.
            self.bar.suspend(|| _ = io::stderr().write_all(line.as_bytes()));
        }
    }

    /// Removes the bar.
    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
    }

    fn count(&self) {
        let (ended, failed) =
            (self.ended.load(Ordering::Relaxed), self.failed.load(Ordering::Relaxed));
        let failed = if failed > 0 { format!(", {failed} failed") } else { String::new() };
        self.bar.set_message(match self.total {
            Total::Runs(runs) => format!("{ended} of {runs} runs{failed}"),
            Total::Unknown { .. } => format!("{ended} runs{failed}"),
        });
    }
}

impl Share<'_> {
    /// Sets the share of the run that is done, 0 to 1.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "steps of a bar, between 0 and STEPS"
    )]
    pub(super) fn is(&mut self, done: f64) {
        let steps = (self.steps * done.clamp(0.0, 1.0)) as u64;
        if steps > self.shown {
            self.bar.inc(steps - self.shown);
            self.shown = steps;
        }
    }
}

const MOST_LINES: usize = 20;

const STEPS: u64 = 1_000_000;

const TEMPLATE: &str = "[{bar:32}] {percent:>3} %  {msg}, {elapsed}, about {eta} left";
