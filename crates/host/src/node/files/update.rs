//! Finds the files that an update is probably not meant to replace.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rs2p_bytestag::UpdatePlan;
use rs2p_control::operation::FetchMode;
use rs2p_files::fs::real_path;
use rs2p_files::{Destination, EntryKind, FetchError, Manifest, Opened, disk};

use crate::config::secret::{Secret, is_in_use};

/// What the reply warns of, if the update replaces anything.
pub(crate) type Warnings = Arc<OnceLock<Vec<String>>>;

#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) to: PathBuf,
    pub(crate) mode: FetchMode,
    pub(crate) warnings: Warnings,
}

impl Update {
    /// Judges the update of a magnet link's copy as that of a private link's.
    pub(crate) fn approve(&self, plan: &UpdatePlan) -> io::Result<()> {
        let UpdatePlan { path, name, files, unchanged, replaced, .. } = plan;
        let is_folder = path.is_dir();
        let counts = [*files, unchanged + replaced.len(), *unchanged].map(|count| count as u64);
        if is_folder && self.mode != FetchMode::Overwrite && !disk::resembles(path, name, counts) {
            return Err(io::Error::other(format!(
                "it does not resemble the share, and the update would replace {} of its files. --force updates this folder anyway",
                replaced.len()
            )));
        }
        let name = name.to_string_lossy();
        let other_name = (!is_folder && !self.to.ends_with(&*name)).then_some(&*name);
        let mut warnings = Vec::new();
        for file in replaced {
            let named = |text| io::Error::other(format!("{file:?}: {text}"));
            warnings.extend(self.check(file, other_name).map_err(named)?);
            warnings.truncate(MAX_WARNINGS);
        }
        self.warnings.get_or_init(|| warnings);
        Ok(())
    }

    /// Judges a file that differs from its entry. `other_name` is that of the entry, if the file has another.
    fn check(&self, path: &Path, other_name: Option<&str>) -> Result<Option<String>, String> {
        let secret = Secret::at(path).filter(|it| *it != Secret::Digits);
        if secret == Some(Secret::Store) && is_in_use(path) {
            return Err(
                "it is the store of a running node: stop that node, or choose another path".into(),
            );
        }
        let doubt = match (secret, other_name) {
            _ if self.mode == FetchMode::Overwrite => return Ok(None),
            (Some(secret), _) => format!("the file with {}", secret.description()),
            (None, Some(name)) => format!("a file with another name than the shared {name:?}"),
            (None, None) => return Ok(None),
        };
        // Scripts distribute keys, tokens and backups under any name. The administrator's key has no other copy.
        if self.mode == FetchMode::Careful || secret == Some(Secret::Admin) && other_name.is_some()
        {
            return Err(format!(
                "the update would replace {doubt}. Choose another path, or add --force"
            ));
        }
        Ok(Some(format!("the update covers {path:?}, {doubt}; --force silences this warning")))
    }
}

impl Destination for Update {
    fn open(self: Box<Self>, manifest: Arc<Manifest>) -> Result<Opened, FetchError> {
        let (root, mut warnings) =
            (real_path(&self.to).unwrap_or_else(|_| self.to.clone()), Vec::new());
        for (index, entry) in manifest.entries().enumerate() {
            let (path, other_name) = match index {
                _ if entry.kind() == EntryKind::Directory => continue,
                0 => (root.clone(), Some(manifest.name()).filter(|it| !self.to.ends_with(it))),
                _ => (root.join(&*String::from_utf8_lossy(&entry.path())), None),
            };
            // On Windows, a name of the sharer can be an absolute path.
            let found = path.starts_with(&root).then(|| path.symlink_metadata());
            let Some(Ok(found)) = found else { continue };
            let is_unchanged = matches!(entry.kind(), EntryKind::File { size, .. } if size == found.len())
                && entry.modified() == found.modified().ok();
            if found.is_file() && found.len() > 0 && !is_unchanged {
                let warning = self.check(&path, other_name).map_err(|text| FetchError::Io {
                    path,
                    source: Arc::new(io::Error::other(text)),
                })?;
                warnings.extend(warning);
                warnings.truncate(MAX_WARNINGS);
            }
        }
        self.warnings.get_or_init(|| warnings);
        match self.mode {
            FetchMode::Overwrite => disk::overwriting(&self.to).open(manifest),
            _ => disk::updating(&self.to).open(manifest),
        }
    }
}

const MAX_WARNINGS: usize = 20;
