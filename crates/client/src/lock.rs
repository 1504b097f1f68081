//! Locks and elections: only one client at a time holds a lock, or is the leader of an election.
//!
//! ```no_run
//! # async fn example() -> Result<(), dui_client::Error> {
//! use dui_client::{Client, ConsistentOptions, LockOptions};
//!
//! let client = Client::of(&["127.0.0.1:7777", "127.0.0.1:7778"])?;
//! let lock = client.lock("nightly", &LockOptions::default()).await?;
//! let only_with_it = ConsistentOptions::default().guarded(lock.key(), lock.token());
//! tokio::select! {
//!     written = client.put_consistent("report", "done", &only_with_it) => { written?; }
//!     () = lock.ending() => println!("another client may have it soon"),
//! }
//! lock.release().await?;
//! # Ok(())
//! # }
//! ```

use std::convert::Infallible;
use std::future::pending;
use std::ops::Deref;
use std::time::Duration;

use hyper::Method;
use tokio::time::sleep;

use crate::client::{Call, Client};
use crate::consistent_entry::Revision;
use crate::error::Error;
use crate::kept_lease::KeptLease;
use crate::lock_queue::{ElectionList, HeldLock, LockList, LockPlace, LockQueue};
use crate::path::{percent_encode, query};
use crate::problem::Code;
use crate::retry;
use crate::waiter::{self, ROUND};

/// The options of a lock or an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockOptions {
    ttl: Duration,
    pub(crate) wait: Option<Duration>,
    pub(crate) who: Vec<u8>,
    slots: u32,
    pub(crate) is_work: bool,
}

impl Default for LockOptions {
    fn default() -> Self {
        Self {
            ttl: Duration::from_secs(10),
            wait: None,
            who: Vec::new(),
            slots: 1,
            is_work: false,
        }
    }
}

impl LockOptions {
    /// Sets the time to live of the lock's lease. If the holder disappears, another client gets the
    /// lock after this time. The default is 10 s, and the minimum is 2 s. With a short time to
    /// live, a slow network or a failure of the Raft leader can make the holder lose the lock.
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Sets the longest time to wait for the lock. By default, there is no limit. If no node answers,
    /// a wait above zero ends at most 2 s later.
    #[must_use]
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = Some(wait);
        self
    }

    /// Sets a human-readable description of this client. Listings of the lock show this
    /// description. For an election, pass the description as `value` to
    /// [`Client::campaign`] instead.
    #[must_use]
    pub fn who(mut self, who: impl Into<Vec<u8>>) -> Self {
        self.who = who.into();
        self
    }

    /// The number of clients that can have the lock at the same time: 1 to 100.
    /// Default 1. All clients must use the same number.
    #[must_use]
    pub fn slots(mut self, slots: u32) -> Self {
        self.slots = slots;
        self
    }
}

/// A lock that this client holds. Dropping this value releases the lock in the background. If the
/// runtime stops first, as at the end of `main`, it waits up to 2 s for that.
#[derive(Debug)]
#[must_use = "the lock is released when this value is dropped"]
pub struct Lock {
    client: Client,
    held: HeldLock,
    pub(crate) kept: KeptLease,
}

impl Lock {
    /// The name of the lock.
    pub fn name(&self) -> &str {
        &self.held.name
    }

    /// The fencing token. Each later holder has a higher token. Send this token with each write, so
    /// that the receiver can refuse writes from earlier holders.
    pub fn token(&self) -> u64 {
        self.held.token
    }

    /// The key of the consistent entry that exists as long as the client has the lock.
    pub fn key(&self) -> &str {
        &self.held.key
    }

    /// The lease of the lock. When the lease ends, the client loses the lock.
    pub fn lease(&self) -> &str {
        &self.held.lease
    }

    /// How long the client is still guaranteed to hold the lock, even if no node answers. If the
    /// result is zero, it is possible that another client holds the lock.
    pub fn certain_for(&self) -> Duration {
        self.kept.certain_for()
    }

    /// Waits until it is time to stop the work: the lock is lost, or only a third of its time to live
    /// is certain.
    pub async fn ending(&self) {
        self.kept.ending().await;
    }

    /// Whether [`Self::ending`] would return now.
    pub fn is_ending(&self) -> bool {
        self.kept.is_ending()
    }

    /// See [`KeptLease::is_tied`].
    pub fn is_tied(&self) -> bool {
        self.kept.is_tied()
    }

    /// The time to live that the managers have granted.
    #[doc(hidden)]
    pub fn ttl(&self) -> Duration {
        self.kept.ttl
    }

    /// Whether a node has said that the lease has ended, or that the key is deleted.
    #[doc(hidden)]
    pub fn is_gone(&self) -> bool {
        self.kept.is_gone()
    }

    /// Waits until the client is no longer guaranteed to hold the lock: its key is deleted, its lease
    /// is revoked, or no renewal has succeeded in time. From then on, another client could hold it.
    pub async fn lost(&self) {
        self.nearly_lost(Duration::ZERO).await;
    }

    /// Waits until the lock might expire within the time `left`: see [`Self::certain_for`]. This
    /// happens if the client could not renew the lock for a while.
    pub async fn nearly_lost(&self, left: Duration) {
        self.kept.nearly_over(left).await;
    }

    /// Releases the lock. After this method has succeeded, the next client can acquire the lock.
    /// If no node answers, this tries for up to 9 s, also if the future is dropped.
    ///
    /// # Errors
    /// [`Code::UnknownLease`] if the lease had already ended.
    pub async fn release(self) -> Result<(), Error> {
        self.kept.release().await
    }
}

/// The leadership of this client in an election. If this value is dropped, the client
/// resigns.
#[derive(Debug)]
#[must_use = "the client resigns when this value is dropped"]
pub struct Leadership(pub(crate) Lock);

impl Deref for Leadership {
    type Target = Lock;

    fn deref(&self) -> &Lock {
        &self.0
    }
}

impl Leadership {
    /// Replaces the value that this leader announces to the other clients.
    ///
    /// # Errors
    /// [`Code::LockLost`] if the client is no longer the leader.
    pub async fn proclaim(&self, value: impl Into<Vec<u8>>) -> Result<Revision, Error> {
        let path = format!("/v1/elections/{}/proclaim", percent_encode(self.name()));
        let path = query(&path, &[("lease", Some(self.lease()))]);
        let call = Call::new(Method::POST, path).body(value.into());
        self.client.write_once(call).await
    }

    /// Gives up the leadership. After this method has succeeded, the next candidate can become the
    /// leader.
    ///
    /// # Errors
    /// [`Code::UnknownLease`] if the lease had already ended.
    pub async fn resign(self) -> Result<(), Error> {
        self.0.release().await
    }
}

/// Watches an election. Reports each new leader, and each new value that the leader announces.
#[derive(Clone, Debug)]
pub struct Observe {
    client: Client,
    name: String,
    /// The revision of the leader's entry in the last response, or 0 if there was no leader. This
    /// is `None` before the first response.
    known: Option<u64>,
    failures: usize,
}

impl Observe {
    /// Returns the leader with its announced value, or `None` if the election has no leader. The
    /// first call returns the current leader. Each later call waits for a change, and returns the
    /// newest state.
    ///
    /// # Errors
    /// Fails if no node answers. The next call waits a moment, and tries again.
    pub async fn next(&mut self) -> Result<Option<LockPlace>, Error> {
        loop {
            let after = self.known.map(|revision| revision.to_string());
            let (round, time) = self.client.round(ROUND, self.client.consistent_timeout());
            let wait = after.as_ref().map(|_| format!("{}ms", round.as_millis()));
            let path = format!("/v1/elections/{}", percent_encode(&self.name));
            let parameters = [("after", after.as_deref()), ("wait", wait.as_deref())];
            let call = Call::get(query(&path, &parameters));
            if self.failures > 0 {
                sleep(retry::wait(self.failures)).await;
            }
            let queue = self.client.json::<LockQueue>(call, time).await;
            let queue = queue.inspect_err(|_| self.failures += 1)?;
            self.failures = 0;
            let leader = queue.holders.into_iter().next();
            let revision = leader.as_ref().map_or(0, |leader| leader.revision);
            if self.known.replace(revision) != Some(revision) {
                return Ok(leader);
            }
        }
    }
}

impl Client {
    /// Waits until this client has the lock. Clients get a lock in the order in
    /// which they asked for it.
    ///
    /// If `etcdctl` or an etcd client holds a lock with the same name, this client waits
    /// for that lock too. Once the client has a lease, the wait outlasts any outage.
    ///
    /// # Errors
    /// [`Code::LockHeld`]: the wait has timed out, and another client holds the lock. See
    /// also [`Error`].
    pub async fn lock(&self, name: &str, options: &LockOptions) -> Result<Lock, Error> {
        let lock = self.lock_until(name, options, pending::<Infallible>());
        lock.await?.map_err(|never| match never {})
    }

    /// The same as [`Self::lock`], but stops waiting when the future `stop` completes. In that
    /// case, the client leaves the lock's queue, and this method returns the output of `stop`.
    ///
    /// # Errors
    /// The same as for [`Self::lock`].
    pub async fn lock_until<S>(
        &self,
        name: &str,
        options: &LockOptions,
        stop: impl Future<Output = S>,
    ) -> Result<Result<Lock, S>, Error> {
        let slots = (options.slots != 1).then(|| options.slots.to_string());
        let (slots, name) = ([("slots", slots.as_deref())], percent_encode(name));
        let path = query(&format!("/v1/locks/{name}/acquire"), &slots);
        let entrance = query(&format!("/v1/locks/{name}/enter"), &slots);
        self.take((&path, Some(&entrance)), &options.who, options, stop)
            .await
    }

    /// Takes the lock if it is free. Returns `None` if another client holds the lock.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn try_lock(&self, name: &str, options: &LockOptions) -> Result<Option<Lock>, Error> {
        let options = options.clone().wait(Duration::ZERO);
        match self.lock(name, &options).await {
            Err(error) if error.is(Code::LockHeld) => Ok(None),
            lock => lock.map(Some),
        }
    }

    /// Waits until this client wins the election. Then announces `value`, such as this client's
    /// address, to all other clients. The value must not be empty.
    ///
    /// # Errors
    /// The same as for [`Self::lock`].
    pub async fn campaign(
        &self,
        name: &str,
        value: impl Into<Vec<u8>>,
        options: &LockOptions,
    ) -> Result<Leadership, Error> {
        let leadership = self.campaign_until(name, value, options, pending::<Infallible>());
        leadership.await?.map_err(|never| match never {})
    }

    /// The same as [`Self::campaign`], but stops waiting when the future `stop` completes. In that
    /// case, the client withdraws from the election, and this method returns the output of `stop`.
    ///
    /// # Errors
    /// The same as for [`Self::lock`].
    pub async fn campaign_until<S>(
        &self,
        name: &str,
        value: impl Into<Vec<u8>>,
        options: &LockOptions,
        stop: impl Future<Output = S>,
    ) -> Result<Result<Leadership, S>, Error> {
        let path = format!("/v1/elections/{}/campaign", percent_encode(name));
        let lock = self
            .take((&path, None), &value.into(), options, stop)
            .await?;
        Ok(lock.map(Leadership))
    }

    /// Watches the election `name` for changes of its leader.
    pub fn observe(&self, name: &str) -> Observe {
        Observe {
            client: self.clone(),
            name: name.into(),
            known: None,
            failures: 0,
        }
    }

    /// All locks, each with its holders and the clients that wait for it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn locks(&self) -> Result<Vec<LockQueue>, Error> {
        let call = Call::get("/v1/locks");
        let list: LockList = self.json(call, self.consistent_timeout()).await?;
        Ok(list.locks)
    }

    /// The elections, with their leaders and the other candidates.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn elections(&self) -> Result<Vec<LockQueue>, Error> {
        let call = Call::get("/v1/elections");
        let list: ElectionList = self.json(call, self.consistent_timeout()).await?;
        Ok(list.elections)
    }

    /// The holders and the waiters of one lock or election.
    #[doc(hidden)]
    pub async fn queue(&self, name: &str) -> Result<LockQueue, Error> {
        let call = Call::get(format!("/v1/locks/{}", percent_encode(name)));
        self.json(call, self.consistent_timeout()).await
    }

    pub(crate) async fn take<S>(
        &self,
        (path, entrance): (&str, Option<&str>),
        value: &[u8],
        options: &LockOptions,
        stop: impl Future<Output = S>,
    ) -> Result<Result<Lock, S>, Error> {
        let request = waiter::Request {
            path,
            entrance,
            value,
            ttl: options.ttl,
            wait: options.wait,
            is_work: options.is_work,
        };
        let taken = waiter::take(self, request, stop).await?;
        let client = self.clone();
        Ok(taken.map(|(held, kept)| Lock { client, held, kept }))
    }
}
