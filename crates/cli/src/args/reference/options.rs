//! The page on the options of nodes.

use clap::{Arg, Command};

use super::{is_node, meaning, syntax, table, variable, visible};

pub(super) fn page(program: &Command) -> String {
    let nodes = Vec::from_iter(program.get_subcommands().filter(|it| is_node(it)));
    let mut options: Vec<Shared<'_>> = Vec::new();
    for node in &nodes {
        for arg in visible(node) {
            let option = Shared::new(arg, node.get_name());
            match options.iter_mut().find(|it| it.key() == option.key()) {
                Some(known) => known.merge(option),
                None => options.push(option),
            }
        }
    }
    options.sort_by_key(|it| it.name);

    let all = Vec::from_iter(nodes.iter().map(|node| node.get_name()));
    let mut page = INTRODUCTION.to_owned();
    for Section { heading, nodes, introduction, .. } in SECTIONS {
        let rows = options.iter().filter(|it| it.heading == heading);
        page += &format!("\n## {heading}\n\n{introduction}\n");
        page += &table(["option", "meaning"], rows.map(|it| it.row(nodes.unwrap_or(&all), &all)));
    }
    page
}

/// An option, and the kinds of node on which it has this meaning.
struct Shared<'a> {
    heading: &'a str,
    name: &'a str,
    syntax: String,
    /// Without a literal default, which can depend on the kind of node.
    meaning: String,
    defaults: Vec<String>,
    nodes: Vec<&'a str>,
}

impl<'a> Shared<'a> {
    fn new(arg: &'a Arg, node: &'a str) -> Self {
        let name = arg.get_long().unwrap_or_default();
        let by_rule = format!("`RS2P_{}`", name.to_uppercase().replace('-', "_"));
        assert_eq!(variable(arg), by_rule, "the page states a rule for the names of variables");
        let listed = SECTIONS.iter().find(|it| it.options.contains(&name)).map(|it| it.heading);
        let heading = arg.get_help_heading().or(listed).unwrap_or(CONNECTIONS);
        assert!(SECTIONS.iter().any(|it| it.heading == heading), "add `{heading}` to `SECTIONS`");
        let text = meaning(arg);
        let (meaning, defaults) = match text.rsplit_once(" [default: `") {
            Some((meaning, rest)) => (meaning, vec![format!("`{}", rest.trim_end_matches(']'))]),
            None => (text.as_str(), Vec::new()),
        };
        let (syntax, meaning) = (syntax(arg), meaning.to_owned());
        Self { heading, name, syntax, meaning, defaults, nodes: vec![node] }
    }

    fn key(&self) -> (&str, &str, &str, bool) {
        (self.heading, &self.syntax, &self.meaning, self.defaults.is_empty())
    }

    fn merge(&mut self, other: Self) {
        self.nodes.extend(other.nodes);
        self.defaults.extend(other.defaults);
    }

    /// Its row in a section that is about the `usual` kinds of node.
    fn row(&self, usual: &[&str], all: &[&str]) -> [String; 2] {
        let mut text = self.meaning.clone();
        if let Some(first) = self.defaults.first() {
            text += &if self.defaults.iter().all(|it| it == first) {
                format!(" [default: {first}]")
            } else {
                let pairs = self.defaults.iter().zip(&self.nodes);
                let pairs = Vec::from_iter(pairs.map(|(it, node)| format!("{it} for {node}")));
                format!(" [default: {}]", pairs.join(", "))
            };
        }
        if self.nodes.len() != usual.len() || !usual.iter().all(|it| self.nodes.contains(it)) {
            let nodes = if self.nodes == all { "all".to_owned() } else { self.nodes.join(", ") };
            text += &format!(" [nodes: {nodes}]");
        }
        [self.syntax.clone(), text]
    }
}

struct Section {
    heading: &'static str,
    /// The kinds of node that its introduction names; `None` for all.
    nodes: Option<&'static [&'static str]>,
    /// Its options, unless the help has this heading too.
    options: &'static [&'static str],
    introduction: &'static str,
}

const INTRODUCTION: &str = "\
# Options of nodes

Give these options to the command that starts a node: `rs2p sync`, `chord`, `kad`, `mesh` or `seed`.

Each option is also an environment variable, and a key of the [configuration file](../operations/cli.md#configuration-file): `--max-keys` is `RS2P_MAX_KEYS` and `max_keys`.
[The command line](../operations/cli.md#options) has the syntax of sizes and durations. `--transport iroh` and `--relay` need a program that is [built with the feature `nat`](../install.md#from-git).
";

/// The section of all options that no other one claims.
const CONNECTIONS: &str = "Connections";

const SECTIONS: [Section; 7] = [
    Section {
        heading: CONNECTIONS,
        nodes: Some(&["sync", "chord", "mesh", "seed"]),
        options: &[],
        introduction: "Add these to the command that starts a node: `rs2p sync`, `chord`, `mesh` \
            or `seed`, unless a row names other [kinds of node](../choose.md). A node usually \
            needs three options: `rs2p sync --key friends.key --listen 0.0.0.0:4445 --connect \
            10.0.0.8:4445`. Create that *network key* first, with `rs2p network new friends.key`.",
    },
    Section {
        heading: "Name and data",
        nodes: None,
        options: &["name", "store", "memory", "adopt-store"],
        introduction: "A node keeps its id and data in a folder that has its name, on Linux \
            `~/.local/share/rs2p/NAME`. Add these options to the command that starts it, as in \
            `rs2p sync --name config`.",
    },
    Section {
        heading: "The process",
        nodes: None,
        options: &[
            "config",
            "check",
            "fail-fast",
            "end-with-input",
            "json",
            "quiet",
            "verbose",
            "no-events",
        ],
        introduction: "To control how a node starts, ends and logs, add these to its command, as \
            in `rs2p sync --config node.toml -q`. Each also has an environment variable, such as \
            `RS2P_VERBOSE`.",
    },
    Section {
        heading: "HTTP",
        nodes: None,
        options: &[],
        introduction: "Add `--http` to the command that starts a node, as in `rs2p chord --http \
            4480`, to serve [HTTP](../operations/http.md). Requests to `/v1`, its API for keys and \
            locks, need a token. `rs2p status` shows the file that contains it.",
    },
    Section {
        heading: "Dictionary",
        nodes: Some(&["sync"]),
        options: &[],
        introduction: "Add these to `rs2p sync`, which starts a node of a dictionary, as in `rs2p \
            sync --lease 10m`. A *lease* reserves a key for the node that has written it last: \
            other nodes can read the key, but not overwrite it.",
    },
    Section {
        heading: "Ring",
        nodes: Some(&["chord"]),
        options: &[],
        introduction: "Add these to `rs2p chord`, which starts a node of a ring, as in `rs2p chord \
            --zone rack-1`. A usual ring needs none of them: you start its members, and [create \
            it with `rs2p init`](../operations/networks.md#create-a-ring). A *member* is a node \
            that stores data, and the *replicas* of a key are the members that store it.",
    },
    Section {
        heading: "Kademlia",
        nodes: Some(&["kad"]),
        options: &[],
        introduction: "Add these to `rs2p kad`, as in `rs2p kad --join 10.0.0.7:4447 --share \
            photos`. That starts a node of a [Kademlia network](../tutorial/kad.md), whose nodes \
            store values and offer files for each other. Everything in that network is public. \
            Each option also has an environment variable, such as `RS2P_SHARE`.",
    },
];
