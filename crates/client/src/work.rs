//! Work: runs a function in one place, again and again as a leader, or once in a cooldown.

use std::fmt::Display;
use std::future::{pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use std::{fs, process};

use hyper::Method;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Call, Client};
use crate::error::Error;
use crate::lock::{Leadership, Lock, LockOptions};
use crate::path::{percent_encode, query};
use crate::problem::Code;
use crate::retry;
use crate::schedule::NOTICE;

/// The pause after work that has ended by itself.
const DONE_FOR: Duration = Duration::from_millis(100);
/// The pause after failed work doubles from the first of these times to the second.
const FAILED_MIN: Duration = Duration::from_millis(500);
const FAILED_MAX: Duration = Duration::from_secs(30);
/// After a longer run, the pauses begin anew.
const STEADY: Duration = Duration::from_secs(60);
/// The longest delay of a release by the record of its run.
const RECORD_MAX: Duration = Duration::from_secs(5);

impl Client {
    /// Runs `work` whenever this process leads the election `name`, until `stop` completes. It
    /// announces [`LockOptions::who`], or else the host and the process id.
    ///
    /// The work must return when [`Lock::ending`] does, which `stop` also causes. Then this
    /// resigns and stands again, after a growing pause if the work has failed. The lease is
    /// [tied](Self::with_tied_leases).
    ///
    /// ```no_run
    /// # async fn example(client: dui_client::Client) -> Result<(), dui_client::Error> {
    /// let stop = tokio::signal::ctrl_c();
    /// client.lead("indexer", &Default::default(), stop, |leader| async move {
    ///     println!("indexing with the token {}", leader.token());
    ///     leader.ending().await;
    ///     std::io::Result::Ok(())
    /// }).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// Only those that cannot [pass](Error::may_pass), such as a wrong token.
    pub async fn lead<F, E>(
        &self,
        name: &str,
        options: &LockOptions,
        stop: impl Future,
        mut work: impl FnMut(Arc<Leadership>) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), E>>,
        E: Display,
    {
        let path = format!("/v1/elections/{}/campaign", percent_encode(name));
        let (mut options, mut stop) = (options.for_work(), pin!(stop));
        options.wait = None;
        let (mut outages, mut failures) = (0, 0);
        loop {
            let stopped = async { drop(stop.as_mut().await) };
            let pause = match self
                .take((&path, None), &options.who, &options, stopped)
                .await
            {
                Ok(Ok(lock)) => {
                    outages = 0;
                    let (leader, began) = (Arc::new(Leadership(lock)), Instant::now());
                    let _stop = StopAtLast(&leader);
                    let stopped = async { drop(stop.as_mut().await) };
                    let (result, is_stopped) = run(&leader, work(leader.clone()), stopped).await;
                    let warn = |error| tracing::warn!(event = "work_failed", name, %error);
                    let has_failed = result
                        .err()
                        .filter(|_| !leader.is_ending())
                        .map(warn)
                        .is_some();
                    let _ = leader.kept.end().await;
                    if is_stopped {
                        return Ok(());
                    }
                    if !has_failed || began.elapsed() > STEADY {
                        failures = 0;
                    }
                    failures += u32::from(has_failed);
                    pause_after(failures)
                }
                Ok(Err(())) => return Ok(()),
                Err(error) if is_outage(&error) => {
                    outages += 1;
                    if outages == 1 {
                        tracing::warn!(event = "campaign_failed", name, %error);
                    }
                    retry::wait(outages)
                }
                Err(error) => return Err(error),
            };
            if timeout(pause, stop.as_mut()).await.is_ok() {
                return Ok(());
            }
        }
    }

    /// Runs `work` under the lock `name`, unless a run of this job began within `cooldown`. Returns
    /// whether it ran. This is `dui lock --cooldown` for a function, with the same record.
    ///
    /// A run that fails or panics counts, too. The work must return when [`Lock::ending`] does. The
    /// lease is [tied](Self::with_tied_leases).
    ///
    /// # Errors
    /// That of the work. [`Code::LockLost`] if the work was asked to stop. See also [`Self::lock`].
    pub async fn once<F, E>(
        &self,
        name: &str,
        cooldown: Duration,
        options: &LockOptions,
        work: impl FnOnce(Arc<Lock>) -> F,
    ) -> Result<bool, E>
    where
        F: Future<Output = Result<(), E>>,
        E: From<Error>,
    {
        let (options, cooldown, host) = (options.for_work(), milliseconds(cooldown), host());
        let job = [("cooldown", Some(&*cooldown)), ("host", Some(&*host))];
        let begin = query(&format!("/v1/jobs/{}/begin", percent_encode(name)), &job);
        let taking = self.take((&begin, None), &options.who, &options, pending::<()>());
        let lock = match taking.await {
            Ok(Ok(lock)) => Arc::new(lock),
            Ok(Err(())) => return Ok(false),
            Err(error) if error.is(Code::JobSkipped) => return Ok(false),
            Err(error) if error.is(Code::UnknownPath) => {
                let detail = "this node knows no jobs: upgrade it";
                return Err(Error::of(Code::UnknownPath, detail).into());
            }
            Err(error) => return Err(error.into()),
        };
        let _stop = StopAtLast(&lock);
        let (began, mut running) = (Instant::now(), pin!(async { work(lock.clone()).await }));
        let caught = poll_fn(|context| {
            let polled = catch_unwind(AssertUnwindSafe(|| running.as_mut().poll(context)));
            polled.map_or_else(|panic| Poll::Ready(Err(panic)), |it| it.map(Ok))
        });
        let (result, _) = run(&lock, caught, pending()).await;
        // Work that was asked to stop may have done only a part, so its run shows as lost.
        let is_lost = lock.is_ending();
        if !is_lost {
            let (token, took) = (lock.token(), milliseconds(began.elapsed()));
            let code = u8::from(!matches!(result, Ok(Ok(()))));
            let end = query(&format!("/v1/jobs/{}/end", percent_encode(name)), &job);
            let end = format!("{end}&token={token}&exit_code={code}&duration={took}");
            if let Err(error) = self.record(end).await {
                tracing::warn!(event = "run_not_recorded", name, %error);
            }
        }
        let _ = lock.kept.end().await;
        match result {
            Err(panic) => resume_unwind(panic),
            Ok(done) if !is_lost => done.map(|()| true),
            _ => {
                let detail = format!("the lock '{name}' was lost during the run of its job");
                Err(Error::of(Code::LockLost, detail).into())
            }
        }
    }

    async fn record(&self, path: String) -> Result<(), Error> {
        let call = Call::new(Method::POST, path).repeatable();
        let attempts = async {
            loop {
                match self.bytes(call.clone(), self.consistent_timeout()).await {
                    Err(error) if error.may_pass() => sleep(DONE_FOR).await,
                    recorded => return recorded.map(drop),
                }
            }
        };
        let recorded = timeout(RECORD_MAX, attempts).await;
        recorded.unwrap_or_else(|_| Err(self.silent_for(RECORD_MAX)))
    }
}

impl LockOptions {
    fn for_work(&self) -> Self {
        let mut options = self.clone();
        if options.who.is_empty() {
            options.who = who().into();
        }
        options.is_work = true;
        options
    }
}

/// If `lead` or `once` is dropped, a task that the work has spawned can still have the lock.
struct StopAtLast<'a>(&'a Lock);

impl Drop for StopAtLast<'_> {
    fn drop(&mut self) {
        self.0.kept.ask_to_stop();
    }
}

/// Runs `work` until it returns. Also returns whether `stop` has completed.
async fn run<T>(
    lock: &Lock,
    work: impl Future<Output = T>,
    stop: impl Future<Output = ()>,
) -> (T, bool) {
    let mut is_stopped = false;
    let stopping = async {
        stop.await;
        is_stopped = true;
        lock.kept.ask_to_stop();
    };
    let reporting = async {
        lock.ending().await;
        // The request stays, even if a late renewal succeeds.
        lock.kept.ask_to_stop();
        sleep(lock.ttl() / NOTICE).await;
        let advice = "the work ignores the request to stop: let it return when the lock is ending";
        tracing::warn!(event = "work_goes_on", name = lock.name(), advice);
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

/// A full store gets room again. While its node is down, a proxy answers in words of its own.
fn is_outage(error: &Error) -> bool {
    let is_foreign = matches!(error, Error::NotUnderstood { .. });
    error.may_pass() || error.is(Code::UnknownLease) || error.is(Code::EntriesFull) || is_foreign
}

/// Half of it is random, so that replicas with the same fault do not keep step.
fn pause_after(failures: u32) -> Duration {
    let Some(doublings) = failures.checked_sub(1) else {
        return DONE_FOR;
    };
    let half = FAILED_MAX.min(FAILED_MIN * (1 << doublings.min(16))) / 2;
    half + half.mul_f64(retry::random() as f64 / u64::MAX as f64)
}

fn milliseconds(time: Duration) -> String {
    format!("{}ms", time.as_millis())
}

/// The name of this host, or an empty text.
pub fn host() -> String {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    host.trim().into()
}

/// What people see of this process in the queue of a lock.
pub fn who() -> String {
    format!("{}:{}", host(), process::id())
}
