//! Answers compact calls. Work beyond that of a usual request counts towards the sender's rate.

use rs2p_base::{NodeId, Time};
use rs2p_kad::Key;

use super::sharers::Sharers;
use super::storing;
use crate::codec::compact::{self, Holding, Item, Keys, Query, Report};
use crate::codec::packet::{Contact, Decline};
use crate::codec::signed::{Place, SignedRecord};
use crate::codec::value::ValueId;
use crate::dht::context::Context;
use crate::dht::limits;
use crate::dht::store::Held;
use crate::error::ContentsError;

/// Answers a node whose clock shows `time`.
pub(super) fn answer(
    cx: &mut Context,
    sharers: &mut Sharers,
    (node, time): (Contact, Option<i64>),
    query: Query,
) -> Report {
    let (from, shift) = (node.address, cx.store.stamps().correction(cx.now, time));
    let holding = match query {
        Query::Hello => return Report::SeenFrom(from.ip()),
        Query::Digests { salt, ranges } => return digests(cx, &node, salt, &ranges),
        Query::Probe(items) => {
            return Report::Holdings(
                items.iter().map(|item| probe(cx, &node, item, shift)).collect(),
            );
        }
        Query::Push { stamp, id, value } => {
            let offer = (value.len() as i64, stamp.saturating_add(shift));
            let kept = match storing::judge(cx, from, id, offer) {
                Ok(Some(record)) => storing::accept(cx, from, id, record, &value),
                other => other.map(drop),
            };
            kept.map_or_else(Holding::Declines, |()| Holding::Has)
        }
        Query::Announce(keys) => announce(cx, sharers, node, &keys),
        Query::Renew { keys, digest } => {
            let (keys, read) = sharers.keys_of(cx.now, &node, &keys);
            cx.rates.charge_datagrams(cx.now, from, read / READ_FOR_ONE);
            if compact::digest(0, keys.iter().copied().map(ValueId::plain)) == digest {
                announce(cx, sharers, node, &keys)
            } else {
                Holding::Lacks
            }
        }
        Query::SetRecord(place, record) => {
            match cx.store.signed().get(record.location(place), record.author()) {
                Some(held) if held.record == *record => Holding::Has,
                Some(held) if held.record.is_newer_than(&record) => {
                    return Report::Records { has_more: false, records: vec![held.record.clone()] };
                }
                _ => set_record(cx, (node, time), place, *record),
            }
        }
        Query::GetRecords { location, after } => return page(cx, location, after),
    };
    Report::Holdings(vec![holding])
}

fn digests(cx: &mut Context, node: &Contact, salt: u64, ranges: &[Keys]) -> Report {
    let mut left = MAX_READ;
    let of_range = |keys| {
        let digest = compact::digest(salt, cx.store.range(keys).take(left).inspect(|_| left -= 1));
        (left > 0).then_some(digest)
    };
    let digests = ranges.iter().map(of_range).collect();
    cx.rates.charge_datagrams(cx.now, node.address, (MAX_READ - left) / READ_FOR_ONE);
    Report::Digests { is_full: !cx.store.values().has_room(1, &cx.config), digests }
}

fn probe(cx: &mut Context, node: &Contact, item: &Item, shift: i64) -> Holding {
    let Some((size, stamp)) = item.value else {
        return cx.store.signed().find(&item.id).map_or(Holding::Lacks, |_| Holding::Has);
    };
    match storing::judge(cx, node.address, item.id, (size.into(), stamp.saturating_add(shift))) {
        Ok(None) => Holding::Has,
        Ok(Some(_)) => Holding::Lacks,
        Err(reason) => Holding::Declines(reason),
    }
}

fn announce(cx: &mut Context, sharers: &mut Sharers, node: Contact, keys: &[Key]) -> Holding {
    cx.rates.charge_datagrams(cx.now, node.address, keys.len() / ANNOUNCED_FOR_ONE);
    for key in keys {
        sharers.insert(cx.now, *key, node);
    }
    Holding::Has
}

fn set_record(
    cx: &mut Context,
    (node, time): (Contact, Option<i64>),
    place: Place,
    record: SignedRecord,
) -> Holding {
    let clock = cx.store.clock(cx.now);
    let theirs =
        time.and_then(|seconds| u64::try_from(seconds).ok()).map_or(clock, Time::from_secs);
    // An author whose clock is behind must not believe that readers get its record.
    let is_behind = !record.is_live(clock) && record.is_live(theirs + record.lifetime() / 2);
    if !record.is_timely(clock) || is_behind {
        return Holding::Declines(Decline::Time);
    }
    cx.rates.charge_datagrams(cx.now, node.address, VERIFICATION);
    if !record.is_authentic() {
        return Holding::Declines(Decline::Invalid);
    }
    match cx.store.keep_signed(
        cx.now,
        &cx.config,
        Held { record, place, source: Some(node.address) },
    ) {
        Ok(()) => Holding::Has,
        Err(ContentsError::Full) => {
            cx.out.report_limit(cx.now, &limits::RECORDS, node.address);
            Holding::Declines(Decline::Full)
        }
        Err(_) => Holding::Declines(Decline::Disk),
    }
}

/// Includes expired records, which show a reader that earlier ones are outdated.
fn page(cx: &Context, location: Key, after: Option<NodeId>) -> Report {
    let (mut records, mut length) = (Vec::new(), 0);
    for held in cx.store.signed().at(location).filter(|held| Some(held.record.author()) > after) {
        length += 2 + held.record.as_bytes().len();
        if length > Report::PAGE {
            return Report::Records { has_more: true, records };
        }
        records.push(held.record.clone());
    }
    Report::Records { has_more: false, records }
}

/// Entries that are read for the digests of one query.
const MAX_READ: usize = 32_768;
/// So many entries that are read, or announced, count as one datagram.
const READ_FOR_ONE: usize = 256;
const ANNOUNCED_FOR_ONE: usize = 8;
/// The check of a signature counts as so many datagrams.
const VERIFICATION: usize = 2;
