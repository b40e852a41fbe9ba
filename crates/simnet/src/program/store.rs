//! Reads and writes files: report, outcomes, shards.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::ProgramError;
use super::plan::Plan;
use super::results::Results;
use super::shard::Shard;
use crate::scenario::catalog::Catalog;
use crate::scenario::outcome::Outcome;

/// The results of a shard. `O` is an [`Outcome`], or a reference for writing.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ShardFile<O = Outcome> {
    pub(super) shard: Shard,
    /// The plan of all shards. Shards with different plans belong to different runs.
    pub(super) plan: Plan,
    /// By scenario and seed.
    pub(super) outcomes: Vec<O>,
}

/// Creates the directory for the files.
pub(super) fn make_directory(directory: &Path) -> Result<(), ProgramError> {
    fs::create_dir_all(directory).map_err(|cause| ProgramError::write(directory, cause))
}

/// Writes report and outcomes, and returns a text with their paths.
pub(super) fn write(
    catalog: &Catalog,
    directory: &Path,
    results: &Results,
) -> Result<String, ProgramError> {
    let outcomes = directory.join("outcome.json");
    replace(&outcomes, |file| {
        // One line each, so that files can be compared line by line.
        let mut before = "[\n";
        for outcome in results.outcomes() {
            file.write_all(before.as_bytes())?;
            serde_json::to_writer(&mut *file, outcome)?;
            before = ",\n";
        }
        file.write_all(if before == "[\n" { b"[]\n" } else { b"\n]\n" })
    })?;

    let report = directory.join("report.html");
    let shown = results.for_report();
    replace(&report, |file| file.write_all(catalog.html_report(&shown).as_bytes()))?;
    let part = if shown.len() < results.len() {
        format!(
            ", with {} of {} runs: the first that failed and that passed",
            shown.len(),
            results.len()
        )
    } else {
        String::new()
    };
    Ok(format!("\nReport:   {}{part}\nOutcomes: {}\n", report.display(), outcomes.display()))
}

/// Writes the results of a shard, and returns the path.
pub(super) fn write_shard(
    directory: &Path,
    shard: Shard,
    plan: &Plan,
    results: &Results,
) -> Result<PathBuf, ProgramError> {
    let path = directory.join(shard.file_name());
    let outcomes = results.outcomes().collect();
    let whole: ShardFile<&Outcome> = ShardFile { shard, plan: plan.clone(), outcomes };
    replace(&path, |file| Ok(serde_json::to_writer(file, &whole)?))?;
    Ok(path)
}

/// Reads the outcome.json of an earlier run.
pub(super) fn read_outcomes(path: &Path) -> Result<Vec<Outcome>, ProgramError> {
    read(path, "an outcome.json of the simulator")
}

/// Reads the results of a shard.
pub(super) fn read_shard(path: &Path) -> Result<ShardFile, ProgramError> {
    read(path, "a shard file of this version of the simulator")
}

fn read<T: DeserializeOwned>(path: &Path, what: &str) -> Result<T, ProgramError> {
    let text = fs::read_to_string(path).map_err(|cause| ProgramError::read(path, cause))?;
    serde_json::from_str(&text)
        .map_err(|error| ProgramError::content(path, format!("this is not {what}: {error}")))
}

/// Replaces a file atomically: a process that is killed meanwhile leaves no partial file.
fn replace(
    path: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> Result<(), ProgramError> {
    let half = path.with_extension("tmp");
    let written = File::create(&half).and_then(|file| {
        let mut file = BufWriter::new(file);
        write(&mut file)?;
        file.flush()
    });
    written.map_err(|cause| ProgramError::write(&half, cause))?;
    fs::rename(&half, path).map_err(|cause| ProgramError::write(path, cause))
}
