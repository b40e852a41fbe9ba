//! Names that are unique in their directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::{Path, PathBuf};

use unicode_normalization::UnicodeNormalization as _;

use super::name::{MAX_BYTES, cut, safe_names};

/// Returns unique relative paths for files with untrusted names, each with a fallback, in order.
///
/// Each is made as by [`safe_path`](super::safe_path). If two files, or a file and a directory,
/// then have the same name, the later one gets a number.
pub fn safe_paths<'a, F: Display + 'a>(
    files: impl IntoIterator<Item = (&'a [String], &'a F)>,
    folds_case: bool,
    incomplete: &str,
) -> Vec<PathBuf> {
    let folding = if folds_case { Folding::Case } else { Folding::Forms };
    let empty = || Directory { children: BTreeMap::new(), taken: Taken::new(folding) };
    let mut directories = vec![empty()];
    let place = |(names, fallback): (&[String], &F)| {
        let names = safe_names(names, fallback, incomplete);
        let mut path = PathBuf::new();
        let mut within = 0;
        let Some(((_, file), above)) = names.split_last() else { return path };
        for (given, safe) in above {
            let next = directories.len();
            let directory = &mut directories[within];
            let (name, number) = match directory.children.get(given) {
                Some((name, number)) => (name.clone(), *number),
                None => {
                    let name = directory.taken.free(safe);
                    directory.children.insert(given.clone(), (name.clone(), next));
                    directories.push(empty());
                    (name, next)
                }
            };
            path.push(name);
            within = number;
        }
        path.push(directories[within].taken.free(file));
        path
    };
    files.into_iter().map(place).collect()
}

struct Directory {
    /// Subdirectories by their given names: their names on disk, and their numbers in the list of
    /// all directories.
    children: BTreeMap<String, (String, usize)>,
    taken: Taken,
}

/// Which different names a file system treats as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Folding {
    /// No two.
    None,
    /// The composed and the decomposed form of an accented letter.
    Forms,
    /// These forms, and upper and lower case.
    Case,
}

/// The names that are taken in a directory.
#[derive(Debug)]
pub struct Taken {
    folding: Folding,
    /// As the file system compares them.
    names: BTreeSet<String>,
    /// The number to try next for a name that is taken.
    next: BTreeMap<String, u64>,
}

impl Taken {
    /// The names of an empty directory.
    #[must_use]
    pub const fn new(folding: Folding) -> Self {
        Self { folding, names: BTreeSet::new(), next: BTreeMap::new() }
    }

    /// Takes a name, and returns whether it was free.
    pub fn take(&mut self, name: &str) -> bool {
        self.names.insert(self.compared(name))
    }

    /// Takes this name, or else the first numbered one that is free: `who (2).txt`.
    pub fn free(&mut self, name: &str) -> String {
        if self.take(name) {
            return name.to_owned();
        }
        let compared = self.compared(name);
        let mut number = self.next.get(&compared).copied().unwrap_or(2);
        let free = loop {
            let numbered = with_number(name, number);
            number += 1;
            if self.take(&numbered) {
                break numbered;
            }
        };
        self.next.insert(compared, number);
        free
    }

    fn compared(&self, name: &str) -> String {
        match self.folding {
            Folding::None => name.to_owned(),
            Folding::Forms => name.nfc().collect(),
            Folding::Case => {
                let upper = name.nfd().flat_map(char::to_uppercase);
                upper.flat_map(char::to_lowercase).nfc().collect()
            }
        }
    }
}

/// `name (2).txt` from `name.txt`.
pub(super) fn with_number(name: &str, number: u64) -> String {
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
        let key = "fallback";
        let names: Vec<Vec<String>> =
            files.iter().map(|file| file.split('/').map(str::to_owned).collect()).collect();
        let files = names.iter().map(|names| (&names[..], &key));
        let path = |path: PathBuf| path.to_str().unwrap().replace('\\', "/");
        safe_paths(files, folds_case, ".part").into_iter().map(path).collect()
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
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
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
            let key = "fallback";
            let all = || files.iter().map(|names| (&names[..], &key));
            let paths = safe_paths(all(), true, ".part");
            let lower = |path: &PathBuf| path.to_str().unwrap().to_lowercase();
            let distinct: BTreeSet<_> = paths.iter().map(lower).collect();
            proptest::prop_assert_eq!(distinct.len(), paths.len());
            // No file lies where another path needs a directory.
            for path in &paths {
                let above = path.ancestors().skip(1).map(|path| lower(&path.to_owned()));
                proptest::prop_assert!(above.into_iter().all(|it| !distinct.contains(&it)));
            }
            proptest::prop_assert_eq!(safe_paths(all(), true, ".part"), paths);
        });
    }
}
