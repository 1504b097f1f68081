//! Turns: a semaphore at which callers take turns, by cost.
//!
//! A request begins while the work in progress is below the *room*. Its own cost plays no part, so
//! small requests cannot starve a large one, and the room is exceeded by at most one request.

use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use tokio::sync::oneshot;

use crate::client_shares::Consumer;
use crate::fair_queue::FairQueue;

/// Clones share the room.
#[derive(Clone, Debug)]
pub struct Turns<Caller = Option<Consumer>>(Arc<Mutex<State<Caller>>>);

#[derive(Debug)]
struct State<Caller> {
    room: u64,
    used: u64,
    /// Empty unless the room is used up.
    waiting: FairQueue<Caller, oneshot::Sender<()>>,
}

/// Work in progress. It ends when this is dropped.
#[derive(Debug)]
pub struct Turn<Caller: Clone + Ord = Option<Consumer>> {
    turns: Turns<Caller>,
    cost: u64,
    /// Its place in the queue, if it may still be there.
    queued: Option<(Caller, u64)>,
    is_alone: bool,
}

impl<Caller: Clone + Ord> Turns<Caller> {
    pub fn new(room: u64) -> Self {
        let (used, waiting) = (0, FairQueue::new());
        Self(Arc::new(Mutex::new(State {
            room,
            used,
            waiting,
        })))
    }

    pub fn waiting(&self) -> usize {
        lock(&self.0).waiting.len()
    }

    /// Safe to cancel.
    pub async fn take(&self, caller: Caller, cost: u64) -> Turn<Caller> {
        let mut turn = Turn {
            turns: self.clone(),
            cost,
            queued: None,
            is_alone: false,
        };
        let begun = {
            let mut state = lock(&self.0);
            if state.used < state.room {
                turn.is_alone = state.used == 0;
                state.used += cost;
                return turn;
            }
            let (begin, begun) = oneshot::channel();
            turn.queued = Some((caller.clone(), state.waiting.push(caller, cost, begin)));
            begun
        };
        _ = begun.await;
        (turn.queued, turn.is_alone) = (None, lock(&self.0).used == cost);
        turn
    }
}

impl<Caller: Clone + Ord> Turn<Caller> {
    /// Whether no other work was in progress when this began.
    pub fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// Ends the turn. `resize` gets the room and whether requests wait, and returns the new room.
    pub fn end(self, resize: impl FnOnce(u64, bool) -> u64) {
        let mut state = lock(&self.turns.0);
        state.room = resize(state.room, state.waiting.len() > 0);
    }
}

impl<Caller: Clone + Ord> Drop for Turn<Caller> {
    fn drop(&mut self) {
        let mut state = lock(&self.turns.0);
        if let Some((caller, number)) = &self.queued
            && state.waiting.cancel(caller, *number).is_some()
        {
            return;
        }
        state.used -= self.cost;
        while state.used < state.room
            && let Some((cost, begin)) = state.waiting.pop()
        {
            state.used += cost;
            // A request that is cancelled just now returns its cost by itself.
            _ = begin.send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn no_room_is_lost_by_requests_that_give_up_before_or_after_their_turn() {
        let turns = Turns::new(2);
        let large = turns.take('a', 9).await;
        let mut waiting = ['a', 'a', 'a', 'b'].map(|it| turns.take(it, 2).boxed());
        assert!(waiting.iter_mut().all(|it| it.now_or_never().is_none()));
        let [early, late, mut third, other] = waiting;
        drop((early, large, late));
        assert!((&mut third).now_or_never().is_none());
        assert!(other.now_or_never().is_some());
        assert!(third.await.is_alone());
    }
}
