//! The integration tests of `rs2p-kad`. They form one program, which builds faster than several.

mod properties;
mod vectors;
