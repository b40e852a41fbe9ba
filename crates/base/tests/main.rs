//! The integration tests of `rs2p-base`. They form one program, which builds faster than several.

mod harness;
mod link;
mod links;
mod vectors;
