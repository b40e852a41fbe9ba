//! The command `entries`: a few keys with their values and leases, at a bounded cost.

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_control::output::{Output, Span, Style};
use rs2p_control::replies::dictionary::{Entries, Origin, Preview};
use rs2p_control::{json, key};
use rs2p_wire::Value;

use crate::cost;
use crate::node::render::{duration, remark};

/// The keys of one reply.
pub(crate) const MAX_KEYS: usize = 50;

/// The reply, while it is collected.
pub(crate) struct Listing {
    /// The time of the network.
    now: Time,
    rows: Vec<(Bytes, Preview, Vec<Span>)>,
    /// Of the keys and values that were read.
    bytes: usize,
    has_more: bool,
}

impl Listing {
    pub(crate) fn new(now: Time) -> Self {
        Self { now, rows: Vec::new(), bytes: 0, has_more: false }
    }

    /// Called for each key before its value is read. `false` ends the listing.
    pub(crate) fn has_room(&mut self) -> bool {
        self.has_more = self.rows.len() >= MAX_KEYS || self.bytes >= MAX_BYTES;
        !self.has_more
    }

    /// Adds a key. `lease` describes its `origin` to people.
    pub(crate) fn push(
        &mut self,
        key: Bytes,
        value: &Value,
        expiry: Option<Time>,
        origin: Origin,
        lease: Option<String>,
    ) {
        self.bytes += key.len() + cost::decoded(value);
        let preview = json::to_short_text(value);
        let expires = expiry.map(|end| format!("expires in {}", duration(end.since(self.now))));
        let mut line =
            vec![(Style::Bold, key::to_word(&key)), (Style::Plain, format!(" = {preview}"))];
        line.extend(lease.into_iter().chain(expires).map(|it| remark(format!("  ({it})"))));
        let fields =
            Preview { origin, key: key::to_json(&key), preview, expiry: expiry.map(Time::as_secs) };
        self.rows.push((key, fields, line));
    }

    /// The reply. `gap` says why keys may be missing.
    pub(crate) fn finish(mut self, gap: Option<String>) -> Output {
        self.rows.sort_by(|one, other| one.0.cmp(&other.0));
        let (entries, lines): (Vec<_>, Vec<_>) =
            self.rows.into_iter().map(|(_, fields, line)| (fields, line)).unzip();
        let is_empty = entries.is_empty();
        let output = Output::reply("entries").with(Entries {
            entries,
            more: self.has_more,
            now: self.now.as_secs(),
        });
        let output = lines.into_iter().fold(output, Output::line);
        let text = match gap {
            Some(gap) => return output.incomplete(&format!("keys may be missing: {gap}")),
            None if self.has_more => "there are more keys: `ls` lists them all",
            None if is_empty => "there are no keys",
            None => return output,
        };
        output.line([remark(text.to_owned())])
    }
}

/// No further value is read after so many bytes. The dashboard repeats this command.
const MAX_BYTES: usize = 1 << 20;
