//! The warning of an option.

/// The log begins later, since it depends on the options.
pub(super) fn warn(text: &str) {
    eprintln!("warning: {text}");
}
