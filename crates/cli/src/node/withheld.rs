//! The operator's decision about withheld records.

use bytes::Bytes;
use serde_json::Value as Json;

use crate::model::key;
use crate::model::operation::Decision;
use crate::model::output::{Output, Style};
use crate::node::render::remark;

pub(crate) fn done(decision: Decision, count: usize) -> Output {
    let (field, done) = match decision {
        Decision::Drop => ("dropped", "deleted on this node"),
        Decision::Offer => ("offered", "sent to all nodes"),
    };
    let output = Output::reply("withheld").field(field, count);
    output.line([remark(format!("withheld keys {done}: {count}"))])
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
