//! Whether byzantine nodes can make others send without end.

use std::time::Duration;

use rs2p_simnet::{Broken, Machine, World};

/// The messages and datagrams delivered until the last check.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    at: Duration,
    deliveries: u64,
}

pub(crate) const ENDLESS: &str = "byzantine nodes do not make others send without end";

impl Traffic {
    /// For each node and second, on average over at least [`WINDOW`](Self::WINDOW). Floods of byzantine
    /// nodes cause less than half of it.
    const LIMIT: f64 = 1_500.0;
    const WINDOW: Duration = Duration::from_secs(10);
    /// New broadcasts per second of a byzantine node, on average over a mix of behaviours.
    const BROADCASTS: f64 = 10.0;

    /// Compares the traffic since the last check with the limit.
    pub(crate) fn check<M: Machine>(&mut self, world: &World<M>) -> Result<(), Broken> {
        self.check_against(world, Self::LIMIT)
    }

    /// As [`check`](Self::check), for nodes with dozens of links. In a large network, the limit allows
    /// for each broadcast of a byzantine node to cross each link once in both directions.
    pub(crate) fn check_dense<M: Machine>(&mut self, world: &World<M>) -> Result<(), Broken> {
        let nodes = || world.sim.nodes();
        let senders = nodes().filter(|node| world.is_byzantine(*node)).count();
        let ends: usize = nodes().map(|node| world.sim.links_of(node).len()).sum();
        let relayed = Self::BROADCASTS * (senders * ends) as f64 / nodes().len().max(1) as f64;
        self.check_against(world, Self::LIMIT.max(relayed))
    }

    fn check_against<M: Machine>(&mut self, world: &World<M>, limit: f64) -> Result<(), Broken> {
        let (now, counts) = (world.sim.elapsed(), world.sim.counts());
        let deliveries = counts.deliveries + counts.datagrams;
        if now - self.at < Self::WINDOW {
            return Ok(());
        }
        let since = (now - self.at).as_secs_f64() * world.sim.nodes().len() as f64;
        let rate = (deliveries - self.deliveries) as f64 / since.max(1.0);
        (self.at, self.deliveries) = (now, deliveries);
        if !world.has_byzantine() || rate <= limit {
            return Ok(());
        }
        Err(Broken::anywhere(format!(
            "{rate:.0} messages for each node in a second, of {limit:.0} allowed"
        )))
    }
}
