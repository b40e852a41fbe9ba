//! Changes several files of a folder together.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rs2p_control::error::Error;
use rs2p_host::config::key_file::{create, read_text};

/// New contents, in the order in which they take effect.
pub(super) struct Files<'a> {
    folder: &'a Path,
    changes: Vec<(PathBuf, String)>,
}

impl<'a> Files<'a> {
    pub(super) fn new(folder: &'a Path) -> Self {
        Self { folder, changes: Vec::new() }
    }

    /// The text that is on the disk; `None` if there is no such file.
    pub(super) fn read(&self, name: &str) -> Result<Option<String>, Error> {
        let path = self.folder.join(name);
        match read_text(&path) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::failed(format!("cannot read {}: {error}", path.display()))),
        }
    }

    /// Nothing is written before [`save`](Self::save).
    pub(super) fn put(&mut self, name: &str, text: &str) {
        let path = self.folder.join(name);
        // A symbolic link stays one.
        let path = fs::canonicalize(&path).unwrap_or(path);
        // A checkout on Windows can have other line ends than the members read.
        self.changes.push((path, text.replace('\r', "")));
    }

    /// Writes all texts beside their files before it replaces any, so a full disk changes nothing.
    pub(super) fn save(self) -> Result<(), Error> {
        let saved = self.stage().and_then(|()| self.replace());
        if saved.is_err() {
            for (path, _) in &self.changes {
                let _ = fs::remove_file(staged(path));
            }
        }
        saved
    }

    fn stage(&self) -> Result<(), Error> {
        for (path, text) in &self.changes {
            // Left by a run that was interrupted.
            let _ = fs::remove_file(staged(path));
            create(&staged(path), text).and_then(|file| keep_access(path, &file)).map_err(
                |error| Error::failed(format!("cannot write {}: {error}", path.display())),
            )?;
        }
        Ok(())
    }

    fn replace(&self) -> Result<(), Error> {
        for (path, _) in &self.changes {
            fs::rename(staged(path), path).map_err(|error| {
                Error::failed(format!(
                    "cannot replace {}: {error}. Correct that, and repeat the command before you \
                     use the folder",
                    path.display()
                ))
            })?;
        }
        Ok(())
    }
}

/// Where the next content of a file waits.
pub(super) fn staged(path: &Path) -> PathBuf {
    path.with_added_extension("rs2p-new")
}

/// The users of a file must still be able to read it after root has replaced it.
fn keep_access(old: &Path, new: &File) -> io::Result<()> {
    let Ok(old) = fs::metadata(old) else { return Ok(()) };
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt as _, fchown};
        fchown(new, Some(old.uid()), Some(old.gid()))?;
    }
    new.set_permissions(old.permissions())
}
