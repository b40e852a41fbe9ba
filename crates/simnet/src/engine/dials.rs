//! Tracks dials until they open a link or fail.

use std::io;

use rs2p_machine::{DialError, DialId, Input, Machine};

use crate::engine::links::{AddressOf, Happening};
use crate::engine::sim::{NodeIndex, Sim};
use crate::engine::time::micros;
use crate::trace::What;

/// A dial. Machines number theirs anew in each life.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dial {
    pub(crate) from: NodeIndex,
    pub(crate) life: u32,
    pub(crate) id: DialId,
}

impl<M: Machine> Sim<M> {
    pub(crate) fn dial(&mut self, from: NodeIndex, dial: DialId, to: AddressOf<M>) {
        let target = self.at_address(&to);
        let slot = &mut self.nodes[from.0 as usize];
        let is_new = slot.dials.iter().all(|(pending, _)| *pending != dial);
        debug_assert!(is_new, "{from} uses {dial:?} again before it was answered");
        slot.dials.push((dial, to));
        let dial = Dial { from, life: slot.lives as u32, id: dial };
        let region = slot.region;
        let mut draws = slot.draws;
        let there = target.map_or(region, |target| self.nodes[target.0 as usize].region);
        let latency = self.network.latency.draw_link(region, there, &mut draws);
        self.nodes[from.0 as usize].draws = draws;
        // The first packet there and its answer back.
        let at = self.now + latency.0 + latency.1;
        match target {
            Some(to) => self.wheel.push(at, Happening::Dialled { dial, to, latency }),
            None => {
                self.counts.dials_nowhere += 1;
                let kind = io::ErrorKind::ConnectionRefused;
                self.wheel.push(at, Happening::DialFailed { dial, kind });
            }
        }
    }

    /// Whether a dial still waits for its answer.
    pub(crate) fn is_pending(&self, dial: Dial) -> bool {
        let slot = &self.nodes[dial.from.0 as usize];
        slot.lives as u32 == dial.life && slot.dials.iter().any(|(pending, _)| *pending == dial.id)
    }

    /// A dial has no answer: the dialling node gives it up in the end.
    pub(crate) fn dial_in_vain(&mut self, dial: Dial) {
        let at = self.now + micros(self.network.dial_timeout);
        self.wheel.push(at, Happening::DialFailed { dial, kind: io::ErrorKind::TimedOut });
    }

    pub(crate) fn dial_failed(&mut self, dial: Dial, kind: io::ErrorKind) {
        let Dial { from, id, .. } = dial;
        let to = if self.is_pending(dial) { self.remove_dial(from, id) } else { None };
        let Some(to) = to else { return };
        self.counts.dials_failed += 1;
        self.note(from, What::DialFailed);
        let error = DialError::new(to, &kind.into());
        self.node_input(from, Input::DialFailed { dial: id, error });
    }

    /// Ends a dial, and returns its address. `None` if it was not pending.
    pub(crate) fn remove_dial(&mut self, from: NodeIndex, dial: DialId) -> Option<AddressOf<M>> {
        let dials = &mut self.nodes[from.0 as usize].dials;
        let at = dials.iter().position(|(pending, _)| *pending == dial)?;
        Some(dials.remove(at).1)
    }
}
