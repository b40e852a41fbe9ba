//! The paths on disk for the untrusted names of descriptions.

use std::path::PathBuf;

pub(crate) use rs2p_fs::BYTESTAG_INCOMPLETE as INCOMPLETE;
use rs2p_kad::Key;

/// Builds a safe relative path from the untrusted components in a description
/// ([`FileInfo::filename`](crate::FileInfo::filename)).
///
/// The path cannot escape its directory:
///
/// - No component is empty, `.` or `..`, or contains a separator, a control character, or a
///   character that is special on some system.
/// - Windows device names get the prefix `_`. No name ends in a dot, a space, or the suffix of
///   incomplete files.
/// - A component is truncated to at most 200 bytes, leaving room for a suffix. It keeps its
///   extension.
/// - A path with more than 128 components or 2,000 bytes is reduced to its last component.
/// - If nothing remains of the file name, `key` in hexadecimal replaces it.
///
/// For the files of a collection, use `safe_paths`.
#[must_use]
pub fn safe_path(names: &[String], key: &Key) -> PathBuf {
    rs2p_fs::safe_path(names, key, INCOMPLETE)
}

/// Returns unique relative paths for the files of a collection, in the order of its description.
///
/// Each component is sanitised as by [`safe_path`](crate::safe_path). If two files, or a file and a
/// directory, then have the same name, the later one gets a number before its extension:
/// `who_.txt`, `who_ (2).txt`. The result is deterministic, so an interrupted fetch can resume.
///
/// Set `folds_case` if the file system is case-insensitive.
pub fn safe_paths<'a>(
    files: impl IntoIterator<Item = (&'a [String], &'a Key)>,
    folds_case: bool,
) -> Vec<PathBuf> {
    rs2p_fs::safe_paths(files, folds_case, INCOMPLETE)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_key_names_a_file_whose_name_is_only_the_suffix() {
        let (names, key) = ([".bytestag-incomplete".to_owned()], Key::new([0xab; 20]));
        assert_eq!(safe_path(&names, &key), Path::new(&"ab".repeat(20)));
        assert_eq!(safe_paths([(&names[..], &key)], false), [safe_path(&names, &key)]);
    }
}
