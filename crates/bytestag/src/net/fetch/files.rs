//! Fetches the files of a link, several small ones at a time.

use std::path::{Path, PathBuf};

use rs2p_fs::create_directories;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

use super::error::FetchError;
use super::partial::{Opened, Partial};
use crate::codec::info::FileInfo;
use crate::codec::value::ValueId;
use crate::files::PART_SIZE;
use crate::net::node::{DhtNode, blocking};

/// The progress of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FetchProgress<'a> {
    /// The destination of the file being fetched.
    pub path: &'a Path,
    /// The total number of files.
    pub files: usize,
    /// The number of completed files.
    pub files_done: usize,
    /// The total size in bytes, as far as the descriptions state it.
    pub bytes: u64,
    /// The number of bytes completed, including those from an earlier attempt.
    pub bytes_done: u64,
}

/// A callback that receives the progress of a fetch.
pub(super) type Progress<'a> = dyn FnMut(FetchProgress<'_>) + Send + 'a;

/// A file that is to be fetched.
pub(super) struct FileFetch {
    info: FileInfo,
    /// Where it will be.
    pub(super) path: PathBuf,
    place: Place,
}

enum Place {
    Open(Opened),
    /// In the directory of a collection, below which nothing else is.
    InFolder {
        folder: PathBuf,
        name: PathBuf,
    },
}

impl FileFetch {
    /// A file by itself. It blocks.
    pub(super) fn open(info: FileInfo, path: &Path) -> Result<Self, FetchError> {
        let place = Place::Open(Partial::open(&info, path)?);
        Ok(Self { info, path: path.to_owned(), place })
    }

    /// A file of a collection, which will be at `path` when that is complete.
    pub(super) fn in_folder(info: FileInfo, folder: &Path, name: &Path, path: PathBuf) -> Self {
        let place = Place::InFolder { folder: folder.to_owned(), name: name.to_owned() };
        Self { info, path, place }
    }

    /// How many parts of it can be fetched at a time.
    fn weight(&self) -> usize {
        match self.info.parts().len() {
            0 => PARTS_AT_ONCE,
            parts => parts.min(PARTS_AT_ONCE),
        }
    }
}

impl DhtNode {
    /// Fetches all files, and returns their size. Someone patient waits for missing parts.
    pub(super) async fn fetch_files(
        &self,
        files: Vec<FileFetch>,
        is_patient: bool,
        tally: &mut Tally,
        progress: &mut Progress<'_>,
    ) -> Result<u64, FetchError> {
        let paths: Vec<_> = files.iter().map(|file| file.path.clone()).collect();
        let mut waiting = files.into_iter().enumerate().peekable();
        let (sender, mut steps) = unbounded_channel();
        let (mut tasks, mut weight, mut size) = (JoinSet::new(), 0, 0);
        loop {
            while let Some((number, file)) =
                waiting.next_if(|(_, next)| weight == 0 || weight + next.weight() <= PARTS_AT_ONCE)
            {
                weight += file.weight();
                let (node, sender, own) = (self.clone(), sender.clone(), file.weight());
                tasks.spawn(async move {
                    (own, node.fetch_file((number, file), is_patient, &sender).await)
                });
            }
            let done = tokio::select! {
                biased;
                Some(step) = steps.recv() => {
                    tally.add(&paths, step, progress);
                    continue;
                }
                done = tasks.join_next() => done,
            };
            while let Ok(step) = steps.try_recv() {
                tally.add(&paths, step, progress);
            }
            let (own, fetched) = match done {
                None => return Ok(size),
                Some(Ok(done)) => done,
                Some(Err(error)) => std::panic::resume_unwind(error.into_panic()),
            };
            weight -= own;
            size += fetched?;
            tally.files_done += 1;
        }
    }

    /// Fetches one file. `steps` gets its number and the bytes that are there.
    async fn fetch_file(
        &self,
        (number, file): (usize, FileFetch),
        is_patient: bool,
        steps: &UnboundedSender<(usize, u64)>,
    ) -> Result<u64, FetchError> {
        // Nobody listens any more when another file has failed.
        let step = |bytes| {
            let _ = steps.send((number, bytes));
        };
        let info = self.with_parts(file.info).await?;
        let (info, opened) = match file.place {
            Place::Open(opened) => (info, opened),
            Place::InFolder { folder, name } => {
                blocking(move || {
                    let opened = open_in(&folder, &name, &info)?;
                    Ok::<_, FetchError>((info, opened))
                })
                .await?
            }
        };
        let (mut partial, missing) = match opened {
            Opened::Whole { size } => {
                step(size);
                return Ok(size);
            }
            Opened::Partial { partial, missing } => (partial, missing),
        };
        step(partial.present);
        if !missing.is_empty() {
            self.fetch_parts(&info, &mut partial, (missing.into(), is_patient), step).await?;
        }
        let hash = *info.hash();
        blocking(move || partial.finish(&hash)).await
    }
}

/// Opens a file in the directory of a collection. What is in its way there is the remains of an
/// earlier attempt.
fn open_in(folder: &Path, name: &Path, info: &FileInfo) -> Result<Opened, FetchError> {
    create_directories(folder, name.parent().unwrap_or(Path::new("")))?;
    let path = folder.join(name);
    match Partial::open(info, &path) {
        Err(FetchError::Occupied { path: other }) => {
            let failed = |source| FetchError::Io { path: other.clone(), source };
            std::fs::remove_file(&other).map_err(failed)?;
            Partial::open(info, &path)
        }
        opened => opened,
    }
}

/// How much of all files is there.
pub(super) struct Tally {
    files: usize,
    files_done: usize,
    pub(super) bytes: u64,
    bytes_done: u64,
}

impl Tally {
    pub(super) fn of(files: &[FileInfo]) -> Self {
        // Descriptions leave out the size of empty files.
        let estimate = |info: &FileInfo| match ValueId::plain(*info.hash()).fits(b"") {
            true => 0,
            false => info.parts().len() as u64 * u64::from(PART_SIZE.get()),
        };
        let size = |info: &FileInfo| info.size().unwrap_or_else(|| estimate(info));
        let bytes = files.iter().map(size).fold(0, u64::saturating_add);
        Self { files: files.len(), files_done: 0, bytes, bytes_done: 0 }
    }

    /// Everything was there before.
    pub(super) fn complete(&mut self) {
        self.files_done = self.files;
        self.bytes_done = self.bytes;
    }

    fn add(
        &mut self,
        paths: &[PathBuf],
        (number, bytes): (usize, u64),
        progress: &mut Progress<'_>,
    ) {
        self.bytes_done += bytes;
        progress(self.at(&paths[number]));
    }

    pub(super) fn at<'a>(&self, path: &'a Path) -> FetchProgress<'a> {
        let Self { files, files_done, bytes, bytes_done } = *self;
        FetchProgress { path, files, files_done, bytes, bytes_done }
    }
}

/// Parts that are fetched at a time, of all files together.
const PARTS_AT_ONCE: usize = 16;
