//! The lock around a state machine. Locking it twice on one thread panics.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};

thread_local! {
    /// Its address identifies the thread.
    static THREAD: Cell<u8> = const { Cell::new(0) };
}

pub(super) struct MachineLock<T: ?Sized> {
    /// The thread that holds the lock, or 0. A thread only ever compares it with itself, so it needs
    /// no ordering.
    holder: AtomicUsize,
    value: Mutex<T>,
}

impl<T> MachineLock<T> {
    pub(super) fn new(value: T) -> Self {
        Self { value: Mutex::new(value), holder: AtomicUsize::new(0) }
    }
}

impl<T: ?Sized> MachineLock<T> {
    /// Waits for other threads. `None` if a thread panicked while it held the lock.
    ///
    /// # Panics
    /// This thread holds the lock already.
    pub(super) fn lock(&self) -> Option<MachineGuard<'_, T>> {
        let thread = THREAD.with(|thread| ptr::from_ref(thread).addr());
        if self.holder.load(Ordering::Relaxed) == thread {
            // A second panic would abort the process.
            assert!(
                std::thread::panicking(),
                "a closure that runs within a node used the same node, which would wait for ever: \
                 use the node after the closure has returned"
            );
            return None;
        }
        let value = self.value.lock().ok()?;
        self.holder.store(thread, Ordering::Relaxed);
        Some(MachineGuard { holder: &self.holder, value })
    }
}

pub(super) struct MachineGuard<'a, T: ?Sized> {
    holder: &'a AtomicUsize,
    value: MutexGuard<'a, T>,
}

impl<T: ?Sized> Drop for MachineGuard<'_, T> {
    fn drop(&mut self) {
        self.holder.store(0, Ordering::Relaxed);
    }
}

impl<T: ?Sized> Deref for MachineGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: ?Sized> DerefMut for MachineGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}
