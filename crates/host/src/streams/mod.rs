//! What a session reads and writes, whether a terminal, a pipe or a socket is at its other end.

pub mod input;
pub mod printer;
pub mod progress;
pub mod signals;
