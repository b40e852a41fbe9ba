//! Safe names, walks and destinations on the disk, for `rs2p-files` and `rs2p-bytestag`.
//! This crate is not a public API.
//!
//! Each of the two marks incomplete fetches with a suffix of its own, which the functions here take as
//! the argument `incomplete`. A walk skips both kinds.

mod dir;
mod file;
mod name;
mod places;
mod real_path;
mod secret;
mod space;
mod status;
mod unique;
mod walk;

pub use dir::{Access, Dir};
pub use file::{next_data, open_file, open_unfollowed, read_at, write_at};
pub use name::{is_harmless, is_valid_on_windows, safe_name, safe_path};
pub use places::{
    PlaceError, candidates, create_directories, create_parent, first_free, folds_case, open_locked,
    rename_new, with_suffix,
};
pub use real_path::real_path;
pub use secret::Secret;
pub use space::Space;
pub use status::{Kind, Status, UnixTime, unix_time};
pub use unique::{Folding, Taken, safe_paths};
pub use walk::{BYTESTAG_INCOMPLETE, Found, INCOMPLETE, Order, Skip, Visitor, Walk};
