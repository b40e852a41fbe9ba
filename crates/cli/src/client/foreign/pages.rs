//! Checks that the answers of etcd in a file add up to whole exports.

/// One answer of etcd.
#[derive(Default)]
pub(super) struct Page {
    /// The keys of the range that was asked for, also those beyond the limit.
    pub(super) count: Option<u64>,
    pub(super) has_more: bool,
    pub(super) has_list: bool,
    pub(super) has_leases: bool,
    pub(super) has_values: bool,
    pub(super) lacks_values: bool,
    /// Without a first key that `overlaps` the page before.
    keys: u64,
    overlaps: bool,
}

#[derive(Default)]
pub(super) struct Pages {
    /// The export whose next page has to follow.
    open: Option<Remaining>,
    last_key: Vec<u8>,
    /// Keys that an editor has removed.
    removed: u64,
}

/// Keys that have to follow, according to the first page and the latest one.
#[derive(Clone, Copy)]
struct Remaining {
    by_first: u64,
    by_latest: u64,
}

impl Pages {
    /// Counts a key, unless the page before ended with it: a shell cannot pass the key that directly follows.
    pub(super) fn repeats(&mut self, page: &mut Page, key: &[u8]) -> bool {
        if self.open.is_some() && page.keys == 0 && key == self.last_key {
            page.overlaps = true;
            return true;
        }
        page.keys += 1;
        key.clone_into(&mut self.last_key);
        false
    }

    pub(super) fn add(&mut self, page: &Page) -> Result<(), String> {
        // One value proves that values were asked for, so that the omitted ones are empty.
        if page.lacks_values && !page.has_values {
            return Err("this answer of etcd has no values: export without --keys-only, or add \
                        --empty-values if they are all empty"
                .to_owned());
        }
        let count = page.count.map(|it| it.saturating_sub(page.overlaps.into()));
        let by_latest = count.unwrap_or(0).saturating_sub(page.keys);
        let before = self.open.take();
        let by_first = before.map_or(by_latest, |it| it.by_first.saturating_sub(page.keys));
        let has_gap = before.zip(count).is_some_and(|(before, count)| count < before.by_latest);
        if has_gap || before.is_some() && !page.has_more && by_first > 0 {
            return Err(
                "keys are missing between the pages of etcd: export all pages with the same \
                        --rev, and import them unchanged and in order"
                    .to_owned(),
            );
        }
        if page.has_more {
            self.open = Some(Remaining { by_first, by_latest });
        } else if page.has_list && !page.has_leases {
            // Leased keys are what users filter out.
            self.removed = self.removed.saturating_add(by_first);
        } else if by_first > 0 {
            return Err(format!(
                "these are {} of etcd's {} keys: export without --limit and --count-only, or \
                 delete the field \"count\" if you have removed keys",
                page.keys,
                page.keys + by_first
            ));
        }
        Ok(())
    }

    /// Returns the number of keys that were removed from whole exports.
    pub(super) fn finish(&self) -> Result<u64, &'static str> {
        match self.open {
            Some(_) => {
                Err("etcd has more keys: append the following pages, or export without --limit")
            }
            None => Ok(self.removed),
        }
    }
}
