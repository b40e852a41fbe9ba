//! Transfers of values to and from one peer.

pub(crate) mod congestion;
pub(crate) mod downloads;
pub(crate) mod load;
pub(crate) mod path;
pub(crate) mod places;
pub(crate) mod receiver;
pub(crate) mod streams;
pub(crate) mod uploads;
