//! The integration tests of `rs2p-store`. They form one program, which builds faster than several.

mod damage;
mod follow;
mod full_disk;
mod kill;
mod model;
mod opening;
mod salvage;
