//! Lock: locks a mutex of this crate, even if the mutex is poisoned.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks the mutex. A poisoned mutex is safe to use, because no code of this crate can panic
/// while a locked value is partly updated.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
