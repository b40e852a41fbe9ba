//! The holder's side: what a node holds, and its answers.

mod offers;
mod read;
mod shelf;
mod uploads;

pub(crate) use self::offers::Offers;
pub(crate) use self::read::{Read, ReadDone};
pub(crate) use self::shelf::{Item, Shelf};
pub(crate) use self::uploads::Uploads;
