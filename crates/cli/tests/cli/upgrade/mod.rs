//! Today's program beside that of the newest release, which the variable `RS2P_RELEASED` names.

mod broadcasts;
mod clients;
mod deltas;
mod holders;
mod increments;
mod load;
mod machine;
mod replicas;
mod rolling;
mod signatures;

use std::env;
use std::path::{self, PathBuf};

use crate::node::PROGRAM;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Version {
    Released,
    Current,
}

impl Version {
    /// Each with the other one.
    const PAIRS: [(Self, Self); 2] =
        [(Self::Released, Self::Current), (Self::Current, Self::Released)];

    fn program(self) -> PathBuf {
        if self == Self::Current {
            return PROGRAM.into();
        }
        let program = env::var_os("RS2P_RELEASED").and_then(|it| path::absolute(it).ok());
        let Some(program) = program.filter(|it| it.is_file()) else {
            panic!("RS2P_RELEASED must name the released program: run `cargo xtask ci release`");
        };
        program
    }
}
