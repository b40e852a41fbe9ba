//! Joins what a layer reports with the state of its session, and measures commands.

use std::sync::Arc;

use futures_util::FutureExt as _;
use metrics::gauge;

use super::host::Host;
use super::layer::{Ahead, Call, CommandError};
use super::output::Output;
use crate::monitor::metrics::{Timed, set};
use crate::monitor::{self, Description, HEALTH, Health, MEMBERS, State};

impl Host {
    /// Whether the node can serve now. It neither waits nor sends.
    pub(crate) fn health(&self) -> Health {
        if self.is_ending() {
            return Health::stopping();
        }
        let mut health = self.layer.health(self.is_cut_off());
        if let Some(mesh) = self.layer.mesh() {
            health = monitor::mesh::health(mesh, health);
        }
        if let Some(problem) = &*self.layer.store_problems().borrow() {
            let remedy = "make room on the disk, or repair it; the node keeps trying to save";
            // The store knows more about it than the layer.
            health.forget(State::DiskFailing);
            health.fail(State::DiskFailing, format!("data is not saved: {problem}"), remedy);
        }
        self.layer.network_problems().borrow().iter().for_each(|problem| health.warn(problem));
        health
    }

    /// Runs a command of the layer's table.
    pub(super) async fn execute(&self, call: Call<'_>) -> Result<Output, CommandError> {
        if call.name == HEALTH.name {
            self.layer.probe().await;
            return Ok(self.health().to_output());
        }
        if call.name == MEMBERS.name {
            return Ok(self.layer.members(self.describe()).await?.to_output());
        }
        let timed = Timed::begin(call.name);
        let result = self.layer.run(call).await;
        timed.end(result.as_ref().err().map(|error| error.kind));
        result
    }

    /// As [`Layer::run_ahead`](super::Layer::run_ahead).
    pub(super) async fn execute_ahead(
        &self,
        call: Call<'_>,
    ) -> Option<Result<Ahead, CommandError>> {
        let timed = Timed::begin(call.name);
        let begun = self.layer.run_ahead(call).await?;
        let begun = begun.inspect_err(|error| timed.end(Some(error.kind)));
        Some(begun.map(|Ahead { output, wait }| {
            let wait = wait.inspect(move |it| timed.end(it.as_ref().err().map(|error| error.kind)));
            Ahead { output, wait: wait.boxed() }
        }))
    }

    /// Starts to report the node's state to other nodes, and to the service manager.
    pub(super) fn start_reports(self: &Arc<Self>) {
        #[cfg(unix)]
        monitor::systemd::start(self);
        let host = self.clone();
        tokio::spawn(async move {
            // It ends with the node.
            monitor::mesh::answer_surveys(host.layer.mesh()?, || host.describe()).await.ok()
        });
    }

    /// Sets the metrics that show a state to their current values.
    #[cfg_attr(not(feature = "http"), expect(dead_code, reason = "only HTTP exports metrics"))]
    pub(crate) fn measure(&self) {
        let health = self.health();
        set("rs2p_ready", u8::from(health.is_ready()).into());
        for state in State::ALL {
            gauge!("rs2p_health_state", "state" => state.name())
                .set(u8::from(state == health.state()));
        }
        set("rs2p_health_warnings", health.warnings().len() as f64);
        set("rs2p_store_failing", u8::from(self.layer.store_problems().borrow().is_some()).into());
        set("rs2p_network_problems", self.layer.network_problems().borrow().len() as f64);
        if let Some(mesh) = self.layer.mesh() {
            monitor::mesh::measure(mesh);
        }
        self.layer.measure();
    }

    fn describe(&self) -> Description {
        let version = Some(env!("CARGO_PKG_VERSION").to_owned());
        Description { version, state: self.health().state().name().into(), ..self.layer.describe() }
    }
}
