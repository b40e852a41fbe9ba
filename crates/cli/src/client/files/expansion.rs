//! Detects a pattern of `--exclude` that the shell has replaced by several paths.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Describes the first of the shared `paths` that follows a value of `--exclude` in `words`, and resembles it.
pub(super) fn find(words: &[OsString], paths: &[PathBuf]) -> Option<String> {
    if matches!(paths, [only] if only.is_dir()) {
        return None;
    }
    words.windows(3).filter(|it| it[0] == "--exclude").find_map(|words| {
        let [value, next] = [&words[1], &words[2]].map(Path::new);
        let exist = [value, next].iter().all(|it| it.symlink_metadata().is_ok());
        (exist && paths.iter().any(|it| it == next) && are_alike(value, next)).then(|| {
            format!(
                "{next:?} counts as a path to share, but the shell seems to have made it and {value:?} from one \
                 pattern. Put the pattern in quotes, as in --exclude '*.key', or the paths before --exclude"
            )
        })
    })
}

fn are_alike(one: &Path, two: &Path) -> bool {
    let names = [one, two].map(|it| it.file_name().map(std::ffi::OsStr::as_encoded_bytes));
    let [Some(first), Some(second)] = names else { return false };
    let prefix = first.iter().zip(second).take_while(|(a, b)| a == b).count();
    let suffix = first.iter().rev().zip(second.iter().rev()).take_while(|(a, b)| a == b).count();
    // Names have a letter or two in common by chance.
    let is_telling = |part: &[u8]| part.len() > 2 || part.iter().any(u8::is_ascii_punctuation);
    let is_in_folder = one.parent().and_then(Path::file_name).is_some();
    is_telling(&first[first.len() - suffix..])
        || one.parent() == two.parent() && (is_in_folder || is_telling(&first[..prefix]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_alike_if_a_usual_pattern_yields_both() {
        let alike = |pair: &str| {
            pair.split_once(' ').is_some_and(|(a, b)| are_alike(a.as_ref(), b.as_ref()))
        };
        assert!(
            ["a.c b.c", "a~ b~", ".env .git", "id_ed id_rsa", "keys/a keys/b", "a/.env b/.env"]
                .into_iter()
                .all(alike)
        );
        assert!(
            ![".git .", ".git notes.txt", "target tests", "src/gen src", "./a ./b"]
                .into_iter()
                .any(alike)
        );
    }
}
