//! The node's state machine and its parts.

pub(crate) mod bootstrap;
pub(crate) mod calls;
pub(crate) mod get;
pub(crate) mod heard;
pub(crate) mod join;
pub(crate) mod keep_alive;
pub(crate) mod leave;
pub(crate) mod limits;
pub(crate) mod machine;
pub(crate) mod maintenance;
pub(crate) mod newcomers;
pub(crate) mod own_address;
pub(crate) mod peers;
pub(crate) mod publishers;
pub(crate) mod put;
pub(crate) mod rates;
pub(crate) mod replies;
pub(crate) mod requests;
pub(crate) mod same_id;
pub(crate) mod schedule;
pub(crate) mod search;
pub(crate) mod status;
pub(crate) mod values;
pub(crate) mod versions;
