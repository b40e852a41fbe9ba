//! Reads shared values from their files.

use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use rs2p_fs::open_file;
use thiserror::Error;

use super::shared_file::{Piece, SharedFile};
use crate::codec::value::ValueId;

/// The location of a shared value. Read it on a thread that may block.
#[derive(Clone, Debug)]
pub struct PartSource {
    id: ValueId,
    origin: Origin,
}

#[derive(Clone, Debug)]
enum Origin {
    /// The description of this file.
    Info(Arc<SharedFile>),
    /// A part or a list of parts, by file and number; one place at least.
    Piece(Vec<(Arc<SharedFile>, Piece)>),
}

impl PartSource {
    /// The maximum number of files tried for one part. Any number of files may contain it.
    pub(crate) const MAX_PLACES: usize = 8;

    pub(super) fn info(id: ValueId, file: Arc<SharedFile>) -> Self {
        Self { id, origin: Origin::Info(file) }
    }

    /// Nothing if there are no places.
    pub(super) fn piece(id: ValueId, places: Vec<(Arc<SharedFile>, Piece)>) -> Option<Self> {
        (!places.is_empty()).then_some(Self { id, origin: Origin::Piece(places) })
    }

    /// Returns the size of the value in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        match &self.origin {
            Origin::Info(file) => file.info().length() as u64,
            Origin::Piece(places) => places.first().map_or(0, |(file, piece)| match piece {
                Piece::Part(part) => u64::from(file.place_of(*part).1),
                Piece::List(number) => file.list(*number).len() as u64,
            }),
        }
    }

    /// Reads the value and verifies its SHA-1 hash. This blocks on the disk. If a file has changed,
    /// the next file that contains the part is tried.
    ///
    /// # Errors
    ///
    /// Fails if no file has the part any more. The error is that of the last file tried.
    pub fn read(&self) -> Result<Bytes, ReadError> {
        let places = match &self.origin {
            Origin::Info(file) => return Ok(file.info().to_bytes().into()),
            Origin::Piece(places) => places,
        };
        let mut last = None;
        for (file, piece) in places {
            let path = file.path();
            let read = match piece {
                Piece::Part(part) => read_part(file, *part),
                Piece::List(number) => Ok(Some(file.list(*number))),
            };
            match read {
                Ok(Some(bytes)) if self.id.fits(&bytes) => return Ok(bytes.into()),
                Ok(_) => {
                    file.set_outdated();
                    last = Some(ReadError::Changed { path: path.to_owned() });
                }
                Err(source) => last = Some(ReadError::Io { path: path.to_owned(), source }),
            }
        }
        Err(last.unwrap_or(ReadError::Changed { path: PathBuf::new() }))
    }
}

/// An error reading a shared value. The next scan of its directory updates the catalog.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The file has changed since it was hashed, so it is not served under the old id.
    #[error("{} has changed since it was shared: scan its directory again", path.display())]
    Changed {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file is unreadable or missing.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// The bytes where the part was, unless the file is of another kind now. Parts of a file that has
/// grown or was changed elsewhere are still good.
fn read_part(file: &SharedFile, part: u32) -> io::Result<Option<Vec<u8>>> {
    let Some(mut open) = open_file(file.path())? else { return Ok(None) };
    let (offset, length) = file.place_of(part);
    open.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::with_capacity(length as usize);
    open.take(u64::from(length)).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}
