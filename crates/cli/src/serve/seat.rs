//! The place of a connection among those that may run commands.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::config::descriptors;
use crate::model::error::{Error, ErrorKind};
use crate::model::names::RECORDS;

/// Clones are the same seat.
#[derive(Clone, Default)]
pub(crate) struct Seat(Arc<Mutex<State>>);

#[derive(Default)]
enum State {
    /// The node's own input, or a watcher, which the node counts apart.
    #[default]
    Unneeded,
    Taken {
        _place: OwnedSemaphorePermit,
    },
    /// Its first command waits for one of these places.
    Wanted(Arc<Semaphore>),
    /// The connection uses the reserve of descriptors.
    Denied,
}

impl Seat {
    pub(crate) fn new(place: OwnedSemaphorePermit) -> Self {
        Self(Arc::new(State::Taken { _place: place }.into()))
    }

    pub(super) fn among(places: Arc<Semaphore>) -> Self {
        Self(Arc::new(State::Wanted(places).into()))
    }

    pub(super) fn denied() -> Self {
        Self(Arc::new(State::Denied.into()))
    }

    /// Waits until the connection may run a command. An operator can always inspect or stop the node.
    pub(super) async fn admit(&self, command: &str, limit: Duration) -> Result<(), Error> {
        let places = match &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            _ if [RECORDS, "status", "health", "members", "stop"].contains(&command) => {
                return Ok(());
            }
            State::Unneeded | State::Taken { .. } => return Ok(()),
            State::Denied => return Err(descriptors::too_many_clients()),
            State::Wanted(places) => places.clone(),
        };
        let Ok(Ok(place)) = timeout(limit, places.acquire_owned()).await else {
            return Err(Error::new(
                ErrorKind::Unresponsive,
                "the node has too many clients: close some, or retry later",
            ));
        };
        self.set(State::Taken { _place: place });
        Ok(())
    }

    pub(super) fn leave(&self) {
        self.set(State::Unneeded);
    }

    fn set(&self, state: State) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = state;
    }
}
