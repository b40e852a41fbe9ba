//! Starts each kind of node.

use std::path::Path;

use super::{Settings, run};
use crate::config::key_file::read_key;
use crate::config::options::{ChordOptions, KadOptions, MeshOptions, SyncOptions};
use crate::model::error::Error;
use crate::node::chord::ChordNode;
use crate::node::kad::KadNode;
use crate::node::mesh::PlainMesh;
use crate::node::sync::SyncNode;

pub(crate) fn sync(options: &SyncOptions) -> Result<(), Error> {
    // Networks with and without leases are different ones.
    let kind = if options.no_leasing { "sync-no-leasing" } else { "sync" };
    let settings = settings(&options.mesh, kind, options.store.file.as_deref())?;
    run(&settings, |store| SyncNode::start(options, store))
}

pub(crate) fn chord(options: &ChordOptions) -> Result<(), Error> {
    let settings = settings(&options.mesh, "chord", options.store.file.as_deref())?;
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
    run(&settings(options, "mesh", None)?, |store| PlainMesh::start(options, store))
}

/// What a session needs to know of a node over a mesh.
fn settings<'a>(
    options: &'a MeshOptions,
    kind: &'a str,
    store: Option<&'a Path>,
) -> Result<Settings<'a>, Error> {
    let MeshOptions { node, connect, bootstrap, subnet, key, adopt_store, .. } = options;
    let key = key.as_deref().map(read_key).transpose()?;
    Ok(Settings {
        node,
        connect,
        bootstrap,
        network: subnet,
        key,
        key_file: options.key.as_deref(),
        adopts: *adopt_store,
        kind,
        store,
    })
}
