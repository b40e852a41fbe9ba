//! Records metrics through the `metrics` facade. Without `--http`, nothing receives them.

use metrics::{counter, gauge, histogram};
use rs2p_control::error::ErrorKind;
use tokio::time::Instant;

/// Sets a gauge.
pub(crate) fn set(name: &'static str, value: f64) {
    gauge!(name).set(value);
}

/// Exports fields of a struct of counters, with their names as the label `event`.
macro_rules! events {
    ($name:literal, $counts:expr, $([$($field:ident),*]),*) => {
        $($(::metrics::counter!($name, "event" => stringify!($field)).absolute($counts.$field);)*)*
    };
}

pub(crate) use events;

/// A command in progress. Dropping it records its metrics, so cancelled commands count too.
pub(crate) struct Timed {
    class: &'static str,
    began: Instant,
    outcome: Option<Result<(), ErrorKind>>,
}

impl Timed {
    pub(crate) fn begin(class: &'static str) -> Self {
        Self { class, began: Instant::now(), outcome: None }
    }

    pub(crate) fn end(mut self, error: Option<ErrorKind>) {
        self.outcome = Some(error.map_or(Ok(()), Err));
    }
}

impl Drop for Timed {
    fn drop(&mut self) {
        let seconds = self.began.elapsed().as_secs_f64();
        histogram!("rs2p_command_duration_seconds", "command" => self.class).record(seconds);
        let kind = match self.outcome {
            Some(Ok(())) => return,
            Some(Err(kind)) => serde_json::json!(kind).as_str().unwrap_or_default().to_owned(),
            None => "abandoned".to_owned(),
        };
        counter!("rs2p_command_errors_total", "kind" => kind).increment(1);
    }
}
