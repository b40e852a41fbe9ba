//! The modules of a directory depend on each other without a cycle.

use std::collections::{BTreeMap, VecDeque};

use super::Finding;

const DIRECTORIES: &[&str] = &[
    "crates/bytestag/src/",
    "crates/bytestag/src/codec/",
    "crates/bytestag/src/dht/",
    "crates/bytestag/src/files/",
    "crates/bytestag/src/net/",
    "crates/bytestag/src/net/fetch/",
    "crates/bytestag/src/transfer/",
    "crates/chord/src/",
    "crates/cli/src/",
    "crates/cli/src/client/",
    "crates/client/src/",
    "crates/control/src/",
    "crates/files/src/",
    "crates/host/src/",
    "crates/host/src/config/",
    "crates/host/src/node/",
    "crates/http/src/",
    "crates/mesh/src/",
    "crates/mesh/src/net/",
    "crates/sync/src/",
];

/// Uses that do not count: the directory, the module, and the name that it uses.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    // A handle and its builder return each other.
    ("crates/sync/src/", "builder", "socket"),
    // The type of a context names its protocol.
    ("crates/sync/src/", "context", "replica"),
];

/// Names that the parent module of a directory defines for all its modules.
const OF_PARENTS: &[(&str, &str)] = &[
    ("crates/bytestag/src/net/fetch/", "Fetched"),
    ("crates/cli/src/", "http"),
    ("crates/mesh/src/net/", "Hosting"),
];

/// For each module, the names that it uses, each with the file and line of its first use.
type Graph = BTreeMap<String, BTreeMap<String, (String, usize)>>;

pub(super) fn check(files: &[String], text: impl Fn(&str) -> Option<String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for directory in DIRECTORIES {
        let graph = graph_of(directory, files, &text);
        for (module, uses) in &graph {
            for (used, (file, line)) in uses {
                if !graph.contains_key(used) {
                    let what = "name the module of each item: `crate::module::Item`";
                    findings.push(Finding::new(file, *line, what));
                } else if let Some(way_back) = shortest_path(&graph, used, module) {
                    let cycle = way_back.join(" -> ");
                    let what = format!("modules form a cycle: {module} -> {cycle}");
                    findings.push(Finding::new(file, *line, what));
                }
            }
        }
    }
    findings
}

fn graph_of(directory: &str, files: &[String], text: impl Fn(&str) -> Option<String>) -> Graph {
    let (_, below_root) = directory.split_once("/src/").unwrap_or_default();
    let prefix = format!("crate::{}", below_root.replace('/', "::"));
    let mut graph = Graph::new();
    for file in files {
        let Some(path) = file.strip_prefix(directory).and_then(|path| path.strip_suffix(".rs"))
        else {
            continue;
        };
        if ["lib", "mod"].contains(&path) || path.ends_with("tests") {
            continue;
        }
        let (module, text) = (first_name(path), text(file).unwrap_or_default());
        let uses = graph.entry(module.to_owned()).or_default();
        let relative_root = "super::".repeat(path.split('/').count());
        for (line, number) in text.lines().take_while(|line| *line != "mod tests {").zip(1..) {
            let code = line.split("//").next().unwrap_or_default().replace(&relative_root, &prefix);
            // An exported macro expands in other crates, which can only name public paths.
            let code = code.replace("$crate::", "");
            for used in code.split(&prefix).skip(1).flat_map(first_names) {
                if used != module
                    && !OF_PARENTS.contains(&(directory, used))
                    && !EXCEPTIONS.contains(&(directory, module, used))
                {
                    uses.entry(used.to_owned()).or_insert_with(|| (file.clone(), number));
                }
            }
        }
    }
    graph
}

/// The modules on the way, with both ends.
fn shortest_path<'a>(graph: &'a Graph, from: &'a str, to: &str) -> Option<Vec<&'a str>> {
    let (mut paths, mut seen) = (VecDeque::from([vec![from]]), vec![from]);
    while let Some(path) = paths.pop_front() {
        let last = *path.last()?;
        if last == to {
            return Some(path);
        }
        for next in graph.get(last).into_iter().flat_map(BTreeMap::keys) {
            if !seen.contains(&next.as_str()) {
                seen.push(next);
                paths.push_back([&path[..], &[next]].concat());
            }
        }
    }
    None
}

/// The modules with which a path begins: several in a group such as `{a, b::C}`.
fn first_names(path: &str) -> Vec<&str> {
    let group = path.strip_prefix('{').and_then(|rest| Some(rest.split_once('}')?.0));
    match group.filter(|group| !group.contains('{')) {
        Some(group) => group.split(',').map(|path| first_name(path.trim())).collect(),
        None => vec![first_name(path)],
    }
}

fn first_name(path: &str) -> &str {
    path.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings for files below `crates/`.
    fn findings(files: &[(&str, &str)]) -> Vec<String> {
        let texts =
            BTreeMap::from_iter(files.iter().map(|(file, text)| (format!("crates/{file}"), *text)));
        let names = Vec::from_iter(texts.keys().cloned());
        let found = check(&names, |file| Some(texts.get(file)?.to_string()));
        found.iter().map(|finding| finding.to_string().replace("crates/", "")).collect()
    }

    #[test]
    fn each_use_in_a_cycle_is_reported_with_that_cycle() {
        let mut files = vec![
            ("chord/src/node.rs", "use crate::replica::A;\nuse crate::space::B;"),
            ("chord/src/replica/store.rs", "use crate::replica::A;\nuse crate::ring::C;"),
            ("chord/src/ring.rs", "use crate::space::B;\n/// [`crate::node`]"),
            ("chord/src/space.rs", "mod tests {\nuse crate::node::D;"),
        ];
        assert_eq!(findings(&files), [""; 0]);

        files.push(("chord/src/ring/member.rs", "use crate::node::D;"));
        let expected = [
            "chord/src/node.rs:1: modules form a cycle: node -> replica -> ring -> node",
            "chord/src/replica/store.rs:2: modules form a cycle: replica -> ring -> node -> replica",
            "chord/src/ring/member.rs:1: modules form a cycle: ring -> node -> replica -> ring",
        ];
        assert_eq!(findings(&files), expected);
    }

    #[test]
    fn groups_and_relative_paths_do_not_hide_a_cycle_in_a_subdirectory() {
        for text in
            ["use super::verbs::A;", "use super::{verbs}", "use crate::client::{ask, verbs};"]
        {
            let files = [
                ("cli/src/client/verbs.rs", "use super::ask::B;"),
                ("cli/src/client/ask.rs", text),
            ];
            assert_eq!(findings(&files).len(), 2, "{text}");
        }
    }

    #[test]
    fn a_re_export_does_not_hide_a_dependency() {
        let found = findings(&[("chord/src/ring.rs", "$crate::Chord\nuse crate::Chord;")]);
        assert_eq!(
            found,
            ["chord/src/ring.rs:2: name the module of each item: `crate::module::Item`"]
        );
    }
}
