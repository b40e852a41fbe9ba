//! Limits the rate of all outgoing transfers. Receivers take turns, one piece each.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;
use rs2p_base::Time;

#[derive(Debug, Default)]
pub(crate) struct Pacer {
    /// In bytes per second.
    rate: Option<u64>,
    /// When the bytes that were sent are paid for, in nanoseconds.
    paid: u128,
    /// An address of windowed transfers, or a datagram for a legacy peer.
    waiting: VecDeque<(SocketAddr, Option<Bytes>)>,
    /// The address whose turn has come.
    turn: Option<SocketAddr>,
}

impl Pacer {
    pub(crate) fn set_rate(&mut self, rate: u64) {
        self.rate = Some(rate.max(MIN_RATE));
    }

    pub(crate) const fn is_limited(&self) -> bool {
        self.rate.is_some()
    }

    /// Whether this address can be served without slowing all receivers down until they time out.
    pub(crate) fn has_room(&self, to: SocketAddr) -> bool {
        self.rate.is_none_or(|rate| {
            (self.waiting.len() as u64) < rate / MIN_SHARE || self.waiting.contains(&(to, None))
        })
    }

    /// Whether any piece may leave at once.
    pub(crate) fn is_free(&self, now: Time) -> bool {
        self.rate.is_none() || self.waiting.is_empty() && self.free_at() <= now
    }

    /// Whether a piece may leave for this address. Otherwise the address waits for its turn.
    pub(crate) fn admits(&mut self, now: Time, to: SocketAddr) -> bool {
        let admits = self.turn.take() == Some(to) || self.is_free(now);
        if !admits && !self.waiting.contains(&(to, None)) {
            self.waiting.push_back((to, None));
        }
        admits
    }

    /// Queues a datagram of a plain transfer, or drops it as a full link would.
    pub(crate) fn delay(&mut self, to: SocketAddr, datagram: Bytes) {
        if self.waiting.len() < MAX_WAITING {
            self.waiting.push_back((to, Some(datagram)));
        }
    }

    pub(crate) fn charge(&mut self, now: Time, bytes: usize) {
        if let Some(rate) = self.rate {
            let earliest = u128::from(now.as_millis().saturating_sub(BURST_MILLIS)) * 1_000_000;
            self.paid = self.paid.max(earliest)
                + (bytes as u128 + HEADERS) * 1_000_000_000 / u128::from(rate);
        }
    }

    /// Returns whose turn it is.
    pub(crate) fn pop(&mut self, now: Time) -> Option<(SocketAddr, Option<Bytes>)> {
        self.turn = None;
        self.poll_timeout().filter(|at| *at <= now)?;
        let (to, datagram) = self.waiting.pop_front()?;
        match &datagram {
            Some(datagram) => self.charge(now, datagram.len()),
            None => self.turn = Some(to),
        }
        Some((to, datagram))
    }

    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        (!self.waiting.is_empty()).then(|| self.free_at())
    }

    fn free_at(&self) -> Time {
        Time::from_millis((self.paid / 1_000_000) as u64)
    }
}

const MIN_RATE: u64 = 32 << 10;
/// The bytes per second that each receiver gets at least.
const MIN_SHARE: u64 = 2 << 10;
/// Unused time that a sender can make up for, because timers fire late.
const BURST_MILLIS: u64 = 20;
/// The headers of IPv4 and UDP.
const HEADERS: u128 = 28;
const MAX_WAITING: usize = 512;
