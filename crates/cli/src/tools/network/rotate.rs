//! `rs2p network rotate`: leads through the replacement of a network's secret.

use std::path::{Path, PathBuf};

use rs2p_base::{NetworkKey, RotationError, RotationStep};
use rs2p_control::error::Error;
use rs2p_control::words;
use rs2p_host::config::key_file::KeyFile;

use super::key_paths::{KeyPaths, UPDATE};

/// Which step to take.
#[derive(clap::Args, Debug)]
pub(crate) struct RotateArgs {
    /// The key of the network.
    file: PathBuf,
    /// The step to take.
    #[arg(value_enum, default_value = "add")]
    step: Step,
    /// Add a secret although the file with `.admin` at the end of its name is not beside the key.
    #[arg(long)]
    force: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Step {
    /// Step 1: add a new secret, which nodes accept.
    Add,
    /// Step 2: nodes connect with the new secret.
    Switch,
    /// Step 3: remove the old secret.
    Drop,
}

pub(super) fn run(RotateArgs { file: path, step, force }: &RotateArgs) -> Result<String, Error> {
    let name = path.display();
    let (step, done) = match step {
        Step::Add => (RotationStep::Add, "step 1 of 3: added a new secret to"),
        Step::Switch => (RotationStep::Switch, "step 2 of 3: switched to the new secret in"),
        Step::Drop => (RotationStep::Drop, "step 3 of 3: removed the old secret from"),
    };
    let paths = KeyPaths::of(path)?;
    let mut file = KeyFile::open(&paths.key)?;
    file.key.rotate(step).map_err(|error| match error {
        RotationError::OutOfOrder { next: RotationStep::Add } => Error::failed(format!(
            "{name} is unchanged: no rotation is in progress. `{}` begins one",
            command(path, RotationStep::Add)
        )),
        RotationError::OutOfOrder { next } => Error::failed(format!(
            "{name} is unchanged: a rotation is in progress, and its next step is `{next}`.\n{}",
            instructions(path, &paths, &file.key).trim_end()
        )),
        error => Error::failed(error),
    })?;
    // Only one machine has this file, so it marks the one on which the secret is created.
    let admin = &paths.admin;
    if step == RotationStep::Add && file.key.admin().is_some() && !admin.exists() && !force {
        return Err(Error::failed(format!(
            "{name} is unchanged: {} is missing, so this may be a copy of the key. Rotate the key on one \
             machine, and copy it to the others: each run creates another secret. If this is that \
             machine, add --force",
            admin.display()
        )));
    }
    file.save()?;
    paths.keep_one_copy()?;
    Ok(format!("{done} {name}\n{}", instructions(path, &paths, &file.key)))
}

/// What to do with a key after a step.
fn instructions(path: &Path, paths: &KeyPaths, key: &NetworkKey) -> String {
    let last = match key.next_rotation_step() {
        RotationStep::Add => {
            "Then the rotation is complete: the old secret gives no access any more.".to_owned()
        }
        next => format!("Only then, run here: {}", command(path, next)),
    };
    let (copy, restart) = match paths.members_folder() {
        Some(folder) => (
            format!("{folder} to each machine, and take the next step on one machine at a time"),
            format!("On each machine, run: {UPDATE}"),
        ),
        None => (
            format!(
                "{} to all machines of the network, and into web pages that connect to it",
                path.display()
            ),
            "Restart all nodes and seeds, one after the other.".to_owned(),
        ),
    };
    format!(
        "Next:\n  1. Copy {copy}.\n  2. {restart}\n  \
         3. Check that `rs2p status` shows this key on each: {}\n{last}\n",
        rs2p_host::config::network::describe(key),
    )
}

fn command(path: &Path, step: RotationStep) -> String {
    format!("rs2p network rotate {} {step}", words::quote(&path.display().to_string()))
}
