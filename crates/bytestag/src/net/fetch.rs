//! Fetching files by magnet link.

mod description;
mod error;
mod files;
mod folder;
mod meaning;
mod partial;
mod parts;
mod update;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rs2p_fs::{candidates, create_parent, first_free};
use rs2p_kad::Key;

pub use self::error::FetchError;
pub use self::files::FetchProgress;
use self::files::{FileFetch, Progress, Tally};
use self::folder::{Folder, OpenedFolder};
use self::meaning::Meaning;
use self::partial::write_whole;
use self::update::Approve;
pub use self::update::UpdatePlan;
use crate::codec::info::FileInfo;
use crate::files::{Magnet, Topic, safe_path};
use crate::net::node::{Boxed, DhtNode, blocking};
use crate::net::sources::Sources;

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

/// What is fetched, and where to.
struct Link<'a> {
    key: Key,
    magnet: &'a Magnet,
    to: &'a Path,
    /// Present if `to` is an earlier copy.
    update: Option<Approve>,
}

impl DhtNode {
    /// Fetches the file or collection of a magnet link from the nodes that have its parts. Verifies
    /// every part and every complete file.
    ///
    /// `to` is the destination of the file, or of a collection's directory. If `to` is an existing
    /// directory or ends in a separator, the fetch creates its result inside it. The name then
    /// comes from the description or link, is made [safe](safe_path), and gets a number if it is
    /// taken. It gets `_` in front if it begins with a dot. A collection always gets its own directory.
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
        self.fetch_to(magnet, to.as_ref(), None, &mut progress).await
    }

    /// Brings the earlier copy at `to` up to date, such as that of a stable link. It **replaces** the files that differ
    /// once all have arrived, and keeps what only the copy has. Without anything at `to`, it is a [`fetch`](Self::fetch).
    ///
    /// `approve` sees what would be replaced before anything is written, and can block.
    ///
    /// # Errors
    /// As [`fetch`](Self::fetch). An error of `approve` is a [`FetchError::Io`]. A directory or a symbolic link in the
    /// place of a file, or the reverse, is [`FetchError::Occupied`].
    pub async fn update(
        &self,
        magnet: &Magnet,
        to: impl AsRef<Path>,
        approve: impl Fn(&UpdatePlan) -> io::Result<()> + Send + Sync + 'static,
        mut progress: impl FnMut(FetchProgress<'_>) + Send,
    ) -> Result<Fetched, FetchError> {
        let update: Option<Approve> = match to.as_ref().exists() {
            true => Some(Arc::new(approve)),
            false => None,
        };
        self.fetch_to(magnet, to.as_ref(), update, &mut progress).await
    }

    async fn fetch_to(
        &self,
        magnet: &Magnet,
        to: &Path,
        update: Option<Approve>,
        progress: &mut Progress<'_>,
    ) -> Result<Fetched, FetchError> {
        let magnet = &self.resolve(magnet).await?;
        let key = match magnet.topic()? {
            Topic::Bytestag(key) => key,
            Topic::BitTorrent(key) => return Err(FetchError::Torrent(key)),
        };
        let node = Self { sources: Sources::of_link(key).into(), ..self.clone() };
        self.on_runtime(node.fetch_link(Link { key, magnet, to, update }, progress)).await
    }

    /// Returns the link to which a stable link leads now, and any other link as it is.
    async fn resolve(&self, magnet: &Magnet) -> Result<Magnet, FetchError> {
        let Some((key, author)) = magnet.record() else { return Ok(magnet.clone()) };
        let found = self.records(key, Some(author)).await?;
        let record = found.records.first().ok_or(FetchError::Ended)?;
        if found.too_few_nodes {
            tracing::warn!(
                nodes = found.answered,
                "few nodes know this link, so it may lead to an earlier version"
            );
        }
        Ok(String::from_utf8_lossy(record.value()).parse()?)
    }

    fn fetch_link<'a>(
        &'a self,
        link: Link<'a>,
        progress: &'a mut Progress<'_>,
    ) -> Boxed<'a, Result<Fetched, FetchError>> {
        Box::pin(async move {
            let mut candidates = self.candidates(link.key, link.magnet.index()).await?;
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
                let name = safe_path(name.as_slice(), &key);
                // In a home directory, `.profile` or `.ssh` would give the sender control of the account.
                match name.to_str() {
                    Some(hidden) if hidden.starts_with('.') => format!("_{hidden}").into(),
                    _ => name,
                }
            };
            let places = |name: PathBuf| {
                let to = link.to.to_owned();
                blocking(move || candidates(&to, &name))
            };
            if let Some(approve) = link.update.clone() {
                let given = match &meaning {
                    Meaning::Bytes(_) => None,
                    Meaning::File(info) => {
                        info.filename().and_then(<[_]>::last).map(String::as_str)
                    }
                    Meaning::Collection(collection) => collection.name(),
                };
                let copy = (link.to, name(given));
                return self.update_copy(copy, meaning, (approve, is_patient), progress).await;
            }
            match meaning {
                Meaning::Bytes(bytes) => {
                    let places = places(name(None)).await;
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
                    let places = places(name(given.map(String::as_str))).await;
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
                    let places = places(name(collection.name())).await;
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
