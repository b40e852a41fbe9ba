//! The options of nodes and clients, and the files and folders that they name.

pub(crate) mod capacity;
pub mod descriptors;
pub mod home;
pub mod http;
pub mod key_file;
pub mod network;
pub mod options;
pub mod secret;
pub mod url;
pub mod values;
