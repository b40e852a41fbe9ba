//! The hashes of files that share a part, by which each can be verified without its neighbours.

use std::fmt;
use std::ops::Range;

use bytes::Bytes;

use super::Manifest;

/// The hash of a file's bytes in a part has the index `entry + part`, which is unique because both
/// grow along the stream. A part of one file needs none, and unused places are zeros.
#[derive(Clone, Default)]
pub(crate) struct FileHashes(pub(crate) Bytes);

impl FileHashes {
    /// No manifest needs more.
    pub(crate) const MAX_BYTES: usize = Manifest::MAX_BYTES + 32 * Manifest::MAX_ENTRIES;

    /// The length of the table in bytes.
    pub(crate) fn length_for(manifest: &Manifest) -> usize {
        if manifest.files() < 2 {
            0
        } else {
            32 * (manifest.entries().len() + manifest.hashes().len())
        }
    }

    /// Adds the files of a part to a table.
    pub(crate) fn record(table: &mut [u8], manifest: &Manifest, part: usize, bytes: &[u8]) {
        let files = manifest.files_in(part);
        if files.len() > 1 {
            for (entry, range) in files {
                table.as_chunks_mut().0[entry + part] = *blake3::hash(&bytes[range]).as_bytes();
            }
        }
    }

    /// The files of a part: the entry, the range in the part, and whether `bytes` are right there.
    pub(crate) fn verify(
        &self,
        manifest: &Manifest,
        part: usize,
        bytes: &[u8],
    ) -> Vec<(usize, Range<usize>, bool)> {
        let is_whole = blake3::hash(bytes) == manifest.hashes()[part];
        let verify = |(entry, range): (usize, Range<usize>)| {
            let hash = self.0.as_chunks::<32>().0.get(entry + part);
            let is_right =
                is_whole || hash.is_some_and(|it| blake3::hash(&bytes[range.clone()]) == *it);
            (entry, range, is_right)
        };
        let mut files = Vec::from_iter(manifest.files_in(part).into_iter().map(verify));
        // A table that contradicts its manifest proves nothing.
        if !is_whole && files.iter().all(|it| it.2) {
            files.iter_mut().for_each(|it| it.2 = false);
        }
        files
    }
}

impl fmt::Debug for FileHashes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("FileHashes").finish_non_exhaustive()
    }
}
