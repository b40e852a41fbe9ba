//! Finds the differences between two listings that break programs.

use std::collections::{BTreeMap, BTreeSet};

/// Lines that begin with a keyword and a path: see `xtask/api/README.md`.
pub(super) type Listing = BTreeSet<String>;

/// Describes each break.
pub(super) fn breaks(released: &Listing, current: &Listing) -> Vec<String> {
    let aliases: BTreeMap<_, _> = current.iter().filter_map(|line| alias(line)).collect();
    let resolved = |listing: &Listing| -> Listing {
        listing.iter().map(|line| resolve(line, &aliases)).collect()
    };
    let (released, current) = (resolved(released), resolved(current));
    let known: BTreeSet<_> = released.iter().map(|line| subject(line)).collect();
    let present: BTreeSet<_> = current.iter().map(|line| subject(line).1).collect();

    let mut breaks = Vec::new();
    for line in released.difference(&current) {
        // An item may gain a default, and an alias may become the item's own name.
        let is_own_name = alias(line).is_some_and(|(a, b)| a == b && present.contains(a));
        if subject(line).0 == "required" || is_own_name {
            continue;
        }
        let is_successor =
            |new: &&String| subject(new) == subject(line) && subject(new).0 != "impl";
        breaks.push(match current.difference(&released).find(is_successor) {
            Some(new) => format!("changed: {line}\n     to: {new}"),
            None => format!("removed: {line}"),
        });
    }
    for line in current.difference(&released) {
        let owner = |path| str::rsplit_once(path, "::").map_or(path, |(owner, _)| owner);
        match subject(line) {
            ("required", path) if known.contains(&("trait", owner(path))) => {
                breaks.push(format!("needs a default: {path}"));
            }
            ("exhaustive", path) if !known.contains(&("exhaustive", path)) => {
                breaks.push(format!("needs #[non_exhaustive]: {path}"));
            }
            _ => {}
        }
    }
    breaks
}

/// Applies a list of compatible changes: `- LINE` no longer holds, and `+ LINE` holds from now on.
pub(super) fn accept(released: &mut Listing, changes: &str) -> Result<(), String> {
    for change in changes.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match change.split_once(' ') {
            Some(("-", line)) if released.remove(line) => {}
            Some(("+", line)) => drop(released.insert(line.to_owned())),
            _ => return Err(format!("neither `+ LINE` nor `- LINE` of a release: {change}")),
        }
    }
    Ok(())
}

/// The paths into the workspace that a line mentions.
pub(super) fn paths(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c| !is_in_path(c)).filter(|word| word.starts_with("rs2p"))
}

/// The line, with each alias replaced by the name of its item.
fn resolve(line: &str, aliases: &BTreeMap<&str, &str>) -> String {
    let resolve_word = |word: &str| {
        let mut word = word.to_owned();
        // Another crate can export an alias in turn.
        for _ in 0..aliases.len().min(8) {
            let ends = word.match_indices(|c| c == ':' || !is_in_path(c)).map(|(at, _)| at);
            let mut ends = ends.chain([word.len()]);
            let Some((end, name)) = ends.find_map(|end| Some((end, aliases.get(&word[..end])?)))
            else {
                break;
            };
            word.replace_range(..end, name);
        }
        word
    };
    line.split_inclusive(|c| !is_in_path(c)).map(resolve_word).collect()
}

fn alias(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix("use ")?.split_once(" = ")
}

/// The keyword of a line, and the path that follows it.
fn subject(line: &str) -> (&str, &str) {
    let (keyword, rest) = line.split_once(' ').unwrap_or((line, ""));
    let path = rest.split([' ', '(']).next().unwrap_or_default().trim_end_matches(':');
    // The parameters of a type belong to the path of its method, but not to its own.
    let is_member = path.contains(">::");
    (keyword, if is_member { path } else { path.split('<').next().unwrap_or_default() })
}

fn is_in_path(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == ':'
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(lines: &[&str]) -> Listing {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    #[test]
    fn an_item_may_move_to_another_crate_if_all_its_paths_remain() {
        let released = listing(&[
            "struct rs2p_b::Time",
            "fn rs2p_b::Time::add(rs2p_b::Time)",
            "use rs2p_c::Time = rs2p_b::Time",
        ]);
        let mut current = listing(&[
            "struct rs2p_a::Time",
            "fn rs2p_a::Time::add(rs2p_a::Time)",
            "use rs2p_b::Time = rs2p_a::Time",
        ]);
        assert_eq!(breaks(&released, &current), ["removed: use rs2p_c::Time = rs2p_a::Time"]);
        current.insert("use rs2p_c::Time = rs2p_a::Time".to_owned());
        assert_eq!(breaks(&released, &current), [""; 0]);
    }

    #[test]
    fn a_compatible_change_replaces_a_line_that_was_released() {
        let mut released = listing(&["fn rs2p::f(&String)"]);
        accept(&mut released, "# Why.\n- fn rs2p::f(&String)\n+ fn rs2p::f(&str)\n").unwrap();
        assert_eq!(released, listing(&["fn rs2p::f(&str)"]));
        assert!(accept(&mut released, "- fn rs2p::g()").is_err());
    }
}
