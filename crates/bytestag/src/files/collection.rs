//! The documents that describe a shared directory.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::magnet::Magnet;
use super::shared_file::SharedFile;
use crate::codec::info::{CollectionInfo, FileInfo, InfoError};
use crate::codec::value::ValueId;

/// The description of a directory: one document as in Bytestag, or several if it does not fit into
/// a value.
#[derive(Clone, Debug)]
pub(crate) struct Collection {
    pub(crate) magnet: Magnet,
    /// The documents, each filed under its SHA-1.
    pub(crate) documents: Vec<Bytes>,
}

impl Collection {
    /// Describes the files of a directory.
    pub(crate) fn of(root: &Path, files: &[Arc<SharedFile>]) -> Result<Self, InfoError> {
        let name = root.file_name().map(|name| name.to_string_lossy().into_owned());
        let size = files.iter().map(|file| file.size()).sum();
        let named = |file: &Arc<SharedFile>| {
            let below = file.path().strip_prefix(root).unwrap_or(file.path());
            let names = below.iter().map(|part| part.to_string_lossy().into_owned()).collect();
            file.info().clone().named(file.size(), names)
        };
        let infos: Vec<_> = files.iter().map(named).collect();
        let with_name = |collection: CollectionInfo| match &name {
            Some(name) => collection.with_name(name.clone()),
            None => Ok(collection),
        };
        let room = FileInfo::MAX_BYTES - FRAME;
        let length: usize = infos.iter().map(|info| info.length() + 1).sum();
        let mut documents = Vec::new();
        let root = if length <= room && infos.len() <= CollectionInfo::MAX_FILES {
            with_name(CollectionInfo::new(infos)?)?
        } else {
            let infos = infos.into_iter().zip(files).map(|(info, file)| {
                let refers = info.parts().len() > MAX_EMBEDDED;
                if refers { info.described_in(file.info_id().index) } else { info }
            });
            for collection in split(infos, room)? {
                documents.push(Bytes::from(collection.to_bytes()));
            }
            let collections = documents.iter().map(|document| ValueId::of(document).key).collect();
            with_name(CollectionInfo::of_collections(collections)?)?
        };
        let root = Bytes::from(root.to_bytes());
        let id = ValueId::of(&root);
        documents.push(root);
        let magnet = Magnet::new(id.key).with_index(id.index).with_size(size);
        let magnet = match name {
            Some(name) => magnet.with_name(&name),
            None => magnet,
        };
        Ok(Self { magnet, documents })
    }
}

/// Collections of as many files as fit into each.
fn split(
    files: impl Iterator<Item = FileInfo>,
    room: usize,
) -> Result<Vec<CollectionInfo>, InfoError> {
    let (mut all, mut files_of_one, mut length) = (Vec::new(), Vec::new(), 0);
    for file in files {
        let more = file.length() + 1;
        if length + more > room || files_of_one.len() == CollectionInfo::MAX_FILES {
            all.push(CollectionInfo::new(std::mem::take(&mut files_of_one))?);
            length = 0;
        }
        length += more;
        files_of_one.push(file);
    }
    all.push(CollectionInfo::new(files_of_one)?);
    Ok(all)
}

/// Room for the rest of a document: the longest name, escaped.
const FRAME: usize = 4_096;

/// Files of more parts are described elsewhere if a collection has to be split: so it can have many
/// large files.
const MAX_EMBEDDED: usize = 8;
