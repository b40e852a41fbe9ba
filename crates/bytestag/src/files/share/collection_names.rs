//! Unique paths for the files of a collection.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rs2p_kad::Key;
use unicode_normalization::UnicodeNormalization as _;

use super::file_name::{MAX_BYTES, cut, safe_names};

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
    let mut directories = vec![Directory::default()];
    let place = |(names, key): (&[String], &Key)| {
        let names = safe_names(names, key);
        let mut path = PathBuf::new();
        let mut within = 0;
        let Some(((_, file), above)) = names.split_last() else { return path };
        for (given, safe) in above {
            let next = directories.len();
            let directory = &mut directories[within];
            let (name, number) = match directory.children.get(given) {
                Some((name, number)) => (name.clone(), *number),
                None => {
                    let name = directory.free(safe, folds_case);
                    directory.children.insert(given.clone(), (name.clone(), next));
                    directories.push(Directory::default());
                    (name, next)
                }
            };
            path.push(name);
            within = number;
        }
        path.push(directories[within].free(file, folds_case));
        path
    };
    files.into_iter().map(place).collect()
}

/// The names that are taken in a directory.
#[derive(Default)]
struct Directory {
    /// Directories by the names that the description gives them: their names on disk, and their
    /// numbers in the list of all directories.
    children: BTreeMap<String, (String, usize)>,
    /// As the file system compares them.
    taken: BTreeSet<String>,
    /// The number to try next for a name that is taken.
    next: BTreeMap<String, u64>,
}

impl Directory {
    /// This name, or the first numbered one that is free. It is taken from then on.
    fn free(&mut self, name: &str, folds_case: bool) -> String {
        let compared = compared(name, folds_case);
        if self.taken.insert(compared.clone()) {
            return name.to_owned();
        }
        let mut number = self.next.get(&compared).copied().unwrap_or(2);
        let free = loop {
            let numbered = with_number(name, number);
            number += 1;
            if self.taken.insert(self::compared(&numbered, folds_case)) {
                break numbered;
            }
        };
        self.next.insert(compared, number);
        free
    }
}

/// A name as a file system compares it: some take both forms of an accented letter for one.
fn compared(name: &str, folds_case: bool) -> String {
    match folds_case {
        false => name.nfc().collect(),
        true => {
            let upper = name.nfd().flat_map(char::to_uppercase);
            upper.flat_map(char::to_lowercase).nfc().collect()
        }
    }
}

/// `name (2).txt` from `name.txt`.
pub(crate) fn with_number(name: &str, number: u64) -> String {
    let path = Path::new(name);
    let extension = path.extension().and_then(|it| it.to_str()).filter(|it| it.len() <= 16);
    let stem = match extension {
        Some(extension) => &name[..name.len() - extension.len() - 1],
        None => name,
    };
    let end = match extension {
        Some(extension) => format!(" ({number}).{extension}"),
        None => format!(" ({number})"),
    };
    let room = MAX_BYTES.saturating_sub(end.len());
    format!("{}{end}", cut(stem, room))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(files: &[&str], folds_case: bool) -> Vec<String> {
        let key = Key::new([0xab; 20]);
        let names: Vec<Vec<String>> =
            files.iter().map(|file| file.split('/').map(str::to_owned).collect()).collect();
        let files = names.iter().map(|names| (&names[..], &key));
        let path = |path: PathBuf| path.to_str().unwrap().replace('\\', "/");
        safe_paths(files, folds_case).into_iter().map(path).collect()
    }

    #[test]
    fn names_that_become_the_same_are_numbered_in_order() {
        assert_eq!(
            paths(&["who?.txt", "who*.txt", "who_ (2).txt", "who|.txt"], false),
            ["who_.txt", "who_ (2).txt", "who_ (2) (2).txt", "who_ (3).txt"]
        );
        assert_eq!(paths(&["v1", "v1.", "v1 "], false), ["v1", "v1 (2)", "v1 (3)"]);
        assert_eq!(paths(&[".env?", ".env*"], false), [".env_", ".env_ (2)"]);
    }

    #[test]
    fn a_file_and_a_directory_do_not_share_a_name() {
        assert_eq!(
            paths(&["a.", "a/x", "a/y", "a /x", "b/x", "b."], false),
            ["a", "a (2)/x", "a (2)/y", "a (3)/x", "b/x", "b (2)"]
        );
    }

    #[test]
    fn case_matters_where_the_file_system_tells_it_apart() {
        let names = ["Makefile", "makefile", "STRASSE", "straße", "caf\u{e9}", "cafe\u{301}"];
        let kept = paths(&names, false);
        assert_eq!(kept[..4], names[..4]);
        assert_eq!(kept[5], "cafe\u{301} (2)");
        assert_eq!(paths(&names, true)[1..4], ["makefile (2)", "STRASSE", "straße (2)"]);
    }

    #[test]
    fn long_names_that_are_cut_stay_apart() {
        let long = |end: &str| format!("{}{end}.txt", "é".repeat(200));
        let all = paths(&[&long("1"), &long("2")], false);
        assert_ne!(all[0], all[1]);
        assert!(
            all.iter().all(|name| name.len() <= MAX_BYTES && name.ends_with(".txt")),
            "{all:?}"
        );
    }

    #[test]
    fn many_equal_names_take_no_quadratic_time() {
        let all = paths(&vec!["same"; 100_000], true);
        assert_eq!(all[99_999], "same (100000)");
    }

    #[test]
    fn any_names_get_paths_of_their_own() {
        proptest::proptest!(|(
            files in proptest::collection::vec(
                proptest::collection::vec("[aA./? é]{0,2}", 0..4), 1..12),
        )| {
            let key = Key::new([1; 20]);
            let all = || files.iter().map(|names| (&names[..], &key));
            let paths = safe_paths(all(), true);
            let lower = |path: &PathBuf| path.to_str().unwrap().to_lowercase();
            let distinct: BTreeSet<_> = paths.iter().map(lower).collect();
            proptest::prop_assert_eq!(distinct.len(), paths.len());
            // No file lies where another path needs a directory.
            for path in &paths {
                let above = path.ancestors().skip(1).map(|path| lower(&path.to_owned()));
                proptest::prop_assert!(above.into_iter().all(|it| !distinct.contains(&it)));
            }
            proptest::prop_assert_eq!(safe_paths(all(), true), paths);
        });
    }
}
