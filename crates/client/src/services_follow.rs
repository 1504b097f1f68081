//! Services follow: the present instances, and then each change.
//!
//! The catalog has no history. The follower waits at any node until the list differs from its own,
//! and reports the differences.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::client::Client;
use crate::error::Error;
use crate::instance::Instance;
use crate::retry::Backoff;
use crate::services::ServiceQuery;
use crate::update::Update;

/// The wait of one request. A node whose host has vanished is noticed after this time.
pub(crate) const WAIT: Duration = Duration::from_secs(15);

/// See [`Client::follow_services`]. To stop following, drop it.
#[derive(Debug)]
pub struct ServicesFollow {
    client: Client,
    wanted: ServiceQuery,
    known: BTreeMap<[String; 3], Instance>,
    ready: VecDeque<Update<Instance>>,
    backoff: Backoff,
}

impl Client {
    /// The instances that `wanted` selects, and then each change, also if a node is lost.
    /// [`Update::Complete`] follows the present state, and each group of changes.
    ///
    /// `node_id` and `id` together identify an instance. One that is no longer selected counts as
    /// deleted. Changes in quick succession can arrive as one. `wanted.after` is ignored.
    pub fn follow_services(&self, wanted: &ServiceQuery) -> ServicesFollow {
        ServicesFollow {
            client: self.clone(),
            wanted: ServiceQuery {
                after: None,
                ..wanted.clone()
            },
            known: BTreeMap::new(),
            ready: VecDeque::new(),
            backoff: Backoff::default(),
        }
    }
}

impl ServicesFollow {
    /// The next update. Safe to cancel.
    ///
    /// # Errors
    /// Why no node has served the follower. The next call waits a moment, and tries again.
    pub async fn next(&mut self) -> Result<Update<Instance>, Error> {
        loop {
            if let Some(update) = self.ready.pop_front() {
                return Ok(update);
            }
            self.backoff.over().await;
            let (wait, time) = self.client.round(WAIT, self.client.timeout);
            let list = self.client.services_within(&self.wanted, time).await;
            let list = list.inspect_err(|_| self.backoff.fail())?;
            self.backoff = Backoff::default();
            let is_first = self.wanted.after.replace((list.index, wait)).is_none();
            self.compare(list.instances);
            if is_first || !self.ready.is_empty() {
                self.ready.push_back(Update::Complete);
            } else {
                // A node that is stopping answers without waiting.
                self.backoff.fail();
            }
        }
    }

    /// Deletions come first, because an id can pass to another service.
    fn compare(&mut self, instances: Vec<Instance>) {
        let keyed = |it: Instance| ([&it.name, &it.node_id, &it.id].map(String::clone), it);
        let before = std::mem::replace(&mut self.known, instances.into_iter().map(keyed).collect());
        let gone = before
            .iter()
            .filter(|(key, _)| !self.known.contains_key(*key));
        self.ready
            .extend(gone.map(|(_, it)| Update::Deleted(it.clone())));
        let new = self
            .known
            .iter()
            .filter(|(key, it)| before.get(*key) != Some(it));
        self.ready
            .extend(new.map(|(_, it)| Update::Put(it.clone())));
    }
}
