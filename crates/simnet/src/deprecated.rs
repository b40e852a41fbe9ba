//! Former names, which keep the programs of earlier releases compiling.

use crate::{Machine, NodeInit, Sim};

/// The former name of [`NodeInit`].
#[deprecated(note = "renamed to `NodeInit`")]
#[doc(hidden)]
pub type NewNode<M> = NodeInit<M>;

#[doc(hidden)]
impl<M: Machine> Sim<M> {
    #[deprecated(note = "use `elapsed`")]
    #[must_use]
    pub fn elapsed_micros(&self) -> u64 {
        u64::try_from(self.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}
