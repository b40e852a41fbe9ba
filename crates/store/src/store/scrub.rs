//! Finds damage while the node runs, and can still repair it. At the next opening, it would cost the whole store.
//!
//! A *lap* verifies the checksums of all pages of the tables, in steps between writes. It reads the file, because the
//! cache of the database would hide damage. Each step starts from the latest commit, so a lap keeps no page from being
//! reused. Writes shift the pages of a tree, and the next lap finds those that one has skipped.

use std::path::Path;
use std::time::{Duration, Instant};

use super::{Open, Store, database_of};
use crate::database::raw::{Commit, Link, Page, TABLES, Widths};
use crate::error::StoreError;
use crate::file::StoreFile;
use crate::layout::pages::PAGE;
use crate::opening;

#[derive(Debug)]
pub(super) struct Scrub {
    due: Instant,
    /// When the system last had to forget its copy of the file.
    evicted: Instant,
    /// Where the lap goes on: a table, and the position in each branch, with the topmost last.
    table: usize,
    path: Vec<usize>,
}

enum Stop {
    Exhausted,
    Damage,
}

impl Store {
    /// Takes a step if one is due, and returns whether it was. No write may run meanwhile.
    pub(super) fn scrub(&self, scrub: &mut Scrub, now: Instant) -> bool {
        if now < scrub.due {
            return false;
        }
        let file = match database_of(&self.shared()) {
            Some((open, _)) => open.file.clone(),
            None => return false,
        };
        if scrub.table == 0 && now - scrub.evicted >= LAP {
            evict(&self.path);
            scrub.evicted = now;
        }
        let steps = file.len().unwrap_or(0) / (STEP_PAGES * PAGE) as u64 + 1;
        let earliest = now.checked_sub(BACKLOG).unwrap_or(now);
        scrub.due = scrub.due.max(earliest) + LAP.div_f64(steps as f64).min(LONGEST_PAUSE);
        if let Err(Stop::Damage) = scrub.step(&file) {
            let path = self.path.display();
            tracing::error!(%path, "the store has changed on the disk, and is repaired: check the disk");
            *scrub = Scrub::at(now + AFTER_DAMAGE);
            // Closing the database has to free the lock of the file.
            drop(file);
            if let Err(error) = self.repair() {
                tracing::warn!(%error, "the store cannot be repaired from itself");
            }
        }
        true
    }

    /// Copies the entries if all are readable. Otherwise the failed read makes the node write them anew.
    fn repair(&self) -> Result<(), StoreError> {
        self.check_file()?;
        self.guarded(|| Ok(self.entries(|_, _| ()))).inspect_err(|_| self.close_database())??;
        let copy = match database_of(&self.shared()) {
            Some((open, database)) => {
                let snapshot = self.guarded(|| database.snapshot())?;
                opening::replace(&self.path, &self.kind, &open.file, &snapshot)?
            }
            None => return Err(self.stopped()),
        };
        // Until the new name is durable, a crash can bring the old file back.
        opening::sync_directory(&self.path).map_err(|error| self.io(error))?;
        *self.exclusive() = Some(Open::new(&self.path, copy)?);
        Ok(())
    }
}

impl Default for Scrub {
    fn default() -> Self {
        Self::at(super::now() + LONGEST_PAUSE)
    }
}

impl Scrub {
    const fn at(due: Instant) -> Self {
        Self { due, evicted: due, table: 0, path: Vec::new() }
    }

    /// Succeeds at the end of a lap.
    fn step(&mut self, file: &StoreFile) -> Result<(), Stop> {
        let source = |start, length| {
            let mut bytes = vec![0; length];
            let _ = file.read(start, &mut bytes);
            bytes
        };
        let commit = Commit::latest(&source).filter(|it| it.are_both_whole).ok_or(Stop::Damage)?;
        let mut left = STEP_PAGES;
        while let Some((name, widths)) = TABLES.get(self.table) {
            self.verify(&commit, &commit.roots(name).ok_or(Stop::Damage)?, *widths, &mut left)?;
            self.table += 1;
        }
        self.table = 0;
        Ok(())
    }

    /// Verifies the trees of some links, until no pages are `left`.
    fn verify(
        &mut self,
        commit: &Commit<'_>,
        links: &[Link],
        widths: Widths,
        left: &mut usize,
    ) -> Result<(), Stop> {
        for (position, link) in links.iter().enumerate().skip(self.path.pop().unwrap_or(0)) {
            if *left == 0 {
                self.path = vec![position];
                return Err(Stop::Exhausted);
            }
            *left -= 1;
            if let Page::Branch(below) = commit.page(link, widths).ok_or(Stop::Damage)? {
                self.verify(commit, &below, widths, left)
                    .inspect_err(|_| self.path.push(position))?;
            }
        }
        self.path.clear();
        Ok(())
    }
}

/// Makes the next reads of a file come from the disk.
#[cfg(target_os = "linux")]
fn evict(path: &Path) {
    if let Ok(file) = std::fs::File::open(path) {
        let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    }
}

#[cfg(not(target_os = "linux"))]
const fn evict(_path: &Path) {}

/// The longest time for a lap.
const LAP: Duration = Duration::from_secs(24 * 3600);
const STEP_PAGES: usize = 64;
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// An idle writer wakes once in this time, and takes the steps that it has missed.
const BACKLOG: Duration = Duration::from_secs(60);
/// A repair reads the whole store, and can fail.
const AFTER_DAMAGE: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Changes;

    fn value(number: usize) -> String {
        format!("value {number:05}{}", "x".repeat(30_000))
    }

    fn write(store: &Store, numbers: impl IntoIterator<Item = usize>) {
        let mut changes = Changes::new();
        for number in numbers {
            changes.put(format!("{number:05}"), value(number));
        }
        store.write(&changes).unwrap();
    }

    /// Flips a bit at a distance from the beginning of a value.
    fn damage(store: &Store, number: usize, distance: isize) {
        let (bytes, value) = (fs::read(store.path()).unwrap(), value(number));
        let at = bytes.windows(11).position(|it| it == &value.as_bytes()[..11]).unwrap();
        let at = at.checked_add_signed(distance).unwrap();
        store.shared().as_ref().unwrap().file.write(at as u64, &[bytes[at] ^ 1]).unwrap();
    }

    /// Returns the number of steps, unless it finds damage.
    fn lap(store: &Store, mut between: impl FnMut(usize)) -> Option<usize> {
        let mut scrub = Scrub::default();
        for step in 1..1_000 {
            let now = scrub.due;
            assert!(store.scrub(&mut scrub, now) && !store.scrub(&mut scrub, now));
            if scrub.table == 0 {
                return (scrub.due - now <= LONGEST_PAUSE).then_some(step);
            }
            between(step);
        }
        unreachable!("the lap does not end")
    }

    #[test]
    fn a_lap_takes_small_steps_and_finds_no_damage_between_writes() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().join("a"), "test 1").unwrap();
        assert_eq!(lap(&store, |_| ()), Some(1));
        write(&store, 0..100);
        assert!(lap(&store, |step| write(&store, step..step + 5)) > Some(10));
    }

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn damage_that_nobody_reads_is_repaired_before_the_next_opening() {
        // The larger store exceeds the cache. The byte before a value belongs to the database.
        for (count, distance) in [(20, 20), (20, -1), (400, 20), (400, -1)] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("a");
            let store = Store::open(&path, "test 1").unwrap();
            write(&store, 0..count);
            damage(&store, 17, distance);
            assert_eq!(lap(&store, |_| ()), None, "{count}, {distance}");
            // As a node does it.
            if let Some(keys) = store.take_damaged() {
                write(&store, keys.iter().map(|it| str::from_utf8(it).unwrap().parse().unwrap()));
                lap(&store, |_| ());
            }
            drop(store);
            let store = Store::open(&path, "test 1").unwrap();
            assert_eq!(store.get(b"00017").unwrap(), Some(value(17).into_bytes()));
            assert_eq!(store.len().unwrap(), count as u64);
        }
    }
}
