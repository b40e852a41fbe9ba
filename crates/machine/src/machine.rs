//! The interface between a protocol and its driver.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use crate::payload::Payload;
use crate::time::Time;

/// A protocol without clock, socket, thread or global randomness.
///
/// It receives inputs and the current time, and returns outputs, events and its next deadline. The
/// same inputs always give the same outputs, so that one machine runs on real sockets and in the
/// simulator. The operations of its user are ordinary methods.
///
/// The contract between a machine and its driver:
///
/// - Outputs wait in the machine until the driver takes them, so several inputs in a row are allowed.
///   After each `handle_*` call and each operation, the driver calls [`poll_output`](Self::poll_output)
///   until it returns `None`.
/// - `now` never decreases. The driver calls [`handle_timeout`](Self::handle_timeout) when the time
///   returned by [`poll_timeout`](Self::poll_timeout) has come; afterwards, the next deadline is later
///   than `now`.
/// - Each [`Input::Opened`] is followed by exactly one [`Input::Closed`], which is the last input of
///   that link. This includes links that the machine closes: after [`Output::Close`], only `Closed`
///   follows, so that cleaning up has one place.
/// - Each [`Output::Dial`] is answered by one [`Input::Opened`] or [`Input::DialFailed`], unless the
///   machine cancels it.
/// - If a peer violates the protocol, the machine returns [`Output::Close`] with a reason. The driver
///   never has to interpret an error.
pub trait Machine {
    /// What its links carry: `Bytes` for byte streams.
    type Payload: Payload;
    /// What the machine reports to its user.
    type Event: fmt::Debug;

    /// Handles an input.
    fn handle_input(&mut self, now: Time, input: Input<Self::Payload>);

    /// Handles the deadlines that have passed.
    fn handle_timeout(&mut self, now: Time);

    /// Learns by how much `now` is ahead of the host's clock, which happens when that is set back.
    ///
    /// Either of the two can be the right time. A driver may repeat the call. It causes no output.
    fn handle_clock_lead(&mut self, _lead: Duration) {}

    /// Learns how much of `now` comes from steps of the date, and so has not elapsed. A suspend is not a step.
    ///
    /// A driver calls it before it passes a time with a new step, and may repeat the call. It causes no output.
    fn handle_clock_steps(&mut self, _total: Duration) {}

    /// The next action for the driver, or event for the user.
    #[must_use]
    fn poll_output(&mut self) -> Option<Output<Self::Event, Self::Payload>>;

    /// The next deadline, in constant time.
    fn poll_timeout(&self) -> Option<Time>;

    /// Whether a message with this id was handled before. The driver may then drop it without
    /// verifying it.
    fn is_duplicate(&self, _claimed: &<Self::Payload as Payload>::Id) -> bool {
        false
    }

    /// Whether the peer on this link has completed its handshake. Until then, a driver accepts only
    /// small messages from it, and may close the link to make room for other peers. Protocols
    /// without a handshake keep the default.
    fn is_established(&self, _link: LinkId) -> bool {
        true
    }

    /// The request that this event completes, if any.
    fn completes(_event: &Self::Event) -> Option<RequestId> {
        None
    }

    /// The bytes that an event keeps allocated, roughly. A driver limits its queues of events by their sum.
    fn event_size(_event: &Self::Event) -> usize {
        0
    }
}

/// A link, for as long as it lives. The driver numbers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// An attempt to open a link. The machine numbers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DialId(pub u64);

/// An operation whose result comes as an event. The machine numbers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

impl fmt::Display for LinkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "link {}", self.0)
    }
}

/// Which end opened a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// This node, by this [`Output::Dial`].
    Dialled(DialId),
    /// The peer.
    Accepted,
}

impl Origin {
    /// Whether this node opened it.
    #[must_use]
    pub fn is_outgoing(self) -> bool {
        matches!(self, Self::Dialled(_))
    }
}

/// What a driver reports to a machine.
#[derive(Clone, Debug)]
pub enum Input<P: Payload> {
    /// A link to a peer is open, in both directions.
    Opened {
        /// Its number from now on.
        link: LinkId,
        /// Which end opened it.
        origin: Origin,
        /// The address of the peer. That of an accepted link usually cannot be dialled.
        remote: P::Address,
    },
    /// A dial failed.
    DialFailed {
        /// Which.
        dial: DialId,
        /// Why.
        error: DialError<P::Address>,
    },
    /// Data arrived: a whole message, or any part of a byte stream.
    Message {
        /// On which link.
        link: LinkId,
        /// What arrived.
        message: P::Received,
    },
    /// A frame arrived that contains no valid message. The link stays open.
    Malformed {
        /// On which link.
        link: LinkId,
        /// What is wrong with it.
        error: P::Error,
    },
    /// Part of a large frame arrived, or a duplicate that was dropped: the peer is alive. Reported at
    /// most once per second.
    Heard {
        /// On which link.
        link: LinkId,
    },
    /// Data has left the link's send queue. A large frame leaves in parts.
    Flushed {
        /// On which link.
        link: LinkId,
        /// How many bytes, as [`Payload::size`] counts them.
        bytes: usize,
    },
    /// A link is closed.
    Closed {
        /// Which.
        link: LinkId,
        /// Why.
        reason: P::CloseReason,
    },
    /// A datagram arrived.
    Datagram {
        /// From where.
        from: SocketAddr,
        /// Its content.
        data: Bytes,
    },
}

/// What a machine tells its driver to do.
#[derive(Clone, Debug)]
pub enum Output<E, P: Payload> {
    /// Open a link.
    Dial {
        /// The machine's number for the attempt.
        dial: DialId,
        /// Where to.
        to: P::Address,
    },
    /// Cancel a dial. No input follows for it.
    CancelDial {
        /// Which.
        dial: DialId,
    },
    /// Put data into a link's send queue.
    Send {
        /// Which link.
        link: LinkId,
        /// What to send.
        frame: P,
        /// Whether the driver may write it together with other frames. Some legacy peers need each
        /// frame in a write of its own.
        gather: bool,
    },
    /// Close a link as soon as its send queue is empty.
    Close {
        /// Which.
        link: LinkId,
        /// Why.
        reason: P::CloseReason,
    },
    /// Send a datagram. It may get lost.
    Datagram {
        /// Where to.
        to: SocketAddr,
        /// Its content.
        data: Bytes,
    },
    /// Report an event to the user.
    Event(E),
}

impl<E, P: Payload> Output<E, P> {
    /// Sends data on a link, together with other data if there is any.
    ///
    /// ```
    /// use bytes::Bytes;
    /// use rs2p_machine::{LinkId, Output};
    ///
    /// let output: Output<(), Bytes> = Output::send(LinkId(1), "hello");
    /// ```
    pub fn send(link: LinkId, data: impl Into<P>) -> Self {
        Self::Send { link, frame: data.into(), gather: true }
    }

    /// Separates the events of a machine, which are for the layer above it, from output for the
    /// driver.
    ///
    /// # Errors
    /// Returns the output itself if it is for the driver.
    pub fn into_event<F>(self) -> Result<E, Output<F, P>> {
        Err(match self {
            Self::Event(event) => return Ok(event),
            Self::Dial { dial, to } => Output::Dial { dial, to },
            Self::CancelDial { dial } => Output::CancelDial { dial },
            Self::Send { link, frame, gather } => Output::Send { link, frame, gather },
            Self::Close { link, reason } => Output::Close { link, reason },
            Self::Datagram { to, data } => Output::Datagram { to, data },
        })
    }
}

/// Why a dial failed.
#[derive(Clone, Debug, Error)]
#[error("cannot reach {to}: {text}")]
pub struct DialError<A> {
    /// Where to.
    pub to: A,
    /// The kind of failure; [`io::ErrorKind::TimedOut`] if the driver stopped waiting.
    pub kind: io::ErrorKind,
    /// The failure in words.
    pub text: Arc<str>,
}

impl<A> DialError<A> {
    /// The failure of one attempt.
    #[must_use]
    pub fn new(to: A, error: &io::Error) -> Self {
        Self { to, kind: error.kind(), text: error.to_string().into() }
    }
}
