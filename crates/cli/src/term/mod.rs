//! The terminal and the standard streams.

pub(crate) mod editor;
pub(crate) mod logs;
pub(crate) mod screen;
pub(crate) mod stdin;
pub(crate) mod stdout;
