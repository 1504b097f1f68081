//! Lead: runs a function whenever this program leads an election.

use std::fmt::Display;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::held_lock::Lock;
use crate::service::access::Service;
use crate::service::error::{Error, Limit};
use crate::service::keeper::RETRY_AFTER;

/// The pause after failed work doubles from the first of these times to the second.
const FAILED_MIN: Duration = Duration::from_millis(500);
const FAILED_MAX: Duration = Duration::from_secs(30);
/// After a longer run, the pauses begin anew.
const STEADY: Duration = Duration::from_secs(60);

impl Service {
    /// Runs `work` whenever this program leads the election `name`, until `stop` completes.
    ///
    /// The work must return when [`Lock::ending`] does, which `stop` also causes. Then this releases
    /// the lock and stands again, after a growing pause if the work has failed. It returns only errors
    /// that cannot [pass](Error::may_pass). See [`Self::elect`] for `value` and `ttl`.
    pub async fn lead<F, E>(
        &self,
        name: &str,
        value: impl Into<Vec<u8>>,
        ttl: Duration,
        stop: impl Future,
        mut work: impl FnMut(Arc<Lock>) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), E>>,
        E: Display,
    {
        let (value, mut stop) = (value.into(), pin!(stop));
        let (mut is_reported, mut next_pause) = (false, FAILED_MIN);
        loop {
            let elected = tokio::select! {
                biased;
                _ = &mut stop => return Ok(()),
                elected = self.elect(name, value.clone(), ttl) => elected,
            };
            let mut pause = RETRY_AFTER;
            match elected {
                Ok(lock) => {
                    let (lock, began) = (Arc::new(lock), Instant::now());
                    let _stop = StopAtLast(&lock);
                    let (result, is_stopped) = run(&lock, work(lock.clone()), &mut stop).await;
                    let error = result.err().filter(|_| !lock.lease.is_ending());
                    if error.is_none() || began.elapsed() > STEADY {
                        next_pause = FAILED_MIN;
                    }
                    if let Some(error) = error {
                        tracing::warn!(target: "dui", event = "work_failed", name, %error);
                        (pause, next_pause) = (next_pause, FAILED_MAX.min(next_pause * 2));
                    }
                    lock.lease.end().await;
                    if is_stopped {
                        return Ok(());
                    }
                    is_reported = false;
                }
                Err(error) if is_outage(&error) => {
                    if !std::mem::replace(&mut is_reported, true) {
                        tracing::warn!(target: "dui", event = "campaign_failed", name, %error);
                    }
                }
                Err(error) => return Err(error),
            }
            if timeout(pause, &mut stop).await.is_ok() {
                return Ok(());
            }
        }
    }
}

/// After a slow grant, the lease can be gone before its first use. A full store gets room again.
fn is_outage(error: &Error) -> bool {
    use dui_kv::Error::{LeaseNotFound, NoSpace};
    error.may_pass()
        || [Error::LockLost, LeaseNotFound.into(), NoSpace.into()].contains(error)
        || matches!(error, Error::Limited(Limit::Store | Limit::Quota, _))
}

/// If `lead` is dropped, a task that the work has spawned can still have the lock.
struct StopAtLast<'a>(&'a Lock);

impl Drop for StopAtLast<'_> {
    fn drop(&mut self) {
        self.0.lease.ask_to_stop();
    }
}

/// Runs `work` until it returns. Also returns whether `stop` has completed.
async fn run<T>(lock: &Lock, work: impl Future<Output = T>, stop: impl Future) -> (T, bool) {
    let mut is_stopped = false;
    let stopping = async {
        stop.await;
        is_stopped = true;
        lock.lease.ask_to_stop();
    };
    let reporting = async {
        lock.ending().await;
        // The request stays, even if a late renewal succeeds.
        lock.lease.ask_to_stop();
        sleep(lock.lease.ttl / 3).await;
        tracing::warn!(
            target: "dui", event = "work_goes_on", key = %String::from_utf8_lossy(lock.key()),
            remedy = "the work ignores the request to stop: let it return when the lock is ending",
        );
    };
    let beside = async {
        tokio::join!(stopping, reporting);
        pending().await
    };
    let result = tokio::select! {
        // Busy work uses up the task's budget, and nothing after it would make progress.
        biased;
        never = beside => never,
        result = work => result,
    };
    (result, is_stopped)
}
