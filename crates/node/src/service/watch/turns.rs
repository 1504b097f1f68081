//! Turns: the streams of a node open one after the other.
//!
//! When a voter dies, thousands of workers open their streams again. If each sent all of them at
//! once, the queues would be so long that requests time out, and are sent again.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The most streams that open at the same time.
const TOGETHER_MAX: usize = 256;
/// For so many waiting streams, one more opens at a time. So a node with thousands is not slow.
const CROWD: usize = 32;

/// Each stream that waits or opens has a clone of the `Arc`.
pub(crate) struct Turns(Arc<Semaphore>);

impl Default for Turns {
    fn default() -> Self {
        Self(Semaphore::new(TOGETHER_MAX).into())
    }
}

impl Turns {
    pub(super) async fn take(&self) -> Option<OwnedSemaphorePermit> {
        let together = Arc::strong_count(&self.0).div_ceil(CROWD).min(TOGETHER_MAX);
        let share = (TOGETHER_MAX / together) as u32;
        self.0.clone().acquire_many_owned(share).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_few_streams_open_singly_and_thousands_in_few_round_trips() {
        for (streams, round_trips) in [(20, 20..=20), (5_000, 20..=200)] {
            let (turns, began) = (Turns::default(), Instant::now());
            let open = async |_| {
                let _turn = turns.take().await;
                sleep(Duration::from_secs(1)).await;
            };
            join_all((0..streams).map(open)).await;
            assert!(round_trips.contains(&began.elapsed().as_secs()));
        }
    }
}
