//! What `status` says about the limits that have refused peers, on every kind of node.

use rs2p_base::LimitReport;
use serde_json::{Value as Json, json};

/// The field `limits`. The text of each report is also one of the node's problems.
pub(crate) fn to_json(reports: &[LimitReport]) -> Json {
    let one = |report: &LimitReport| {
        json!({
            "limit": report.limit.name,
            "addr": report.peer.as_ref().map(ToString::to_string),
            "count": report.count,
            "time": report.last.as_secs(),
            "what": report.to_string(),
        })
    };
    reports.iter().map(one).collect()
}
