//! Runs: records how each run under `dui lock --cooldown` begins and ends, and reads that back.
//!
//! The record has a long lease, which each run renews. So the record of a retired job goes away,
//! and commands that put back earlier states leave it alone. A failed write is only a warning.

use std::time::{Duration, Instant};

use dui_client::runs::{Run, Runs, SUFFIX, State};
use dui_client::{Client, Code, ConsistentOptions, Error, Lock, LockQueue, ReadOptions, rfc3339};
use tokio::time::{sleep, timeout};

use super::holder::{PAUSE, host, warn};
use crate::failure::Failure;
use crate::tenure::End;
use crate::time::now;

/// How long the record outlasts the cooldown of the last run. That covers a monthly job.
const KEPT: Duration = Duration::from_secs(40 * 86_400);
/// The longest delay of the command, and of the release of its lock. An election fits in.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// The start reserves room for the end. Otherwise a job that fills its quota would seem lost.
const END_BYTES: usize = 32;
/// From this cluster version on, every leader tells a record from a place in the queue of a lock.
const KNOWN_SINCE: u32 = 8;

/// A run whose end is not recorded yet.
pub(super) struct Recording<'a> {
    client: &'a Client,
    key: String,
    ttl: Duration,
    /// A lease that this process has granted or renewed for the record.
    lease: Option<String>,
    run: Run,
    began: Instant,
}

impl<'a> Recording<'a> {
    pub(super) async fn begin(client: &'a Client, lock: &Lock, cooldown: Duration) -> Option<Self> {
        if let Some((outer, _)) = lock.name().rsplit_once('/')
            && cluster_version(client).await < Some(KNOWN_SINCE)
        {
            warn(&format!(
                "this run is not recorded: the cluster version may be below {KNOWN_SINCE}, where the record would block the lock '{outer}'"
            ));
            return None;
        }
        let mut recording = Self {
            client,
            key: format!("{}{SUFFIX}", lock.name()),
            ttl: Duration::from_secs(KEPT.saturating_add(cooldown).as_secs()),
            lease: None,
            run: Run {
                host: host(),
                token: lock.token(),
                start: rfc3339(now_ms()),
                state: State::Running,
                duration_ms: None,
                exit_code: None,
            },
            began: Instant::now(),
        };
        // The end writes the whole run again, and reports a failure.
        let _ = recording.write().await;
        recording.began = Instant::now();
        Some(recording)
    }

    /// Call this before the lock is released, or a reader takes the run for lost.
    pub(super) async fn end(mut self, end: &Result<End, Failure>) {
        (self.run.state, self.run.exit_code) = match end {
            Ok(End::Exited(code)) | Err(Failure { code, .. }) => (State::Exited, Some(*code)),
            Ok(End::Late(_)) => (State::Timeout, None),
            Ok(End::Lost) => return,
        };
        self.run.duration_ms = Some(self.began.elapsed().as_millis() as u64);
        if let Err(why) = self.write().await {
            let key = &self.key;
            warn(&format!("cannot record this run in the key '{key}': {why}"));
        }
    }

    async fn write(&mut self) -> Result<(), String> {
        let attempts = async {
            loop {
                match self.attempt().await {
                    Ok(true) => return Ok(()),
                    Ok(false) => return Err("it has another entry: choose another name".into()),
                    Err(error) if error.is(Code::UnknownLease) => self.lease = None,
                    Err(error) if error.may_pass() || error.is(Code::ConditionFailed) => {}
                    Err(error) => {
                        self.revoke_unused().await;
                        return Err(Failure::from(error).text);
                    }
                }
                sleep(PAUSE).await;
            }
        };
        let written = timeout(WRITE_MAX, attempts).await;
        written.unwrap_or_else(|_| Err(format!("no leader has answered within {WRITE_MAX:?}")))
    }

    /// Returns `false` if the key belongs to another program.
    async fn attempt(&mut self) -> Result<bool, Error> {
        let (client, options) = (self.client, ConsistentOptions::default());
        let entry = client
            .get_consistent(&self.key, &ReadOptions::default())
            .await?;
        let (runs, options) = match &entry {
            Some(it) => (
                Runs::parse(it.value.as_bytes()),
                options.if_revision(it.revision),
            ),
            None => (Some(Runs::default()), options.if_absent()),
        };
        let Some(mut runs) = runs else {
            return Ok(false);
        };
        runs.note(&self.run);
        if self.run.exit_code == Some(0) {
            runs.last_success_ms = now_ms();
        }
        let mut value = serde_json::to_vec(&runs).unwrap_or_default();
        if self.run.state == State::Running {
            value.extend([b' '; END_BYTES]);
        }
        let lease = match self.lease.take() {
            Some(lease) => lease,
            None => self.fresh_lease(entry.and_then(|it| it.lease)).await?,
        };
        let options = options.lease(self.lease.insert(lease).as_str());
        client.put_consistent(&self.key, value, &options).await?;
        Ok(true)
    }

    async fn fresh_lease(&self, present: Option<String>) -> Result<String, Error> {
        // After an import, or with a longer cooldown, the present lease is too short.
        if let Some(lease) = present
            && Duration::from_millis(self.client.keep_alive(&lease).await?.ttl_ms) >= self.ttl
        {
            return Ok(lease);
        }
        Ok(self.client.grant_lease(self.ttl).await?.id)
    }

    /// Without this, each refused run would leave a lease behind for weeks.
    async fn revoke_unused(&mut self) {
        if let Some(lease) = self.lease.take()
            && let Ok(details) = self.client.lease(&lease).await
            && details.key_count == 0
        {
            let _ = self.client.revoke_lease(&lease).await;
        }
    }
}

/// Returns all locks, and the runs under the lock `name` if the caller may read them.
pub(super) async fn locks_and_runs(
    client: &Client,
    name: &str,
) -> Result<(Vec<LockQueue>, Option<Runs>), Error> {
    let before = read(client, name).await?;
    let locks = client.locks().await?;
    let Some(before) = before else {
        return Ok((locks, None));
    };
    let queue = locks.iter().find(|it| it.name == name);
    let holds = |token| {
        let mut places = queue
            .iter()
            .flat_map(|it| it.holders.iter().chain(&it.waiting));
        places.any(|it| it.token == token)
    };
    // A run may begin or end between two requests. It is lost only if it runs in both reads.
    let mut after = read(client, name).await?;
    for run in after.iter_mut().flat_map(|it| &mut it.runs) {
        if run.state == State::Running && before.runs.contains(run) && !holds(run.token) {
            run.state = State::Lost;
        }
    }
    Ok((locks, after))
}

async fn read(client: &Client, name: &str) -> Result<Option<Runs>, Error> {
    let key = format!("{name}{SUFFIX}");
    match client.get_consistent(&key, &ReadOptions::default()).await {
        Err(error) if error.is(Code::RoleTooLow) || error.is(Code::BadKey) => Ok(None),
        entry => Ok(entry?.and_then(|it| Runs::parse(it.value.as_bytes()))),
    }
}

async fn cluster_version(client: &Client) -> Option<u32> {
    let attempts = async {
        loop {
            match client.health_report().await {
                Ok(report) => return report.cluster_version,
                Err(error) if error.may_pass() => sleep(PAUSE).await,
                Err(_) => return None,
            }
        }
    };
    timeout(WRITE_MAX, attempts).await.ok()?
}

fn now_ms() -> u64 {
    now().as_millisecond().try_into().unwrap_or_default()
}
