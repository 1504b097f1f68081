//! Budget: limits the bytes that a node holds for requests, calls and unread
//! answers.
//!
//! All connections share one budget. The bodies of writes and the large answers each have a
//! [`memory_lane`](crate::memory_lane) of their own, in which requests wait their turn. So slow readers cannot
//! hold up writes.
//!
//! *Accounts* count the rest: open requests with their small messages, and the requests of other
//! nodes (*calls*). An open request is in memory whether it waits or not. So when the budget is
//! used up, a client's request is refused, but a call waits.
//!
//! If only one account holds bytes, this account is allowed to exceed the budget. So a node with no
//! other work can serve any valid request, even a request that is larger than the budget.
//!
//! Clients can use only a part of the budget, and a single client cannot use all of this
//! part: see [`client_shares`](crate::client_shares).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_core::mutex::lock;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::client_shares::{Consumer, Full, Shares};
use crate::ledger::Ledger;
use crate::memory_lane::{Claim, Lane};
use crate::pass_turns::Passes;
use crate::priority::Priority;

/// The longest wait for a turn, for clients without a deadline of their own. A stalled transfer is
/// ended sooner, so those who wait behind it are served.
const TURN_MAX: Duration = Duration::from_secs(45);

/// The budget of a node. Clones share the same budget.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    bytes_max: usize,
    held: Mutex<Shares>,
    freed: Notify,
    reads: Arc<Lane>,
    writes: Arc<Lane>,
    passes: Passes,
    ledger: Ledger,
}

/// Counts the bytes of one request, call or message. The bytes return to the budget when the last
/// clone of the account is dropped.
#[derive(Clone, Debug)]
pub struct Account(Arc<Holding>);

#[derive(Debug)]
struct Holding {
    budget: Arc<Shared>,
    /// When this account takes more bytes, the total of all accounts must stay within this limit.
    /// Exception: there is no limit if all other accounts are empty.
    limit: usize,
    /// The client that this account belongs to. The account's bytes count towards the limit of this
    /// client.
    consumer: Option<Consumer>,
    /// The number of bytes that this account has taken. It changes only while the budget is locked.
    held: AtomicUsize,
}

/// The reason why an account cannot take more bytes from the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BudgetFull {
    /// All accounts together have used up the budget.
    #[error("requests and answers in progress already use {used} of {limit} bytes")]
    ForAll {
        /// The bytes of all accounts.
        used: usize,
        /// The limit for all accounts.
        limit: usize,
    },
    /// The accounts of this client have used up its share.
    #[error(
        "this client's requests and answers in progress already use {used} bytes, and the rest is reserved for other clients"
    )]
    ForOne {
        /// The bytes of this client's accounts.
        used: usize,
    },
    /// The data is larger than the limit for all accounts. Such data is accepted only if all other
    /// accounts are empty.
    #[error(
        "it has {bytes} bytes, and the limit for all requests and answers in progress is {limit}"
    )]
    TooLarge {
        /// The size of the data.
        bytes: usize,
        /// The limit for all accounts.
        limit: usize,
    },
}

impl Budget {
    /// A budget of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self(Arc::new(Shared {
            bytes_max,
            held: Mutex::default(),
            freed: Notify::new(),
            reads: Lane::new(bytes_max / 2),
            writes: Lane::new(bytes_max / 4),
            passes: Passes::new(),
            ledger: Ledger::new(),
        }))
    }

    /// Creates an account for a client's request and its answer. Such accounts cannot use the last
    /// quarter of the budget, which is reserved for calls between managers. If `consumer` is set,
    /// the bytes also count towards the limit of this client.
    pub fn request(&self, consumer: Option<Consumer>) -> Account {
        self.account(self.0.bytes_max / 4 * 3, consumer)
    }

    /// The same as [`Self::request`], but the account leaves a sixteenth of the budget to writes.
    /// It is for reads, and for what a request holds while it waits.
    pub fn yielding(&self, consumer: Option<Consumer>) -> Account {
        self.account(self.0.bytes_max / 16 * 11, consumer)
    }

    /// The same as [`Self::request`], but each higher priority can use a further 1/64 of the
    /// budget, and so passes when the lower ones have used up their part. With 1/32, the share of one
    /// client would leave nothing for the writes of others.
    #[doc(hidden)]
    pub fn request_with(&self, priority: Priority, consumer: Option<Consumer>) -> Account {
        let further = self.0.bytes_max / 64 * priority as usize;
        self.account(self.0.bytes_max / 4 * 3 + further, consumer)
    }

    /// Waits until `claim` has grown by `bytes`. `meanwhile` is the memory that the request needs
    /// for waiting. Safe to cancel.
    ///
    /// # Errors
    /// [`BudgetFull`], if there is no memory even for waiting, or after 45 s.
    pub async fn turn(
        &self,
        claim: &Claim,
        bytes: usize,
        meanwhile: usize,
    ) -> Result<(), BudgetFull> {
        if claim.try_turn(bytes) {
            return Ok(());
        }
        let waiting = self.yielding(claim.consumer().cloned());
        if meanwhile > 0 {
            waiting.take(meanwhile)?;
        }
        // Waiting is rare, so its future must not enlarge that of every request.
        let turn = Box::pin(timeout(TURN_MAX, claim.turn(bytes))).await;
        turn.map_err(|_| {
            let (used, limit) = claim.lane_bytes();
            BudgetFull::ForAll { used, limit }
        })
    }

    /// Creates an account for a request from another node, and for the answer.
    #[doc(hidden)]
    pub fn call(&self) -> Account {
        self.account(self.0.bytes_max, None)
    }

    /// Creates an empty claim for a large answer. Such claims share half of the budget.
    pub fn reading(&self, consumer: Option<Consumer>) -> Claim {
        self.0.reads.claim(consumer)
    }

    /// Creates an empty claim for the body of a write. Such claims share a quarter of the budget.
    pub fn writing(&self, consumer: Option<Consumer>) -> Claim {
        self.0.writes.claim(consumer)
    }

    /// Counts an answered request for `dui top`.
    #[doc(hidden)]
    pub fn note_request(&self, client: Option<&Consumer>, bytes: usize, is_refused: bool) {
        self.ledger().note_request(client, bytes, is_refused);
    }

    /// Counts a later part of an answer.
    #[doc(hidden)]
    pub fn note_bytes(&self, client: Option<&Consumer>, bytes: usize) {
        self.ledger().note_bytes(client, bytes);
    }

    pub(crate) fn passes(&self) -> &Passes {
        &self.0.passes
    }

    #[doc(hidden)]
    pub fn ledger(&self) -> &Ledger {
        &self.0.ledger
    }

    /// The bytes of all accounts and claims together.
    pub fn used(&self) -> usize {
        lock(&self.0.held).used() + self.0.reads.used() + self.0.writes.used()
    }

    /// The size of the budget.
    pub fn bytes_max(&self) -> usize {
        self.0.bytes_max
    }

    fn account(&self, limit: usize, consumer: Option<Consumer>) -> Account {
        Account(Arc::new(Holding {
            budget: self.0.clone(),
            limit,
            consumer,
            held: AtomicUsize::new(0),
        }))
    }
}

impl Account {
    /// Takes the given number of bytes from the budget, and adds them to this account.
    ///
    /// # Errors
    /// [`BudgetFull`]; the account is unchanged.
    pub fn take(&self, bytes: usize) -> Result<(), BudgetFull> {
        let Holding {
            budget,
            limit,
            consumer,
            held,
        } = &*self.0;
        let (consumer, limit) = (consumer.as_ref(), *limit);
        let mut shares = lock(&budget.held);
        if shares.used() == held.load(Ordering::Relaxed) {
            // No other account holds bytes, so there is no limit.
            shares.take_anyway(consumer, bytes);
        } else {
            let taken = shares.take(consumer, bytes, limit);
            taken.map_err(|full| match full {
                _ if bytes > limit => BudgetFull::TooLarge { bytes, limit },
                Full::ForAll(used) => BudgetFull::ForAll { used, limit },
                Full::ForOne(used) => BudgetFull::ForOne { used },
            })?;
        }
        held.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Creates a new, empty account for the same client. Use the new account for a message that can
    /// still be in memory after the request has ended.
    pub fn another(&self) -> Self {
        let Holding {
            budget,
            limit,
            consumer,
            ..
        } = &*self.0;
        Self(Arc::new(Holding {
            budget: budget.clone(),
            limit: *limit,
            consumer: consumer.clone(),
            held: AtomicUsize::new(0),
        }))
    }

    /// The client that this account belongs to. Returns `None` if it belongs to no client.
    pub fn consumer(&self) -> Option<&Consumer> {
        self.0.consumer.as_ref()
    }

    /// Whether this account holds no bytes.
    pub fn is_empty(&self) -> bool {
        self.0.held.load(Ordering::Relaxed) == 0
    }

    /// The same as [`Self::take`], but waits until there are enough free bytes.
    /// Safe to cancel.
    pub async fn wait(&self, bytes: usize) {
        loop {
            // Create `freed` before calling `take`. Another thread might free bytes just after
            // `take` has failed, and this task must not miss that notification.
            let freed = self.0.budget.freed.notified();
            if self.take(bytes).is_ok() {
                return;
            }
            freed.await;
        }
    }
}

impl Drop for Holding {
    fn drop(&mut self) {
        let held = *self.held.get_mut();
        if held > 0 {
            lock(&self.budget.held).give_back(self.consumer.as_ref(), held);
            // Wake all waiting tasks. The freed bytes may be too few for the first task, but
            // enough for a later task.
            self.budget.freed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn what_is_held_comes_back_with_the_last_clone() {
        let budget = Budget::new(400);
        let (one, other) = (budget.request(None), budget.request(None));
        one.take(100).unwrap();
        other.take(200).unwrap();
        let full = other.take(1).unwrap_err();
        let expected = BudgetFull::ForAll {
            used: 300,
            limit: 300,
        };
        assert_eq!(full, expected);
        let answer = one.clone();
        drop(one);
        assert_eq!(budget.used(), 300);
        drop(answer);
        other.take(100).unwrap();
        drop(other);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn a_single_request_fits_whatever_its_size_and_keeps_others_out() {
        let budget = Budget::new(400);
        let large = budget.request(None);
        for _ in 0..10 {
            large.take(100).unwrap();
        }
        assert!(budget.request(None).take(1).is_err());
        assert!(budget.call().take(1).is_err());
        drop(large);
        budget.request(None).take(1).unwrap();
    }

    #[test]
    fn a_busy_node_tells_what_never_fits_beside_others() {
        let budget = Budget::new(400);
        let small = budget.request(None);
        small.take(1).unwrap();
        let too_large = BudgetFull::TooLarge {
            bytes: 301,
            limit: 300,
        };
        assert_eq!(budget.request(None).take(301), Err(too_large));
    }

    #[tokio::test(start_paused = true)]
    async fn reads_leave_room_for_writes_and_do_not_wait_for_ever() {
        let budget = Budget::new(1_600);
        let (stalled, late) = (budget.reading(None), budget.reading(None));
        stalled.force(5_000);
        let small = budget.yielding(None);
        small.take(1_100).unwrap();
        for (meanwhile, waits) in [(1, Duration::ZERO), (0, TURN_MAX)] {
            let began = tokio::time::Instant::now();
            assert!(budget.turn(&late, 1, meanwhile).await.is_err());
            assert_eq!(began.elapsed(), waits);
        }
        budget.request(None).take(100).unwrap();
        assert!(budget.writing(None).try_turn(400));
    }

    #[test]
    fn clients_leave_room_for_calls() {
        let budget = Budget::new(400);
        let [one, other] = [(); 2].map(|()| budget.request(None));
        one.take(1).unwrap();
        while other.take(1).is_ok() {}
        budget.call().take(100).unwrap();
    }

    #[test]
    fn one_client_leaves_room_for_others_and_a_single_request_still_fits() {
        let budget = Budget::new(400);
        let of = |name: &str| budget.request(Some(Consumer::Named(name.into())));
        let greedy = [(); 3].map(|()| of("ann"));
        for account in greedy.iter().cycle().take(30) {
            // Ignore errors. The loop asks for more bytes than one client can have, so some calls
            // fail.
            let _ = account.take(10);
        }
        let full = greedy[1].take(20).unwrap_err();
        assert!(matches!(full, BudgetFull::ForOne { used: 280 }), "{full}");
        of("bo").take(10).unwrap();
        drop(greedy);
        of("ann").take(1_000).unwrap();
    }

    #[test]
    fn another_account_has_the_same_limits_and_ends_by_itself() {
        let budget = Budget::new(400);
        let request = budget.request(Some(Consumer::Named("ann".into())));
        request.take(100).unwrap();
        let message = request.another();
        message.take(100).unwrap();
        let full = message.take(90).unwrap_err();
        assert!(matches!(full, BudgetFull::ForOne { used: 200 }), "{full}");
        drop(message);
        assert_eq!(budget.used(), 100);
    }

    #[tokio::test]
    async fn all_who_wait_get_their_turn_though_some_want_much() {
        let budget = Budget::new(100);
        let first = budget.call();
        first.take(100).unwrap();
        let waiting = (0..50).map(|number| {
            let account = budget.call();
            tokio::spawn(async move {
                account.wait(if number % 7 == 0 { 90 } else { 3 }).await;
                tokio::task::yield_now().await;
            })
        });
        let waiting: Vec<_> = waiting.collect();
        tokio::task::yield_now().await;
        assert!(waiting.iter().all(|one| !one.is_finished()));
        drop(first);
        for one in waiting {
            timeout(Duration::from_secs(20), one)
                .await
                .unwrap()
                .unwrap();
        }
        assert_eq!(budget.used(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_waiter_gets_freed_bytes_that_are_too_few_for_an_earlier_waiter() {
        let budget = Budget::new(100);
        let (staying, ending) = (budget.call(), budget.call());
        staying.take(80).unwrap();
        ending.take(20).unwrap();
        let [large, small] = [90, 10].map(|bytes| {
            let account = budget.call();
            tokio::spawn(async move { account.wait(bytes).await })
        });
        tokio::task::yield_now().await;
        drop(ending);
        let served = timeout(Duration::from_secs(20), small).await;
        served.expect("10 of the 20 free bytes").unwrap();
        assert!(!large.is_finished());
    }
}
