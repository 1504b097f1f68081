//! Cooldown: remembers when a command last began under a lock, for `dui lock --cooldown`.
//!
//! The mark is a consistent entry whose lease nobody renews. So the lease tells its age on the
//! cluster's clock, and removes it. The key is not under `NAME/`, where any key holds the lock.

use std::time::Duration;

use dui_client::{Client, Code, ConsistentOptions, Error, Lock, ReadOptions};
use tokio::time::{sleep, timeout};

use crate::failure::Failure;

const LOOK: Duration = Duration::from_millis(500);
const REVOKE_MAX: Duration = Duration::from_secs(2);

pub(super) struct Cooldown<'a> {
    client: &'a Client,
    key: String,
    time: Duration,
}

enum Mark {
    Absent,
    Recent,
    /// Left by a run with a longer cooldown.
    Old {
        revision: u64,
    },
    /// An entry without a lease, which must not be replaced.
    Foreign,
}

impl<'a> Cooldown<'a> {
    pub(super) fn new(client: &'a Client, name: &str, time: Duration) -> Self {
        let key = format!("{name}.cooldown");
        Self { client, key, time }
    }

    /// Whether a run began within the cooldown.
    pub(super) async fn is_on(&self) -> Result<bool, Failure> {
        match self.mark().await {
            Err(error) if error.is(Code::RoleTooLow) => Err(Failure::failed(format!(
                "--cooldown needs the right to write the key '{}': {}",
                self.key,
                Failure::from(error).text
            ))),
            mark => Ok(matches!(mark?, Mark::Recent)),
        }
    }

    /// Waits until another process begins a run.
    pub(super) async fn begins(&self) {
        loop {
            sleep(LOOK).await;
            if let Ok(Mark::Recent) = self.mark().await {
                return;
            }
        }
    }

    /// Records that a run begins. Returns `false` if another one began within the cooldown.
    pub(super) async fn begin(&self, lock: &Lock, who: String) -> Result<bool, Failure> {
        let options = ConsistentOptions::default().guarded(lock.key(), lock.token());
        loop {
            // With `--slots`, other holders try the same.
            let options = match self.mark().await? {
                Mark::Recent => return Ok(false),
                Mark::Absent => options.clone().if_absent(),
                Mark::Old { revision } => options.clone().if_revision(revision),
                Mark::Foreign => {
                    return Err(Failure::failed(format!(
                        "--cooldown needs the key '{}', which has another entry: choose another name",
                        self.key
                    )));
                }
            };
            let ttl = Duration::from_secs(self.time.as_secs().saturating_add(1));
            let lease = self.client.grant_lease(ttl).await?.id;
            let options = options.lease(&lease);
            let Err(error) = self
                .client
                .put_consistent(&self.key, who.clone(), &options)
                .await
            else {
                return Ok(true);
            };
            // If only the answer was lost, the other hosts have given up already.
            if self
                .client
                .lease(&lease)
                .await
                .is_ok_and(|it| it.key_count > 0)
            {
                return Ok(true);
            }
            let _ = timeout(REVOKE_MAX, self.client.revoke_lease(&lease)).await;
            if !error.is(Code::ConditionFailed) {
                let mut failure = Failure::from(error);
                failure.text += "\nthe command was not started, but its cooldown may have begun: if no other host has run it, run it without --cooldown";
                return Err(failure);
            }
        }
    }

    async fn mark(&self) -> Result<Mark, Error> {
        let Some(entry) = self
            .client
            .get_consistent(&self.key, &ReadOptions::default())
            .await?
        else {
            return Ok(Mark::Absent);
        };
        let Some(lease) = &entry.lease else {
            return Ok(Mark::Foreign);
        };
        let age = match self.client.lease(lease).await {
            Ok(lease) => Duration::from_millis(lease.ttl_ms.saturating_sub(lease.remaining_ms)),
            Err(error) if error.is(Code::UnknownLease) => Duration::MAX,
            // A node of release 0.1.0 does not tell the age, so the mark counts until it expires.
            Err(error) if error.is(Code::WrongMethod) => Duration::ZERO,
            Err(error) => return Err(error),
        };
        Ok(if age < self.time {
            Mark::Recent
        } else {
            Mark::Old {
                revision: entry.revision,
            }
        })
    }
}
