//! The integration tests of `rs2p-net`. They form one program, which builds faster than several.

mod net;
