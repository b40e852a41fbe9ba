//! The integration tests of `rs2p-files`. They form one program, which builds faster than several.

mod protocol;
#[cfg(feature = "net")]
mod socket;
