//! What a session reads and writes, whether a terminal, a pipe or a socket is at its other end.

pub(crate) mod input;
pub(crate) mod printer;
pub(crate) mod progress;
pub(crate) mod signals;
pub(crate) mod text;
