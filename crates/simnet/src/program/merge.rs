//! `merge`: joins the results of all shards.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::args::MergeArgs;
use super::console::Console;
use super::error::ProgramError;
use super::plan::Plan;
use super::results::Results;
use super::shard::Shard;
use super::store::{self, ShardFile};
use super::{failures, numbers, table};
use crate::scenario::catalog::Catalog;

/// Returns whether all shards are present and all runs passed.
pub(super) fn run(catalog: &Catalog, args: &MergeArgs) -> Result<bool, ProgramError> {
    let directory = &args.directory;
    let mut joined = Joined::new();
    for (shard, path) in shards_in(directory)? {
        let file = store::read_shard(&path)?;
        joined.add(shard, file).map_err(|what| ProgramError::content(&path, what))?;
    }
    let Some((plan, of)) = joined.plan else {
        return Err(ProgramError::content(
            directory,
            "there is no shard-I-of-N.json: `SCENARIO --runs K --shard I/N --out DIR` writes them",
        ));
    };
    let missing: Vec<u64> = (0..of).filter(|index| !joined.seen.contains_key(index)).collect();
    let console = Console::new(false);
    console.always(&table::table(&joined.results, false))?;
    console.always(&failures::text(&joined.results))?;
    console.always(&store::write(catalog, directory, &joined.results)?)?;
    console.always(&missing_text(&missing, of, &plan))?;
    Ok(missing.is_empty() && joined.results.passed())
}

/// The shards that have been read.
struct Joined {
    /// The common plan, and the number of shards.
    plan: Option<(Plan, u64)>,
    seen: BTreeMap<u64, usize>,
    results: Results,
}

impl Joined {
    fn new() -> Self {
        Self { plan: None, seen: BTreeMap::new(), results: Results::default() }
    }

    /// Adds the file with the name of this shard.
    ///
    /// # Errors
    /// The file belongs to another run, or to another shard. Nothing has been added.
    fn add(&mut self, shard: Shard, file: ShardFile) -> Result<(), String> {
        if file.shard != shard {
            return Err(format!(
                "this file contains shard {}: its seeds would count twice",
                file.shard
            ));
        }
        let (plan, of) = self.plan.get_or_insert_with(|| (file.plan.clone(), shard.of));
        if *of != shard.of {
            return Err(format!(
                "this is one of {} shards, but the others are of {of}: keep those of one run",
                shard.of
            ));
        }
        if *plan != file.plan {
            return Err(format!(
                "this shard is of another run ({}) than the previous ones ({}): keep those of one \
                 run",
                words(&file.plan),
                words(plan)
            ));
        }
        let jobs = plan.jobs(Some(shard));
        let seeds = file.outcomes.iter().map(|outcome| outcome.seed);
        if !seeds.eq(jobs.iter().map(|job| job.seed)) {
            return Err("seeds of this shard are missing or duplicated: run it again".to_owned());
        }
        self.seen.insert(shard.index, jobs.len());
        for (job, mut outcome) in jobs.iter().zip(file.outcomes) {
            // The shard may have run where the program has another path.
            outcome.reproduce = Some(plan.command(job));
            self.results.add(job, outcome);
        }
        Ok(())
    }
}

/// The shard files in a directory, by number.
fn shards_in(directory: &Path) -> Result<BTreeMap<Shard, PathBuf>, ProgramError> {
    let unreadable = |cause| ProgramError::read(directory, cause);
    let mut shards = BTreeMap::new();
    for entry in fs::read_dir(directory).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        if let Some(shard) = entry.file_name().to_str().and_then(Shard::from_file_name) {
            shards.insert(shard, entry.path());
        }
    }
    Ok(shards)
}

fn missing_text(missing: &[u64], of: u64, plan: &Plan) -> String {
    if missing.is_empty() {
        return String::new();
    }
    let parts = missing.iter().map(|&index| Shard { index, of });
    let runs: usize = parts.map(|shard| plan.jobs(Some(shard)).len()).sum();
    let numbers: Vec<_> = missing.iter().map(ToString::to_string).collect();
    let (shards, runs) = (numbers.join(", "), numbers::count(runs as u64));
    format!("\nMISSING: shard {shards} of {of}, {runs} runs\n")
}

fn words(plan: &Plan) -> String {
    let names: Vec<_> = plan.scenarios.iter().map(|planned| planned.given.as_str()).collect();
    let (names, last) = (names.join(", "), plan.seed.saturating_add(plan.runs - 1));
    format!("{names}, seeds {} to {last}", plan.seed)
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan;
    use super::super::results::tests::outcome;
    use super::*;

    fn file(index: u64, of: u64, plan: &Plan) -> (Shard, ShardFile) {
        let shard = Shard { index, of };
        let jobs = plan.jobs(Some(shard));
        let run = |seed| outcome(seed, &[], "heard >= 0.99", None, seed != 7);
        let outcomes = jobs.iter().map(|job| run(job.seed)).collect();
        (shard, ShardFile { shard, plan: plan.clone(), outcomes })
    }

    #[test]
    fn shards_in_any_order_give_the_results_of_one_run() {
        let plan = plan(5);
        let mut joined = Joined::new();
        for index in [2, 0, 1] {
            let (shard, file) = file(index, 3, &plan);
            joined.add(shard, file).unwrap();
        }
        let seeds: Vec<_> = joined.results.outcomes().map(|outcome| outcome.seed).collect();
        assert_eq!(seeds, [5, 6, 7, 8, 9, 5, 6, 7, 8, 9]);
        assert_eq!(joined.results.failed(), 2);
    }

    #[test]
    fn shards_of_another_run_are_rejected() {
        let mut joined = Joined::new();
        let (shard, first) = file(0, 3, &plan(5));
        joined.add(shard, first).unwrap();
        let mut rejected = |(shard, file): (Shard, ShardFile), reason: &str| {
            let error = joined.add(shard, file).unwrap_err();
            assert!(error.contains(reason), "{error}");
            assert_eq!(joined.results.len(), 4);
        };
        rejected(file(1, 4, &plan(5)), "one of 4 shards");
        rejected(file(1, 3, &plan(6)), "seeds 5 to 10");
        let mut mixed = plan(5);
        mixed.scenarios[0].given = "mesh/churn".to_owned();
        rejected(file(1, 3, &mixed), "mesh/churn");
        let mut changed = plan(5);
        changed.scenarios[0].source = "nodes = 7".to_owned();
        rejected(file(1, 3, &changed), "another run");
    }

    #[test]
    fn duplicated_and_missing_seeds_are_rejected() {
        let mut joined = Joined::new();
        let (_, copied) = file(0, 3, &plan(5));
        let error = joined.add(Shard { index: 1, of: 3 }, copied).unwrap_err();
        assert!(error.contains("shard 0/3") && error.contains("twice"), "{error}");
        let (shard, mut twice) = file(0, 3, &plan(5));
        twice.outcomes[1] = twice.outcomes[0].clone();
        assert!(joined.add(shard, twice).unwrap_err().contains("run it again"));
        let (shard, mut short) = file(0, 3, &plan(5));
        short.outcomes.pop();
        assert!(joined.add(shard, short).unwrap_err().contains("run it again"));
    }

    #[test]
    fn missing_shards_are_listed() {
        let text = missing_text(&[1, 3], 4, &plan(10));
        assert_eq!(text, "\nMISSING: shard 1, 3 of 4, 10 runs\n");
        assert_eq!(missing_text(&[], 4, &plan(10)), "");
    }
}
