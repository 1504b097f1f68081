//! Duty: the one way in which background work reports to the health model.
//!
//! The lists of background work take only a [`Task`], and only a [`Duty`] makes one. So every task
//! has a name, is handed the means to report, and is a condition if it ends before its node.

use std::convert::Infallible;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::condition::Kind;
use super::failures::Key;
use crate::clock;
use crate::handle::Handle;

/// A duty may fail for this long. An election is shorter.
const GRACE: Duration = Duration::from_secs(10);

/// Some work of a node that no request starts.
#[derive(Clone, Debug)]
pub struct Duty {
    node: Handle,
    key: Key,
}

/// The work of a duty. It ends with its node.
#[must_use]
pub struct Task(BoxFuture<'static, ()>);

impl Handle {
    /// `work` continues the words "this node cannot".
    #[doc(hidden)]
    pub fn duty(&self, work: &str) -> Duty {
        Duty {
            node: self.clone(),
            key: (Kind::DutyFailing, work.into()),
        }
    }

    #[doc(hidden)]
    pub fn backup_duty(&self) -> Duty {
        Duty {
            node: self.clone(),
            key: (Kind::BackupFailing, "save a scheduled backup".into()),
        }
    }

    #[doc(hidden)]
    pub fn backup_command_duty(&self) -> Duty {
        Duty {
            node: self.clone(),
            key: (
                Kind::BackupCommandFailing,
                "pass a backup to --backup-command".into(),
            ),
        }
    }
}

impl Duty {
    /// A task that reports the outcome of each attempt.
    pub fn tend<F: Future + Send + 'static>(self, work: impl FnOnce(Self) -> F) -> Task {
        let working = work(self.clone());
        self.serve(working)
    }

    /// A task whose failures reach those whom it serves, or have a condition of their own.
    pub fn serve(self, work: impl Future + Send + 'static) -> Task {
        let working = AssertUnwindSafe(work.map(drop)).catch_unwind().boxed();
        Task(Box::pin(async move {
            tokio::select! {
                // Polled first, so that it can clean up when the node stops.
                biased;
                _ = working => self.report(&Err::<(), _>("the task has ended")),
                () = self.node.core.stopped() => {}
            }
        }))
    }

    /// A task that can finish its work.
    pub fn once(self, work: impl Future + Send + 'static) -> Task {
        self.serve(work.then(|_| std::future::pending::<Infallible>()))
    }

    /// Notes the outcome of an attempt. A failure lasts until a success.
    pub fn report<T>(&self, outcome: &Result<T, impl Display>) {
        let why = outcome.as_ref().err().map(|why| self.cause(why));
        let failures = &mut self.node.monitor.notes().failures;
        failures.note(self.key.clone(), clock::mono() + GRACE, why.as_deref());
    }

    /// Runs an attempt, and reports it. It is also a failure while it takes longer than `limit`.
    pub async fn attempt<T, E: Display>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let late = self.cause(format_args!("it takes more than {limit:?}"));
        self.node
            .monitor
            .notes()
            .failures
            .expect(self.key.clone(), clock::mono() + limit, late);
        let outcome = work.await;
        self.report(&outcome);
        outcome
    }

    /// Ends a failure, because nothing is left to do.
    pub fn rest(&self) {
        self.report(&Ok::<_, Infallible>(()));
    }

    fn cause(&self, why: impl Display) -> String {
        format!("this node cannot {}: {why}", self.key.1)
    }
}

impl Task {
    /// The future to spawn.
    pub fn run(self) -> impl Future<Output = ()> + Send {
        self.0
    }
}

impl std::fmt::Debug for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Task")
    }
}
