//! Gathering: the renewals that wait on this node, to travel to the leader in one call.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_kv::Header;
use tokio::sync::oneshot;

use super::error::Error;

/// The credentials and the timeout, which all renewals of a call must share.
pub(super) type Caller = (Vec<u8>, Duration);

/// A lease, and who waits for its time to live.
pub(super) type Renewal = (i64, oneshot::Sender<Result<(Option<Header>, i64), Error>>);

/// A caller has an entry while a task sends its renewals.
#[derive(Default)]
pub(super) struct Gatherings(Mutex<BTreeMap<Caller, Vec<Renewal>>>);

impl Gatherings {
    /// Returns whether the task for this caller must be started.
    pub(super) fn add(&self, caller: &Caller, renewal: Renewal) -> bool {
        let mut all = lock(&self.0);
        let is_first = !all.contains_key(caller);
        all.entry(caller.clone()).or_default().push(renewal);
        is_first
    }

    /// Takes up to `most` renewals. If none waits, the task must end.
    pub(super) fn take(&self, caller: &Caller, most: usize) -> Option<Vec<Renewal>> {
        let mut all = lock(&self.0);
        let waiting = all.get_mut(caller)?;
        if waiting.is_empty() {
            all.remove(caller);
            return None;
        }
        Some(waiting.drain(..most.min(waiting.len())).collect())
    }
}
