//! Signed records: `set_record`, `get_records` and `remove_record`.

use std::time::Duration;

use rs2p_base::{NodeId, Retry};
use rs2p_bytestag::{RecordCopies, SignedRecord};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::json;
use rs2p_control::output::{Answer, Output, Style};
use rs2p_control::replies::kad::{Record, RecordSet, Records};

use super::KadNode;
use super::copies::date;
use super::nodes::nodes;
use crate::classify::classify;

impl KadNode {
    pub(super) async fn set_record(
        &self,
        name: &str,
        value: &str,
        lifetime: Option<Duration>,
    ) -> Answer {
        super::values::refuse_secret(value.as_bytes())?;
        let lifetime = lifetime.unwrap_or(SignedRecord::MAX_LIFETIME);
        let set = self
            .node
            .set_record(SignedRecord::key_of(name), value, lifetime)
            .await
            .map_err(unwritten)?;
        let text = format!(
            "the record of this author is at {}, until {} without this node",
            nodes(set.copies),
            date(set.expires)
        );
        let output =
            Output::reply("set_record").line([(Style::Bold, self.node.author().to_string())]);
        Ok(self.written(output.line([(Style::Faint, text)]), set))
    }

    pub(super) async fn remove_record(&self, name: &str) -> Answer {
        let set = self.node.remove_record(SignedRecord::key_of(name)).await.map_err(unwritten)?;
        let text = format!("removed at {}", nodes(set.copies));
        Ok(self.written(Output::reply("remove_record").line([(Style::Faint, text)]), set))
    }

    pub(super) async fn records(&self, name: &str, author: Option<NodeId>) -> Answer {
        let found =
            self.node.records(SignedRecord::key_of(name), author).await.map_err(classify)?;
        let records: Vec<_> = found.records.iter().map(listed).collect();
        let mut output = Output::reply("get_records");
        for Record { author: id, value, .. } in &records {
            let id = author.is_none().then(|| (Style::Name, format!("{id}  ")));
            // A stranger's text must not pass for further lines of the list.
            let text = value.as_str().filter(|it| !it.contains(char::is_control));
            let text = text.map_or_else(|| value.to_string(), str::to_owned);
            output = output.line(id.into_iter().chain([(Style::Plain, text)]));
        }
        let answered = nodes(found.answered);
        if records.is_empty() {
            let text = format!("no such record: {answered} answered");
            if author.is_some() {
                return Err(Error::new(ErrorKind::NotFound, text));
            }
            output = output.line([(Style::Faint, text)]);
        }
        if found.too_few_nodes {
            output = output
                .line([(Style::Bad, format!("only {answered} answered: newer records may exist"))]);
        }
        Ok(output.with(Records { records, too_few_nodes: found.too_few_nodes }))
    }

    fn written(&self, output: Output, set: RecordCopies) -> Output {
        let RecordCopies { sequence, expires, copies, listed, too_few_nodes, .. } = set;
        let (author, expires) = (self.node.author().to_string(), expires.as_secs());
        let output =
            output.with(RecordSet { author, sequence, expires, copies, listed, too_few_nodes });
        if !too_few_nodes {
            return output;
        }
        let text = format!(
            "too few nodes store it ({copies} by author, {listed} in the list): add or upgrade rs2p nodes"
        );
        output.line([(Style::Bad, text)])
    }
}

fn unwritten(error: rs2p_mesh::Error) -> Error {
    match error.retry() {
        Retry::IfIdempotent => {
            Error::failed(format!("{error}. This node keeps the change, and retries"))
        }
        _ => classify(error),
    }
}

fn listed(record: &SignedRecord) -> Record {
    let binary = |_| json::from_value(&record.value().into());
    Record {
        author: record.author().to_string(),
        sequence: record.sequence(),
        expires: record.expires().as_secs(),
        value: str::from_utf8(record.value()).map_or_else(binary, Into::into),
    }
}
