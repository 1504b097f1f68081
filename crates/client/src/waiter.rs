//! Waiter: stands in the queue of a lock or an election until it is the client's turn.
//!
//! A place lasts as long as its lease, so the waiter can repeat its request at any node. Each
//! request waits only for one *round*, because a silent node looks like a long wait.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use hyper::Method;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Call, Client};
use crate::entering::Unsettled;
use crate::error::Error;
use crate::kept_lease::KeptLease;
use crate::lock_queue::HeldLock;
use crate::path::query;
use crate::problem::Code;

/// The round of a client with one address.
pub(crate) const ROUND: Duration = Duration::from_secs(20);
/// The delay before the client retries after an error.
const PAUSE: Duration = Duration::from_millis(100);
/// How long after its deadline a wait ends, if no node has answered by then.
const OVERTIME: Duration = Duration::from_secs(2);
/// How long a caller that stops the wait stays for the release of its place.
const LEAVE_MAX: Duration = Duration::from_secs(1);

/// What a client waits for.
pub(crate) struct Request<'a> {
    pub(crate) path: &'a str,
    /// The path that also creates the lease, if there is one.
    pub(crate) entrance: Option<&'a str>,
    pub(crate) value: &'a [u8],
    pub(crate) ttl: Duration,
    pub(crate) wait: Option<Duration>,
    pub(crate) is_work: bool,
}

struct Waiter<'a> {
    client: &'a Client,
    request: Request<'a>,
    began: Instant,
    lease: Option<KeptLease>,
    /// The lock that came with the lease.
    entered: Option<HeldLock>,
    unsettled: Option<Unsettled<'a>>,
    last_error: Option<Error>,
    blocking_keys: Vec<String>,
}

/// Waits until the client has the lock, or until `stop` completes. If the future is dropped, the
/// place is given up in the background.
pub(crate) async fn take<S>(
    client: &Client,
    request: Request<'_>,
    stop: impl Future<Output = S>,
) -> Result<Result<(HeldLock, KeptLease), S>, Error> {
    // Without any wait, the client still needs the time of its requests.
    let limit = request.wait.filter(|wait| !wait.is_zero());
    let limit = limit.map(|wait| wait.saturating_add(OVERTIME));
    let late = async {
        match limit {
            Some(limit) => sleep(limit).await,
            None => pending().await,
        }
    };
    let mut waiter = Waiter {
        client,
        request,
        began: Instant::now(),
        lease: None,
        entered: None,
        unsettled: None,
        last_error: None,
        blocking_keys: Vec::new(),
    };
    let (ended, patience) = tokio::select! {
        taken = waiter.wait() => match taken {
            Ok(taken) => return Ok(Ok(taken)),
            Err(error) if error.may_pass() => (Err(error), LEAVE_MAX),
            Err(error) => (Err(error), client.timeout),
        },
        stop = pin!(stop) => (Ok(Err(stop)), LEAVE_MAX),
        () = late => {
            let silent = || client.silent_for(limit.unwrap_or_default());
            return Err(waiter.last_error.take().unwrap_or_else(silent));
        }
    };
    if let Some(lease) = waiter.lease {
        let _ = timeout(patience, lease.release()).await;
    } else if let Some(undoing) = waiter
        .unsettled
        .and_then(|mut it| it.undo())
        .filter(|_| ended.is_ok())
    {
        let _ = timeout(patience, undoing).await;
    }
    ended
}

impl Waiter<'_> {
    async fn wait(&mut self) -> Result<(HeldLock, KeptLease), Error> {
        while self.lease.is_none() {
            match self.enter().await {
                Ok(lease) => self.lease = Some(lease),
                Err(busy) if busy.is_limit() && !self.left().is_zero() => {
                    // At an older node, the entrance would use up each request that the limit allows.
                    (self.request.entrance, self.unsettled) = (None, None);
                    sleep(PAUSE).await;
                }
                // A wrong address must fail at once, so no other first error is repeated.
                Err(error) => return Err(error),
            }
        }
        // The first request does not wait. So it soon ends its turn, and names a blocking key.
        let mut turn = match self.entered {
            Some(_) => None,
            None => Some(self.client.keepers.takes.acquire().await),
        };
        let (mut has_held, mut is_out) = (false, false);
        loop {
            let round_max = turn.as_ref().map_or(ROUND, |_| Duration::ZERO);
            let mut answer = self.ask(round_max).await;
            turn = None;
            // An older node says so, but the caller gets this error after the place is gone.
            if let Err(Error::Problem(it)) = &mut answer
                && let Some(at) = it.detail.rfind(": this client keeps its place")
            {
                it.detail.truncate(at);
            }
            let is_late = self.left().is_zero();
            match answer {
                // If the lease is not fresh, an answer was slow, or this process was paused. The
                // lock may be lost again, so the client asks once more.
                Ok(held) => {
                    has_held = true;
                    if let Some(lease) = self.lease.take_if(|it| it.is_fresh()) {
                        lease.hold(&held.key, held.token);
                        return Ok((held, lease));
                    }
                }
                // The run within the cooldown was this client's own, and nobody has done its work.
                Err(error) if has_held && error.is(Code::JobSkipped) => {
                    let detail = "the lock of the job was lost before its work began";
                    return Err(Error::of(Code::LockLost, detail));
                }
                Err(error) if is_late => return Err(error),
                Err(Error::Problem(held)) if held.is(Code::LockHeld) => {
                    self.report(&held.ids, &held.detail);
                    (self.last_error, is_out) = (Some(Error::Problem(held)), false);
                    continue;
                }
                Err(error) if error.may_pass() => {
                    tracing::debug!(event = "wait_repeated", %error);
                    if self.request.is_work && !std::mem::replace(&mut is_out, true) {
                        tracing::warn!(event = "campaign_failed", path = self.request.path, %error);
                    }
                    self.last_error = Some(error);
                }
                // Nobody has sent this client away. It was cut off or paused, so it queues again.
                Err(error) if error.is(Code::UnknownLease) && self.has_lapsed() => {
                    self.lease = None
                }
                Err(error) => return Err(error),
            }
            sleep(PAUSE).await;
        }
    }

    async fn ask(&mut self, round_max: Duration) -> Result<HeldLock, Error> {
        if let Some(held) = self.entered.take() {
            return Ok(held);
        }
        let lease = match &self.lease {
            Some(lease) => lease,
            None => {
                let lease = self.grant().await?;
                self.lease.insert(lease)
            }
        };
        let id = lease.id.clone();
        let slack = self.client.consistent_timeout();
        let (round, time) = match self.request.wait {
            Some(Duration::ZERO) => (Duration::ZERO, slack),
            _ => self.client.round(round_max.min(self.left()), slack),
        };
        let wait = format!("{}ms", round.as_micros().div_ceil(1_000));
        let parameters = [("lease", Some(&*id)), ("wait", Some(&wait))];
        let call = Call::new(Method::POST, query(self.request.path, &parameters));
        let mut call = call.body(self.request.value.to_vec()).repeatable();
        call.waits = !round.is_zero();
        self.client.json(call, time).await
    }

    /// The first lease, which can come with its lock.
    async fn enter(&mut self) -> Result<KeptLease, Error> {
        let Request {
            entrance,
            value,
            ttl,
            is_work,
            ..
        } = self.request;
        // A tie must come before the place.
        let Some(entrance) = entrance.filter(|_| !self.client.ties.unwrap_or(is_work)) else {
            return self.grant().await;
        };
        let entering = self
            .client
            .enter((entrance, value, ttl), &mut self.unsettled);
        let (lease, lock) = entering.await?;
        self.entered = lock;
        Ok(lease)
    }

    async fn grant(&self) -> Result<KeptLease, Error> {
        let Request { ttl, is_work, .. } = self.request;
        self.client.keep_lease_for(ttl, is_work).await
    }

    fn left(&self) -> Duration {
        let wait = self.request.wait.unwrap_or(Duration::MAX);
        wait.saturating_sub(self.began.elapsed())
    }

    fn has_lapsed(&self) -> bool {
        self.lease.as_ref().is_none_or(KeptLease::has_lapsed)
    }

    fn report(&mut self, keys: &[String], advice: &str) {
        if !keys.is_empty() && keys != self.blocking_keys {
            tracing::warn!(event = "lock_blocked", advice);
            (self.client.advise)(advice);
        }
        self.blocking_keys = keys.into();
    }
}
