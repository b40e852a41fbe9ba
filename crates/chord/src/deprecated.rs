//! Former names, which keep the programs of earlier releases compiling.

use crate::space::{Range, Slot};
use crate::status::Membership;

/// The former name of [`Slot`].
#[deprecated(note = "renamed to `Slot`")]
#[doc(hidden)]
pub type Spot = Slot;

/// The former name of [`Range`].
#[deprecated(note = "renamed to `Range`")]
#[doc(hidden)]
pub type Stretch = Range;

#[doc(hidden)]
impl Membership {
    #[deprecated(note = "renamed to `Syncing`")]
    #[expect(non_upper_case_globals, reason = "it was a variant")]
    pub const Settling: Self = Self::Syncing;
}

#[cfg(feature = "plain")]
#[doc(hidden)]
impl crate::net::ChordBuilder {
    #[deprecated(note = "no effect: keys are announced while legacy peers are present")]
    #[must_use]
    pub fn announces(self, _announces: bool) -> Self {
        self
    }
}

#[cfg(feature = "net")]
#[doc(hidden)]
impl crate::net::ChordSocket {
    #[deprecated(note = "use `store_problems`")]
    pub async fn store_failed(&self) -> std::sync::Arc<rs2p_store::StoreError> {
        let problem =
            self.store_problems().wait_for(Option::is_some).await.map(|problem| problem.clone());
        match problem.ok().flatten() {
            Some(problem) => problem,
            None => std::future::pending().await,
        }
    }
}
