//! The options of nodes and clients, and the files and folders that they name.

pub(crate) mod capacity;
pub(crate) mod descriptors;
pub(crate) mod home;
pub(crate) mod http;
pub(crate) mod key_file;
pub(crate) mod network;
pub(crate) mod options;
pub(crate) mod secret;
pub(crate) mod url;
pub(crate) mod values;
