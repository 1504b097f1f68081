//! Memory lane: memory for which requests wait their turn.
//!
//! One rule decides: a claim may grow if *the other claims* are within the limit. It follows that:
//!
//! - All claims together exceed the limit by at most one claim.
//! - The size that a request asks for plays no part, so small requests cannot starve a large one.
//! - The claim that has grown last can always grow again, because the others can only have shrunk.
//!   So requests that hold some memory and wait for more cannot deadlock.
//!
//! The same rule limits each client, whose limit is a multiple of the free memory (see
//! [`client_shares`](crate::client_shares)). A client at its limit does not hold up those who wait behind it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use tokio::sync::oneshot;

use crate::client_shares::{Consumer, Shares};

/// A client may hold this many times the free memory, so three quarters of a lane if it is alone.
/// The rest must have room for the claim by which the client can exceed its limit.
const SHARE: usize = 3;

#[derive(Debug)]
pub(crate) struct Lane {
    limit: usize,
    /// The total of `State::shares`, for readers that take no lock.
    used: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    shares: Shares,
    /// The oldest comes first. The rule admits none of them, so a new claim cannot overtake.
    waiting: Vec<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    consumer: Option<Consumer>,
    held: usize,
    wanted: usize,
    /// Gets the bytes as a claim, which returns them if the request was cancelled meanwhile.
    granted: oneshot::Sender<Claim>,
}

/// The memory of one request body or one answer. It returns when the claim is dropped.
#[derive(Debug)]
pub struct Claim {
    lane: Arc<Lane>,
    consumer: Option<Consumer>,
    held: AtomicUsize,
}

impl Lane {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            limit,
            used: AtomicUsize::new(0),
            state: Mutex::default(),
        })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(crate) fn claim(self: &Arc<Self>, consumer: Option<Consumer>) -> Claim {
        Claim {
            lane: self.clone(),
            consumer,
            held: AtomicUsize::new(0),
        }
    }

    fn admits(&self, shares: &Shares, consumer: Option<&Consumer>, held: usize) -> bool {
        let free = self.limit.checked_sub(shares.used().saturating_sub(held));
        let own = shares.of(consumer).saturating_sub(held);
        free.is_some_and(|free| own <= free.saturating_mul(SHARE))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl Claim {
    /// The bytes that the claim holds.
    pub fn bytes(&self) -> usize {
        self.held.load(Relaxed)
    }

    pub(crate) fn consumer(&self) -> Option<&Consumer> {
        self.consumer.as_ref()
    }

    /// The bytes of all claims in this lane, and their limit.
    pub(crate) fn lane_bytes(&self) -> (usize, usize) {
        (self.lane.used(), self.lane.limit)
    }

    /// Adds `bytes` to the claim when it is its turn. Safe to cancel.
    pub async fn turn(&self, bytes: usize) {
        let granted = {
            let mut state = self.lane.state();
            if self.add_if_admitted(&mut state.shares, bytes) {
                return;
            }
            if state.waiting.len() == state.waiting.capacity() {
                state.waiting.retain(|waiter| !waiter.granted.is_closed());
            }
            let (granted, receiver) = oneshot::channel();
            state.waiting.push(Waiter {
                consumer: self.consumer.clone(),
                held: self.held.load(Relaxed),
                wanted: bytes,
                granted,
            });
            receiver
        };
        if let Ok(granted) = granted.await {
            self.held.fetch_add(granted.held.swap(0, Relaxed), Relaxed);
        }
    }

    /// Adds `bytes` to the claim, unless it would have to wait.
    #[must_use]
    pub fn try_turn(&self, bytes: usize) -> bool {
        self.add_if_admitted(&mut self.lane.state().shares, bytes)
    }

    /// Adds `bytes` out of turn. This is for the answer to a write, which the client must get.
    pub fn force(&self, bytes: usize) {
        self.add(&mut self.lane.state().shares, bytes);
    }

    fn add_if_admitted(&self, shares: &mut Shares, bytes: usize) -> bool {
        let held = self.held.load(Relaxed);
        let is_admitted = self.lane.admits(shares, self.consumer.as_ref(), held);
        if is_admitted {
            self.add(shares, bytes);
        }
        is_admitted
    }

    fn add(&self, shares: &mut Shares, bytes: usize) {
        shares.take_anyway(self.consumer.as_ref(), bytes);
        self.held.fetch_add(bytes, Relaxed);
        self.lane.used.store(shares.used(), Relaxed);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let (held, lane) = (*self.held.get_mut(), &self.lane);
        if held == 0 {
            return;
        }
        let mut state = lane.state();
        let State { shares, waiting } = &mut *state;
        shares.give_back(self.consumer.as_ref(), held);
        lane.used.store(shares.used(), Relaxed);
        let mut claims = Vec::new();
        let admitted = waiting.extract_if(.., |waiter| {
            let is_admitted = lane.admits(shares, waiter.consumer.as_ref(), waiter.held);
            if is_admitted {
                let claim = lane.claim(waiter.consumer.take());
                if !waiter.granted.is_closed() {
                    claim.add(shares, waiter.wanted);
                }
                claims.push(claim);
            }
            is_admitted
        });
        let admitted: Vec<_> = admitted.collect();
        // Unlock first, because a claim that nobody receives is dropped here.
        drop(state);
        for (waiter, claim) in admitted.into_iter().zip(claims) {
            let _ = waiter.granted.send(claim);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::pin::Pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use tokio::task::{JoinSet, yield_now};
    use tokio::time::timeout;

    use super::*;

    fn is_done(turn: &mut Pin<Box<impl Future>>) -> bool {
        let context = &mut Context::from_waker(Waker::noop());
        turn.as_mut().poll(context).is_ready()
    }

    fn holding(lane: &Arc<Lane>, name: &str, bytes: usize) -> Claim {
        let claim = lane.claim(Some(Consumer::Named(name.into())));
        claim.force(bytes);
        claim
    }

    #[test]
    fn a_small_claim_does_not_overtake_a_large_one_and_a_cancelled_one_keeps_nothing() {
        let lane = Lane::new(100);
        let first = holding(&lane, "ann", 101);
        let (large, small) = (lane.claim(None), lane.claim(None));
        let (mut large, mut small) = (Box::pin(large.turn(500)), Box::pin(small.turn(1)));
        assert!(!is_done(&mut large) && !is_done(&mut small));
        drop(first);
        assert_eq!(lane.used(), 500);
        assert!(!is_done(&mut small) && !lane.claim(None).try_turn(1));
        drop(large);
        assert!(is_done(&mut small));
        assert_eq!(lane.used(), 1);
    }

    #[test]
    fn a_client_at_its_limit_does_not_hold_up_others() {
        let lane = Lane::new(100);
        let (_much, more) = (holding(&lane, "ann", 76), holding(&lane, "ann", 0));
        let mut more = Box::pin(more.turn(1));
        assert!(!is_done(&mut more));
        assert!(holding(&lane, "bo", 0).try_turn(20));
    }

    #[tokio::test(start_paused = true)]
    async fn claims_that_grow_in_steps_all_finish_within_the_limit_and_one_claim() {
        let (lane, mut all) = (Lane::new(100), JoinSet::new());
        for name in ["ann", "bo", "cy"].repeat(20) {
            let claim = holding(&lane, name, 0);
            all.spawn(async move {
                for _ in 0..10 {
                    claim.turn(7).await;
                    assert!(claim.lane.used() <= 100 + 70);
                    yield_now().await;
                }
            });
        }
        let ended = timeout(Duration::from_secs(1), all.join_all()).await;
        assert_eq!((ended.unwrap().len(), lane.used()), (60, 0));
    }
}
