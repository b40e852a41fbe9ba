//! Traffic counters and metrics. The documentation of `net` lists them.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use metrics::counter;
use rs2p_base::CloseReason;
use rs2p_machine::Origin;

use super::link_slots::Refused;

/// The traffic on a node's links since it started, as returned by
/// [`Node::traffic`](super::Node::traffic).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TrafficCount {
    /// Frames read, duplicates included.
    pub frames_received: u64,
    /// Bytes of those frames on the wire.
    pub bytes_received: u64,
    /// Frames dropped unread because their message was known.
    pub duplicates: u64,
    /// Valid frames that contained no valid message.
    pub malformed: u64,
    /// Frames written.
    pub frames_sent: u64,
    /// Bytes of those frames on the wire.
    pub bytes_sent: u64,
}

#[derive(Debug, Default)]
pub(super) struct Traffic {
    frames_received: AtomicU64,
    bytes_received: AtomicU64,
    duplicates: AtomicU64,
    malformed: AtomicU64,
    frames_sent: AtomicU64,
    bytes_sent: AtomicU64,
}

impl Traffic {
    /// Frames of one read.
    pub(super) fn received(&self, frames: u64, bytes: u64, duplicates: u64) {
        self.frames_received.fetch_add(frames, Ordering::Relaxed);
        self.bytes_received.fetch_add(bytes, Ordering::Relaxed);
        counter!("rs2p_frames_received_total").increment(frames);
        counter!("rs2p_bytes_received_total").increment(bytes);
        if duplicates > 0 {
            self.duplicates.fetch_add(duplicates, Ordering::Relaxed);
            counter!("rs2p_frames_duplicate_total").increment(duplicates);
        }
    }

    /// A valid frame without a valid message.
    pub(super) fn malformed(&self) {
        self.malformed.fetch_add(1, Ordering::Relaxed);
        counter!("rs2p_frames_malformed_total").increment(1);
    }

    /// Frames of one batch of writes.
    pub(super) fn sent(&self, frames: u64, bytes: u64) {
        self.frames_sent.fetch_add(frames, Ordering::Relaxed);
        self.bytes_sent.fetch_add(bytes, Ordering::Relaxed);
        counter!("rs2p_frames_sent_total").increment(frames);
        counter!("rs2p_bytes_sent_total").increment(bytes);
    }

    pub(super) fn count(&self) -> TrafficCount {
        TrafficCount {
            frames_received: self.frames_received.load(Ordering::Relaxed),
            bytes_received: self.bytes_received.load(Ordering::Relaxed),
            duplicates: self.duplicates.load(Ordering::Relaxed),
            malformed: self.malformed.load(Ordering::Relaxed),
            frames_sent: self.frames_sent.load(Ordering::Relaxed),
            bytes_sent: self.bytes_sent.load(Ordering::Relaxed),
        }
    }
}

pub(super) fn link_opened(origin: Origin) {
    let origin = if origin.is_outgoing() { "dialled" } else { "accepted" };
    counter!("rs2p_links_opened_total", "origin" => origin).increment(1);
}

pub(super) fn link_closed(reason: &CloseReason) {
    counter!("rs2p_links_closed_total", "reason" => reason.label()).increment(1);
}

pub(super) fn link_refused(refused: Refused) {
    let limit = match refused {
        Refused::Total => "total",
        Refused::Source => "address",
    };
    counter!("rs2p_links_refused_total", "limit" => limit).increment(1);
}

pub(super) fn link_rejected(transport: &'static str) {
    counter!("rs2p_links_rejected_total", "transport" => transport).increment(1);
}

pub(super) fn dial_failed(error: &io::Error) {
    counter!("rs2p_dials_failed_total", "kind" => error.kind().to_string()).increment(1);
}

pub(super) fn datagrams_received(count: usize) {
    counter!("rs2p_datagrams_received_total").increment(count as u64);
}

pub(super) fn datagrams_sent(count: usize) {
    counter!("rs2p_datagrams_sent_total").increment(count as u64);
}

pub(super) fn datagrams_dropped(count: usize) {
    counter!("rs2p_datagrams_dropped_total").increment(count as u64);
}
