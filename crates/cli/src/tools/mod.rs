//! Commands that neither run a node in this process, nor are meant for one node.

pub(crate) mod demo;
pub(crate) mod doctor;
pub(crate) mod inspect;
pub(crate) mod network;
pub(crate) mod salvage;
