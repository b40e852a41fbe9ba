//! What is wrong with the clock of this machine.
//!
//! A node's time never goes back, so it stays ahead when the system's clock does. The mesh compares only the
//! node's time with its peers.

use std::time::UNIX_EPOCH;

use rs2p_mesh::MeshSocket;
use rs2p_mesh::admin::MeshStatus;

/// In seconds.
#[derive(Clone, Copy)]
pub(crate) struct MachineClock {
    /// What the mesh adds to the node's time.
    correction: i64,
    /// How far the node's time is ahead of the system's clock.
    lead: i64,
}

impl MachineClock {
    pub(crate) fn of(socket: &MeshSocket, status: &MeshStatus) -> Self {
        // In this order, an interruption in between does not count as a step back.
        let node = socket.node().now().as_secs();
        let system = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        Self { correction: status.clock_offset, lead: node.saturating_sub(system).cast_signed() }
    }

    /// How far the clocks of most peers are ahead, if they have corrected the node. Otherwise 0.
    pub(crate) fn offset(self) -> i64 {
        let offset = self.correction.saturating_add(self.lead);
        if self.correction == 0 || offset.unsigned_abs() <= TOLERATED { 0 } else { offset }
    }

    pub(crate) fn warning(self) -> Option<String> {
        match self.offset().unsigned_abs() {
            0 if self.correction == 0 && self.lead.unsigned_abs() > TOLERATED => Some(format!(
                "this machine's clock was set back by {} s, and the node keeps the time from \
                 before: correct the clock, or restart the node if it is right",
                self.lead
            )),
            0 => None,
            by => Some(format!("this machine's clock differs from that of most peers by {by} s")),
        }
    }
}

/// As in the mesh.
const TOLERATED: u64 = 20;

#[cfg(test)]
mod tests {
    use super::*;

    fn report(correction: i64, lead: i64) -> (i64, String) {
        let clock = MachineClock { correction, lead };
        (clock.offset(), clock.warning().unwrap_or_default())
    }

    #[test]
    fn the_report_of_a_step_forward_ends_when_the_clock_is_right_again() {
        let (offset, warning) = report(-3_600, 0);
        assert_eq!(offset, -3_600);
        assert!(warning.ends_with("most peers by 3600 s"), "{warning}");
        assert_eq!(report(-3_600, 3_000).0, -600, "corrected in part");
        assert_eq!(report(-3_600, 4_000).0, 400, "corrected too far");
        assert_eq!(report(-3_600, 3_601), (0, String::new()));
    }

    #[test]
    fn a_step_back_is_reported_without_the_help_of_peers() {
        let (offset, warning) = report(0, 3_600);
        assert_eq!(offset, 0);
        assert!(warning.contains("set back by 3600 s"), "{warning}");
        assert_eq!(report(0, 20), (0, String::new()));
    }
}
