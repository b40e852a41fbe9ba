//! The times in which this node has not served its range. No holder could renew a registration then, so each gets a
//! whole time to live afterwards.
//!
//! An outage is a long gap between two confirmations of the lease. That one rule covers a lost majority, a paused
//! process and a suspended machine. A new owner does not know how long its range was out of service, so it assumes
//! the worst.
//!
//! Members that restart in turn would thus keep the key of a dead holder for ever. So an owner notes in the record for
//! how long it has spared a registration while it served. Once these notes exceed the time to live, the holder has had
//! its time, and no outage gives it more.

use std::mem;
use std::time::Duration;

use rs2p_base::Time;

use crate::context::{Cx, Timer};
use crate::replica::Replica;
use crate::space::{Lease, Registration};

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// The lease as a majority has last confirmed it, and when.
    confirmed: Option<(Lease, Time)>,
    /// In the order of their ends. Each is shorter than those before it, because it would otherwise cover them.
    past: Vec<Outage>,
    /// Whether a majority has confirmed the lease since the last tick.
    has_served: bool,
    /// The ticks in service since the last outage.
    served: u64,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    length: Duration,
    end: Time,
}

impl Outages {
    /// Whether a registration has to stay, whatever its expiry is.
    pub(crate) fn spare(&self, now: Time, registration: Registration) -> bool {
        let ttl = registration.holder.ttl;
        // The first tick after an outage can come at once, so equal times are not enough.
        if Duration::from_secs(registration.spared) > ttl {
            return false;
        }
        // A holder renews four times in that time, so a shorter gap leaves it room. Otherwise a busy ring would keep
        // the keys of dead holders for ever.
        let shortest = (ttl / 4).max(SHORTEST);
        let is_ongoing = self.confirmed.is_none_or(|(_, at)| now.since(at) >= shortest);
        let is_recent = |outage: &Outage| outage.length >= shortest && now.since(outage.end) < ttl;
        is_ongoing || self.past.iter().any(is_recent)
    }

    /// Notes a new confirmation of the lease.
    pub(crate) fn follow(&mut self, now: Time, lease: Lease) {
        let length = match self.confirmed {
            Some((last, _)) if last == lease => return,
            Some((last, at)) if !lease.range.exceeds(last.range) => now.since(at),
            _ => Duration::MAX,
        };
        self.confirmed = Some((lease, now));
        self.has_served = true;
        if length >= SHORTEST {
            self.served = 0;
            self.past.retain(|outage| outage.length > length);
            self.past.push(Outage { length, end: now });
        }
    }

    pub(crate) fn flush(&mut self, cx: &mut Cx<'_>, replica: &Replica) {
        let Some(lease) = replica.lease() else { return };
        self.follow(cx.now, lease);
        if replica.store().has_registrations() {
            cx.wake(Timer::Outages, TICK);
        }
    }

    /// Asks for a confirmation, because an idle owner could not tell an outage from silence.
    ///
    /// Returns the seconds in service since the last note, if the next one is due. Each note costs a write for each
    /// spared registration, so they follow an outage after 1, 2, 4 … seconds.
    pub(crate) fn on_tick(&mut self, cx: &Cx<'_>, replica: &mut Replica) -> Option<u64> {
        replica.permit(cx, cx.id)?.renew();
        // This node may have been paused since the confirmation.
        let is_recent = self.confirmed.is_some_and(|(_, at)| cx.now.since(at) < SHORTEST);
        if !mem::take(&mut self.has_served) || !is_recent {
            return None;
        }
        self.served += 1;
        self.served.is_power_of_two().then(|| self.served.div_ceil(2))
    }
}

const TICK: Duration = Duration::from_secs(1);
/// Shorter gaps are the usual ones between two ticks.
const SHORTEST: Duration = Duration::from_secs(2);
