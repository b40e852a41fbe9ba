//! Brings the target of a link into the form that a manifest allows.

use std::path::{Component, Path, PathBuf};

use rs2p_fs::real_path;

use super::skipped::SkipReason;
use crate::manifest::Manifest;

/// The target for the manifest of `root`, of a link in `directory`. Both are real paths.
///
/// A target that has the form already stays, also if it dangles or leads to another link. Any other
/// becomes the way to where it leads.
pub(super) fn inner_target(
    root: &Path,
    directory: &Path,
    target: &Path,
) -> Result<Vec<u8>, SkipReason> {
    let depth = directory.components().count() - root.components().count();
    let steps = || target.components().filter(|step| *step != Component::CurDir);
    let ups = steps().take_while(|step| *step == Component::ParentDir).count();
    if ups <= depth && steps().skip(ups).all(|step| matches!(step, Component::Normal(_))) {
        return encode(&steps().collect::<PathBuf>());
    }
    let real = real_path(&directory.join(target)).map_err(|_| SkipReason::Unreadable)?;
    if !real.starts_with(root) {
        return Err(SkipReason::Outside);
    }
    let common = directory.components().zip(real.components()).take_while(|(a, b)| a == b).count();
    let ups = directory.components().skip(common).map(|_| Component::ParentDir);
    encode(&ups.chain(real.components().skip(common)).collect::<PathBuf>())
}

fn encode(target: &Path) -> Result<Vec<u8>, SkipReason> {
    let steps: Vec<_> = target.iter().map(|step| step.as_encoded_bytes()).collect();
    match steps.join(&b'/') {
        bytes if bytes.is_empty() => Ok(b".".to_vec()),
        bytes if bytes.len() > Manifest::MAX_TARGET => Err(SkipReason::TooLong),
        _ if !cfg!(unix) && target.to_str().is_none() => Err(SkipReason::InvalidName),
        bytes => Ok(bytes),
    }
}
