//! Distributes runs over the cores.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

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
        let Self { catalog, plan, jobs, progress } = *self;
        let mut order = longest_first(jobs);
        let first = order.first().map(|&at| &jobs[at]);
        let run = |job: &Job| {
            let mut share = progress.share(job);
            let source = &plan.scenarios[job.place].source;
            let settings = plan.settings(job);
            let mut outcome = panics::run(catalog, source, &settings, &mut |done| share.is(done))?;
            outcome.reproduce = Some(plan.command(job));
            share.is(1.0);
            if first != Some(job) {
                // It reused memory that earlier runs had released, so the difference is too small.
                outcome.speed.bytes_per_node = None;
            }
            Ok(outcome)
        };
        if one_alone && !order.is_empty() {
            let job = &jobs[order.remove(0)];
            ended(job, run(job).map_err(|error: ScenarioError| (job.place, error))?);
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
                        if give.send((job, run(job))).is_err() {
                            break;
                        }
                    }
                };
                scope.spawn(work);
            }
            drop(give);
            for (job, outcome) in take {
                match outcome {
                    Ok(outcome) => ended(job, outcome),
                    Err(error) => {
                        next.store(order.len(), Ordering::Relaxed);
                        return Err((job.place, error));
                    }
                }
            }
            Ok(())
        })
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
