//! A protocol that does nothing, for unit tests.

use bytes::Bytes;
use rs2p_machine::{Input, Machine, Output, Time};

use crate::engine::init::NodeInit;
use crate::scenario::trial::Trial;

/// A node that does nothing.
pub(crate) struct Idle;

impl Machine for Idle {
    type Payload = Bytes;
    type Event = ();

    fn handle_input(&mut self, _: Time, _: Input<Bytes>) {}

    fn handle_timeout(&mut self, _: Time) {}

    fn poll_output(&mut self) -> Option<Output<(), Bytes>> {
        None
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

macro_rules! trial {
    ($trial:ident, $layer:literal, $scenario:literal) => {
        /// Such nodes, with one scenario.
        pub(crate) struct $trial;

        impl Trial for $trial {
            type Machine = Idle;
            type Options = ();
            type Workload = ();

            const NAME: &'static str = $layer;
            const SCENARIOS: &'static [&'static str] = &[concat!(
                "layer = \"",
                $layer,
                "\"\nname = \"",
                $scenario,
                "\"\nabout = \"Nothing happens.\"\nnodes = 3\n",
                "[[phase]]\nname = \"all\"\nlasts = \"1 min\"",
            )];

            fn new((): &(), _: u64, _: Option<&str>) -> Self {
                Self
            }

            fn start(&mut self, _: NodeInit<Idle>) -> Idle {
                Idle
            }
        }
    };
}

trial!(IdleTrial, "idle", "idle/quiet");
trial!(Other, "other", "other");
