//! The protocols of rs2p under test in the simulator, and their scenarios.
//!
//! [`AllProtocols`] are the layers; each module contains the [`Trial`](rs2p_simnet::Trial) of one. The
//! scenarios are files in `scenarios/`. `docs/scenarios.md` describes them.

/// The texts of scenarios, by name.
macro_rules! scenarios {
    ($($name:literal),* $(,)?) => {
        &[$(include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/", $name, ".toml"))),*]
    };
}

/// Defines the `VOCABULARY` of a layer's figures, and `DESCRIBED`, which adds its charts.
macro_rules! figures {
    (
        $($key:literal, $role:ident, $unit:literal, $words:literal;)*
        charts { $($chart:literal, $chart_unit:literal, $title:literal;)* }
    ) => {
        use rs2p_simnet::{FigureInfo, FigureRole};

        pub(super) const VOCABULARY: &[(&str, &str)] = &[$(($key, $words)),*];
        pub(super) const DESCRIBED: &[FigureInfo] = &[
            $(FigureInfo::new($key, $words, $unit).role(FigureRole::$role),)*
            $(FigureInfo::new($chart, $title, $chart_unit),)*
        ];
    };
}

mod byzantine;
mod chord;
mod describe;
mod files;
mod harness;
mod kad;
mod mesh;
mod real;
mod sync;

pub use chord::ChordLayer;
pub use files::FilesLayer;
pub use kad::KadLayer;
pub use mesh::MeshLayer;
pub use real::{Both, Interrupts, MAX_PROCESSES, RealError, RealRequest, RealRunner, real};
pub use sync::SyncLayer;

/// All protocols that scenarios can test.
pub type AllProtocols = (MeshLayer, SyncLayer, ChordLayer, KadLayer, FilesLayer);

/// All protocols but file transfer.
#[deprecated(note = "use `AllProtocols`")]
pub type Protocols = (MeshLayer, SyncLayer, ChordLayer, KadLayer);
