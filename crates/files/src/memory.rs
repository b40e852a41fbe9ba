//! A stream in memory.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::{FetchError, ShareError};
use crate::manifest::Manifest;
use crate::storage::{Destination, Opened, Sink, Source, Stored};

/// A stream in memory, for the simulator and for tests. It is a [`Source`] and a [`Destination`].
///
/// Clones share their bytes, so a fetch into the clone of an earlier destination resumes.
#[derive(Clone, Default)]
pub struct Memory(Arc<Mutex<Vec<u8>>>);

impl Memory {
    /// A stream with these bytes.
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Arc::new(Mutex::new(bytes)))
    }

    /// A copy of its bytes.
    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        self.lock().clone()
    }

    pub(crate) fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn copy(&self, offset: u64, into: &mut [u8]) -> Option<()> {
        let bytes = self.lock();
        let from = bytes.get(usize::try_from(offset).ok()?..)?.get(..into.len())?;
        into.copy_from_slice(from);
        Some(())
    }
}

impl Source for Memory {
    fn read(&self, offset: u64, into: &mut [u8]) -> Result<(), ShareError> {
        self.copy(offset, into).ok_or_else(|| ShareError::Changed { path: PATH.into() })
    }
}

impl Destination for Memory {
    fn open(self: Box<Self>, manifest: Arc<Manifest>) -> Result<Opened, FetchError> {
        let length = usize::try_from(manifest.stream_len()).map_err(|_| too_large())?;
        let mut bytes = self.lock();
        let is_empty = bytes.is_empty();
        let missing = length.saturating_sub(bytes.len());
        bytes.try_reserve_exact(missing).map_err(|_| too_large())?;
        bytes.resize(length, 0);
        drop(bytes);
        Ok(if is_empty { Opened::Empty(self) } else { Opened::Resumed(self) })
    }
}

impl Sink for Memory {
    fn read(&mut self, offset: u64, into: &mut [u8]) -> Result<(), FetchError> {
        self.copy(offset, into).ok_or_else(too_large)
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), FetchError> {
        let mut all = self.lock();
        let rest = usize::try_from(offset).ok().and_then(|offset| all.get_mut(offset..));
        let place = rest.and_then(|rest| rest.get_mut(..bytes.len()));
        place.ok_or_else(too_large)?.copy_from_slice(bytes);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<Stored, FetchError> {
        Ok(Stored::new(PATH.into(), Arc::new(*self)))
    }
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memory").finish_non_exhaustive()
    }
}

fn too_large() -> FetchError {
    FetchError::Io { path: PATH.into(), source: Arc::new(std::io::ErrorKind::OutOfMemory.into()) }
}

/// Stands for a path in results and errors.
const PATH: &str = "memory";
