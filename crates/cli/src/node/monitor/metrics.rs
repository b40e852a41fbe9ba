//! Records metrics through the `metrics` facade. Without `--http`, nothing receives them.

use metrics::{counter, gauge, histogram};
use tokio::time::Instant;

use crate::model::error::ErrorKind;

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

/// A command in progress.
#[derive(Clone, Copy)]
pub(crate) struct Timed {
    class: &'static str,
    began: Instant,
}

impl Timed {
    pub(crate) fn begin(class: &'static str) -> Self {
        Self { class, began: Instant::now() }
    }

    pub(crate) fn end(self, error: Option<ErrorKind>) {
        let seconds = self.began.elapsed().as_secs_f64();
        histogram!("rs2p_command_duration_seconds", "command" => self.class).record(seconds);
        if let Some(kind) = error {
            let kind = serde_json::json!(kind).as_str().unwrap_or_default().to_owned();
            counter!("rs2p_command_errors_total", "kind" => kind).increment(1);
        }
    }
}
