//! Former names, which keep the programs of earlier releases compiling.

use std::sync::Arc;

use crate::{Follower, StoreError};

#[doc(hidden)]
impl Follower {
    /// Waits until the file cannot be written.
    #[deprecated(note = "use `problems`")]
    pub async fn failed(&self) -> Arc<StoreError> {
        let problem =
            self.problems().wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        match problem {
            Some(problem) => problem,
            None => std::future::pending().await,
        }
    }
}
