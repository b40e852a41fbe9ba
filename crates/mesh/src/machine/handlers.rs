//! Message handlers that the application registers.

use std::fmt;

#[cfg(feature = "plain")]
use rs2p_base::RequestId;
use rs2p_base::Time;

use super::Mesh;
#[cfg(feature = "plain")]
use crate::event::MeshEvent;
use crate::event::Received;

impl Mesh {
    /// Registers a handler. If `takes` accepts a message, only `act` receives it.
    ///
    /// The node tries handlers in the order of registration, and stops at the first that accepts
    /// the message. If none does, it emits an event. Handlers see all messages except the mesh's
    /// control messages, including those with custom sub-flags, which should lie outside
    /// [`RESERVED`](rs2p_wire::RESERVED). A handler can send messages and register further
    /// handlers. It must not block, because the node waits for it.
    pub fn on_message(
        &mut self,
        takes: impl Fn(&Received) -> bool + Send + 'static,
        act: impl FnMut(&mut Self, Time, Received) + Send + 'static,
    ) {
        self.handlers.push(Handler { takes: Box::new(takes), act: Box::new(act) });
    }

    /// Registers a handler that runs elsewhere: what it takes is reported as [`MeshEvent::Taken`].
    #[cfg(feature = "plain")]
    pub(crate) fn forward_messages(
        &mut self,
        handler: RequestId,
        takes: impl Fn(&Received) -> bool + Send + 'static,
    ) {
        self.on_message(takes, move |mesh, _, message| {
            mesh.cx.emit(MeshEvent::Taken { handler, message });
        });
    }

    /// Gives the message back when no handler takes it.
    pub(super) fn run_handlers(&mut self, now: Time, received: Received) -> Option<Received> {
        let Some(index) = self.handlers.iter().position(|handler| (handler.takes)(&received))
        else {
            return Some(received);
        };
        // The action gets the whole mesh, so the handlers stand aside meanwhile.
        let mut handlers = std::mem::take(&mut self.handlers);
        self.in_handler = true;
        if let Some(handler) = handlers.get_mut(index) {
            (handler.act)(self, now, received);
        }
        self.in_handler = false;
        handlers.append(&mut self.handlers);
        self.handlers = handlers;
        None
    }
}

type Predicate = Box<dyn Fn(&Received) -> bool + Send>;
type Action = Box<dyn FnMut(&mut Mesh, Time, Received) + Send>;

/// What to do with messages of some kind.
pub(super) struct Handler {
    takes: Predicate,
    act: Action,
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}
