//! What all parts of the program share: commands, replies, errors, and their forms as text. No I/O.

pub(crate) mod arguments;
pub(crate) mod connection;
pub(crate) mod fields;
pub(crate) mod help;
pub(crate) mod line;
pub(crate) mod places;
pub(crate) mod presence;
pub(crate) mod search;
pub(crate) mod tables;

pub(crate) mod calls;

pub(crate) mod command;
pub(crate) mod condition;

pub(crate) mod error;
pub(crate) mod export;
pub(crate) mod json;
pub(crate) mod key;
pub(crate) mod names;
pub(crate) mod operation;
pub(crate) mod output;
pub(crate) mod parameter;
pub(crate) mod replies;
pub(crate) mod spec;
pub(crate) mod stream;
pub(crate) mod values;
pub(crate) mod words;
