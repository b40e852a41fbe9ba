//! Replicas that keep differing, and the operator's decision about withheld records.

use rs2p_sync::{Difference, SyncStatus};
use serde_json::{Value as Json, json};

use super::SyncNode;
use crate::dictionary::{Answer, remark};
use crate::key;
use crate::session::{CommandError, ErrorKind, Output, Style, row};

impl SyncNode {
    /// `withheld [drop|offer]`
    pub(super) async fn withheld(&self, words: &[String]) -> Answer {
        let (field, done, result) = match words.first().map(String::as_str) {
            None => return self.list_withheld(),
            Some("drop") => ("dropped", "deleted on this node", self.socket.drop_withheld().await),
            Some("offer") => ("offered", "sent to all nodes", self.socket.offer_withheld().await),
            Some(word) => {
                let text = format!("`{word}` is not an option of `withheld`: use drop or offer");
                return Err(CommandError::new(ErrorKind::Usage, text));
            }
        };
        let count = result.map_err(|error| self.refused(error))?;
        let output = Output::reply("withheld").field(field, count);
        Ok(output.line([remark(format!("withheld keys {done}: {count}"))]))
    }

    fn list_withheld(&self) -> Answer {
        let keys = self.socket.withheld(usize::MAX)?;
        let list: Json = keys.iter().map(|it| key::to_json(it)).collect();
        let output = Output::reply("withheld").field("keys", list);
        Ok(keys.iter().fold(output, |output, it| output.line([(Style::Plain, key::to_word(it))])))
    }
}

/// The field `differences` of `status`.
pub(super) fn to_json(differences: &[Difference]) -> Json {
    let one = |it: &Difference| {
        json!({
            "peer": it.peer.to_string(),
            "cause": it.cause.name(),
            "local": it.is_local,
            "what": it.to_string(),
            "remedy": it.cause.remedy(),
        })
    };
    differences.iter().map(one).collect()
}

/// Adds the lines of `status` about withheld records and differences.
pub(super) fn with_lines(mut output: Output, status: &SyncStatus) -> Output {
    if status.withheld > 0 {
        let (what, remedy) = withholding(status.withheld as u64);
        output = output.line(row("withheld", format!("{what}; {remedy}")));
    }
    // Records that this node withholds make it differ from every peer.
    for it in status.differences.iter().filter(|it| status.withheld == 0 || !it.is_local) {
        output = output.line(row("differs", format!("{it}; {}", it.cause.remedy())));
    }
    output
}

/// What `doctor` finds in the field `sync` of `status`, with the remedies.
pub(crate) fn problems(sync: &Json) -> Vec<(String, String)> {
    let withheld = sync["withheld"].as_u64().filter(|count| *count > 0);
    let differences = sync["differences"].as_array().into_iter().flatten();
    let differences = differences.filter(|it| withheld.is_none() || it["local"] != true);
    let texts = |it: &Json| Some((it["what"].as_str()?.into(), it["remedy"].as_str()?.into()));
    withheld.map(withholding).into_iter().chain(differences.filter_map(texts)).collect()
}

pub(super) fn withholding(keys: u64) -> (String, String) {
    let what = format!(
        "this node has missed deletions that its peers have forgotten, and withholds old records \
         that may have been deleted: {keys}"
    );
    let remedy = "`rs2p withheld` lists them; `rs2p withheld drop` deletes them here, and \
                  `rs2p withheld offer` sends them to all nodes";
    (what, remedy.to_owned())
}
