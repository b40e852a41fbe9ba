//! Replicas that keep differing, and the operator's decision about withheld records.

use rs2p_control::operation::Decision;
use rs2p_control::output::{Answer, Output, row};
use rs2p_control::replies::status::{Advice, Difference};
use rs2p_sync::admin::SyncStatus;

use super::SyncNode;
use crate::budget::{self, Share};
use crate::classify::classify;
use crate::node::withheld;
use crate::{cost, flags};

impl SyncNode {
    /// `withheld [drop|offer]`
    pub(super) async fn withheld(&self, decision: Option<Decision>) -> Answer {
        let Some(decision) = decision else {
            let items = self.socket.withheld_items(usize::MAX).map_err(classify)?;
            let cost = items.iter().map(|(key, value)| cost::of_item(key, value)).sum::<usize>();
            // The operator needs this list for a decision, so it never counts as too large.
            let share = Share::for_answer(cost.min(budget::page())).await?;
            return Ok(withheld::list_items(&items).holding(share));
        };
        let result = match decision {
            Decision::Drop => self.socket.drop_withheld().await,
            Decision::Offer => self.socket.offer_withheld().await,
        };
        Ok(withheld::done(decision, result.map_err(|error| self.refused(error))?))
    }
}

/// The field `differences` of `status`.
pub(super) fn listed(differences: &[rs2p_sync::admin::Difference]) -> Vec<Difference> {
    let one = |it: &rs2p_sync::admin::Difference| Difference {
        peer: it.peer.to_string(),
        cause: it.cause.name().to_owned(),
        local: it.is_local,
        advice: Advice { what: it.to_string(), remedy: flags::translate(it.cause.remedy()) },
    };
    differences.iter().map(one).collect()
}

/// Adds the lines of `status` about withheld records and differences.
pub(super) fn with_lines(mut output: Output, status: &SyncStatus) -> Output {
    if status.withheld > 0 {
        let (what, remedy) = withheld::problem(status.withheld as u64);
        output = output.line(row("withheld", format!("{what}; {remedy}")));
    }
    // Records that this node withholds make it differ from every peer.
    for it in status.differences.iter().filter(|it| status.withheld == 0 || !it.is_local) {
        output =
            output.line(row("differs", format!("{it}; {}", flags::translate(it.cause.remedy()))));
    }
    output
}
