//! A node of the mesh, with what a real driver does and the simulator does not.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use rs2p_base::{Input, LinkId, Machine, OutFrame, Output, Time};
use rs2p_mesh::{Mesh, MeshEvent};
use rs2p_wire::MessageId;

pub(crate) struct Node {
    pub(super) mesh: Mesh,
    /// Whether frames of known messages are dropped before they are hashed, as real drivers do.
    pub(super) drops_known: bool,
    /// Links that the mesh has closed. A real driver needs a moment until it reports them as closed.
    closing: BTreeSet<LinkId>,
    closed: VecDeque<(Time, Input)>,
}

impl Node {
    /// The time until a link that the mesh has closed is reported as such.
    const CLOSES_WITHIN: Duration = Duration::from_millis(1);

    pub(super) fn new(mesh: Mesh) -> Self {
        let (closing, closed) = (BTreeSet::new(), VecDeque::new());
        Self { mesh, drops_known: false, closing, closed }
    }
}

impl Machine for Node {
    type Payload = OutFrame;
    type Event = MeshEvent;

    fn handle_input(&mut self, now: Time, input: Input) {
        match input {
            Input::Closed { link, .. } if self.closing.remove(&link) => {
                self.closed.push_back((now + Self::CLOSES_WITHIN, input));
            }
            input => self.mesh.handle_input(now, input),
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        while let Some((at, _)) = self.closed.front()
            && *at <= now
        {
            let closed = self.closed.pop_front();
            closed.into_iter().for_each(|(_, input)| self.mesh.handle_input(now, input));
        }
        if self.mesh.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.mesh.handle_timeout(now);
        }
    }

    fn poll_output(&mut self) -> Option<Output<MeshEvent>> {
        let output = self.mesh.poll_output();
        if let Some(Output::Close { link, .. }) = &output {
            self.closing.insert(*link);
        }
        output
    }

    fn poll_timeout(&self) -> Option<Time> {
        let closed = self.closed.front().map(|(at, _)| *at);
        closed.into_iter().chain(self.mesh.poll_timeout()).min()
    }

    fn is_duplicate(&self, claimed: &MessageId) -> bool {
        self.drops_known && self.mesh.is_duplicate(claimed)
    }
}
