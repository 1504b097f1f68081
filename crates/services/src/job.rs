//! Job: work that one task does for all who have asked since it last began, such as saving a file.

use std::time::Duration;

use dui_node::health::Duty;
use tokio::sync::watch;
use tokio::time::sleep;

/// The pause after a failed round.
const RETRY: Duration = Duration::from_secs(1);
const ROUND_MAX: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Job {
    asked: watch::Sender<u64>,
    /// The last request that a round has covered, and the result of that round.
    done: watch::Sender<(u64, Result<(), String>)>,
}

impl Default for Job {
    fn default() -> Self {
        Self {
            asked: watch::Sender::new(0),
            done: watch::Sender::new((0, Ok(()))),
        }
    }
}

impl Job {
    pub(crate) fn ask(&self) {
        self.asked.send_modify(|asked| *asked += 1);
    }

    /// Waits for a round that begins after this call.
    pub(crate) async fn result(&self) -> Result<(), String> {
        self.ask();
        let (mine, mut done) = (*self.asked.borrow(), self.done.subscribe());
        let done = done.wait_for(|(covered, _)| *covered >= mine).await;
        done.expect("the sender is in self").1.clone()
    }

    /// Runs the rounds, and repeats one that fails. `warn` gets the first error of a series.
    pub(crate) async fn work<F>(&self, duty: Duty, mut round: impl FnMut() -> F, warn: fn(&str))
    where
        F: Future<Output = Result<(), String>>,
    {
        let mut asked = self.asked.subscribe();
        loop {
            let covered = *asked.borrow_and_update();
            let result = duty.attempt(ROUND_MAX, round()).await;
            let (_, before) = self.done.send_replace((covered, result.clone()));
            match result {
                Ok(()) => asked.changed().await.expect("the sender is in self"),
                Err(why) => {
                    if before.is_ok() {
                        warn(&why);
                    }
                    sleep(RETRY).await;
                }
            }
        }
    }
}
