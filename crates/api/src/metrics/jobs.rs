//! Jobs: on a voter, when each job of `dui lock --cooldown` last succeeded.

use std::time::{Duration, UNIX_EPOCH};

use dui_client::runs::{Runs, SUFFIX};
use dui_kv::{Keys, Store};
use dui_node::Handle;
use tokio::time::timeout;

use super::page::Page;

/// So many jobs get a series: the first by name.
const JOBS_MAX: usize = 1_000;
/// A success that is further in the future counts as none, or a wrong clock would silence alerts.
const AHEAD_MAX: Duration = Duration::from_secs(300);
/// After this time, a busy node serves its other metrics without these.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Each job's name, and the Unix time of its last success in seconds.
#[derive(Debug, Default)]
pub(crate) struct Jobs(Vec<(String, u64)>);

impl Jobs {
    pub(crate) async fn of(handle: &Handle) -> Self {
        let store = handle.consistent().copy();
        let Some(store) = store.filter(|it| it.leases().next().is_some()) else {
            return Self::default();
        };
        let pass = handle.budget().pass(move || Self::read(&store));
        timeout(WAIT_MAX, pass).await.unwrap_or_default()
    }

    /// Each record is alone on its lease, so this need not visit all keys.
    fn read(store: &Store) -> Self {
        let keys = store.leases().filter_map(|it| store.lease_keys(it).next());
        let mut keys = Vec::from_iter(keys.filter(|it| it.ends_with(SUFFIX.as_bytes())));
        keys.sort_unstable();
        let latest = (UNIX_EPOCH.elapsed().unwrap_or_default() + AHEAD_MAX).as_secs();
        let jobs = keys.into_iter().take(JOBS_MAX).filter_map(|key| {
            let name = str::from_utf8(key).ok()?.strip_suffix(SUFFIX)?;
            let runs = Runs::parse(store.newest(Keys::One(key)).next()?.fields().value)?;
            let success = Some(runs.last_success_ms / 1_000).filter(|it| *it <= latest);
            Some((name.to_owned(), success.unwrap_or(0)))
        });
        Self(jobs.collect())
    }
}

impl Page {
    pub(super) fn jobs(&mut self, jobs: &Jobs) {
        let name = "dui_job_last_success_timestamp_seconds";
        let help = "When a run under \"dui lock --cooldown\" last ended with exit code 0, or 0.";
        self.family(name, "gauge", help);
        for (job, seconds) in &jobs.0 {
            self.sample(name, &[("name", job)], seconds);
        }
    }
}
