//! Taps: finds the stream that an equal watch of this node has opened.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use dui_core::mutex::lock;

use super::tap::Tap;

/// The credentials of a watch, and its encoded request without the start revision.
type Key = (Vec<u8>, Vec<u8>);

/// The newest tap for a key. It is locked while a tap is opened, so that the others can join it.
pub(super) type Slot = Arc<tokio::sync::Mutex<Weak<Tap>>>;

#[derive(Default)]
pub(crate) struct Taps(Mutex<HashMap<Key, Slot>>);

impl Taps {
    pub(super) fn slot(&self, key: Key) -> Slot {
        let mut all = lock(&self.0);
        if all.len() == all.capacity() {
            let is_read = |slot: &Slot| slot.try_lock().is_ok_and(|tap| tap.strong_count() > 0);
            all.retain(|_, slot| Arc::strong_count(slot) > 1 || is_read(slot));
            // The next sweep comes only after as many new keys again.
            let live = all.len();
            all.reserve(live);
        }
        all.entry(key).or_default().clone()
    }
}
