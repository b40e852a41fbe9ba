//! The integration tests of `rs2p-sync`. They form one program, which builds faster than several.

mod batches;
mod dictionary;
mod page;
mod readiness;
mod socket;
mod sync;
