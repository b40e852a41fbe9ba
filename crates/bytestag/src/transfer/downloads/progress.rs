//! The progress of incoming transfers, for the application.

use super::{Body, Downloads, Purpose};
use crate::status::Download;

impl Downloads {
    /// The open transfers, oldest first.
    pub(crate) fn progress(&self) -> impl Iterator<Item = Download> {
        self.open.values().map(|open| {
            let (id, request, announced) = match open.purpose {
                Purpose::Get(request, id) => (id, Some(request), None),
                Purpose::Store(id, record) => (id, None, Some(record.size)),
            };
            let (received, size) = match &open.body {
                Body::Empty => (0, announced),
                Body::Chunks { data, .. } => (data.len(), announced),
                Body::Stream(receiver) => (receiver.received(), Some(receiver.size() as u64)),
            };
            Download { id, from: open.name.1, request, received: received as u64, size }
        })
    }
}
