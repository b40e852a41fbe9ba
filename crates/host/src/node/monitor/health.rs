//! Whether a node can serve now, and if not, why.

use rs2p_control::error::ErrorKind;
use rs2p_control::output::{Output, Style, row};
use rs2p_control::replies::{Readiness, Tolerance};

use crate::flags;

/// The verdict behind `health`, `doctor`, `/readyz` and the notifications of systemd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    obstacle: Option<Obstacle>,
    /// What needs attention, although it does not keep the node from serving.
    warnings: Vec<String>,
    /// Only a ring has one.
    pub tolerance: Option<Tolerance>,
    /// The id of the node's consistent ring.
    pub ring: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Obstacle {
    state: State,
    reason: String,
    remedy: String,
}

/// If several apply, the last one is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    Ready,
    /// It has reached its network, and waits for data.
    CatchingUp,
    /// It waits for other nodes.
    Connecting,
    NoMajority,
    /// It cannot join until an operator acts.
    Refused,
    DiskFailing,
    Stopping,
}

impl Health {
    /// The health of a node that has stopped by itself, or is about to stop.
    pub(crate) fn stopping() -> Self {
        let mut health = Self::default();
        health.fail(State::Stopping, "this node is stopping", "use another node");
        health
    }

    /// Records why the node cannot serve, unless a reason of at least this rank is known.
    pub(crate) fn fail(&mut self, state: State, reason: impl ToString, remedy: &str) {
        if state > self.state() {
            let (reason, remedy) = (flags::translate(reason), flags::translate(remedy));
            self.obstacle = Some(Obstacle { state, reason, remedy });
        }
    }

    /// Replaces the remedy, if the node is in this state.
    pub(super) fn advise(&mut self, state: State, remedy: String) {
        if let Some(obstacle) = self.obstacle.as_mut().filter(|it| it.state == state) {
            obstacle.remedy = remedy;
        }
    }

    pub(crate) fn forget(&mut self, state: State) {
        self.obstacle.take_if(|obstacle| obstacle.state == state);
    }

    /// Records that the node waits for its first peer.
    pub(crate) fn lacks_peers(&mut self) {
        let remedy = "start one of them, or check the way to it with `rs2p doctor HOST:PORT`";
        self.fail(State::Connecting, "none of the nodes to connect to is reachable", remedy);
    }

    pub(crate) fn warn(&mut self, text: impl ToString) {
        if self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(flags::translate(text));
        }
    }

    /// Removes a warning, in favour of one that says more.
    pub(super) fn withdraw(&mut self, text: &str) {
        self.warnings.retain(|warning| warning != text);
    }

    pub(crate) fn state(&self) -> State {
        self.obstacle.as_ref().map_or(State::Ready, |it| it.state)
    }

    pub fn is_ready(&self) -> bool {
        self.obstacle.is_none()
    }

    /// Why the node cannot serve.
    pub(crate) fn reason(&self) -> Option<&str> {
        self.obstacle.as_ref().map(|it| &*it.reason)
    }

    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// For programs, without the tolerance.
    pub(crate) fn readiness(&self) -> Readiness {
        Readiness {
            ready: self.is_ready(),
            state: self.state().name().to_owned(),
            reason: self.reason().map(str::to_owned),
            remedy: self.obstacle.as_ref().map(|it| it.remedy.clone()),
            warnings: self.warnings.clone(),
            tolerance: None,
        }
    }

    /// The reply of `health`.
    pub fn to_output(&self) -> Output {
        let output = Output::reply("health")
            .with(Readiness { tolerance: self.tolerance, ..self.readiness() });
        let output = match &self.obstacle {
            None => output.line([(Style::Good, "ready".to_owned())]),
            Some(Obstacle { reason, remedy, .. }) => output
                .fails(ErrorKind::Failed)
                .line([(Style::Bad, "not ready ".to_owned()), (Style::Plain, reason.clone())])
                .line(row("remedy", remedy.clone())),
        };
        let output = self.tolerance.into_iter().fold(output, super::ring::with_tolerance);
        self.warnings.iter().fold(output, |output, it| output.line(row("warning", it.clone())))
    }
}

impl State {
    pub(crate) const ALL: [Self; 7] = [
        Self::Ready,
        Self::CatchingUp,
        Self::Connecting,
        Self::NoMajority,
        Self::Refused,
        Self::DiskFailing,
        Self::Stopping,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::CatchingUp => "catching_up",
            Self::Connecting => "connecting",
            Self::NoMajority => "no_majority",
            Self::Refused => "refused",
            Self::DiskFailing => "disk_failing",
            Self::Stopping => "stopping",
        }
    }
}

/// Peers can cause a warning each.
const MAX_WARNINGS: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_serious_reason_is_reported_and_warnings_do_not_count() {
        let mut health = Health::default();
        (0..100).for_each(|number| health.warn(number));
        assert_eq!((health.to_output().kind(), health.warnings().len()), (None, MAX_WARNINGS));
        health.lacks_peers();
        health.fail(State::DiskFailing, "full", "make room");
        health.fail(State::CatchingUp, "behind", "wait");
        assert_eq!((health.state(), health.reason()), (State::DiskFailing, Some("full")));
        assert_eq!(health.to_output().kind(), Some(ErrorKind::Failed));
    }
}
