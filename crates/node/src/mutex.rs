//! Mutex: locks one without regard to poison.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A poisoned lock is safe to use: no code can panic while the data is partly updated.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
