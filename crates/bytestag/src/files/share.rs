//! Shared files: their descriptions, parts and directories.

mod bencode;
mod canonical;
mod catalog;
#[cfg(feature = "plain")]
mod collection;
mod collection_names;
mod file_name;
mod info;
mod magnet;
mod part_source;
mod parts;
#[cfg(feature = "plain")]
mod real_path;
mod record;
mod scan;
mod shared_file;
mod torrent;
#[cfg(test)]
pub(crate) mod vectors;
mod walk;

pub use bencode::{Bencode, BencodeError};
pub use catalog::{Catalog, CatalogChanges};
#[cfg(feature = "plain")]
pub(crate) use collection::Collection;
pub use collection_names::safe_paths;
#[cfg(feature = "plain")]
pub(crate) use collection_names::with_number;
#[cfg(feature = "plain")]
pub(crate) use file_name::INCOMPLETE;
pub use file_name::safe_path;
pub use info::{CollectionInfo, FileInfo, InfoError, PartsIn};
pub use magnet::{Magnet, MagnetError, Topic};
pub use part_source::{PartSource, ReadError};
pub use parts::{HashedFile, PART_SIZE, PartHasher};
#[cfg(feature = "plain")]
pub(crate) use real_path::real_path;
pub use record::RecordError;
pub use scan::{
    Known, Scan, ScanConfig, ScanNote, ScanPreview, ScanProgress, ScanRoot, SkipReason,
};
pub use shared_file::{Mark, Modified, SharedFile};
pub use torrent::{TorrentDocument, TorrentError};
