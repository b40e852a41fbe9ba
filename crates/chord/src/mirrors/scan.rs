//! Checks the records of this node's range for other slots that need them.

use super::losses::{Cover, Loss};
use super::offers::Offers;
use super::{MAX_CHECKED, Mode};
use crate::space::{Range, Slot};
use crate::storage::Store;

#[derive(Debug, Default)]
pub(super) struct Scan {
    /// The last slot that the current pass has checked, and what it looks for.
    pass: Option<(Option<Slot>, Wanted)>,
    next: Option<Wanted>,
    /// Passes in a row, and the ticks until the next may begin. Any node can announce losses.
    passes: u32,
    pause: u32,
}

/// What a pass offers, in addition to the records for lost ranges.
#[derive(Debug, Default)]
struct Wanted {
    /// The largest range of this node since the request. A later owner of a part may have missed it.
    range: Option<Range>,
    /// All mirrors of the homes in these ranges.
    homes: Vec<Range>,
    /// The mirrors at these points.
    vacated: Cover,
}

impl Scan {
    pub(super) fn is_running(&self) -> bool {
        self.pass.is_some()
    }

    pub(super) fn is_due(&self) -> bool {
        self.pass.is_some() || self.next.is_some()
    }

    pub(super) fn request(&mut self) {
        self.next.get_or_insert_default();
    }

    pub(super) fn add_homes(&mut self, range: Range) {
        let homes = &mut self.next.get_or_insert_default().homes;
        if !homes.contains(&range) {
            homes.push(range);
        }
    }

    pub(super) fn add_vacated(&mut self, losses: Vec<Loss>) {
        if !losses.is_empty() {
            self.next.get_or_insert_default().vacated.extend(losses);
        }
    }

    /// This node owns a range, which the next pass has to cover.
    pub(super) fn include(&mut self, owned: Range) {
        if let Some(next) = &mut self.next
            && next.range.is_none_or(|range| owned.exceeds(range))
        {
            next.range = Some(owned);
        }
    }

    pub(super) fn reset_backoff(&mut self) {
        self.passes = 0;
        self.pause = 0;
    }

    /// Does the work of one tick.
    pub(super) fn advance(
        &mut self,
        mode: Mode,
        store: &Store,
        owned: Range,
        lost: &Cover,
        offers: &mut Offers,
    ) {
        self.include(owned);
        self.pause = self.pause.saturating_sub(1);
        if self.pass.is_none()
            && self.pause == 0
            && let Some(wanted) = self.next.take()
        {
            self.passes = self.passes.saturating_add(1);
            self.pause = self.passes.saturating_mul(4).min(MAX_PAUSE);
            self.pass = Some((None, wanted));
        }
        let Some((after, wanted)) = self.pass.take() else { return };
        let range = wanted.range.unwrap_or(owned);
        let mut last = None;
        for (checked, (slot, record)) in (1..=MAX_CHECKED).zip(store.iter(range, after)) {
            last = (checked == MAX_CHECKED).then_some(slot);
            let Some(key) = record.key() else { continue };
            let is_source = if slot.is_home() { mode.has_mirrors(key) } else { !lost.is_empty() };
            if !is_source {
                continue;
            }
            let needs_all =
                slot.is_home() && wanted.homes.iter().any(|homes| homes.contains(slot.point()));
            for other in slot.siblings(key) {
                let is_vacated = slot.is_home() && wanted.vacated.contains(other.point());
                if needs_all || is_vacated || lost.contains(other.point()) {
                    offers.push(other, slot);
                }
            }
        }
        self.pass = last.map(|last| (Some(last), wanted));
    }
}

/// In ticks.
const MAX_PAUSE: u32 = 160;
