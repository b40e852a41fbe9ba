//! The integration tests of `rs2p-sync`. They form one program, which builds faster than several.

mod dictionary;
mod large;
mod page;
mod socket;
mod sync;
