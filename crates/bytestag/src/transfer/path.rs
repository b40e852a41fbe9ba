//! Tracks the pieces in flight to one address, and detects losses.

use std::collections::VecDeque;
use std::time::Duration;

use rs2p_base::Time;

use crate::codec::frame::Ack;
use crate::transfer::congestion::Congestion;

/// A piece is lost once so many that left after it have arrived.
const OVERTAKEN: u64 = 3;

/// An acknowledgement is asked for with every so many pieces.
const ACK_EVERY: u32 = 16;

/// How long an acknowledgement may take where nothing is known of the path.
const FIRST_TIMEOUT: Duration = Duration::from_millis(500);

/// How long an acknowledgement may take beyond two round trips: other programs may keep the
/// receiver from its work.
const ALLOWANCE: Duration = Duration::from_millis(30);

/// How long an acknowledgement may take at most.
const MAX_TIMEOUT: Duration = Duration::from_secs(2);

/// After so many timeouts in a row the path is taken to carry nothing at the moment.
const OUTAGE: u32 = 3;

/// A piece of a stream: the stream's number and the piece's.
pub(crate) type PieceId = (u64, u16);

#[derive(Debug)]
pub(crate) struct Path {
    congestion: Congestion,
    /// The sequence number of the next piece, of which the lower half is sent.
    next: u64,
    /// What was sent last, up to `next`; nothing where its fate is known.
    sent: VecDeque<Option<Sent>>,
    in_flight: usize,
    /// Pieces sent since an acknowledgement was asked for.
    unasked: u32,
    timeouts: u32,
    /// When the last acknowledgement came, or the first piece after a pause left.
    heard: Time,
    /// When the newest piece left that has arrived.
    newest_at: Time,
    deadline: Time,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    piece: PieceId,
    at: Time,
}

/// What an acknowledgement says of pieces.
#[derive(Debug, Default)]
pub(crate) struct Fates {
    pub(crate) arrived: Vec<PieceId>,
    pub(crate) lost: Vec<PieceId>,
}

impl Path {
    /// Sequence numbers begin anywhere, so that a receiver notices a sender that was restarted.
    pub(crate) fn new(now: Time, start: u32) -> Self {
        let next = u64::from(start) + (1 << 32);
        Self {
            congestion: Congestion::new(now, next),
            next,
            sent: VecDeque::new(),
            in_flight: 0,
            unasked: 0,
            timeouts: 0,
            heard: now,
            newest_at: now,
            deadline: now,
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.in_flight < self.congestion.window()
    }

    /// There was more to send than the window allowed.
    pub(crate) const fn on_full(&mut self) {
        self.congestion.on_full();
    }

    /// A piece leaves: its sequence number, and whether an acknowledgement is to be asked for, as it
    /// is when this is the last one for now.
    pub(crate) fn send(&mut self, now: Time, piece: PieceId, is_last: bool) -> (u32, bool) {
        if self.in_flight == 0 {
            self.wait(now);
        }
        let sequence = self.next as u32;
        self.next += 1;
        self.sent.push_back(Some(Sent { piece, at: now }));
        self.in_flight += 1;
        self.unasked += 1;
        // Of what is sent again, each piece may be the only one that arrives.
        let asks = is_last || self.unasked >= ACK_EVERY || self.timeouts > 0;
        if asks {
            self.unasked = 0;
        }
        (sequence, asks)
    }

    /// Expects a sign of the receiver from now on.
    pub(crate) fn wait(&mut self, now: Time) {
        if self.timeouts == 0 {
            self.heard = now;
        }
        self.deadline = now + self.timeout();
    }

    /// Nothing if the acknowledgement cannot be the receiver's.
    pub(crate) fn on_ack(&mut self, now: Time, ack: &Ack) -> Option<Fates> {
        let behind = (self.next as u32).wrapping_sub(ack.newest());
        if behind == 0 {
            // It names the sequence number that the next piece will get.
            return None;
        }
        let first = self.next - self.sent.len() as u64;
        let newest = self.next.checked_sub(u64::from(behind))?;
        if newest + u64::from(Ack::SPAN) < first {
            return None;
        }
        self.heard = now;
        self.timeouts = 0;
        let mut fates = Fates::default();
        let took = newest.checked_sub(first).and_then(|at| *self.sent.get(at as usize)?);
        // A piece counts as lost only when later ones have arrived that left a little later, since
        // paths change the order of datagrams.
        let reordered = self.congestion.round_trip().unwrap_or_default() / 4;
        // Acknowledgements of reordered pieces name the same newest piece again.
        self.newest_at = took.map_or(self.newest_at, |sent| sent.at);
        let newest_at = self.newest_at;
        let known = usize::try_from((newest + 1).saturating_sub(first)).unwrap_or(usize::MAX);
        for (number, slot) in (first..).zip(self.sent.iter_mut().take(known)) {
            let Some(sent) = *slot else { continue };
            let behind = newest - number;
            let is_late = || behind >= OVERTAKEN && newest_at.since(sent.at) >= reordered;
            if u32::try_from(behind).is_ok_and(|behind| ack.has(behind)) {
                fates.arrived.push(sent.piece);
            } else if behind > u64::from(Ack::SPAN) || is_late() {
                fates.lost.push(sent.piece);
            } else {
                continue;
            }
            *slot = None;
            self.in_flight -= 1;
        }
        while let Some(None) = self.sent.front() {
            self.sent.pop_front();
        }
        if let Some(sent) = took {
            let counts = (fates.arrived.len() as u32, fates.lost.len() as u32);
            let took = now.since(sent.at);
            self.congestion.on_ack(now, counts, took, (newest, self.next));
        }
        self.deadline = now + self.timeout();
        Some(fates)
    }

    /// An acknowledgement is overdue. Returns what to send again: the oldest pieces, whose
    /// acknowledgement tells what became of the others; all of them when that has not helped.
    pub(crate) fn on_timeout(&mut self, now: Time) -> Vec<PieceId> {
        self.timeouts += 1;
        let is_outage = self.timeouts >= OUTAGE;
        if is_outage {
            self.congestion.on_outage();
        }
        let count = if is_outage { usize::MAX } else { 2 };
        let mut lost = Vec::new();
        for slot in self.sent.iter_mut().filter(|slot| slot.is_some()).take(count) {
            lost.extend(slot.take().map(|sent| sent.piece));
        }
        self.in_flight -= lost.len();
        self.deadline = now + self.timeout();
        lost
    }

    /// Forgets what is in flight, and returns it.
    pub(crate) fn restart(&mut self, now: Time) -> Vec<PieceId> {
        self.in_flight = 0;
        self.timeouts = 0;
        self.wait(now);
        self.sent.drain(..).flatten().map(|sent| sent.piece).collect()
    }

    fn timeout(&self) -> Duration {
        let known = self.congestion.round_trip().map(|round_trip| round_trip * 2 + ALLOWANCE);
        let timeout = known.unwrap_or(FIRST_TIMEOUT) * 2_u32.pow(self.timeouts.min(6));
        timeout.min(MAX_TIMEOUT.max(known.unwrap_or_default()))
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.in_flight == 0
    }

    /// When the next acknowledgement is overdue.
    pub(crate) const fn deadline(&self) -> Time {
        self.deadline
    }

    /// When the receiver was last heard of, or expected to be.
    pub(crate) const fn heard(&self) -> Time {
        self.heard
    }
}
