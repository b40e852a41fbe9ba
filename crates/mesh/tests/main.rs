//! The integration tests of `rs2p-mesh`. They form one program, which builds faster than several.

mod applications;
mod builder;
mod encryption;
mod hostile;
mod mesh;
mod missed;
#[cfg(feature = "serde")]
mod presence;
mod protocols;
mod queues;
mod socket;
