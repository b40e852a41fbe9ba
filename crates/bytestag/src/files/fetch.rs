//! Fetching files by magnet link.

mod description;
mod files;
mod folder;
mod meaning;
mod partial;
mod parts;
mod sources;

use std::io;
use std::path::{Path, PathBuf};

use rs2p_files::fs::{PlaceError, candidates, create_parent, first_free};
use rs2p_kad::Key;
use thiserror::Error;

use self::files::{FileFetch, Tally};
use self::folder::{Folder, OpenedFolder};
use self::meaning::Meaning;
use self::partial::write_whole;
pub(crate) use self::sources::Sources;
use crate::error::GetError;
use crate::files::share::{FileInfo, Magnet, MagnetError, Topic, safe_path};
use crate::net::node::{Boxed, DhtError, DhtNode, blocking};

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
pub(crate) type Progress<'a> = dyn FnMut(FetchProgress<'_>) + Send + 'a;

/// The result of [`DhtNode::fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fetched {
    /// The path of the file, or of a collection's directory.
    pub path: PathBuf,
    /// The paths of the files, in the order of the description.
    pub files: Vec<PathBuf>,
    /// The total size in bytes.
    pub size: u64,
}

/// An error fetching files. Partial data stays next to its destination, under a name that ends in
/// `.bytestag-incomplete`, and the next attempt resumes from it.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FetchError {
    /// The link is invalid.
    #[error(transparent)]
    Magnet(#[from] MagnetError),
    /// The link refers to a torrent, which this network cannot fetch.
    #[error("{0} names a torrent by its info hash; only urn:bstagih links can be fetched here")]
    Torrent(Key),
    /// The value under this key is neither a file nor a description of one.
    #[error("the value {0} describes no file")]
    NoFile(Key),
    /// A description refers to an invalid value.
    #[error("the description refers to {0}, which is not what it should be")]
    BadReference(Key),
    /// The names and hashes of a collection would take too much memory.
    #[error("a collection of more than {limit} {what}")]
    TooLarge {
        /// The kind of item that exceeds the limit.
        what: &'static str,
        /// The maximum number of such items.
        limit: usize,
    },
    /// All parts arrived, but the assembled file does not match its description.
    #[error("{} is not the file it is described as: its parts were put together by somebody else", path.display())]
    WrongFile {
        /// The destination of the file.
        path: PathBuf,
    },
    /// A part has the wrong length.
    #[error("part {part} of {} has {found} bytes, where {expected} are due", path.display())]
    WrongPart {
        /// The destination of the file.
        path: PathBuf,
        /// The zero-based index of the part.
        part: usize,
        /// The actual length in bytes.
        found: usize,
        /// The expected length in bytes.
        expected: usize,
    },
    /// The destination exists and has other content. It is left unchanged.
    #[error("{} exists already and is something else: choose another path", path.display())]
    Occupied {
        /// The destination.
        path: PathBuf,
    },
    /// Another fetch is writing to the same destination.
    #[error("{} is being fetched already: wait for that fetch, or choose another path", path.display())]
    InProgress {
        /// The destination of the file or directory.
        path: PathBuf,
    },
    /// The file was changed after it was shared, and no other node has the old version.
    #[error(
        "{} has changed at the node that shares it, and {missing} of its {parts} parts are gone: ask for a new link",
        path.display()
    )]
    Changed {
        /// The destination of the file.
        path: PathBuf,
        /// The number of parts that could not be fetched.
        missing: usize,
        /// The total number of parts.
        parts: usize,
    },
    /// Some parts could not be fetched in several attempts. The other parts are kept.
    #[error(
        "{missing} of {parts} parts of {} are missing: {source}. The others are kept: fetch it again when a node that shares it is online",
        path.display()
    )]
    Missing {
        /// The destination of the file.
        path: PathBuf,
        /// The number of parts that could not be fetched.
        missing: usize,
        /// The total number of parts.
        parts: usize,
        /// The error of the last missing part.
        source: GetError,
    },
    /// A file system operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The affected file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A DHT operation failed.
    #[error(transparent)]
    Node(#[from] DhtError),
}

/// What is fetched, and where to.
struct Link<'a> {
    key: Key,
    magnet: &'a Magnet,
    to: &'a Path,
}

#[doc(hidden)]
impl From<PlaceError> for FetchError {
    fn from(error: PlaceError) -> Self {
        match error {
            PlaceError::Occupied { path } => Self::Occupied { path },
            PlaceError::InProgress { path } => Self::InProgress { path },
            PlaceError::Io { path, source } => Self::Io { path, source },
        }
    }
}

impl FetchError {
    const fn is_occupied(&self) -> bool {
        matches!(self, Self::Occupied { .. })
    }

    /// Whether another description of the same file could be right.
    const fn is_of_description(&self) -> bool {
        matches!(
            self,
            Self::WrongFile { .. }
                | Self::WrongPart { .. }
                | Self::BadReference(_)
                | Self::TooLarge { .. }
                | Self::Missing { .. }
                | Self::Changed { .. }
                | Self::Node(DhtError::Get(_))
        )
    }
}

impl DhtNode {
    /// Fetches the file or collection of a magnet link from the nodes that have its parts. Verifies
    /// every part and every complete file.
    ///
    /// `to` is the destination of the file, or of a collection's directory. If `to` is an existing
    /// directory or ends in a separator, the fetch creates its result inside it. The name then
    /// comes from the description or link, is made [safe](safe_path), and gets a number if it is
    /// taken. A collection always gets its own directory.
    ///
    /// The name ends in `.bytestag-incomplete` until the fetch completes. Dropping the future stops
    /// the fetch, and the next fetch of the same link resumes it. An existing file or directory
    /// with the right content counts as fetched. The fetch never overwrites anything else, and does
    /// not follow symbolic links.
    ///
    /// # Errors
    /// Fails if the link is unusable, a part is unavailable, the result does not match its
    /// description, the destination is in use, or a disk operation fails.
    pub async fn fetch(
        &self,
        magnet: &Magnet,
        to: impl AsRef<Path>,
        mut progress: impl FnMut(FetchProgress<'_>) + Send,
    ) -> Result<Fetched, FetchError> {
        self.fetch_link(magnet, to.as_ref(), &mut progress).await
    }

    fn fetch_link<'a>(
        &'a self,
        magnet: &'a Magnet,
        to: &'a Path,
        progress: &'a mut Progress<'_>,
    ) -> Boxed<'a, Result<Fetched, FetchError>> {
        Box::pin(async move {
            let key = match magnet.topic()? {
                Topic::Bytestag(key) => key,
                Topic::BitTorrent(key) => return Err(FetchError::Torrent(key)),
            };
            let link = Link { key, magnet, to };
            let mut candidates = self.candidates(key, magnet.index()).await?;
            // Descriptions whose parts are missing may be invented, so there is no waiting for these
            // parts until all others have been tried.
            let (mut incomplete, mut wrong) = (Vec::new(), None);
            while let Some(meaning) = self.next_meaning(&mut candidates).await {
                let is_patient = candidates.is_named;
                match self.fetch_meaning(&link, meaning.clone(), is_patient, progress).await {
                    Err(FetchError::Missing { .. }) if !is_patient => incomplete.push(meaning),
                    Err(error) if !is_patient && error.is_of_description() => wrong = Some(error),
                    result => return result,
                }
            }
            for meaning in incomplete {
                match self.fetch_meaning(&link, meaning, true, progress).await {
                    Err(error) if error.is_of_description() => wrong = Some(error),
                    result => return result,
                }
            }
            Err(wrong.unwrap_or_else(|| candidates.into_error()))
        })
    }

    /// Fetches what a link can mean. Someone patient waits for parts that are missing.
    fn fetch_meaning<'a>(
        &'a self,
        link: &'a Link<'_>,
        meaning: Meaning,
        is_patient: bool,
        progress: &'a mut Progress<'_>,
    ) -> Boxed<'a, Result<Fetched, FetchError>> {
        Box::pin(async move {
            let key = link.key;
            let name = |name: Option<&str>| {
                let name = name.or(link.magnet.name()).map(str::to_owned);
                safe_path(name.as_slice(), &key)
            };
            let places = |name: PathBuf| candidates(link.to, &name);
            match meaning {
                Meaning::Bytes(bytes) => {
                    let places = places(name(None));
                    let size = bytes.len() as u64;
                    let write = move |path: &Path| {
                        write_whole(path, &bytes)?;
                        Ok(path.to_owned())
                    };
                    let path = blocking(move || {
                        create_parent(&places)?;
                        first_free(&places, FetchError::is_occupied, write)
                    })
                    .await?;
                    Ok(Fetched { files: vec![path.clone()], path, size })
                }
                Meaning::File(info) => {
                    let given = info.filename().and_then(<[_]>::last);
                    let places = places(name(given.map(String::as_str)));
                    let info = self.with_parts(info).await?;
                    let mut tally = Tally::of(std::slice::from_ref(&info));
                    let file = blocking(move || {
                        create_parent(&places)?;
                        first_free(&places, FetchError::is_occupied, |path| {
                            FileFetch::open(info.clone(), path)
                        })
                    })
                    .await?;
                    let path = file.path.clone();
                    let size =
                        self.fetch_files(vec![file], is_patient, &mut tally, progress).await?;
                    Ok(Fetched { files: vec![path.clone()], path, size })
                }
                Meaning::Collection(collection) => {
                    let places = places(name(collection.name()));
                    let files = self.files_of(collection).await?;
                    self.fetch_folder(key, files, places, progress).await
                }
            }
        })
    }

    async fn fetch_folder(
        &self,
        key: Key,
        files: Vec<FileInfo>,
        places: Vec<PathBuf>,
        progress: &mut Progress<'_>,
    ) -> Result<Fetched, FetchError> {
        let mut tally = Tally::of(&files);
        let (opened, path, files) = blocking(move || {
            create_parent(&places)?;
            let open = |path: &Path| Ok((Folder::open(path, &key, &files)?, path.to_owned()));
            let (opened, path) = first_free(&places, FetchError::is_occupied, open)?;
            Ok::<_, FetchError>((opened, path, files))
        })
        .await?;
        let (names, size) = match opened {
            OpenedFolder::Complete(names) => {
                tally.complete();
                progress(tally.at(&path));
                (names, tally.bytes)
            }
            OpenedFolder::Incomplete(folder) => {
                let places = files.into_iter().zip(&folder.files);
                let files = places.map(|(info, name)| {
                    FileFetch::in_folder(info, folder.incomplete(), name, path.join(name))
                });
                let size = self.fetch_files(files.collect(), true, &mut tally, progress).await?;
                let names = folder.files.clone();
                blocking(move || folder.finish()).await?;
                (names, size)
            }
        };
        let files = names.into_iter().map(|name| path.join(name)).collect();
        Ok(Fetched { path, files, size })
    }
}
