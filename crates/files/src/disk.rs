//! Files and folders on the disk, as the source and the destination of a transfer.
//!
//! [`scan`] describes a path in a [`Manifest`](crate::Manifest), and [`destination`] writes one out
//! again. All of it blocks.

mod compare;
mod destination;
mod layout;
mod link_target;
mod rules;
mod scan;
mod sink;
mod skipped;
mod source;
mod space;
mod staging;
mod tree;

pub use destination::destination;
pub use scan::{Scanned, scan};
pub use skipped::{SkipReason, Skipped};

#[cfg(test)]
#[cfg(unix)]
mod tests;
