//! The events and results that a node emits.

mod results;

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use rs2p_base::{Endpoint, RequestId};

pub use self::results::{
    FoundRecords, Holder, Located, Placement, RecordCopies, Response, StoreOutcome,
};
use crate::codec::packet::{Contact, Entry};
use crate::codec::value::ValueId;
use crate::error::{AskError, GetError, PutError, ReachError, SignedError};

/// An event that a node emits.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum DhtEvent {
    /// No other node responds, or none has responded yet. The node emits this once, and retries at
    /// least every 20 s until it has [joined](Self::Joined).
    Isolated {
        /// The number of addresses in the last attempt.
        tried: usize,
    },
    /// The state machine needs the addresses of named seeds. The driver resolves the names and
    /// calls [`Dht::resolved`](crate::Dht::resolved).
    Resolve {
        /// The seeds to resolve.
        names: Vec<Endpoint>,
    },
    /// Another node uses this node's id, because a store was copied or a machine was cloned.
    ///
    /// Both nodes emit this once and keep working, but each peer only finds the one that it saw
    /// first. Give one of them a new id.
    SameId {
        /// The address of the other node.
        address: SocketAddr,
    },
    /// Contacts see this node's datagrams come from a new address. They learn the new address from
    /// those datagrams.
    AddressChanged {
        /// The previous address.
        before: IpAddr,
        /// The new address.
        address: IpAddr,
    },
    /// A join has finished, including the lookup of the node's own id.
    Joined {
        /// The id of the request, or `None` if the node joined automatically: at startup, or after
        /// it was [isolated](Self::Isolated).
        request: Option<RequestId>,
        /// The number of contacts in the routing table, or the error.
        result: Result<usize, ReachError>,
    },
    /// A lookup has finished.
    Found {
        /// The id of the request.
        request: RequestId,
        /// The result of the lookup.
        found: Found,
    },
    /// A fetch of a value has finished.
    Got {
        /// The id of the request.
        request: RequestId,
        /// The value, or the error.
        result: Result<Got, GetError>,
    },
    /// An attempt to publish one of this node's values has finished.
    Published {
        /// The id of the request, or `None` for an automatic publication.
        request: Option<RequestId>,
        /// The id of the value.
        id: ValueId,
        /// The number of copies, or the error.
        result: Result<Copies, PutError>,
    },
    /// This node stored another node's value.
    Stored {
        /// The id of the value.
        id: ValueId,
        /// The size of the value in bytes.
        size: u64,
    },
    /// This node removed another node's value. It was not republished in time, or was evicted for
    /// another publisher's value under the same key.
    Expired {
        /// The id of the value.
        id: ValueId,
    },
    /// The bytes of a value cannot be read. The node does not serve it until they are readable.
    Failing {
        /// The id of the value.
        id: ValueId,
        /// The error message.
        reason: String,
    },
    /// A ping, or a request to one node for its contacts or values, has finished.
    #[non_exhaustive]
    Answered {
        /// The id of the request.
        request: RequestId,
        /// The response, or the error.
        result: Result<Response, AskError>,
    },
    /// A download from one node has finished.
    #[non_exhaustive]
    Read {
        /// The id of the request.
        request: RequestId,
        /// The bytes from the offset on, or the error.
        result: Result<Bytes, AskError>,
    },
    /// An attempt to store a value on one chosen node has finished.
    #[non_exhaustive]
    Offered {
        /// The id of the request.
        request: RequestId,
        /// `true` if the node has stored the value, `false` if it already had it, or the error.
        result: Result<bool, AskError>,
    },
    /// A lookup for the holders of a value has finished.
    #[non_exhaustive]
    Located {
        /// The id of the request.
        request: RequestId,
        /// The holders, or the error.
        result: Result<Located, GetError>,
    },
    /// A call of [`Dht::republish`](crate::Dht::republish) has finished.
    #[non_exhaustive]
    Republished {
        /// The id of the request.
        request: RequestId,
        /// The outcome at each node, or the error.
        result: Result<Placement, PutError>,
    },
    /// This node begins to store a value on another node: see
    /// [`Dht::report_stores`](crate::Dht::report_stores). One [`StoreEnded`](Self::StoreEnded)
    /// follows, and does so at once if the lookup has already settled the outcome.
    #[non_exhaustive]
    StoreStarted {
        /// The id of the user's request, or `None` if the node publishes, replicates or caches the
        /// value automatically.
        request: Option<RequestId>,
        /// The id of the value.
        id: ValueId,
        /// The node that is to store it.
        node: Contact,
    },
    /// A store on another node has finished.
    #[non_exhaustive]
    StoreEnded {
        /// As in [`StoreStarted`](Self::StoreStarted).
        request: Option<RequestId>,
        /// The id of the value.
        id: ValueId,
        /// The node that was to store it.
        node: Contact,
        /// The outcome.
        outcome: StoreOutcome,
    },
    /// A call of [`Dht::set_record`](crate::Dht::set_record) or
    /// [`Dht::remove_record`](crate::Dht::remove_record) has finished.
    #[non_exhaustive]
    RecordSet {
        /// The id of the request.
        request: RequestId,
        /// The confirmed copies, or the error.
        result: Result<RecordCopies, SignedError>,
    },
    /// A call of [`Dht::records`](crate::Dht::records) has finished.
    #[non_exhaustive]
    RecordsFound {
        /// The id of the request.
        request: RequestId,
        /// The records, or the error.
        result: Result<FoundRecords, SignedError>,
    },
}

/// The result of a lookup.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Found {
    /// The closest nodes that responded, closest first: at most `k`, 20 by default.
    pub nodes: Vec<Contact>,
    /// The distinct entries that nodes reported under the key, each with the number of nodes that
    /// reported it.
    pub values: Vec<(Entry, usize)>,
    /// The number of hops to the closest node: see [`rs2p_kad::Lookup::hops`].
    pub hops: u32,
    /// The number of nodes queried.
    pub asked: usize,
}

/// A fetched value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Got {
    /// The id of the value.
    pub id: ValueId,
    /// The bytes of the value. Their SHA-1 hash equals the index.
    pub value: Bytes,
    /// The node that sent the last piece, or `None` if the value was stored locally.
    pub from: Option<Contact>,
}

/// The outcome of publishing a value, in numbers of nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copies {
    /// Nodes that newly stored the value.
    pub stored: usize,
    /// Nodes that already had the value.
    pub had: usize,
    /// Nodes that rejected the value.
    pub refused: usize,
    /// Nodes that timed out or lost the value in transfer.
    pub silent: usize,
}
