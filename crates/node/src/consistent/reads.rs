//! Reads: batches concurrent reads, so that they share one confirmation that this manager
//! is the leader.
//!
//! A *round* is one such confirmation. A read must not use a round that began before the read (Raft
//! dissertation, section 6.4). So each read waits for the next round, and no read can join a round
//! that has already begun. Only one round runs at a time.

use std::mem;
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use tokio::sync::OnceCell;

/// Groups concurrent reads into rounds. All reads of a round share one check that this manager is
/// still the leader. `T` is the result of a round.
#[derive(Debug)]
pub(super) struct Reads<T> {
    /// The cell for the result of the next round. New reads join that round, which has not begun
    /// yet.
    next: Mutex<Arc<OnceCell<T>>>,
    /// Locked while a round (a leadership check) runs, so that only one round runs at a time.
    turn: tokio::sync::Mutex<()>,
}

impl<T: Clone> Reads<T> {
    pub(super) fn new() -> Self {
        Self {
            next: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Joins the next round (a leadership check that several reads share), and returns its result.
    /// The round begins after this call. Only one of the callers in the round runs its `read`
    /// closure. If that caller is cancelled, another caller runs its own closure.
    pub(super) async fn join<F: Future<Output = T>>(&self, read: impl FnOnce() -> F) -> T {
        let round = self.next().clone();
        let run = || async {
            // Other read requests may have arrived at the same time. Yield, so that they can join
            // this round.
            tokio::task::yield_now().await;
            let _turn = self.turn.lock().await;
            self.close(&round);
            read().await
        };
        // Box the future to save memory. Only one caller runs the round, and only this caller
        // allocates the box.
        round.get_or_init(|| Box::pin(run())).await.clone()
    }

    /// Prevents further reads from joining `round`. They join a new round instead.
    fn close(&self, round: &Arc<OnceCell<T>>) {
        let mut next = self.next();
        if Arc::ptr_eq(&next, round) {
            drop(mem::take(&mut *next));
        }
    }

    fn next(&self) -> MutexGuard<'_, Arc<OnceCell<T>>> {
        lock(&self.next)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::sync::{Semaphore, mpsc};
    use tokio::task::JoinHandle;

    use super::*;

    /// A `Reads` value for tests. The test decides when each round ends. The result of a round is
    /// the name of the caller that has run the round.
    struct Rounds {
        reads: Arc<Reads<char>>,
        ends: Arc<Semaphore>,
        begins: mpsc::UnboundedSender<char>,
        begun: mpsc::UnboundedReceiver<char>,
    }

    impl Rounds {
        fn new() -> Self {
            let (begins, begun) = mpsc::unbounded_channel();
            Self {
                reads: Arc::new(Reads::new()),
                ends: Arc::new(Semaphore::new(0)),
                begins,
                begun,
            }
        }

        fn read(&self, name: char) -> JoinHandle<char> {
            let (reads, ends, begins) =
                (self.reads.clone(), self.ends.clone(), self.begins.clone());
            let round = move || async move {
                begins.send(name).unwrap();
                ends.acquire().await.unwrap().forget();
                name
            };
            tokio::spawn(async move { reads.join(round).await })
        }
    }

    #[tokio::test]
    async fn reads_share_a_round_unless_it_has_begun_before_them() {
        let mut rounds = Rounds::new();
        let [a, b] = ['a', 'b'].map(|name| rounds.read(name));
        assert_eq!(rounds.begun.recv().await, Some('a'));
        let [c, d] = ['c', 'd'].map(|name| rounds.read(name));
        // The reads `c` and `d` arrive while the first round runs, so they share the second round.
        tokio::task::yield_now().await;
        rounds.ends.add_permits(4);
        for (read, round) in [(a, 'a'), (b, 'a'), (c, 'c'), (d, 'c')] {
            assert_eq!(read.await.unwrap(), round);
        }
    }

    #[tokio::test]
    async fn a_round_goes_on_when_the_client_that_runs_it_gives_up() {
        let mut rounds = Rounds::new();
        let [a, b] = ['a', 'b'].map(|name| rounds.read(name));
        assert_eq!(rounds.begun.recv().await, Some('a'));
        a.abort();
        assert_eq!(rounds.begun.recv().await, Some('b'));
        let c = rounds.read('c');
        rounds.ends.add_permits(2);
        assert_eq!([b.await.unwrap(), c.await.unwrap()], ['b', 'c']);
    }
}
