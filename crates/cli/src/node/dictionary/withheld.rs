//! The operator's decision about withheld records.

use bytes::Bytes;
use serde_json::Value as Json;

use super::remark;
use crate::model::key;
use crate::model::operation::{Decision, Operation};
use crate::model::output::{Output, Style};
use crate::model::parameter::word;
use crate::model::spec::CommandSpec;

pub(crate) const COMMAND: CommandSpec = CommandSpec::new(
    "withheld",
    &[word("drop|offer").optional()],
    "list, drop or offer old keys that may have been deleted",
)
.parses(|it| Ok(Operation::Withheld(it.optional(0, Decision::parse)?).into()))
.needs_network();

impl Decision {
    pub(crate) fn done(self, count: usize) -> Output {
        let (field, done) = match self {
            Self::Drop => ("dropped", "deleted on this node"),
            Self::Offer => ("offered", "sent to all nodes"),
        };
        let output = Output::reply("withheld").field(field, count);
        output.line([remark(format!("withheld keys {done}: {count}"))])
    }
}

pub(crate) fn list(keys: &[Bytes]) -> Output {
    let list: Json = keys.iter().map(|it| key::to_json(it)).collect();
    let output = Output::reply("withheld").field("keys", list);
    keys.iter().fold(output, |output, it| output.line([(Style::Plain, key::to_word(it))]))
}

/// What is wrong, and the remedy.
pub(crate) fn problem(keys: u64) -> (String, String) {
    let what = format!(
        "this node has missed deletions that its peers have forgotten, and withholds old records \
         that may have been deleted: {keys}"
    );
    let remedy = "`rs2p withheld` lists them; `rs2p withheld drop` deletes them here, and \
                  `rs2p withheld offer` sends them to all nodes";
    (what, remedy.to_owned())
}
