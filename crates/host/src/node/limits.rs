//! What `status` says about the limits that have refused peers, on every kind of node.

use rs2p_base::LimitReport;
use rs2p_control::replies::status::Limit;

use crate::flags;

/// The field `limits`. The text of each report is also one of the node's problems.
pub(crate) fn listed(reports: &[LimitReport]) -> Vec<Limit> {
    let one = |report: &LimitReport| Limit {
        limit: report.limit.name.to_owned(),
        addr: report.peer.as_ref().map(ToString::to_string),
        count: report.count,
        time: report.last.as_secs(),
        what: flags::translate(report),
    };
    reports.iter().map(one).collect()
}
