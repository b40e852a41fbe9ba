//! The modules of a crate depend on each other in one direction.

use super::Finding;

/// A module may use those in later rows, but not the others in its own row.
type Layers = &'static [&'static [&'static str]];

/// A directory, the path of its module, and the layers of its modules.
type Tree = (&'static str, &'static str, Layers);

const TREES: &[Tree] = &[
    ("crates/bytestag/src/", "crate::", BYTESTAG),
    ("crates/bytestag/src/codec/", "crate::codec::", BYTESTAG_CODEC),
    ("crates/bytestag/src/dht/", "crate::dht::", BYTESTAG_DHT),
    ("crates/bytestag/src/files/", "crate::files::", BYTESTAG_FILES),
    ("crates/bytestag/src/net/", "crate::net::", BYTESTAG_NET),
    ("crates/bytestag/src/net/fetch/", "crate::net::fetch::", BYTESTAG_FETCH),
    ("crates/bytestag/src/transfer/", "crate::transfer::", BYTESTAG_TRANSFER),
    ("crates/chord/src/", "crate::", CHORD),
    ("crates/cli/src/", "crate::", CLI),
    ("crates/cli/src/client/", "crate::client::", CLI_CLIENT),
    ("crates/client/src/", "crate::", CLIENT),
    ("crates/control/src/", "crate::", CONTROL),
    ("crates/host/src/", "crate::", HOST),
    ("crates/host/src/config/", "crate::config::", HOST_CONFIG),
    ("crates/host/src/node/", "crate::node::", HOST_NODE),
    ("crates/http/src/", "crate::", HTTP),
    ("crates/files/src/", "crate::", FILES),
    ("crates/mesh/src/", "crate::", MESH),
    ("crates/mesh/src/net/", "crate::net::", MESH_NET),
    ("crates/sync/src/", "crate::", SYNC),
];

const BYTESTAG: Layers = &[
    &["retry"],
    &["net"],
    &["dht", "files"],
    &["transfer"],
    &["contents", "event", "status"],
    &["error"],
    &["config"],
    &["codec", "recent"],
];

const BYTESTAG_CODEC: Layers = &[
    &["packet"],
    &["compact", "frame", "version"],
    &["datagram", "decline", "info", "signed", "tokens"],
    &["address", "canonical", "members", "value"],
];

const BYTESTAG_DHT: Layers = &[
    &["machine"],
    &["direct", "gets", "join", "upkeep"],
    &["announcements", "lookups", "puts", "records", "refresh", "server"],
    &["contacts", "keep_alive", "own_address", "pings", "same_id", "survey"],
    &["search"],
    &["context"],
    // The services in the context.
    &["store"],
    &["calls", "limits", "outbox", "overlap", "peers", "rates"],
];

const BYTESTAG_FILES: Layers = &[
    &["catalog"],
    &["scan"],
    &["collection", "part_source", "record", "walk"],
    &["shared_file", "torrent"],
    &["bencode", "file_name", "magnet", "parts", "vectors"],
];

const BYTESTAG_NET: Layers = &[
    &["builder", "deprecated"],
    &["fetch", "sharing"],
    &["node", "watch"],
    &["background", "disk", "pace", "reader", "shares", "sources", "throttle"],
];

const BYTESTAG_FETCH: Layers =
    &[&["files", "folder", "meaning", "parts"], &["description", "partial"], &["error"]];

const BYTESTAG_TRANSFER: Layers = &[
    &["streams"],
    &["downloads", "path", "uploads"],
    &["congestion", "load", "pacer", "places", "receiver"],
];

const CLI: Layers = &[
    &["main"],
    &["args"],
    &["run", "tools"],
    &["client"],
    &["allocator", "http", "no_http", "term"],
];

const CLI_CLIENT: Layers = &[
    &["verbs"],
    &["backup"],
    &["export", "files", "health", "import", "init", "keep", "lock", "prompt", "watch"],
    &["ask", "attach", "invocation", "temporary"],
    &["batches", "foreign", "pipes", "progress", "stores", "target", "value"],
];

const CLIENT: Layers = &[
    &["builder", "keep", "program", "typed"],
    &["listing", "lock", "watch"],
    &["hold"],
    &["client", "search"],
    &["route"],
    &["link"],
    &["target"],
    &["answer", "guard", "reach", "request"],
    &["error", "known", "mutex", "value"],
];

const CONTROL: Layers = &[
    &["help", "slips", "websocket"],
    &["connection", "tables"],
    &["line", "stream"],
    &["spec"],
    &["command"],
    &["export"],
    &["operation", "output"],
    &["arguments", "replies"],
    &["calls", "key", "search"],
    &["condition", "places", "words"],
    &["error", "fields", "json", "names", "parameter", "presence", "unix", "values"],
];

const HOST: Layers = &[
    &["serve", "start"],
    &["node"],
    &["config"],
    &["streams"],
    &["budget", "classify", "cost"],
    &["flags"],
];

const HOST_CONFIG: Layers = &[
    &["network"],
    &["options"],
    &["http", "key_file"],
    &["capacity", "descriptors", "home", "secret", "url", "values"],
];

const HOST_NODE: Layers = &[
    &["watch"],
    &["execute", "forward", "keep", "locks", "monitoring", "readiness", "sources"],
    &["chord", "host", "kad", "sync"],
    &["keys", "mesh", "watchers"],
    &["layer", "listing", "transfer"],
    &["dictionary", "entries", "files", "grants", "monitor", "withheld"],
    &["calls", "limits", "listen", "operands", "render"],
];

const HTTP: Layers = &[
    &["listener"],
    &["connection"],
    &["routes"],
    &["client", "counters", "ttl"],
    &["dashboard", "events", "kv", "locks", "metrics", "probes", "tunnel"],
    &["api"],
    &["body", "guard", "places", "query", "reload"],
    &["caller", "reply", "tls"],
    &["limit", "token", "upgrade", "x509"],
];

const FILES: Layers = &[
    &["net"],
    &["machine"],
    &["job"],
    &["disk", "fetch", "serve"],
    &["rate"],
    &["context", "memory", "message"],
    &["config", "event", "layout"],
    &["link", "storage"],
    &["error"],
    &["manifest", "paths"],
    &["fs"],
];

const MESH: Layers = &[
    &["deprecated", "retry"],
    &["net"],
    &["node", "presence", "protocols", "requests", "revocations", "topics"],
    &["protocol"],
    &["init"],
    &["machine"],
    &["unicast"],
    &["broadcast"],
    &["membership"],
    // Types that the layers above share.
    &["context"],
    &["config", "network_time"],
    &["gate", "status"],
    &["event"],
    &["error"],
    &["known_peers", "messages", "typed", "versions"],
    &["change", "scope"],
];

const MESH_NET: Layers = &[
    &["builder", "builder_options", "service", "topic"],
    &["hooks", "lan", "locking", "port_mapping", "presence", "saving"],
    &["handle"],
    &["ready", "values"],
    &["socket"],
    &["advertised", "backlog", "batch", "inbox", "lock_guard", "share"],
    &["file"],
    &["pending", "start_error"],
    &["part"],
    // The type that `mod.rs` defines.
    &["Hosting"],
];

const SYNC: Layers = &[
    &["deprecated", "retry"],
    &["typed"],
    &["lock", "watch"],
    &["socket"],
    &["builder"],
    &["disk"],
    &["replica"],
    &["locking"],
    &["leases", "migration", "remote"],
    &["older"],
    &["write"],
    &["legacy"],
    &["compare", "clock_repair"],
    &["catch_up"],
    &["store"],
    &["proof"],
    &["conflict"],
    &["merge_rule"],
    &["messages", "table", "journal", "jumps"],
    &["encoding", "merkle", "order"],
    &["slots"],
    &["withheld"],
    &["fit", "horizon"],
    &["record", "details"],
    &["context", "config", "event", "options", "source", "status"],
    &["lock_state"],
    &["error"],
    &["difference", "placeholder"],
    &["stamp"],
    &["key", "limits", "owner"],
];

/// A handle and its builder return each other, and the type of a context names its protocol.
const EXCEPTIONS: [(&str, &str); 2] = [("builder", "socket"), ("context", "replica")];

const CHORD: Layers = &[
    &["retry"],
    &["deprecated"],
    &["net"],
    &["node"],
    &["expiries", "locks", "watch"],
    &["handoff", "mirrors", "parked", "server", "tombstones", "withheld", "clocks"],
    &["client", "replica", "legacy"],
    &["route"],
    &["results", "ring", "storage"],
    // Types that the layers above share.
    &["context"],
    &["event", "status"],
    &["discovery", "lock_state", "options"],
    &["error"],
    &["space"],
    &["config", "limits", "marks", "model", "timeouts"],
];

pub(super) fn check(file: &str, text: &str) -> Vec<Finding> {
    let trees = TREES.iter().filter(|(root, ..)| file.starts_with(root));
    trees.flat_map(|tree| check_in(*tree, file, text)).collect()
}

fn check_in((root, prefix, layers): Tree, file: &str, text: &str) -> Vec<Finding> {
    let layer = |module: &str| layers.iter().position(|row| row.contains(&module));
    let path = file[root.len()..].strip_suffix(".rs");
    let Some(path) = path.filter(|path| !["lib", "mod"].contains(path) && !path.ends_with("tests"))
    else {
        return Vec::new();
    };
    let module = first_name(path);
    let Some(own) = layer(module) else {
        let what = format!("add the module `{module}` to xtask/src/tidy/modules.rs");
        return vec![Finding::new(file, 1, what)];
    };
    let relative_root = "super::".repeat(path.split('/').count());
    let mut findings = Vec::new();
    for (line, number) in text.lines().take_while(|line| *line != "mod tests {").zip(1..) {
        let code = line.split("//").next().unwrap_or_default().replace(&relative_root, prefix);
        // An exported macro expands in other crates, which can only name public paths.
        let code = code.replace("$crate::", "");
        for used in code.split(prefix).skip(1).flat_map(first_names) {
            let what = match layer(used) {
                Some(other) if other > own || used == module => continue,
                Some(_) if layers == SYNC && EXCEPTIONS.contains(&(module, used)) => continue,
                Some(_) => format!("`{module}` must not use `{used}`: see docs/architecture.md"),
                None => "name the module of each item: `crate::module::Item`".to_owned(),
            };
            findings.push(Finding::new(file, number, what));
        }
    }
    findings
}

/// The modules with which a path begins: several in a group such as `{a, b::C}`.
fn first_names(path: &str) -> Vec<&str> {
    let group = path.strip_prefix('{').and_then(|rest| Some(rest.split_once('}')?.0));
    match group.filter(|group| !group.contains('{')) {
        Some(group) => group.split(',').map(|it| first_name(it.trim())).collect(),
        None => vec![first_name(path)],
    }
}

fn first_name(path: &str) -> &str {
    path.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(file: &str, text: &str) -> Vec<usize> {
        check(&format!("crates/chord/src/{file}"), text)
            .iter()
            .map(|finding| finding.line)
            .collect()
    }

    #[test]
    fn a_module_uses_only_itself_and_lower_layers() {
        let text = "use crate::node::A;\nuse crate::client::B;\nuse crate::replica::C;\n\
                    use crate::ring::D;\n/// [`crate::Chord`]";
        assert_eq!(lines("replica/store.rs", text), [1, 2]);
        assert_eq!(lines("space.rs", text), [1, 2, 3, 4]);
        assert_eq!(lines("unknown.rs", ""), [1]);
    }

    #[test]
    fn the_async_side_of_the_mesh_has_layers_of_its_own() {
        let text = "use crate::net::handle::A;\nuse super::builder::B;\nuse crate::net::inbox::C;\n\
                    use crate::machine::D;";
        let findings = check("crates/mesh/src/net/socket.rs", text);
        assert_eq!(findings.iter().map(|finding| finding.line).collect::<Vec<_>>(), [1, 2]);
    }

    #[test]
    fn the_client_of_the_program_has_layers_of_its_own() {
        let text = "use super::ask::finish;\nuse super::{batches, value};\nuse crate::client::{pipes, verbs};";
        let findings = check("crates/cli/src/client/attach.rs", text);
        assert_eq!(findings.iter().map(|finding| finding.line).collect::<Vec<_>>(), [1, 3]);
    }

    #[test]
    fn re_exports_groups_and_relative_paths_do_not_hide_a_dependency() {
        let text = "use crate::Chord;\nuse crate::{net, space};\nuse super::super::node::A;\n\
                    use super::peers::B;\n$crate::Chord";
        assert_eq!(lines("ring/member.rs", text), [1, 2, 3]);
    }
}
