//! Sanitises untrusted file names.

use std::fmt::Display;
use std::path::PathBuf;

/// Builds a relative path that cannot leave its directory, from untrusted components.
///
/// Each component becomes a [`safe_name`]. A path with more than 128 components or 2,000 bytes is
/// reduced to its last one. If nothing remains of the file name, `fallback` replaces it.
#[must_use]
pub fn safe_path(names: &[String], fallback: &dyn Display, incomplete: &str) -> PathBuf {
    safe_names(names, fallback, incomplete).into_iter().map(|(_, safe)| safe).collect()
}

/// The components of a path, each as it was given and as it is used; one at least.
pub(super) fn safe_names(
    names: &[String],
    fallback: &dyn Display,
    incomplete: &str,
) -> Vec<(String, String)> {
    let length: usize = names.iter().map(|name| name.len().min(MAX_BYTES)).sum();
    let is_long = names.len() > MAX_DEPTH || length > MAX_LENGTH;
    let names = if is_long { &names[names.len() - 1..] } else { names };
    let both = |name: &String| Some((name.clone(), safe_name(name, incomplete)?));
    let mut all: Vec<_> = names.iter().filter_map(both).collect();
    // A path whose last name is lost would put the file where its directory should be.
    if names.last().is_none_or(|name| safe_name(name, incomplete).is_none()) {
        all.push((String::new(), fallback.to_string()));
    }
    all
}

/// Returns a name that every system can hold, unless nothing is left of it.
///
/// It has no separator, control character, or character that is special on some system. It is not
/// the name of a Windows device, and does not end in a dot, a space or `incomplete`. It has at most
/// 200 bytes, and keeps its extension.
#[must_use]
pub fn safe_name(name: &str, incomplete: &str) -> Option<String> {
    let replaced: String = name
        .trim_end_matches(['/', '\\'])
        .chars()
        .map(|character| if is_kept(character) { character } else { '_' })
        .collect();
    let mut name = cut_name(trimmed(&replaced));
    while let Some(rest) = name.strip_suffix(incomplete) {
        name = trimmed(rest).to_owned();
    }
    if name.is_empty() {
        return None;
    }
    if is_device(&name) {
        name.insert(0, '_');
    }
    Some(name)
}

/// Whether Windows stores a name as it is, apart from its length.
#[must_use]
pub fn is_valid_on_windows(name: &str) -> bool {
    let is_reserved = |character| has_meaning(character) || character < ' ';
    !name.contains(is_reserved) && !name.ends_with(['.', ' ']) && !is_device(name)
}

fn is_kept(character: char) -> bool {
    is_harmless(character) && !has_meaning(character)
}

const fn has_meaning(character: char) -> bool {
    matches!(character, '/' | '\\' | ':' | '*' | '?' | '"' | '<' | '>' | '|')
}

/// Whether a character leaves a terminal, and the look of the text around it, as they are.
#[must_use]
pub fn is_harmless(character: char) -> bool {
    // They turn the order of what follows, so that a name shows as another one.
    let turns = matches!(
        character,
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    !turns && !character.is_control()
}

/// Neither spaces before it, nor spaces or dots behind it; `.` and `..` are nothing.
fn trimmed(name: &str) -> &str {
    name.trim_start().trim_end_matches(|last: char| last == '.' || last.is_whitespace())
}

fn cut_name(name: &str) -> String {
    if name.len() <= MAX_BYTES {
        return name.to_owned();
    }
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    match extension.len() {
        1..=MAX_EXTENSION => {
            format!("{}.{extension}", cut(name, MAX_BYTES - extension.len() - 1))
        }
        _ => cut(name, MAX_BYTES).to_owned(),
    }
}

/// The beginning of a name, of at most so many bytes.
pub(super) fn cut(name: &str, room: usize) -> &str {
    trimmed(&name[..name.floor_char_boundary(room)])
}

/// Whether Windows takes the name for a device, whatever follows after its first dot.
fn is_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default().trim_end();
    if ["CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"]
        .iter()
        .any(|device| stem.eq_ignore_ascii_case(device))
    {
        return true;
    }
    let mut characters = stem.chars();
    let number = characters.next_back();
    let is_numbered = matches!(number, Some('0'..='9' | '\u{b9}' | '\u{b2}' | '\u{b3}'));
    let port = characters.as_str();
    is_numbered && (port.eq_ignore_ascii_case("COM") || port.eq_ignore_ascii_case("LPT"))
}

const MAX_DEPTH: usize = 128;
/// Bytes of all components: most systems limit a path to 4,096.
const MAX_LENGTH: usize = 2_000;
/// With room for the mark before the name of a device.
pub(super) const MAX_BYTES: usize = 199;
const MAX_EXTENSION: usize = 16;

#[cfg(test)]
mod tests {
    use std::path::{Component, Path};

    use super::*;
    use crate::BYTESTAG_INCOMPLETE as INCOMPLETE;

    fn path(names: &[&str]) -> String {
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        safe_path(&names, &hex(), INCOMPLETE).to_str().unwrap().to_owned()
    }

    fn hex() -> String {
        "ab".repeat(20)
    }

    #[test]
    fn a_usual_name_stays() {
        assert_eq!(path(&["a.txt"]), "a.txt");
        assert_eq!(
            path(&["dir", "naïve ☃.bin"]),
            Path::new("dir").join("naïve ☃.bin").to_str().unwrap()
        );
        assert_eq!(path(&[".hidden"]), ".hidden");
        assert_eq!(path(&["console.txt"]), "console.txt");
    }

    #[test]
    fn no_name_leads_out_of_the_directory() {
        assert_eq!(
            path(&["..", "..", "etc", "passwd"]),
            Path::new("etc").join("passwd").to_str().unwrap()
        );
        assert_eq!(path(&["/etc/passwd"]), "_etc_passwd");
        assert_eq!(path(&["../up"]), ".._up");
        assert_eq!(path(&["photos/"]), "photos");
        assert_eq!(path(&["C:\\a"]), "C__a");
        assert_eq!(path(&["a\0b\n\u{202e}c"]), "a_b__c");
    }

    #[test]
    fn where_no_name_is_left_the_fallback_is_the_name() {
        for names in [&[][..], &[""], &["."], &[".."], &["..", " . "], &[".bytestag-incomplete"]] {
            assert_eq!(path(names), hex(), "{names:?}");
        }
        assert_eq!(path(&["dir", ".."]), Path::new("dir").join(hex()).to_str().unwrap());
    }

    #[test]
    fn names_of_devices_are_changed() {
        assert_eq!(path(&["nul"]), "_nul");
        assert_eq!(path(&["Con.tar.gz"]), "_Con.tar.gz");
        assert_eq!(path(&["COM1 .x"]), "_COM1 .x");
        assert_eq!(path(&["lpt\u{b2}"]), "_lpt\u{b2}");
        assert_eq!(path(&["COM"]), "COM");
    }

    #[test]
    fn ends_that_systems_drop_or_scans_skip_are_cut() {
        assert_eq!(path(&["a. ."]), "a");
        assert_eq!(path(&["a.bytestag-incomplete"]), "a");
        assert_eq!(path(&["a.bytestag-incomplete.bytestag-incomplete"]), "a");
    }

    #[test]
    fn a_long_name_is_cut_and_keeps_its_extension() {
        assert_eq!(
            path(&[&format!("{}.txt", "a".repeat(300))]),
            format!("{}.txt", "a".repeat(195))
        );
        assert_eq!(path(&["é".repeat(300).as_str()]), "é".repeat(99));
        let deep = vec!["d"; MAX_DEPTH + 1];
        assert_eq!(path(&deep), "d");
    }

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn any_names_make_a_path_below_the_directory() {
        let name = proptest::prop_oneof![
            ".*",
            "[./\\\\: a]{0,6}",
            "(?i:con|aux|com1|nul)[. ]?(\\.bytestag-incomplete)?",
            "[a.é]{150,260}(\\.bytestag-incomplete)?",
        ];
        proptest::proptest!(|(names in proptest::collection::vec(name, 0..20))| {
            let path = safe_path(&names, &hex(), INCOMPLETE);
            let mut components = 0;
            for component in path.components() {
                components += 1;
                let Component::Normal(name) = component else { panic!("{path:?}") };
                let name = name.to_str().unwrap();
                proptest::prop_assert!(!name.is_empty() && name.len() <= MAX_BYTES + 1);
                proptest::prop_assert!(!name.ends_with(INCOMPLETE) && !name.ends_with(['.', ' ']));
                proptest::prop_assert!(name.chars().all(is_kept) && is_valid_on_windows(name));
            }
            proptest::prop_assert!((1..=MAX_DEPTH + 1).contains(&components));
        });
    }
}
