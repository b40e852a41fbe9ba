//! A disk that fails, stands still, or records its files when a test says so.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::{fs, io};

use crate::current::LOG_BYTES;
use crate::header::HEADER_BYTES;

#[derive(Debug, Default)]
pub(crate) struct Disk {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    full: bool,
    is_uncached: bool,
    panics: bool,
    stands_still: bool,
    stood_still: u64,
    syncs: u64,
    bytes: usize,
    fails_next_sync: bool,
    /// So many operations succeed before one fails.
    fails_after: Option<usize>,
    recording: Option<(PathBuf, Vec<Image>)>,
}

/// The files of a directory, as a process that is killed leaves them.
pub(crate) type Image = BTreeMap<OsString, Vec<u8>>;

fn image(directory: &Path) -> Image {
    let files = fs::read_dir(directory).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
}

thread_local! {
    static DISK: RefCell<Arc<Disk>> = RefCell::default();
}

impl Disk {
    /// The disk below each store that this thread opens.
    pub(crate) fn of_this_thread() -> Arc<Self> {
        DISK.with_borrow(Arc::clone)
    }

    /// From now on nothing can be written, except for the headers.
    pub(crate) fn fill(&self) {
        self.state.lock().unwrap().full = true;
    }

    /// Each read of the stores that are opened from now on reaches the file.
    pub(crate) fn bypass_cache(&self) {
        self.state.lock().unwrap().is_uncached = true;
    }

    pub(crate) fn is_cached(&self) -> bool {
        !self.state.lock().unwrap().is_uncached
    }

    /// From now on writing panics, as a bug in the database might.
    pub(crate) fn panic(&self) {
        self.state.lock().unwrap().panics = true;
    }

    /// From now on everything works again.
    pub(crate) fn recover(&self) {
        let mut state = self.state.lock().unwrap();
        (state.full, state.panics) = (false, false);
    }

    /// From now on nothing gets onto the disk.
    pub(crate) fn stand_still(&self) {
        self.state.lock().unwrap().stands_still = true;
    }

    /// Waits until something wants to get onto a disk that stands still.
    pub(crate) fn until_someone_waits(&self) {
        let state = self.state.lock().unwrap();
        drop(self.changed.wait_while(state, |state| state.stood_still == 0).unwrap());
    }

    pub(crate) fn go_on(&self) {
        self.state.lock().unwrap().stands_still = false;
        self.changed.notify_all();
    }

    /// The different images of the directory before each write, sync, truncation and renaming of
    /// `act`, and after it.
    pub(crate) fn record(&self, directory: &Path, act: impl FnOnce()) -> Vec<Image> {
        self.state.lock().unwrap().recording = Some((directory.to_owned(), Vec::new()));
        act();
        self.before_operation().unwrap();
        self.state.lock().unwrap().recording.take().unwrap().1
    }

    /// Runs `act`, and lets the operation with this number fail. Returns whether there was one.
    pub(crate) fn fail_once(&self, number: usize, act: impl FnOnce()) -> bool {
        self.state.lock().unwrap().fails_after = Some(number);
        act();
        self.state.lock().unwrap().fails_after.take().is_none()
    }

    /// The pages of the next sync stay readable, but it reports an error.
    pub(crate) fn fail_next_sync(&self) {
        self.state.lock().unwrap().fails_next_sync = true;
    }

    pub(crate) fn syncs(&self) -> u64 {
        self.state.lock().unwrap().syncs
    }

    /// How many were written.
    pub(crate) fn bytes(&self) -> usize {
        self.state.lock().unwrap().bytes
    }

    pub(crate) fn before_operation(&self) -> io::Result<()> {
        let mut state = self.state.lock().unwrap();
        if let Some((directory, images)) = &mut state.recording {
            let image = image(directory);
            if images.last() != Some(&image) {
                images.push(image);
            }
        }
        let Some(left) = state.fails_after else { return Ok(()) };
        state.fails_after = left.checked_sub(1);
        if left == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    pub(crate) fn before_write(&self, offset: u64, bytes: usize) -> io::Result<()> {
        self.before_operation()?;
        let mut state = self.state.lock().unwrap();
        state.bytes += bytes;
        let (full, panics) = (state.full, state.panics);
        drop(state);
        assert!(!panics, "a test says so");
        if full && ![0, HEADER_BYTES + LOG_BYTES].contains(&(offset as usize)) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }

    pub(crate) fn before_sync(&self) -> io::Result<()> {
        self.before_operation()?;
        let mut state = self.state.lock().unwrap();
        state.syncs += 1;
        if std::mem::take(&mut state.fails_next_sync) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if state.stands_still {
            state.stood_still += 1;
            self.changed.notify_all();
            drop(self.changed.wait_while(state, |state| state.stands_still).unwrap());
        }
        Ok(())
    }
}
