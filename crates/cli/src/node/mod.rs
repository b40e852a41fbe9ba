//! A running node of any kind, and what its commands do.
//!
//! Every command ends in [`host::Host::execute`]. [`sync`], [`chord`], [`kad`] and [`mesh`] implement
//! [`layer::Layer`] on their libraries, and the first two also [`dictionary::Dictionary`].

use crate::model::spec::CommandSpec;

pub(crate) mod chord;
pub(crate) mod dictionary;
pub(crate) mod entries;
pub(crate) mod execute;
pub(crate) mod files;
pub(crate) mod help;
pub(crate) mod host;
pub(crate) mod kad;
pub(crate) mod layer;
pub(crate) mod limits;
mod listen;
pub(crate) mod locks;
pub(crate) mod mesh;
pub(crate) mod monitor;
pub(crate) mod monitoring;
pub(crate) mod sync;
pub(crate) mod transfer;
pub(crate) mod watch;

/// The names of the layers. A seed is a `chord` node.
pub(crate) const LAYERS: [&str; 4] = ["sync", "chord", "kad", "mesh"];

/// The commands of a running node, by the name of its layer.
pub(crate) fn commands_of(layer: &str) -> Vec<&'static CommandSpec> {
    match layer {
        "sync" => sync::commands(),
        "chord" => chord::commands(),
        "kad" => kad::commands(),
        _ => mesh::commands(),
    }
}
