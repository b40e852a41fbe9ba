//! Nodes under a supervisor, as operators run them.

mod long;
