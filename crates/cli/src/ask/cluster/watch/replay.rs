//! Replay: finds the time of a change from before the watch. The stream has no times, but the history has.

use dui_client::{Client, ConsistentEntry};

use crate::ask::common::past::Past;
use crate::ask::common::phrases::UNKNOWN;
use crate::ask::common::scope::Scope;
use crate::time::Clock;

pub(super) struct Replay {
    client: Client,
    /// The last revision from before the watch, as far as that is known.
    until: u64,
    /// The revision that was looked up last, and its time.
    last: (u64, Option<String>),
}

impl Replay {
    pub(super) fn new(client: &Client, begins_earlier: bool) -> Self {
        Self {
            client: client.clone(),
            until: if begins_earlier { u64::MAX } else { 0 },
            last: (0, None),
        }
    }

    pub(super) async fn time_of(&mut self, entry: &ConsistentEntry, clock: &Clock) -> String {
        let revision = entry.revision;
        if revision > self.until {
            return clock.present();
        }
        if self.last.0 != revision {
            let (past, key) = (Past::Cluster(&self.client), Scope::key(&entry.key));
            let page = past.last_change(&key, revision.cast_signed()).await;
            let mut page = page.unwrap_or_default();
            // An older node knows no times, so the changes keep that of their arrival.
            self.until = self.until.min(page.revision);
            let version = page
                .versions
                .pop()
                .filter(|it| it.entry.revision == revision);
            self.last = (revision, version.and_then(|it| it.at));
        }
        let at = self.last.1.as_deref();
        at.map_or(UNKNOWN.into(), |it| clock.show(it))
    }
}
