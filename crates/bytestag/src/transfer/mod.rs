//! Transfers of values to and from peers: windowed between rs2p nodes, and one piece at a time
//! with legacy peers.
//!
//! - **Losses.** A piece is lost if three later ones have arrived that left a quarter of a round
//!   trip after it. Without an acknowledgement for two round trips and 30 ms, the sender repeats
//!   its two oldest pieces.
//! - **Limits.** Datagrams that the node has requested do not count towards `DhtConfig::rate`. Only
//!   new bytes count as progress. If less than 16 KiB arrive within a second, the node requests the
//!   value from another holder as well, from up to four at a time. Then it replaces the slow ones.
//!   A sender that delivers less than 1 KiB a second is dropped after `DhtConfig::idle`.

mod congestion;
pub(crate) mod downloads;
pub(crate) mod load;
mod pacer;
mod path;
mod places;
mod receiver;
mod streams;
pub(crate) mod uploads;

use std::net::SocketAddr;

use bytes::Bytes;
use rand::Rng;
use rs2p_base::{RequestId, Time};
use rs2p_kad::Key;

use self::downloads::{Downloads, Ended};
use self::streams::{Content, Streams};
use self::uploads::{Job, Outcome, Uploads};
use crate::codec::frame::{Ack, Refusal};
use crate::codec::packet::TransferId;
use crate::codec::value::ValueId;
use crate::config::DhtConfig;

/// All transfers of a node. They know neither the routing table nor the store: they queue the
/// datagrams to send, the values to read, and their results.
#[derive(Debug)]
pub(crate) struct Transfers {
    /// The receiving side of both kinds of transfer.
    pub(crate) downloads: Downloads,
    /// The two sending sides. They share one space of names.
    uploads: Uploads,
    streams: Streams,
}

/// What has happened to a transfer.
#[derive(Debug)]
pub(crate) enum TransferEvent {
    /// A value that an operation [sends](Transfers::send) has arrived, or will not.
    Sent(Job, Outcome),
    /// An incoming transfer has ended, whole or not.
    Received(Ended),
    /// A value that an operation has requested arrives slowly.
    Slow(RequestId, TransferId),
}

/// A requested value that has to be read, for [`Transfers::provide`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unread {
    Stream(streams::Unread),
    Upload(uploads::Unread),
}

impl Unread {
    pub(crate) const fn id(&self) -> ValueId {
        match self {
            Self::Stream(unread) => unread.id,
            Self::Upload(unread) => unread.id,
        }
    }

    /// The receiver, unless it has proved its address.
    pub(crate) const fn unproven(&self) -> Option<SocketAddr> {
        match self {
            Self::Stream(_) => None,
            Self::Upload(unread) => unread.unproven,
        }
    }
}

impl Transfers {
    pub(crate) fn new(config: &DhtConfig) -> Self {
        Self {
            downloads: Downloads::new(config.incoming),
            uploads: Uploads::new(config),
            streams: Streams::default(),
        }
    }

    /// Whether a transfer of this name must not begin: it has ended, or goes to a legacy peer.
    pub(crate) fn is_used(&self, to: SocketAddr, transfer: &TransferId) -> bool {
        self.uploads.knows(to, transfer)
    }

    /// Sends a value that a peer has agreed to store.
    pub(crate) fn send(
        &mut self,
        now: Time,
        config: &DhtConfig,
        (to, transfer): (SocketAddr, TransferId),
        is_extended: bool,
        data: Bytes,
        job: Job,
    ) {
        match transfer.parse::<Key>() {
            Ok(transfer) if is_extended && config.extended => {
                self.streams.send(now, (to, transfer), Content::Bytes(data), Some(job));
            }
            _ => self.uploads.send(now + config.legacy_delay, to, transfer, data, job),
        }
    }

    /// Sends a value that a legacy peer has requested, if there is a place for it: at most
    /// `allowance` bytes until the peer confirms a piece.
    pub(crate) fn serve_chunks(
        &mut self,
        now: Time,
        config: &DhtConfig,
        name: (SocketAddr, TransferId),
        value: (ValueId, u64),
        allowance: usize,
    ) {
        if self.uploads.has_room(name.0) {
            // A legacy peer may not be ready for what it has asked for.
            self.uploads.answer(now + config.legacy_delay, name, value, allowance);
        }
    }

    /// Sends a value that an rs2p node has requested, from an offset on; `None` if it is not here.
    /// A repeated request changes nothing.
    pub(crate) fn serve_stream(
        &mut self,
        now: Time,
        (to, transfer): (SocketAddr, Key),
        value: Option<(ValueId, u64)>,
    ) -> Result<(), Refusal> {
        if self.streams.knows(to, transfer) {
            self.streams.on_repeated(to, transfer);
            return Ok(());
        }
        let (id, offset) = value.ok_or(Refusal::Absent)?;
        if !self.streams.has_room(to) || !self.streams.pacer.has_room(to) {
            return Err(Refusal::Busy);
        }
        self.streams.send(now, (to, transfer), Content::Value(id, offset), None);
        Ok(())
    }

    /// Returns whether a reply confirms a piece that was sent to a legacy peer.
    pub(crate) fn on_confirmed(
        &mut self,
        now: Time,
        rng: &mut impl Rng,
        config: &DhtConfig,
        reply: (SocketAddr, &Key),
    ) -> bool {
        self.uploads.on_confirmed(now, rng, config, reply)
    }

    pub(crate) fn on_ack(&mut self, now: Time, from: SocketAddr, ack: &Ack) {
        self.streams.on_ack(now, from, ack);
    }

    pub(crate) fn on_end(&mut self, now: Time, from: SocketAddr, transfer: Key, is_accepted: bool) {
        self.streams.on_end(now, from, transfer, is_accepted);
    }

    /// Whether a transfer to a legacy peer has found no place since the last call.
    pub(crate) fn take_refused_upload(&mut self) -> bool {
        self.uploads.take_refused()
    }

    pub(crate) fn handle_timeout(&mut self, now: Time, rng: &mut impl Rng, config: &DhtConfig) {
        self.uploads.handle_timeout(now, rng, config);
        self.streams.handle_timeout(now, config.idle);
        self.downloads.handle_timeout(now);
    }

    /// Begins the waits anew, after a pause of the node or a jump of its clock.
    pub(crate) fn wait_again(&mut self, now: Time) {
        self.streams.wait_again(now);
        self.downloads.wait_again(now);
    }

    pub(crate) fn poll_unread(&mut self) -> Option<Unread> {
        let stream = self.streams.poll_unread().map(Unread::Stream);
        stream.or_else(|| self.uploads.poll_unread().map(Unread::Upload))
    }

    /// A value was read, or cannot be sent.
    pub(crate) fn provide(
        &mut self,
        now: Time,
        rng: &mut impl Rng,
        config: &DhtConfig,
        unread: Unread,
        value: Result<Bytes, Refusal>,
    ) {
        match unread {
            Unread::Stream(unread) => self.streams.provide(now, &unread, value),
            Unread::Upload(unread) => self.uploads.provide(now, rng, config, (unread, value.ok())),
        }
    }

    pub(crate) fn set_rate(&mut self, bytes_per_second: u64) {
        self.streams.pacer.set_rate(bytes_per_second);
    }

    pub(crate) const fn is_paced(&self) -> bool {
        self.streams.pacer.is_limited()
    }

    /// Applies the limit of the rate, before datagrams are polled.
    pub(crate) fn pace(&mut self, now: Time) {
        while self.is_paced()
            && let Some((to, datagram)) = self.uploads.poll_datagram()
        {
            self.streams.pacer.delay(to, datagram);
        }
        self.streams.release(now);
    }

    pub(crate) fn poll_datagram(&mut self) -> Option<(SocketAddr, Bytes)> {
        let sent = self.streams.poll_datagram().or_else(|| self.uploads.poll_datagram());
        sent.or_else(|| self.downloads.poll_datagram())
    }

    pub(crate) fn poll_event(&mut self, now: Time) -> Option<TransferEvent> {
        while let Some(ended) = self.streams.poll_ended() {
            if ended.has_begun {
                self.uploads.remember(now, (ended.to, ended.transfer.to_base64()));
            }
            if let Some(job) = ended.job {
                return Some(TransferEvent::Sent(job, ended.outcome));
            }
        }
        if let Some((job, outcome)) = self.uploads.poll_ended() {
            return Some(TransferEvent::Sent(job, outcome));
        }
        if let Some(ended) = self.downloads.poll_ended() {
            return Some(TransferEvent::Received(ended));
        }
        let (request, transfer) = self.downloads.poll_slow()?;
        Some(TransferEvent::Slow(request, transfer))
    }

    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        let sending = [
            self.uploads.poll_timeout(),
            self.streams.poll_timeout(),
            self.streams.pacer.poll_timeout(),
        ];
        sending.into_iter().flatten().chain(self.downloads.poll_timeout()).min()
    }

    /// The number of values being sent.
    pub(crate) fn sending(&self) -> usize {
        self.uploads.len() + self.streams.len()
    }
}
