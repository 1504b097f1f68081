//! Mutex: how all shells take their locks. They disregard poison.
//!
//! No code of ours can panic while a locked value is partly updated, so a poisoned lock is safe to
//! use. Passing the panic on would turn one failed request into a failed node.

use std::sync::{LockResult, Mutex, MutexGuard, PoisonError};

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    unpoisoned(mutex.lock())
}

/// The same for a `Condvar` or a `RwLock`.
pub fn unpoisoned<T>(result: LockResult<T>) -> T {
    result.unwrap_or_else(PoisonError::into_inner)
}
