//! Decides when a node asks for a broadcast that peers have offered.
//!
//! An id can overtake its payload, so the node waits for as long as offered broadcasts keep arriving. Then it asks
//! one peer, and after another such wait all the others. However many peers withhold a broadcast, it is two
//! waits late.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rs2p_base::{LinkId, Time, VecMap};

use super::recent::{Kept, Recent};
use super::seen::{Prefix, SeenCache};
use super::word::{Offered, Word};
use crate::context::Cx;

/// The longest wait, although other broadcasts arrive.
const LONGEST: Duration = Duration::from_secs(3);
/// A node that lacks this weight does not wait: the peer will not keep much more.
const MAX_BEHIND: usize = Recent::MAX_WEIGHT * 3 / 8;
/// The limit of pending offers, divided equally among the peers. The node asks a peer at once if it exceeds its share.
const MAX_OFFERS: usize = 262_144;
/// The most requests that are remembered. Others can go to several peers.
const MAX_ASKED: usize = 65_536;

#[derive(Debug, Default)]
pub(super) struct Fetching {
    sources: VecMap<LinkId, Source>,
    /// When each broadcast was first asked for.
    asked: BTreeMap<Prefix, Time>,
}

/// What one peer has offered, and was not asked for.
#[derive(Debug, Default)]
struct Source {
    offers: VecDeque<Offer>,
    weight: usize,
    /// When the oldest of them last turned out to have arrived.
    progress: Time,
    /// Until when the peer is asked without a wait, because it is far ahead.
    urgent_until: Time,
}

#[derive(Debug)]
struct Offer {
    id: Prefix,
    place: u64,
    weight: usize,
    at: Time,
}

impl Fetching {
    pub(super) fn is_busy(&self) -> bool {
        !self.sources.is_empty() || !self.asked.is_empty()
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        self.sources.remove(&link);
    }

    pub(super) fn on_offered(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        link: LinkId,
        Offered { base, weight, ids }: Offered,
    ) {
        let weight = (weight.min(Recent::MAX_WEIGHT) / ids.len()).max(Kept::OVERHEAD);
        let mut source = self.sources.remove(&link).unwrap_or_default();
        source.drop_arrived(seen, now);
        for (offset, id) in ids.into_iter().filter(|(_, id)| !seen.contains_prefix(*id)) {
            let place = base.saturating_add(offset.into());
            source.offers.push_back(Offer { id, place, weight, at: now });
            source.weight += weight;
        }
        if source.weight > MAX_BEHIND || source.offers.len() > MAX_OFFERS / cx.links.len().max(1) {
            source.urgent_until = now + Duration::from_secs(1);
        }
        if now < source.urgent_until {
            source.ask(cx, seen, now, link, &mut self.asked, Duration::ZERO);
        }
        if source.is_needed(now) {
            self.sources.insert(link, source);
        }
    }

    /// Asks for what has not arrived, although a sound tree would have brought it within `wait`.
    pub(super) fn on_tick(&mut self, cx: &mut Cx, seen: &SeenCache, now: Time, wait: Duration) {
        self.sources.retain(|link, source| {
            source.drop_arrived(seen, now);
            let wait = if now.since(source.progress) < wait { LONGEST } else { wait };
            source.ask(cx, seen, now, *link, &mut self.asked, wait);
            source.is_needed(now)
        });
        self.asked.retain(|id, at| now.since(*at) < 4 * LONGEST && !seen.contains_prefix(*id));
    }
}

impl Source {
    fn is_needed(&self, now: Time) -> bool {
        !self.offers.is_empty() || now < self.urgent_until
    }

    fn drop_arrived(&mut self, seen: &SeenCache, now: Time) {
        while let Some(offer) = self.offers.pop_front_if(|it| seen.contains_prefix(it.id)) {
            self.weight -= offer.weight;
            self.progress = now;
        }
    }

    /// Asks for the broadcasts that have been awaited for so long since their offer, or their first request.
    fn ask(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        link: LinkId,
        asked: &mut BTreeMap<Prefix, Time>,
        wait: Duration,
    ) {
        let mut places = Vec::new();
        self.offers.retain(|offer| {
            if !seen.contains_prefix(offer.id) {
                // A large payload takes longer than its id: a second for each megabyte.
                let transfer = Duration::from_micros(offer.weight as u64);
                let waited = now.since(*asked.get(&offer.id).unwrap_or(&offer.at));
                if !wait.is_zero() && waited < LONGEST.min(wait + transfer) {
                    return true;
                }
                if asked.len() < MAX_ASKED {
                    asked.entry(offer.id).or_insert(now);
                }
                places.push(offer.place);
            }
            self.weight -= offer.weight;
            false
        });
        places.chunks(Word::MAX_ITEMS).for_each(|it| Word::Ask(it.into()).send(cx, now, link));
    }
}
