//! Finds out which entries of a batch one node holds.
//!
//! Equal digests settle a whole range. A range whose digests differ is split, until it is short
//! enough to list. A publication lists all values, because that renews them.

use std::collections::VecDeque;
use std::ops::Range;

use crate::codec::compact::{self, Holding, Item, Query, Report};
use crate::codec::packet::{Contact, Decline};
use crate::codec::value::{ValueId, sha1_of};
use crate::dht::context::Context;
use crate::dht::puts::Duty;
use crate::dht::store::Held;
use crate::recent::Recent;

/// What comparisons keep for later ones.
#[derive(Debug)]
pub(super) struct Memory {
    secret: u64,
    /// Own digests, each with the digest of a peer that has all these entries and further ones.
    contained: Recent<u64, u64, 16_384>,
}

/// Has one query open at a time. All numbers are indices of the batch's items.
#[derive(Debug)]
pub(super) struct Comparison {
    node: Contact,
    salt: u64,
    ranges: VecDeque<Range<usize>>,
    probes: VecDeque<usize>,
    /// The records that the node lacks.
    records: VecDeque<usize>,
    /// The ranges whose digests differ, with the own digest and that of the node.
    differing: Vec<(Range<usize>, u64, u64)>,
    /// Whether the last query had no answer.
    is_repeating: bool,
}

impl Memory {
    pub(super) fn new(secret: u64) -> Self {
        Self { secret, contained: Recent::default() }
    }

    fn salt(&self, node: &Contact) -> u64 {
        let hash = sha1_of(&[b"salt", &self.secret.to_be_bytes()[..], node.id.as_bytes()].concat());
        hash.as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }
}

impl Comparison {
    pub(super) fn new(memory: &Memory, node: Contact, duty: Duty, items: &[usize]) -> Self {
        let (mut ranges, mut probes) = (VecDeque::new(), VecDeque::new());
        for run in items.chunk_by(|one, next| one + 1 == *next) {
            match (duty, run) {
                (Duty::Check, [first, .., last]) => ranges.push_back(*first..last + 1),
                _ => probes.extend(run),
            }
        }
        Self {
            node,
            salt: memory.salt(&node),
            ranges,
            probes,
            records: VecDeque::new(),
            differing: Vec::new(),
            is_repeating: false,
        }
    }

    /// The query for the front of the first queue that is not empty.
    pub(super) fn next_query(&mut self, cx: &Context, items: &[Item]) -> Option<Query> {
        if !self.ranges.is_empty() {
            let keys =
                |range: &Range<usize>| items[range.start].id.key..=items[range.end - 1].id.key;
            let ranges = self.ranges.iter().take(Query::MAX_RANGES).map(keys).collect();
            return Some(Query::Digests { salt: self.salt, ranges });
        }
        if !self.probes.is_empty() {
            return Some(Query::Probe(
                self.probes.iter().take(Query::MAX_ITEMS).map(|at| items[*at]).collect(),
            ));
        }
        loop {
            if let Some(held) = cx.store.signed().find(&items[*self.records.front()?].id) {
                return Some(Query::SetRecord(held.place, held.record.clone().into()));
            }
            self.records.pop_front();
        }
    }

    /// Notes an answer in `holdings`. Returns `false` if the node has failed.
    pub(super) fn on_report(
        &mut self,
        cx: &mut Context,
        memory: &mut Memory,
        (items, holdings): (&[Item], &mut [Option<Holding>]),
        report: Option<&Report>,
    ) -> bool {
        let was_repeating = std::mem::replace(&mut self.is_repeating, report.is_none());
        let Some(report) = report else { return !was_repeating };
        let asked =
            (self.ranges.len().min(Query::MAX_RANGES), self.probes.len().min(Query::MAX_ITEMS));
        match (asked, report) {
            ((0, 0), _) => {
                if let Some(at) = self.records.pop_front() {
                    self.adopt_newer(cx, &items[at].id, report);
                }
            }
            ((0, count), Report::Holdings(all)) if all.len() == count => {
                for (at, holding) in self.probes.drain(..count).zip(all) {
                    holdings[at] = Some(*holding);
                    if *holding == Holding::Lacks && items[at].value.is_none() {
                        self.records.push_back(at);
                    }
                }
            }
            ((count @ 1.., _), Report::Digests { is_full, digests }) if digests.len() == count => {
                for (range, theirs) in
                    Vec::from_iter(self.ranges.drain(..count)).into_iter().zip(digests)
                {
                    self.on_digest(memory, (items, holdings), range, (*theirs, *is_full));
                }
            }
            _ => return false,
        }
        if self.ranges.is_empty() && self.probes.is_empty() {
            // The widest ranges come last, and are forgotten last.
            for (range, ours, theirs) in self.differing.drain(..).rev() {
                if holdings[range].iter().all(|holding| *holding == Some(Holding::Has)) {
                    memory.contained.insert(ours, theirs);
                }
            }
        }
        true
    }

    fn on_digest(
        &mut self,
        memory: &Memory,
        (items, holdings): (&[Item], &mut [Option<Holding>]),
        range: Range<usize>,
        (theirs, is_full): (Option<u64>, bool),
    ) {
        let ours = compact::digest(self.salt, items[range.clone()].iter().map(|item| item.id));
        match theirs {
            Some(theirs) if theirs == ours || memory.contained.get(&ours) == Some(&theirs) => {
                holdings[range].fill(Some(Holding::Has));
            }
            Some(0) => {
                for at in range {
                    if is_full && items[at].value.is_some() {
                        holdings[at] = Some(Holding::Declines(Decline::Full));
                    } else {
                        // The node may decline it, and then it need not be read.
                        self.probes.push_back(at);
                    }
                }
            }
            _ => {
                self.differing.extend(theirs.map(|theirs| (range.clone(), ours, theirs)));
                if range.len() <= Query::MAX_ITEMS {
                    return self.probes.extend(range);
                }
                let (step, end) = (range.len().div_ceil(SPLIT).max(SPLIT), range.end);
                self.ranges.extend(range.step_by(step).map(|start| start..end.min(start + step)));
            }
        }
    }

    /// Replaces a record if the node has answered it with a newer one.
    fn adopt_newer(&self, cx: &mut Context, id: &ValueId, report: &Report) {
        if let Report::Records { records, .. } = report
            && let (Some(record), Some(old)) = (records.first(), cx.store.signed().find(id))
            && record.supersedes(&old.record)
            && record.is_timely(cx.store.clock(cx.now))
        {
            let held =
                Held { record: record.clone(), place: old.place, source: Some(self.node.address) };
            // After a failure, the next check brings the record again.
            let _ = cx.store.keep_signed(cx.now, &cx.config, held);
        }
    }
}

/// The number of parts of a range whose digests differ.
const SPLIT: usize = 8;
