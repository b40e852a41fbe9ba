//! The nodes of a demo: their files, their start, and whether they have settled.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rs2p_base::{NetworkKey, NodeId};
use rs2p_control::error::Error;
use rs2p_control::output::Answer;
use rs2p_control::replies::nodes::{ListedMember, MemberList, MemberRole};
use rs2p_control::replies::status::{Program, Status};
use rs2p_host::config::secret::key_text;
use tempfile::{NamedTempFile, TempDir};
use tokio::time::{sleep, timeout};

use super::process::{DIRECTORY, Process};
use super::{Kind, Options};

/// Dropping it kills all nodes, and then removes their files.
pub(super) struct Cluster<'a> {
    pub(super) nodes: Vec<Node>,
    pub(super) options: &'a Options,
    pub(super) token: String,
    /// The index of the node whose dashboard was printed.
    front: usize,
    directory: TempDir,
}

/// A node keeps its id, its data and its addresses while it is dead.
#[derive(Default)]
pub(super) struct Node {
    pub(super) process: Option<Process>,
    pub(super) id: String,
    pub(super) address: String,
    pub(super) url: String,
}

impl<'a> Cluster<'a> {
    /// Creates the files, and starts nothing.
    pub(super) fn new(options: &'a Options) -> Result<Self, Error> {
        let failed = |error: io::Error| {
            Error::failed(format!("cannot create the files of the demo: {error}. Set TMPDIR"))
        };
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let directory = builder.prefix(DIRECTORY).tempdir().map_err(failed)?;
        let nodes = (0..options.count).map(|_| Node::default()).collect();
        let token = crate::http::new_token().map_err(Error::failed)?;
        let new = Self { nodes, options, token, front: 0, directory };
        let key = NetworkKey::generate().map_err(Error::failed)?;
        create_private(&new.key_file(), &key_text(&key)).map_err(failed)?;
        create_private(&new.token_file(), &format!("{}\n", new.token)).map_err(failed)?;
        Ok(new)
    }

    pub(super) fn key_file(&self) -> PathBuf {
        self.directory.path().join("key")
    }

    pub(super) fn token_file(&self) -> PathBuf {
        self.directory.path().join("token")
    }

    /// Starts all nodes, waits until they have settled, and stores the samples.
    pub(super) async fn start(&mut self) -> Result<(), Error> {
        let mut started = 0;
        while started < self.nodes.len() {
            // A member of a ring admits four nodes per second, and others have to ask again.
            let end = (started + (4 * started).clamp(1, WAVE)).min(self.nodes.len());
            self.revive(&Vec::from_iter(started..end)).await?;
            self.settle().await?;
            started = end;
        }
        if !self.options.empty && self.options.kind != Kind::Mesh {
            let samples = SAMPLES.iter().flat_map(|(key, value)| [*key, *value]);
            self.ask(&Vec::from_iter(["update"].into_iter().chain(samples))).await?;
        }
        Ok(())
    }

    /// Starts nodes that do not run, and returns when they take commands.
    pub(super) async fn revive(&mut self, indexes: &[usize]) -> Result<(), Error> {
        // Without a running node, the others need the address of the first.
        let (first, others) = indexes.split_at(indexes.len().min(self.front().is_none().into()));
        for group in [first, others] {
            let started: Result<Vec<_>, _> = group.iter().map(|it| self.spawn(*it, true)).collect();
            for (&index, process) in group.iter().zip(started?) {
                let is_new = self.nodes[index].id.is_empty();
                self.nodes[index] = match Node::of(process).await {
                    // Another program may have taken one of its ports.
                    Err(_) if !is_new => Node::of(self.spawn(index, false)?).await?,
                    node => node?,
                };
            }
            self.keep_front();
        }
        Ok(())
    }

    pub(super) fn kill(&mut self, indexes: &[usize]) {
        for &index in indexes {
            self.nodes[index].process = None;
        }
        self.keep_front();
    }

    /// A node that has ended without [`kill`](Self::kill), with the reason. Each is returned once.
    pub(super) fn take_ended(&mut self) -> Option<(usize, String)> {
        let ended =
            |(index, node): (usize, &mut Node)| Some((index, node.process.as_mut()?.end()?));
        let (index, reason) = self.nodes.iter_mut().enumerate().find_map(ended)?;
        self.kill(&[index]);
        Some((index, reason))
    }

    /// The node whose dashboard the user should open; nothing if none runs.
    pub(super) fn front(&self) -> Option<&Node> {
        self.nodes.get(self.front).filter(|node| node.process.is_some())
    }

    pub(super) fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].process.is_some())
    }

    /// Every third node around the ring, so that each range keeps most of its replicas. The one with
    /// the dashboard is not among them.
    pub(super) fn a_third(&self) -> Vec<usize> {
        let mut ring: Vec<_> = self.running().collect();
        ring.sort_by_key(|index| self.nodes[*index].id.parse::<NodeId>().ok());
        let front = ring.iter().position(|index| *index == self.front).unwrap_or(0);
        ring.rotate_left(front);
        let mut third: Vec<_> = ring.into_iter().skip(2).step_by(3).collect();
        third.sort_unstable();
        third
    }

    /// What the network still lacks; nothing once it has settled.
    pub(super) async fn unsettled(&mut self) -> Result<Option<String>, Error> {
        let MemberList { members, .. } = self.ask(&["members"]).await?.read()?;
        let running: Vec<_> = self.running().map(|index| &*self.nodes[index].id).collect();
        Ok(lack(&members, &running))
    }

    async fn settle(&mut self) -> Result<(), Error> {
        let mut lack = String::new();
        let settled = async {
            while let Some(reason) = self.unsettled().await? {
                lack = reason;
                if let Some((_, reason)) = self.take_ended() {
                    return Err(Error::failed(reason));
                }
                sleep(POLL).await;
            }
            Ok(())
        };
        timeout(LONGEST_START, settled).await.unwrap_or_else(|_| {
            let limit = humantime::format_duration(LONGEST_START);
            Err(Error::failed(format!("the nodes are not ready after {limit}: {lack}")))
        })
    }

    async fn ask(&mut self, words: &[&str]) -> Answer {
        let process = self.nodes[self.front].process.as_mut();
        ask(process.ok_or_else(|| Error::failed("no node runs"))?, words).await
    }

    fn spawn(&self, index: usize, keeps_ports: bool) -> Result<Process, Error> {
        let node = &self.nodes[index];
        let (listen, http) = match node.url.strip_prefix("http://").filter(|_| keeps_ports) {
            Some(http) => (&*node.address, http),
            None => (ANY_PORT, ANY_PORT),
        };
        let kind = self.options.kind;
        let mut words = vec![kind.command(), "--listen", listen, "--http", http, "--quiet"];
        match self.front() {
            Some(front) => words.extend(["--connect", &front.address]),
            None if kind == Kind::Chord && node.id.is_empty() => words.push("--create"),
            None => {}
        }
        // A ring would otherwise wait minutes for a killed member, with fewer replicas.
        let is_given = |option: &OsString| option.to_string_lossy().starts_with(REPLACE_AFTER);
        if kind == Kind::Chord && !self.options.node_options.iter().any(is_given) {
            words.extend([REPLACE_AFTER, "0s"]);
        }
        let mut arguments: Vec<_> = words.into_iter().map(OsString::from).collect();
        arguments.extend(["--key".into(), self.key_file().into()]);
        arguments.extend(["--http-token".into(), self.token_file().into()]);
        arguments.extend(self.options.node_options.iter().cloned());
        Process::start(self.directory.path(), &name(index), &arguments)
            .map_err(|error| Error::failed(format!("cannot start {}: {error}", name(index))))
    }

    fn keep_front(&mut self) {
        if self.front().is_none() {
            let first = self.running().next();
            self.front = first.unwrap_or(0);
        }
    }
}

impl Node {
    async fn of(mut process: Process) -> Result<Self, Error> {
        let status = ask(&mut process, &["status"]).await?;
        let (Status { id, listen: address, .. }, Program { http, .. }) =
            (status.read()?, status.read()?);
        Ok(Self { process: Some(process), id, address, url: http.unwrap_or_default() })
    }
}

pub(super) fn name(index: usize) -> String {
    format!("node{}", index + 1)
}

async fn ask(process: &mut Process, words: &[&str]) -> Answer {
    let answer = process.connect().await?.ask(words, |_| {}).await?;
    match answer.error_text() {
        Some(error) => Err(Error::failed(error)),
        None => Ok(answer),
    }
}

/// Compares the answer to `members`, which is in the order of the ring, with the ids that run. Nodes
/// that the user has added count as well.
fn lack(members: &[ListedMember], running: &[&str]) -> Option<String> {
    let is_listed = |id: &str| members.iter().any(|member| member.id == id);
    if let Some(id) = running.iter().find(|id| !is_listed(id)) {
        return Some(format!("the node {id} has not joined"));
    }
    let ring: Vec<_> = members.iter().filter(|it| it.role != Some(MemberRole::Client)).collect();
    let copies = ring.iter().map(|it| it.replicas.as_ref().map_or(0, Vec::len)).max();
    let successors = ring.iter().cycle().skip(1);
    ring.iter().zip(successors).find_map(|(member, successor)| {
        let replicas = member.replicas.as_deref().unwrap_or_default();
        let lack = if member.state != "ready" {
            "is not ready"
        } else if member.lease.as_ref().is_some_and(|lease| lease.to != successor.id) {
            "has not taken over its range"
        } else if Some(replicas.len()) != copies || !replicas.iter().all(|id| is_listed(id)) {
            "lacks replicas"
        } else {
            return None;
        };
        Some(format!("the node {} {lack}", member.id))
    })
}

/// Only its user can read a temporary file.
fn create_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(text.as_bytes())?;
    file.persist(path)?;
    Ok(())
}

const ANY_PORT: &str = "127.0.0.1:0";
const REPLACE_AFTER: &str = "--replace-after";

/// Nodes that start together, at most.
const WAVE: usize = 12;

/// How often the start looks whether the nodes have settled.
const POLL: Duration = Duration::from_millis(50);

/// How long the nodes that start together may take to settle.
const LONGEST_START: Duration = Duration::from_secs(60);

/// Something to look at in the dashboard.
const SAMPLES: &[(&str, &str)] = &[
    ("colour", "green"),
    ("config/limits", r#"json:{"cpu":2,"memory":"4G"}"#),
    ("config/log_level", "info"),
    ("config/replicas", "json:3"),
    ("features/dark_mode", "json:true"),
    ("features/search", "json:false"),
    ("services/api", "api.example.org:443"),
    ("services/cache", "cache.example.org:6379"),
    ("services/database", "db.example.org:5432"),
    ("users/ada", r#"json:{"role":"admin"}"#),
    ("users/alan", r#"json:{"role":"editor"}"#),
    ("users/grace", r#"json:{"role":"viewer"}"#),
];

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    #[test]
    fn a_ring_has_settled_when_its_ranges_and_replicas_are_those_of_running_nodes() {
        fn member(id: &str, to: &str, replicas: &[&str]) -> Json {
            json!({ "id": id, "state": "ready", "lease": { "from": id, "to": to, "epoch": 1 }, "replicas": replicas })
        }
        let of_a = |a: Json| {
            let all = [a, member("b", "a", &["b", "a"])];
            lack(&all.map(|it| serde_json::from_value(it).unwrap()), &["a", "b"])
        };
        assert_eq!(of_a(member("a", "b", &["a", "b"])), None);
        assert!(of_a(member("c", "b", &["c", "b"])).unwrap().ends_with("a has not joined"));
        assert!(of_a(json!({ "id": "a", "state": "connecting" })).unwrap().ends_with("not ready"));
        assert!(of_a(member("a", "dead", &["a", "b"])).unwrap().ends_with("its range"));
        assert!(of_a(member("a", "b", &["a", "dead"])).unwrap().ends_with("lacks replicas"));
        assert!(of_a(member("a", "b", &["a"])).unwrap().ends_with("lacks replicas"));
    }
}
