//! Maps beside rs2p 0.1.3 and earlier, and in the stores that they have left.
//!
//! Beside this node, those releases compare and sign *whole maps*, which have a single stamp. It keeps its entries all
//! the same. It shows such peers a [mirror] of its table, and turns what it [receives](received) from them into entries.

mod mirror;
mod received;

pub(crate) use self::mirror::{send_changed_maps, update_mirror};
pub(crate) use self::received::{Older, needs_translation};
use crate::context::Cx;
use crate::record::Base;
use crate::stamp::marks::{BASES, NO_BASE};
use crate::stamp::{Lease, Stamp};
use crate::store::Store;

/// How a whole map names the record that its first delta has changed. A new lease does not change that. Deltas of older
/// releases remove nothing, so they unite two maps with the same name.
fn name_of(base: Option<&Base>) -> u32 {
    let Some(base) = base else { return NO_BASE };
    let inherited = if base.record.live().is_some() { base.record.stamp.base() } else { None };
    inherited.unwrap_or(((base.content() >> 32) as u32 % BASES).max(NO_BASE + 1))
}

/// A stamp as this node can sign it. The true owner may go on writing, so its lease does not pass to this node.
fn in_own_name(cx: &mut Cx<'_>, store: &mut Store, stamp: &Stamp) -> Stamp {
    let owner = store.me(cx);
    let lease = match stamp.to_lease() {
        Lease::Seconds(_) if owner != stamp.owner => Lease::Released,
        lease => lease,
    };
    Stamp { owner, ..stamp.clone() }.with_lease(lease)
}
