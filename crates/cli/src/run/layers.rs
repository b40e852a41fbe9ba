//! Starts each kind of node.

use super::run;
use crate::config::options::{ChordOptions, KadOptions, MeshOptions, SyncOptions};
use crate::model::error::Error;
use crate::node::chord::ChordNode;
use crate::node::kad::KadNode;
use crate::node::mesh::PlainMesh;
use crate::node::sync::SyncNode;
use crate::start::settings::Settings;

pub(crate) fn sync(options: &SyncOptions) -> Result<(), Error> {
    // Networks with and without leases are different ones.
    let kind = if options.no_leasing { "sync-no-leasing" } else { "sync" };
    let settings = Settings::over_mesh(&options.mesh, kind, options.store.file.as_deref())?;
    run(&settings, |store| SyncNode::start(options, store))
}

pub(crate) fn chord(options: &ChordOptions) -> Result<(), Error> {
    let settings = Settings::over_mesh(&options.mesh, "chord", options.store.file.as_deref())?;
    run(&settings, |store| ChordNode::start(options, store))
}

pub(crate) fn kad(options: &KadOptions) -> Result<(), Error> {
    let settings = Settings {
        node: &options.node,
        connect: &options.join,
        bootstrap: &[],
        network: "kad",
        key: None,
        key_file: None,
        adopts: false,
        kind: "kad",
        store: options.store.file.as_deref(),
    };
    run(&settings, |store| KadNode::start(options, store))
}

pub(crate) fn mesh(options: &MeshOptions) -> Result<(), Error> {
    run(&Settings::over_mesh(options, "mesh", None)?, |store| PlainMesh::start(options, store))
}
