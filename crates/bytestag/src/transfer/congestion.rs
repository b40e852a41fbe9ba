//! Congestion control: the number of pieces in flight to one address.
//!
//! Loss-based control, as in classic TCP, would slow a radio link with 2 % loss by a factor of a
//! hundred. This controller uses the round-trip time instead, like FAST TCP and Vegas. Pieces
//! beyond the path's capacity queue at its slowest link, which increases the round-trip time. Once
//! per round trip, the window is set to the amount delivered, minus the part that was queued, plus
//! a queue of about 50 ms. Only heavy loss matters: it shows that this queue overflows a buffer.

use std::time::Duration;

use rs2p_base::Time;

/// Pieces in flight at first.
const INITIAL: f64 = 32.0;

/// Pieces in flight at least.
const MIN: f64 = 8.0;

/// Pieces in flight at most: 19 MB.
const MAX: f64 = 16_384.0;

/// Pieces that may wait in a queue, unless the path holds many more: what the receive buffer of a
/// socket holds by default.
const QUEUE: f64 = 128.0;

/// How long pieces may wait in a queue.
const QUEUE_TIME: Duration = Duration::from_millis(50);

/// The share of pieces lost in a round trip from which on the queue is taken to be too long.
const MANY_LOST: f64 = 0.1;

/// How long the shortest round trip is remembered: the path may change.
const PERIOD: Duration = Duration::from_secs(60);

/// Times are whole milliseconds, so a shorter one says nothing.
const TICK: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(crate) struct Congestion {
    window: f64,
    queue: f64,
    smoothed: Option<Duration>,
    /// The shortest round trip of this period and of the last one.
    shortest: [Duration; 2],
    period: Time,
    round: Round,
}

/// What happened to the pieces of one round trip.
#[derive(Debug)]
struct Round {
    /// It ends once this piece has arrived.
    last: u64,
    arrived: u32,
    lost: u32,
    shortest: Duration,
    /// Whether the window was what limited the sender.
    was_full: bool,
}

impl Round {
    const fn until(last: u64) -> Self {
        Self { last, arrived: 0, lost: 0, shortest: Duration::MAX, was_full: false }
    }
}

impl Congestion {
    /// For an address to which the next piece has this number.
    pub(crate) const fn new(now: Time, next: u64) -> Self {
        Self {
            window: INITIAL,
            queue: INITIAL,
            smoothed: None,
            shortest: [Duration::MAX; 2],
            period: now,
            round: Round::until(next + INITIAL as u64 - 1),
        }
    }

    /// How many pieces may be in flight.
    pub(crate) const fn window(&self) -> usize {
        self.window as usize
    }

    /// How long a round trip takes.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.smoothed
    }

    /// The sender had more to send than the window allowed.
    pub(crate) const fn on_full(&mut self) {
        self.round.was_full = true;
    }

    /// An acknowledgement came: how many pieces have arrived and how many were lost, how long the
    /// newest one took, which it was, and which number the next one will have.
    pub(crate) fn on_ack(
        &mut self,
        now: Time,
        (arrived, lost): (u32, u32),
        took: Duration,
        (newest, next): (u64, u64),
    ) {
        self.smoothed = Some(match self.smoothed {
            Some(smoothed) => smoothed.mul_f64(0.875) + took.mul_f64(0.125),
            None => took,
        });
        if now.since(self.period) >= PERIOD {
            self.period = now;
            self.shortest = [Duration::MAX, self.shortest[0]];
        }
        self.shortest[0] = self.shortest[0].min(took);
        let round = &mut self.round;
        round.arrived += arrived;
        round.lost += lost;
        round.shortest = round.shortest.min(took);
        if newest >= round.last {
            let round = std::mem::replace(round, Round::until(next));
            self.on_round(&round);
        }
    }

    fn on_round(&mut self, round: &Round) {
        let (arrived, lost) = (f64::from(round.arrived), f64::from(round.lost));
        let took = round.shortest.max(TICK).as_secs_f64();
        let shortest = self.shortest[0].min(self.shortest[1]).max(TICK).as_secs_f64();
        let most = (arrived * QUEUE_TIME.as_secs_f64() / took).min(QUEUE.max(self.window / 4.0));
        if lost > (arrived + lost) * MANY_LOST {
            self.queue /= 2.0;
        } else {
            self.queue *= 1.5;
        }
        self.queue = self.queue.min(most).max(MIN);
        let window = arrived * shortest / took + self.queue;
        // A sender that had nothing more to send learns nothing of what the path can carry.
        if round.was_full || window > self.window {
            self.window = window.clamp(MIN, MAX);
        }
    }

    /// Nothing has arrived for several round trips.
    pub(crate) const fn on_outage(&mut self) {
        self.window = MIN;
        self.queue = MIN;
    }
}
