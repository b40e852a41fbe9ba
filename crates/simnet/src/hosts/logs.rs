//! Begins each log message with its host and the virtual time.
//!
//! A span would not do: filters drop it, and a span of the application would keep the time at which it began.

use std::fmt;

use tracing::dispatcher::{self, DefaultGuard};
use tracing::field::{Field, Value, Visit, display};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, NoSubscriber};
use tracing::{Dispatch, Event, Metadata, Subscriber};
use tracing_core::span::Current;

use super::process::Process;

/// Wraps this thread's subscriber, until the guard is dropped.
pub(super) fn stamp() -> Option<DefaultGuard> {
    let inner = dispatcher::get_default(Dispatch::clone);
    (!inner.is::<NoSubscriber>()).then(|| tracing::subscriber::set_default(Stamping(inner)))
}

struct Stamping(Dispatch);

impl Subscriber for Stamping {
    fn event(&self, event: &Event<'_>) {
        let (metadata, mut texts) = (event.metadata(), Texts::default());
        event.record(&mut texts);
        let (Some(process), 1..=MAX_FIELDS) = (Process::current(), texts.0.len()) else {
            return self.0.event(event);
        };
        // The message is the first field, if there is one.
        texts.0[0].1.insert_str(0, &format!("{process} "));
        let texts = Vec::from_iter(texts.0.iter().map(|(field, text)| (field, display(text))));
        let mut values = [(texts[0].0, None::<&dyn Value>); MAX_FIELDS];
        for (value, (field, text)) in values.iter_mut().zip(&texts) {
            *value = (field, Some(text));
        }
        let values = metadata.fields().value_set(&values);
        if event.is_contextual() {
            self.0.event(&Event::new(metadata, &values));
        } else {
            self.0.event(&Event::new_child_of(event.parent().cloned(), metadata, &values));
        }
    }

    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        self.0.register_callsite(metadata)
    }

    /// The highest level of all subscribers applies, and the inner one is among them.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::current())
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.0.enabled(metadata)
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.0.new_span(span)
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.0.record(span, values);
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.0.record_follows_from(span, follows);
    }

    fn enter(&self, span: &Id) {
        self.0.enter(span);
    }

    fn exit(&self, span: &Id) {
        self.0.exit(span);
    }

    fn clone_span(&self, span: &Id) -> Id {
        self.0.clone_span(span)
    }

    fn try_close(&self, span: Id) -> bool {
        self.0.try_close(span)
    }

    fn current_span(&self) -> Current {
        self.0.current_span()
    }
}

#[derive(Default)]
struct Texts(Vec<(Field, String)>);

impl Visit for Texts {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.push((field.clone(), format!("{value:?}")));
    }
}

/// An event with more fields stays as it is.
const MAX_FIELDS: usize = 32;
