//! Patience: a timeout for a client that sends or reads too slowly.
//!
//! The total time of a transfer is not limited. The client only has to keep a minimum speed
//! ([`Pace`]).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use dui_node::Pace;
use tokio::time::{Sleep, sleep_until};

/// A timeout that expires if a client sends or reads too slowly.
pub(crate) struct Patience {
    interval: Duration,
    /// The state of the running timeout. `None` if the node is not waiting for the client.
    wait: Option<Wait>,
}

struct Wait {
    pace: Pace,
    timer: Pin<Box<Sleep>>,
}

impl Patience {
    /// Creates a timeout that requires each mebibyte to be transferred within
    /// `interval`. If less than a mebibyte is left, the rest must also be transferred
    /// within `interval`.
    pub(crate) fn new(interval: Duration) -> Self {
        let wait = None;
        Self { interval, wait }
    }

    /// Counts transferred bytes.
    pub(crate) fn pass(&mut self, bytes: usize) {
        if let Some(wait) = &mut self.wait {
            wait.pace.pass(bytes);
        }
    }

    /// Starts the timeout if it is not running. Resolves when the client has been too slow.
    pub(crate) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let interval = self.interval;
        let wait = self.wait.get_or_insert_with(|| {
            let pace = Pace::new(interval);
            let timer = Box::pin(sleep_until(pace.deadline()));
            Wait { pace, timer }
        });
        if wait.timer.deadline() != wait.pace.deadline() {
            wait.timer.as_mut().reset(wait.pace.deadline());
        }
        wait.timer.as_mut().poll(context)
    }

    /// Starts the timeout if it is not running. Returns an error if the client has been too slow.
    /// Call this when the client is not reading.
    pub(crate) fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self.poll_end(context) {
            Poll::Ready(()) => Err(io::ErrorKind::TimedOut.into()),
            Poll::Pending => Ok(()),
        }
    }

    /// Stops the timeout. Returns `false` if the timeout was not running.
    pub(crate) fn end(&mut self) -> bool {
        self.wait.take().is_some()
    }
}
