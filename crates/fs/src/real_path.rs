//! The canonical form of the paths of shared files.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf, absolute};

use unicode_normalization::UnicodeNormalization as _;

/// The path without links, `.`, `..` and superfluous separators, spelled as the file system spells
/// it. What does not exist keeps its name, below the last directory that does.
///
/// Every path that is shared or no longer shared goes through here once, so that two spellings of
/// one directory cannot become two entries.
pub fn real_path(path: &Path) -> io::Result<PathBuf> {
    let mut real = PathBuf::new();
    for component in absolute(path)?.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => drop(real.pop()),
            Component::Normal(name) => {
                let next = real.join(name);
                real = dunce::canonicalize(&next)
                    .or_else(|error| match same_name(&real, name) {
                        Some(name) => dunce::canonicalize(real.join(name)),
                        None => Err(error),
                    })
                    .unwrap_or(next);
            }
            Component::Prefix(_) | Component::RootDir => real.push(component),
        }
    }
    Ok(real)
}

/// The entry whose name has the same letters as another sequence of characters: a typed `é` is one
/// character, but two in names from a Mac.
fn same_name(directory: &Path, name: &OsStr) -> Option<OsString> {
    let name = name.to_str().filter(|name| !name.is_ascii())?;
    let entries = fs::read_dir(directory).ok()?.take(MAX_ENTRIES).flatten();
    entries.map(|entry| entry.file_name()).find(|other| {
        // Only the form may differ.
        other.to_str().is_some_and(|other| other.nfc().eq(name.nfc()))
    })
}

/// Entries of a directory that are compared.
const MAX_ENTRIES: usize = 100_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_directory_are_one() {
        let directory = tempfile::tempdir().unwrap();
        let root = dunce::canonicalize(directory.path()).unwrap();
        fs::create_dir_all(root.join("a/cafe\u{301}")).unwrap();
        let expected = root.join("a").join("cafe\u{301}");
        let root = root.to_str().unwrap();
        for spelling in ["a/cafe\u{301}/", "a//./cafe\u{301}", "x/../a/caf\u{e9}", "a/caf\u{e9}/."]
        {
            let path = format!("{root}/{spelling}");
            assert_eq!(real_path(Path::new(&path)).unwrap(), expected, "{path}");
        }
        let gone = real_path(Path::new(&format!("{root}/a//gone/./x/"))).unwrap();
        assert_eq!(gone.as_os_str(), Path::new(root).join("a").join("gone").join("x").as_os_str());
    }

    #[cfg(unix)]
    #[test]
    fn links_above_a_path_do_not_matter_even_when_it_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let root = dunce::canonicalize(directory.path()).unwrap();
        fs::create_dir(root.join("real")).unwrap();
        std::os::unix::fs::symlink("real", root.join("link")).unwrap();
        assert_eq!(real_path(&root.join("link/gone/")).unwrap(), root.join("real/gone"));
        assert_eq!(real_path(&root.join("link/../real")).unwrap(), root.join("real"));
    }
}
