//! Catches panics, with their location.

use std::any::Any;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

/// A panic that was caught.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Panic {
    /// Where it occurred, and its message.
    pub(crate) message: String,
    /// The node and the virtual time, if a node was running.
    pub(crate) place: Option<String>,
    /// The backtrace, if `RUST_BACKTRACE` is set.
    pub(crate) backtrace: String,
}

/// Calls `run`, and returns its panic instead of printing it.
pub(crate) fn catch<T>(run: impl FnOnce() -> T) -> Result<T, Panic> {
    install_hook();
    RECORDED.set(Some(Panic::default()));
    // The state that a panic leaves behind is dropped with the run.
    let ended = panic::catch_unwind(AssertUnwindSafe(run));
    let recorded = RECORDED.take().unwrap_or_default();
    ended.map_err(|payload| {
        // Another hook may have replaced this one.
        let is_recorded = !recorded.message.is_empty();
        if is_recorded {
            return recorded;
        }
        Panic { message: text_of(&*payload).unwrap_or("panicked").to_owned(), ..recorded }
    })
}

/// Calls `run`, and prints none of the panics that it catches itself.
#[cfg(feature = "hosts")]
#[expect(clippy::panic, reason = "it passes on a panic")]
pub(crate) fn quietly<T>(run: impl FnOnce() -> T) -> T {
    catch(run).unwrap_or_else(|panic| panic!("{}", panic.message))
}

/// Installs the panic hook, unless it is installed.
pub(crate) fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(install);
}

/// Adds the node and the virtual time to the report of the panic that is unwinding.
#[expect(clippy::print_stderr, reason = "it is part of the panic's report")]
pub(crate) fn locate(place: String) {
    RECORDED.with_borrow_mut(|recorded| match recorded {
        Some(recorded) => _ = recorded.place.get_or_insert(place),
        None => eprintln!("note: {place} of the simulation"),
    });
}

/// From now on, panics inside of [`catch`] are recorded. All others are printed as before.
fn install() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        RECORDED.with_borrow_mut(|recorded| match recorded {
            Some(recorded) => {
                let backtrace = Backtrace::capture();
                let has_frames = backtrace.status() == BacktraceStatus::Captured;
                recorded.backtrace = if has_frames { backtrace.to_string() } else { String::new() };
                recorded.place = None;
                recorded.message = info.to_string();
            }
            None => print(info),
        });
    }));
}

/// The message of a panic, unless its payload is of another type.
pub(crate) fn text_of(payload: &(dyn Any + Send)) -> Option<&str> {
    let text = payload.downcast_ref::<&str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str))
}

thread_local! {
    /// Inside of [`catch`]: the panic, once it has occurred.
    static RECORDED: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_caught_with_its_location() {
        let Panic { message, .. } = catch(|| panic!("no such link")).unwrap_err();
        assert!(message.contains("panics.rs") && message.contains("no such link"), "{message}");
        assert_eq!(catch(|| 1), Ok(1));
    }
}
