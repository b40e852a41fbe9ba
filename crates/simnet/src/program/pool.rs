//! Distributes runs over the cores.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use super::panics;
use super::plan::{Job, Plan};
use super::progress::Progress;
use crate::scenario::ScenarioError;
use crate::scenario::catalog::Catalog;
use crate::scenario::outcome::Outcome;

/// The runs of a command.
pub(super) struct Runs<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) plan: &'a Plan,
    pub(super) jobs: &'a [Job],
    /// For how many seconds each job continues with the following seeds.
    pub(super) time: Option<f64>,
    pub(super) progress: &'a Progress,
}

impl Runs<'_> {
    /// Runs the jobs on this many threads, and passes each outcome to `ended`, in any order. With
    /// `one_alone`, the longest one runs alone at first: memory is measured for the whole process.
    ///
    /// # Errors
    /// A scenario is invalid; the error contains its index in the plan. The remaining jobs do not run.
    pub(super) fn run(
        &self,
        threads: usize,
        one_alone: bool,
        mut ended: impl FnMut(&Job, Outcome),
    ) -> Result<(), (usize, ScenarioError)> {
        let jobs = self.jobs;
        let mut order = longest_first(jobs);
        let first = order.first().map(|&at| &jobs[at]);
        let mut ended = |job: &Job, mut outcome: Outcome| {
            if first != Some(job) {
                // It reused memory that earlier runs had released, so the difference is too small.
                outcome.speed.bytes_per_node = None;
            }
            ended(job, outcome);
        };
        if one_alone && !order.is_empty() {
            let job = &jobs[order.remove(0)];
            self.run_job(job, &mut ended).map_err(|error| (job.place, error))?;
        }
        let next = AtomicUsize::new(0);
        let (give, take) = mpsc::channel();
        thread::scope(|scope| {
            for _ in 0..threads.min(order.len()) {
                let give = give.clone();
                let work = || {
                    // Moved in, so that the last thread that ends closes the channel.
                    let give = give;
                    while let Some(job) =
                        order.get(next.fetch_add(1, Ordering::Relaxed)).and_then(|&at| jobs.get(at))
                    {
                        // The channel only closes after an error, which also ends this loop.
                        let send = |job: &Job, outcome| _ = give.send(Ok((job.clone(), outcome)));
                        if let Err(error) = self.run_job(job, send) {
                            next.store(order.len(), Ordering::Relaxed);
                            _ = give.send(Err((job.place, error)));
                        }
                    }
                };
                scope.spawn(work);
            }
            drop(give);
            for result in take {
                let (job, outcome) = result?;
                ended(&job, outcome);
            }
            Ok(())
        })
    }

    /// Runs the seed of a job, and then the following seeds while the job has time left.
    fn run_job(
        &self,
        job: &Job,
        mut ended: impl FnMut(&Job, Outcome),
    ) -> Result<(), ScenarioError> {
        #[expect(clippy::disallowed_methods, reason = "how long it takes this computer")]
        let started = Instant::now();
        let source = &self.plan.scenarios[job.place].source;
        let mut share = self.progress.share(job);
        let mut show_progress = |done_of_run| match self.time {
            Some(time) => share.is(started.elapsed().as_secs_f64() / time),
            None => share.is(done_of_run),
        };
        for seed in job.seed..=u64::MAX {
            let job = Job { seed, ..*job };
            let settings = self.plan.settings(&job);
            let mut outcome = panics::run(self.catalog, source, &settings, &mut show_progress)?;
            outcome.reproduce = Some(self.plan.command(&job));
            ended(&job, outcome);
            if self.time.is_none_or(|time| started.elapsed().as_secs_f64() >= time) {
                break;
            }
        }
        share.is(1.0);
        Ok(())
    }
}

/// A long run that starts last would leave the other cores idle.
fn longest_first(jobs: &[Job]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..jobs.len()).collect();
    order.sort_by_key(|&at| std::cmp::Reverse(jobs[at].weight));
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_begins_first_and_equals_keep_their_order() {
        let jobs = [(0, 5), (1, 9), (2, 5), (3, 1)];
        let jobs = jobs.map(|(seed, weight)| Job { place: 0, seed, weight });
        assert_eq!(longest_first(&jobs), [1, 0, 2, 3]);
    }
}
