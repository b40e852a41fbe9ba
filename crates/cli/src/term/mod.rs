//! The terminal, the standard streams and signals.

pub(crate) mod editor;
pub(crate) mod input;
pub(crate) mod logs;
pub(crate) mod printer;
pub(crate) mod progress;
pub(crate) mod signals;
pub(crate) mod stdout;
pub(crate) mod text;
