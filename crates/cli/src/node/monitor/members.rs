//! The reply of `members`, for every kind of network.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::model::output::{Output, Style, name};

/// The most members that a listing has.
pub(crate) const MAX_MEMBERS: usize = 1_000;

/// How long the search for members may take.
pub(crate) const SEARCH_TIME: Duration = Duration::from_secs(10);

/// The nodes of a network.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// In the order of their ids.
    pub(crate) members: Vec<Member>,
    /// Pairs of connected members, as indexes, the lower one first.
    pub(crate) links: Vec<[usize; 2]>,
    /// Whether the search has ended at a limit.
    pub(crate) is_truncated: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) is_self: bool,
    /// Whether this node has a link to it, or has it in its routing table.
    pub(crate) is_peer: bool,
    pub(crate) description: Description,
}

/// What is known of a member. Nodes send theirs as JSON: see `docs/protocol/mesh.md`.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Description {
    pub(crate) addr: Option<String>,
    pub(crate) role: Option<Role>,
    /// That of the program.
    pub(crate) version: Option<String>,
    pub(crate) protocols: Option<BTreeMap<String, u64>>,
    pub(crate) state: String,
    /// The part of all keys for which it answers, from 0 to 1.
    pub(crate) share: Option<f64>,
    pub(crate) records: Option<usize>,
    pub(crate) bytes: Option<u64>,
    pub(crate) lease: Option<Lease>,
    pub(crate) replicas: Option<Vec<String>>,
    /// Members that it needs, and that do not answer it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) waits_for: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    Member,
    /// It uses a ring, and stores nothing.
    Client,
}

/// The range of a ring for which a member answers.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Lease {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) epoch: u64,
}

impl Listing {
    pub(crate) fn to_output(&self) -> Output {
        let output = Output::reply("members")
            .field("members", self.members.iter().map(Member::to_json).collect::<Json>())
            .field("links", json!(self.links));
        let rows: Vec<_> = self.members.iter().map(Member::cells).collect();
        let titles = ["id", "address", "version", "state", "share", "records"].map(str::to_owned);
        let widths: [usize; 6] = std::array::from_fn(|column| {
            rows.iter().chain([&titles]).map(|row| row[column].chars().count()).max().unwrap_or(0)
        });
        let line = |cells: &[String; 6], styles: [Style; 6]| -> [_; 6] {
            std::array::from_fn(|column| {
                let (cell, width) = (&cells[column], widths[column]);
                let text = match column {
                    0..4 => format!("{cell:width$}  "),
                    4 => format!("{cell:>width$}  "),
                    _ => format!("{cell:>width$}"),
                };
                (styles[column], text)
            })
        };
        let mut output = output.line(line(&titles, [Style::Bold; 6]));
        for (member, cells) in self.members.iter().zip(&rows) {
            let mut styles = [Style::Plain; 6];
            styles[0] = Style::Name;
            styles[3] = match &*member.description.state {
                "ready" | "reachable" => Style::Good,
                "unknown" => Style::Plain,
                _ => Style::Bad,
            };
            let own = member.is_self.then(|| (Style::Plain, "  this node".to_owned()));
            output = output.line(line(cells, styles).into_iter().chain(own));
        }
        if !self.is_truncated {
            return output;
        }
        let seconds = SEARCH_TIME.as_secs();
        output.incomplete(&format!(
            "the network may have more members: the search ends at {MAX_MEMBERS}, or after {seconds} s"
        ))
    }
}

impl Member {
    fn to_json(&self) -> Json {
        let it = &self.description;
        json!({
            "id": self.id,
            "addr": it.addr,
            "self": self.is_self,
            "peer": self.is_peer,
            "role": it.role,
            "version": it.version,
            "protocols": it.protocols,
            "state": it.state,
            "share": it.share,
            "records": it.records,
            "bytes": it.bytes,
            "lease": it.lease,
            "replicas": it.replicas,
        })
    }

    fn cells(&self) -> [String; 6] {
        let it = &self.description;
        let share = match it.role {
            Some(Role::Client) => Some("client".to_owned()),
            _ => it.share.map(|share| format!("{:.1} %", share * 100.0)),
        };
        let (id, records) = (name(&self.id).1, it.records.map(|count| count.to_string()));
        // One member must not widen the whole table.
        let short = |text: String| text.chars().take(MAX_CELL).collect();
        [Some(id), it.addr.clone(), it.version.clone(), Some(it.state.clone()), share, records]
            .map(|cell| cell.map_or_else(|| "-".to_owned(), short))
    }
}

const MAX_CELL: usize = 100;
