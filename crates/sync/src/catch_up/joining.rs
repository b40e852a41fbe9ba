//! The limited time in which calls wait for a node that is joining its network.

use std::time::Duration;

use rs2p_base::Time;

use crate::context::{Cx, Timer};

/// The wait ends when no peer has sent anything for so long.
const SILENCE: Duration = Duration::from_secs(5);
/// It also ends after this time, however busy a peer is sending.
const LONGEST: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) enum Joining {
    #[default]
    NotBegun,
    Since(Time),
    Over,
}

impl Joining {
    pub(super) fn lasts(&self) -> bool {
        !matches!(self, Self::Over)
    }

    /// It does not prolong a wait that is running.
    pub(super) fn begin(&mut self, cx: &mut Cx<'_>) {
        if !matches!(self, Self::Since(_)) {
            *self = Self::Since(cx.now());
            cx.set_timer(Timer::Joining, SILENCE);
        }
    }

    pub(super) fn end(&mut self, cx: &mut Cx<'_>) {
        *self = Self::Over;
        cx.cancel_timer(Timer::Joining);
    }

    /// `heard`: when a peer that has more to send was last heard.
    pub(super) fn on_due(&mut self, cx: &mut Cx<'_>, heard: Option<Time>) {
        let Self::Since(began) = *self else { return };
        let end = (heard.unwrap_or(began) + SILENCE).min(began + LONGEST);
        match end.since(cx.now()) {
            Duration::ZERO => self.end(cx),
            left => cx.set_timer(Timer::Joining, left),
        }
    }
}
