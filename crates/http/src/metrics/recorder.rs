//! Collects metrics, and formats them for Prometheus.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError, RwLock};

use metrics::atomics::AtomicU64;
use metrics::{
    Counter, Gauge, GaugeFn as _, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder,
    SharedString, Unit,
};

/// All series of the process.
pub(super) struct Registry {
    /// Keys are ordered by their names first, so the series of a metric are adjacent, as the format demands.
    series: RwLock<BTreeMap<Key, Arc<Series>>>,
    help: RwLock<BTreeMap<String, SharedString>>,
}

struct Series {
    kind: &'static str,
    /// A count, or the bits of a gauge or of a histogram's sum.
    value: Arc<AtomicU64>,
    /// Of a histogram: the samples in each bucket, and above the last.
    counts: [AtomicU64; BUCKETS.len() + 1],
}

impl Registry {
    pub(super) const fn new() -> Self {
        Self { series: RwLock::new(BTreeMap::new()), help: RwLock::new(BTreeMap::new()) }
    }

    /// In version 0.0.4 of the text format.
    pub(super) fn render(&self) -> String {
        let all = self.series.read().unwrap_or_else(PoisonError::into_inner);
        let help = self.help.read().unwrap_or_else(PoisonError::into_inner);
        let (mut text, mut last) = (String::new(), "");
        for (key, series) in all.iter() {
            let name = key.name();
            if std::mem::replace(&mut last, name) != name {
                let _ = help.get(name).map(|help| writeln!(text, "# HELP {name} {help}"));
                let _ = writeln!(text, "# TYPE {name} {}", series.kind);
            }
            series.render(key, &mut text);
        }
        text
    }

    fn series(&self, key: &Key, kind: &'static str) -> Arc<Series> {
        let known = self.series.read().unwrap_or_else(PoisonError::into_inner).get(key).cloned();
        known.unwrap_or_else(|| {
            let new = Series { kind, value: Arc::default(), counts: Default::default() };
            let mut all = self.series.write().unwrap_or_else(PoisonError::into_inner);
            all.entry(key.clone()).or_insert(Arc::new(new)).clone()
        })
    }
}

impl Recorder for Registry {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        let mut all = self.help.write().unwrap_or_else(PoisonError::into_inner);
        all.insert(name.as_str().to_owned(), help);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.describe_counter(name, unit, help);
    }

    fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.describe_counter(name, unit, help);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.series(key, "counter").value.clone())
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.series(key, "gauge").value.clone())
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(self.series(key, "histogram"))
    }
}

impl Series {
    fn render(&self, key: &Key, text: &mut String) {
        let mut line = |suffix: &str, bound: Option<String>, value: String| {
            let labels = key.labels().map(|it| (it.key(), it.value()));
            let labels = labels.chain(bound.as_deref().map(|bound| ("le", bound)));
            let escape =
                |it: &str| it.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            let labels =
                Vec::from_iter(labels.map(|(key, it)| format!("{key}=\"{}\"", escape(it))));
            let labels =
                if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
            let _ = writeln!(text, "{}{suffix}{labels} {value}", key.name());
        };
        let value = self.value.load(Relaxed);
        match self.kind {
            "counter" => line("", None, value.to_string()),
            "gauge" => line("", None, f64::from_bits(value).to_string()),
            _ => {
                let bounds = BUCKETS.iter().map(f64::to_string).chain(["+Inf".to_owned()]);
                let mut total = 0;
                for (bound, count) in bounds.zip(&self.counts) {
                    total += count.load(Relaxed);
                    line("_bucket", Some(bound), total.to_string());
                }
                line("_sum", None, f64::from_bits(value).to_string());
                line("_count", None, total.to_string());
            }
        }
    }
}

impl HistogramFn for Series {
    fn record(&self, value: f64) {
        self.counts[BUCKETS.partition_point(|bound| *bound < value)].fetch_add(1, Relaxed);
        self.value.increment(value);
    }
}

/// In seconds: from a read in memory to the timeout of a ring.
const BUCKETS: [f64; 14] =
    [0.0001, 0.00025, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

#[cfg(test)]
mod tests {
    use metrics::{counter, describe_counter, gauge, histogram, with_local_recorder};

    use super::*;

    #[test]
    fn each_metric_is_one_group_with_escaped_labels_and_cumulative_buckets() {
        let registry = Registry::new();
        with_local_recorder(&registry, || {
            describe_counter!("a_total", "Things");
            counter!("a_total", "kind" => "\"x\"\n").increment(2);
            gauge!("b").set(0.5);
            counter!("a_total").increment(1);
            [0.001, 2.0, 64.0].into_iter().for_each(|it| histogram!("c").record(it));
        });
        let text = registry.render();
        let head = "# HELP a_total Things\n# TYPE a_total counter\na_total 1\n\
            a_total{kind=\"\\\"x\\\"\\n\"} 2\n# TYPE b gauge\nb 0.5\n# TYPE c histogram\n";
        assert!(text.starts_with(head), "{text}");
        for line in
            ["\"0.00025\"} 0", "\"0.001\"} 1", "\"10\"} 2", "\"+Inf\"} 3\nc_sum 66.001\nc_count 3"]
        {
            assert!(text.contains(&format!("c_bucket{{le={line}\n")), "{text}");
        }
    }
}
