//! Counts the answers to an own record: first at its named place, then at its listed one.

use rs2p_base::RequestId;

use super::{are_too_few, shortage};
use crate::codec::compact::{Holding, Report};
use crate::codec::packet::{Contact, Decline};
use crate::codec::signed::{Place, SignedRecord};
use crate::dht::store::Held;
use crate::error::SignedError;
use crate::event::RecordCopies;

#[derive(Debug)]
pub(super) struct Write {
    /// `None` for a renewal.
    pub(super) request: Option<RequestId>,
    pub(super) record: SignedRecord,
    /// The result at the named place, once that round has ended.
    named: Option<RecordCopies>,
    kept: usize,
    declined: Option<Decline>,
    /// The newest record of the same author that a node has instead.
    newer: Option<Box<Held>>,
    attempts: u32,
}

/// What follows a round.
pub(super) enum Next {
    List,
    /// Signs the value again with this sequence number.
    Outbid(u64),
    /// Renews the newer record from now on. This node has signed it before a restore, or another with its identity.
    Yield(Box<Held>),
    End(Result<RecordCopies, SignedError>),
}

impl Write {
    pub(super) const fn new(request: Option<RequestId>, record: SignedRecord) -> Self {
        Self { request, record, named: None, kept: 0, declined: None, newer: None, attempts: 1 }
    }

    pub(super) fn again(&self, record: SignedRecord) -> Self {
        Self { attempts: self.attempts + 1, ..Self::new(self.request, record) }
    }

    pub(super) const fn place(&self) -> Place {
        if self.named.is_none() { Place::Named } else { Place::Listed }
    }

    pub(super) fn on_report(&mut self, node: &Contact, report: &Report) {
        match (report.holding(), report) {
            (Some(Holding::Has), _) => self.kept += 1,
            (Some(Holding::Declines(reason)), _) => self.declined = Some(reason),
            (_, Report::Records { records, .. }) => {
                let newest = self.newer.as_ref().map_or(&self.record, |held| &held.record);
                if let Some(record) =
                    records.first().filter(|record| record.supersedes(newest)).cloned()
                {
                    self.newer = Some(Box::new(Held {
                        record,
                        place: Place::Named,
                        source: Some(node.address),
                    }));
                }
            }
            _ => {}
        }
    }

    pub(super) fn end_round(&mut self, closest: usize) -> Next {
        let (sequence, expires) = (self.record.sequence(), self.record.expires());
        if let Some(newer) = self.newer.take() {
            // A renewal meets its own earlier record if the clock was set back.
            let is_own =
                newer.record.sequence() == sequence && newer.record.value() == self.record.value();
            let may_outbid = (self.request.is_some() || is_own) && self.attempts < ATTEMPTS;
            return match newer.record.sequence().checked_add(1) {
                Some(next) if may_outbid => Next::Outbid(next),
                _ => Next::Yield(newer),
            };
        }
        let kept = std::mem::take(&mut self.kept);
        let too_few_nodes = are_too_few(kept, closest);
        match (self.named, kept, self.declined) {
            (Some(named), listed, _) => Next::End(Ok(RecordCopies {
                listed,
                too_few_nodes: too_few_nodes || named.too_few_nodes,
                ..named
            })),
            (None, 0, Some(reason)) => Next::End(Err(SignedError::Refused(reason.into()))),
            (None, 0, None) => Next::End(Err(shortage(0, closest))),
            (None, copies, _) => {
                self.named =
                    Some(RecordCopies { sequence, expires, copies, listed: 0, too_few_nodes });
                Next::List
            }
        }
    }
}

const ATTEMPTS: u32 = 3;
