//! Core handle: how other tasks of a node use its core.
//!
//! The driver is the task that owns the core. Other tasks send closures to the driver, and the
//! driver runs them on the core. So the driver need not know each kind of query. Only operations
//! that take time have their own variant of `Request`.

use std::fmt;
use std::sync::Arc;

use dui_core::{
    ForgetError, KeyError, ManagersKeyError, Member, NodeId, NotParted, Now, Peer, PublishError,
    SharedChoice,
};
use tokio::sync::{mpsc, oneshot};

use crate::event_loop::arrivals::Arrivals;
use crate::event_loop::leave::LeaveOutcome;
use crate::event_loop::replies::{Reply, ReplyTo};
use crate::shared::WriteRequest;

/// How many requests can wait for the driver. If the queue is full, the sending task waits.
const REQUESTS_MAX: usize = 256;

/// Why a request to a node failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandleError {
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// See [`PublishError`].
    #[error(transparent)]
    Publish(#[from] PublishError),
    /// See [`ForgetError`].
    #[error(transparent)]
    Forget(#[from] ForgetError),
    /// The data directory cannot store a change that must survive a restart.
    /// Nothing was changed.
    #[error("nothing was changed, because the data directory cannot store the change: {reason}")]
    NotKept {
        /// The error that the operating system returned.
        reason: String,
    },
    /// The change is in effect, but the data directory has not stored it. The node repeats the
    /// write. If the node restarts before a write succeeds, the change may be lost.
    #[error(
        "the change is in effect, but the data directory has not stored it: {reason}; do not \
         restart the node before it logs {event}"
    )]
    NotDurable {
        /// The error that the operating system returned.
        reason: String,
        /// The event that the node logs when the disk works again.
        event: &'static str,
    },
    /// See [`NotParted`].
    #[error(transparent)]
    NotParted(#[from] NotParted),
    /// See [`KeyError`].
    #[error(transparent)]
    Keys(#[from] KeyError),
    /// See [`ManagersKeyError`].
    #[error(transparent)]
    ManagersKey(#[from] ManagersKeyError),
    /// The other nodes accept this change only with a manager's signature. Nothing was changed.
    #[error("only a node with the private half of the managers' key can do this: ask a manager")]
    NoManagersKey,
}

/// A closure that the driver runs on the core. It returns the answer for the calling task.
pub(crate) type Question = Box<dyn FnOnce(&mut Peer, Now) -> Reply + Send>;

/// A request to the driver.
pub(crate) enum Request {
    /// Run a closure on the core.
    Ask(Question),
    /// Write entries, and answer after they are written.
    Write(WriteRequest),
    /// Remove a member permanently, and answer when the removal is durable.
    Forget {
        id: NodeId,
        force: bool,
        reply: oneshot::Sender<Result<Option<Member>, HandleError>>,
    },
    /// Decide which shared entries are kept after a long partition, and answer when this decision
    /// is durable.
    RecoverShared {
        choice: SharedChoice,
        reply: oneshot::Sender<Result<usize, HandleError>>,
    },
    /// Leave the cluster, and answer with the result.
    Leave(oneshot::Sender<LeaveOutcome>),
}

/// Access to the core of a running node. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct CoreHandle {
    requests: mpsc::Sender<Request>,
    arrivals: Arc<Arrivals>,
}

/// The receiver from which the driver takes the requests of all handles.
#[derive(Debug)]
pub(crate) struct Requests {
    received: mpsc::Receiver<Request>,
    arrivals: Arc<Arrivals>,
}

impl CoreHandle {
    /// Creates a handle, and the receiver for its requests. The driver that uses the receiver must
    /// run on the current tokio runtime.
    pub(crate) fn new() -> (Self, Requests) {
        let (requests, received) = mpsc::channel(REQUESTS_MAX);
        let arrivals = Arc::new(Arrivals::new());
        let handle = Self {
            requests,
            arrivals: arrivals.clone(),
        };
        (handle, Requests { received, arrivals })
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.requests.is_closed()
    }

    /// Resolves when the node has stopped.
    pub(crate) async fn stopped(&self) {
        self.requests.closed().await;
    }

    /// Runs a closure on the core, and returns its result. The closure runs even if the
    /// caller stops waiting.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&mut Peer, Now) -> T + Send + 'static,
    ) -> Result<T, HandleError> {
        let (reply, answer) = ReplyTo::this_task();
        let ask = move |peer: &mut Peer, now| reply.with(question(peer, now));
        self.request(Request::Ask(Box::new(ask))).await?;
        answer.await.map_err(|_| HandleError::Stopped)
    }

    pub(crate) async fn request(&self, request: Request) -> Result<(), HandleError> {
        let sent = self.requests.send(request).await;
        sent.map_err(|_| HandleError::Stopped)?;
        self.arrivals.note(&self.requests);
        Ok(())
    }
}

impl Requests {
    /// Resolves when requests have arrived. Safe to cancel.
    pub(crate) async fn arrived(&self) {
        self.arrivals.wait().await;
    }

    /// The next request; `None` if none is waiting.
    pub(crate) fn try_next(&mut self) -> Option<Request> {
        self.received.try_recv().ok()
    }

    /// Makes [`Self::arrived`] resolve at once. The driver calls this when it has postponed some
    /// requests until its next batch.
    pub(crate) fn look_again(&self) {
        self.arrivals.wake();
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Request::Ask(_) => "Ask",
            Request::Write(_) => "Write",
            Request::Forget { .. } => "Forget",
            Request::RecoverShared { .. } => "RecoverShared",
            Request::Leave(_) => "Leave",
        })
    }
}
