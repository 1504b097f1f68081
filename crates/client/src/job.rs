//! Job: the rule by which a job runs once in a cooldown, and how its runs are recorded.
//!
//! A node applies it for the routes of jobs. `dui lock --cooldown` applies it through a client, so
//! that it also works with a node that lacks those routes.
//!
//! The *mark* is a consistent entry whose lease nobody renews. So the lease tells its age on the
//! cluster's clock, and removes it. The key is not under `NAME/`, where any key holds the lock.
//!
//! The [*record*](crate::runs) has a long lease, which each run renews. So the record of a retired
//! job goes away, and commands that put back earlier states leave it alone.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::consistent_entry::ConsistentEntry;
use crate::error::Error;
use crate::lease::{Lease, LeaseDetails};
use crate::problem::Code;
use crate::runs::{Run, Runs, SUFFIX, State, now_ms};

const LOOK: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);
const REVOKE_MAX: Duration = Duration::from_secs(2);
/// How long the record outlasts the cooldown of the last run. That covers a monthly job.
const KEPT: Duration = Duration::from_secs(40 * 86_400);
/// The longest delay of the work, and of the release of its lock. An election fits in.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// The start reserves room for the end. Otherwise a job that fills its quota would seem lost.
const END_BYTES: usize = 32;
/// From this cluster version on, every leader tells a record from a place in the queue of a lock.
const KNOWN_SINCE: u32 = 8;

/// The consistent entries, with the rights of the job's client.
pub trait Store: Sync {
    /// Whether the job may begin after an error all the same, by a repeated request.
    const IS_REPEATED: bool;

    fn get(&self, key: &str)
    -> impl Future<Output = Result<Option<ConsistentEntry>, Error>> + Send;
    /// Returns the revision of the write.
    fn put(&self, put: Put<'_>) -> impl Future<Output = Result<u64, Error>> + Send;
    fn grant(&self, ttl: Duration) -> impl Future<Output = Result<Lease, Error>> + Send;
    fn renew(&self, lease: &str) -> impl Future<Output = Result<Lease, Error>> + Send;
    fn details(&self, lease: &str) -> impl Future<Output = Result<LeaseDetails, Error>> + Send;
    fn revoke(&self, lease: &str) -> impl Future<Output = ()> + Send;
    fn cluster_version(&self) -> impl Future<Output = Result<Option<u32>, Error>> + Send;
}

#[derive(Debug)]
pub struct Put<'a> {
    pub key: &'a str,
    pub value: Vec<u8>,
    /// The revision that the entry must have, or 0 if it must be absent.
    pub revision: u64,
    pub lease: &'a str,
    /// The key and the token of a lock that must be held.
    pub lock: Option<(&'a str, u64)>,
}

#[derive(Debug)]
pub struct Job<'a, S> {
    pub store: &'a S,
    pub name: &'a str,
    pub cooldown: Duration,
}

enum Mark {
    /// No run began within the cooldown. The revision is that of an older mark, or 0.
    Free(u64),
    Own,
    Recent,
}

impl<S: Store> Job<'_, S> {
    /// Whether a run began within the cooldown, other than that under the lock with the key `own`.
    pub async fn is_skipped(&self, own: Option<&str>) -> Result<bool, Error> {
        Ok(matches!(self.mark(own).await?, Mark::Recent))
    }

    /// Waits until another process begins a run. That run may outlast the cooldown, so a process
    /// that waits for the lock must give up then.
    pub async fn skipped(&self, own: Option<&str>) {
        sleep(LOOK).await;
        while self.is_skipped(own).await != Ok(true) {
            sleep(LOOK).await;
        }
    }

    /// Leaves the mark of a run under `lock`. Returns `false` if another run began within the
    /// cooldown. A repeated call finds its own mark.
    pub async fn begin(&self, lock: (&str, u64), who: &str) -> Result<bool, Error> {
        let (store, key) = (self.store, &self.mark_key());
        // A lease that takes the lock again has the same key.
        let own = format!(" with token {} under {}", lock.1, lock.0);
        loop {
            let revision = match self.mark(Some(&own)).await? {
                Mark::Own => return Ok(true),
                Mark::Recent => return Ok(false),
                Mark::Free(revision) => revision,
            };
            let ttl = Duration::from_secs(self.cooldown.as_secs().saturating_add(1));
            let lease = &store.grant(ttl).await?.id;
            let put = Put {
                key,
                value: format!("{who}{own}").into(),
                revision,
                lease,
                lock: Some(lock),
            };
            let Err(error) = store.put(put).await else {
                return Ok(true);
            };
            // If only the answer was lost, the other hosts have given up already.
            if store.details(lease).await.is_ok_and(|it| it.key_count > 0) {
                return Ok(true);
            }
            // A repeated request may have found this mark, and have begun the run.
            if !(S::IS_REPEATED && error.may_pass()) {
                let _ = timeout(REVOKE_MAX, store.revoke(lease)).await;
            }
            // With several slots, other holders try the same.
            if !error.is(Code::ConditionFailed) {
                return Err(error);
            }
        }
    }

    /// Writes the state of a run into the record, and returns the revision. Record its end before the
    /// lock is released, or a reader takes the run for lost.
    pub async fn record(&self, run: &Run) -> Result<u64, Error> {
        let mut lease = None;
        let attempts = async {
            loop {
                match self.write(run, &mut lease).await {
                    Ok(revision) => return Ok(revision),
                    Err(error) if error.is(Code::UnknownLease) => lease = None,
                    Err(error) if error.may_pass() || error.is(Code::ConditionFailed) => {}
                    Err(error) => {
                        // Without this, each refused run would leave a lease behind for weeks.
                        if let Some(lease) = &lease
                            && let Ok(details) = self.store.details(lease).await
                            && details.key_count == 0
                        {
                            self.store.revoke(lease).await;
                        }
                        return Err(error);
                    }
                }
                sleep(PAUSE).await;
            }
        };
        timeout(WRITE_MAX, attempts).await.unwrap_or_else(|_| {
            let detail = format!("no leader has answered within {WRITE_MAX:?}");
            Err(Error::of(Code::NoLeader, detail))
        })
    }

    fn mark_key(&self) -> String {
        format!("{}.cooldown", self.name)
    }

    /// `own` is the end of the caller's own mark.
    async fn mark(&self, own: Option<&str>) -> Result<Mark, Error> {
        let key = self.mark_key();
        let entry = self.store.get(&key).await.map_err(|error| {
            let detail = format!("a cooldown needs the right to write the key '{key}': {error}");
            match error.is(Code::RoleTooLow) {
                true => Error::of(Code::RoleTooLow, detail),
                false => error,
            }
        })?;
        let Some(entry) = entry else {
            return Ok(Mark::Free(0));
        };
        let lease = entry.lease.as_ref().ok_or_else(|| taken(&key))?;
        if own.is_some_and(|own| entry.value.as_bytes().ends_with(own.as_bytes())) {
            return Ok(Mark::Own);
        }
        let age = match self.store.details(lease).await {
            Ok(lease) => Duration::from_millis(lease.ttl_ms.saturating_sub(lease.remaining_ms)),
            Err(error) if error.is(Code::UnknownLease) => Duration::MAX,
            // A node of release 0.1.0 does not tell the age, so the mark counts until it expires.
            Err(error) if error.is(Code::WrongMethod) => Duration::ZERO,
            Err(error) => return Err(error),
        };
        Ok(match age < self.cooldown {
            true => Mark::Recent,
            false => Mark::Free(entry.revision),
        })
    }

    /// `lease` is one that an earlier attempt has granted or renewed.
    async fn write(&self, run: &Run, lease: &mut Option<String>) -> Result<u64, Error> {
        if let Some((outer, _)) = self.name.rsplit_once('/')
            && self.store.cluster_version().await? < Some(KNOWN_SINCE)
        {
            let detail = format!(
                "the cluster version may be below {KNOWN_SINCE}, where the record would block the lock '{outer}'"
            );
            return Err(Error::of(Code::BadKey, detail));
        }
        let key = &format!("{}{SUFFIX}", self.name);
        let entry = self.store.get(key).await?;
        let mut runs = match &entry {
            Some(it) => Runs::parse(it.value.as_bytes()).ok_or_else(|| taken(key))?,
            None => Runs::default(),
        };
        runs.note(run);
        if run.exit_code == Some(0) {
            runs.last_success_ms = now_ms();
        }
        let mut value = serde_json::to_vec(&runs).unwrap_or_default();
        if run.state == State::Running {
            value.extend([b' '; END_BYTES]);
        }
        let (revision, present) = entry.map_or((0, None), |it| (it.revision, it.lease));
        let lease = match lease {
            Some(lease) => lease,
            None => lease.insert(self.fresh_lease(present).await?),
        };
        let put = Put {
            key,
            value,
            revision,
            lease,
            lock: None,
        };
        self.store.put(put).await
    }

    async fn fresh_lease(&self, present: Option<String>) -> Result<String, Error> {
        let ttl = Duration::from_secs(KEPT.saturating_add(self.cooldown).as_secs());
        // After an import, or with a longer cooldown, the present lease is too short.
        if let Some(lease) = present
            && Duration::from_millis(self.store.renew(&lease).await?.ttl_ms) >= ttl
        {
            return Ok(lease);
        }
        Ok(self.store.grant(ttl).await?.id)
    }
}

fn taken(key: &str) -> Error {
    let detail =
        format!("the job needs the key '{key}', but it has another entry: choose another name");
    Error::of(Code::BadKey, detail)
}
