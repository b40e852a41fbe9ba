//! The integration tests of `rs2p-bytestag`. They form one program, which builds faster than several.

mod bytestag;
mod node;
mod sharing;
