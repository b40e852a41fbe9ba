//! Brings an earlier copy up to date.
//!
//! Files that differ are fetched into a directory of their own, and replace the earlier ones when all have arrived.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rs2p_fs::{create_directories, open_locked, open_unfollowed, real_path, with_suffix};

use super::Fetched;
use super::error::FetchError;
use super::files::{FileFetch, Progress, Tally};
use super::folder::names_of;
use super::meaning::Meaning;
use super::partial::{hash_of, write_whole};
use crate::codec::info::FileInfo;
use crate::codec::value::ValueId;
use crate::files::INCOMPLETE;
use crate::net::node::{DhtNode, blocking};

/// What an [update](DhtNode::update) is about to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpdatePlan {
    /// The earlier copy, without symbolic links: a file, or the directory of a collection.
    pub path: PathBuf,
    /// The name that a plain fetch would give it.
    pub name: PathBuf,
    /// The number of files of the link.
    pub files: usize,
    /// How many of them the copy has, with the same content.
    pub unchanged: usize,
    /// The files of the copy that have other content, and are replaced.
    pub replaced: Vec<PathBuf>,
}

pub(super) type Approve = Arc<dyn Fn(&UpdatePlan) -> io::Result<()> + Send + Sync>;

/// An update that the caller has approved.
struct Staging {
    /// The directory that has the files of the copy.
    root: PathBuf,
    directory: PathBuf,
    /// Keeps other updates out.
    lock: File,
    /// All files of the link, relative to `root`.
    names: Vec<PathBuf>,
    /// The positions of those that the copy lacks.
    lacking: Vec<usize>,
    unchanged_bytes: u64,
}

impl DhtNode {
    pub(super) async fn update_copy(
        &self,
        (to, name): (&Path, PathBuf),
        meaning: Meaning,
        (approve, is_patient): (Approve, bool),
        progress: &mut Progress<'_>,
    ) -> Result<Fetched, FetchError> {
        let (path, is_folder) = (to.to_owned(), matches!(meaning, Meaning::Collection(_)));
        let (files, bytes) = match meaning {
            Meaning::Bytes(bytes) => {
                let key = ValueId::of(&bytes).key;
                (
                    vec![FileInfo::new(key, vec![key]).map_err(|_| FetchError::NoFile(key))?],
                    Some(bytes),
                )
            }
            Meaning::File(info) => (vec![info], None),
            Meaning::Collection(collection) => (self.files_of(collection).await?, None),
        };
        let (staging, files) = blocking(move || {
            Staging::open((&path, name), is_folder, &files, &*approve)
                .map(|staging| (staging, files))
        })
        .await?;
        let lacking = Vec::from_iter(staging.lacking.iter().map(|index| files[*index].clone()));
        let fetched_bytes = match bytes {
            _ if lacking.is_empty() => 0,
            Some(bytes) => {
                let (staged, size) =
                    (staging.directory.join(&staging.names[0]), bytes.len() as u64);
                blocking(move || {
                    // An interrupted update can have left another version.
                    let _ = fs::remove_file(&staged);
                    write_whole(&staged, &bytes)
                })
                .await?;
                size
            }
            None => {
                let mut tally = Tally::of(&lacking);
                let fetches =
                    lacking.into_iter().zip(staging.lacking_names()).map(|(info, name)| {
                        FileFetch::in_folder(
                            info,
                            &staging.directory,
                            name,
                            staging.root.join(name),
                        )
                    });
                self.fetch_files(fetches.collect(), is_patient || is_folder, &mut tally, progress)
                    .await?
            }
        };
        let size = staging.unchanged_bytes + fetched_bytes;
        let files = match is_folder {
            true => staging.names.iter().map(|name| to.join(name)).collect(),
            false => vec![to.to_owned()],
        };
        blocking(move || staging.finish()).await?;
        Ok(Fetched { path: to.to_owned(), files, size })
    }
}

impl Staging {
    /// Compares the copy with the link, and changes nothing before `approve` has agreed. It blocks.
    fn open(
        (to, name): (&Path, PathBuf),
        is_folder: bool,
        files: &[FileInfo],
        approve: &dyn Fn(&UpdatePlan) -> io::Result<()>,
    ) -> Result<Self, FetchError> {
        let path = real_path(to).map_err(failed(to))?;
        let (root, names, staging) = match (is_folder, path.parent().zip(path.file_name())) {
            (true, _) if path.is_dir() => {
                (path.clone(), names_of(files, &path), PathBuf::from("update"))
            }
            (false, Some((parent, own))) => {
                (parent.to_owned(), vec![own.into()], with_suffix(own.as_ref(), ".update"))
            }
            _ => return Err(FetchError::Occupied { path }),
        };
        let mut plan =
            UpdatePlan { path, name, files: files.len(), unchanged: 0, replaced: Vec::new() };
        let (mut lacking, mut unchanged_bytes) = (Vec::new(), 0);
        for (index, (info, name)) in files.iter().zip(&names).enumerate() {
            match compare(&root, name, info)? {
                Found::Equal { size } => {
                    plan.unchanged += 1;
                    unchanged_bytes += size;
                }
                Found::Other => {
                    plan.replaced.push(root.join(name));
                    lacking.push(index);
                }
                Found::Nothing => lacking.push(index),
            }
        }
        approve(&plan).map_err(failed(to))?;

        // No file of a collection can have this name, nor that of the lock.
        let staging = with_suffix(&staging, INCOMPLETE);
        create_directories(&root, &staging)?;
        let directory = root.join(staging);
        let lock = open_locked(&directory.join(INCOMPLETE), to)?;
        let staging = Self { root, directory, lock, names, lacking, unchanged_bytes };
        staging.lacking_names().try_for_each(|name| staging.offer_earlier_parts(name))?;
        Ok(staging)
    }

    fn lacking_names(&self) -> impl Iterator<Item = &Path> {
        self.lacking.iter().map(|index| &*self.names[*index])
    }

    /// Copies the earlier version of a file to where a fetch resumes, so that equal parts are not transferred.
    fn offer_earlier_parts(&self, name: &Path) -> Result<(), FetchError> {
        let Ok(mut earlier) = open_unfollowed(&self.root.join(name), File::options().read(true))
        else {
            return Ok(());
        };
        create_directories(&self.directory, name.parent().unwrap_or(Path::new("")))?;
        let partial = with_suffix(&self.directory.join(name), INCOMPLETE);
        match File::create_new(&partial) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            created => {
                let mut file = created.map_err(failed(&partial))?;
                // The copy of a private file must not be readable by others. The fetch has to write it, though.
                #[cfg(unix)]
                {
                    use std::os::unix::fs::PermissionsExt as _;
                    let mode = earlier.metadata().map_err(failed(&partial))?.permissions().mode();
                    let writable = fs::Permissions::from_mode(mode & 0o777 | 0o600);
                    file.set_permissions(writable).map_err(failed(&partial))?;
                }
                io::copy(&mut earlier, &mut file).map(drop).map_err(failed(&partial))
            }
        }
    }

    /// Moves the staged files into the copy. It blocks.
    fn finish(self) -> Result<(), FetchError> {
        for name in self.lacking_names() {
            create_directories(&self.root, name.parent().unwrap_or(Path::new("")))?;
            let (staged, target) = (self.directory.join(name), self.root.join(name));
            // After a crash, the name must not lead to an empty file.
            let file = File::options().write(true).open(&staged);
            file.and_then(|file| file.sync_all()).map_err(failed(&staged))?;
            fs::rename(&staged, &target).map_err(failed(&target))?;
        }
        // Windows does not remove a directory with an open file.
        drop(self.lock);
        fs::remove_dir_all(&self.directory).map_err(failed(&self.directory))
    }
}

/// What the copy has in the place of a file.
enum Found {
    Nothing,
    Equal { size: u64 },
    Other,
}

/// Fails if something else than a file is there, or else than a directory on the way: an update deletes nothing, and
/// follows no symbolic link.
fn compare(root: &Path, name: &Path, info: &FileInfo) -> Result<Found, FetchError> {
    let (mut path, file, mut size) = (root.to_owned(), root.join(name), 0);
    for part in name {
        path.push(part);
        match fs::symlink_metadata(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
            Err(source) => return Err(FetchError::Io { path, source }),
            Ok(there) if path == file && there.is_file() => size = there.len(),
            Ok(there) if path != file && there.is_dir() => {}
            Ok(_) => return Err(FetchError::Occupied { path }),
        }
    }
    if info.size().is_some_and(|expected| expected != size) {
        return Ok(Found::Other);
    }
    let (hash, size) = File::open(&file).and_then(hash_of).map_err(failed(&file))?;
    Ok(if hash == *info.hash() { Found::Equal { size } } else { Found::Other })
}

fn failed(path: &Path) -> impl Fn(io::Error) -> FetchError {
    move |source| FetchError::Io { path: path.to_owned(), source }
}
