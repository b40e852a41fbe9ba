//! Which files a share contains.

use std::path::{Path, PathBuf};

/// Files and folders to share under one link. Several arrive side by side, in a folder named `files`.
#[derive(Clone, Debug)]
pub struct Selection {
    pub(super) paths: Vec<PathBuf>,
    pub(super) patterns: Vec<String>,
}

impl Selection {
    /// Selects these paths. Their last names have to differ.
    pub fn new(paths: impl IntoIterator<Item = impl Into<PathBuf>>) -> Self {
        Self { paths: paths.into_iter().map(Into::into).collect(), patterns: Vec::new() }
    }

    /// Leaves out what is in a selected folder, and whose path ends with these names: `.git`, `*.log` or
    /// `build/cache`. `*` stands for any part of a name.
    #[must_use]
    pub fn exclude(mut self, pattern: impl Into<String>) -> Self {
        self.patterns.push(pattern.into().trim().to_owned());
        self
    }

    /// The patterns that exclude a path.
    pub(super) fn matching(&self, path: &Path) -> impl Iterator<Item = &String> {
        self.patterns.iter().filter(move |pattern| {
            let mut names = path.iter().rev().map(|it| it.to_string_lossy());
            let mut wanted = pattern
                .rsplit(std::path::is_separator)
                .filter(|it| !["", "."].contains(it))
                .peekable();
            wanted.peek().is_some()
                && wanted.all(|it| names.next().is_some_and(|name| matches(it, &name)))
        })
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return pattern == name;
    };
    let middle = name.strip_prefix(first).and_then(|it| it.strip_suffix(last));
    middle.and_then(|it| parts.try_fold(it, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_the_last_names_of_a_path() {
        let excludes =
            |it| Selection::new(["top"]).exclude(it).matching("top/src/a.log".as_ref()).count() > 0;
        assert!(
            ["a.log", " *.log", "*", "a*l*g", "src/*", "./top/src/a.log/"]
                .into_iter()
                .all(excludes)
        );
        assert!(
            !["", "/", "log", "top/*.log", "a.l*log", "x/top/src/a.log"].into_iter().any(excludes)
        );
    }
}
