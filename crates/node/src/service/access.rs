//! Access: the handle to the service, with the settings of one caller.

use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_flow::memory_lane::Claim;
use dui_flow::passes::VISITS_HERE_MAX;
use dui_flow::priority::Priority;
use dui_kv::{Header, Limits, Store};
use dui_leader::Writer;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::error::Error;
use super::forward::older::OlderLeader;
use super::rights::identity::Identity;
use super::state::State;
use crate::consistent::{Consistent, Replica};
use crate::handle::Handle;

/// The longest search for a leader, and the default timeout of a request.
pub(super) const TIME_MAX: Duration = Duration::from_secs(5);
/// The longest timeout. It keeps deadlines within the range of the clock.
const TIMEOUT_MAX: Duration = Duration::from_secs(86_400);
/// How long a node may be without a leader before waiting clients are told. An election is shorter.
/// This time is three times the election timeout of etcd.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);

/// Consistent entries, leases, watches, locks and elections, on any node. Clones are cheap.
///
/// Every method that can fail returns an [`Error`].
#[derive(Clone, Debug)]
pub struct Service {
    pub(super) consistent: Arc<Consistent>,
    pub(super) client: Option<Consumer>,
    /// `None` for the program that runs the node.
    pub(super) identity: Option<Arc<Identity>>,
    pub(super) timeout: Duration,
    pub(super) priority: Priority,
    pub(super) is_forwarded: bool,
    /// The timeout at the node that has forwarded the request. An older release does not send it.
    pub(super) senders_timeout: Option<Duration>,
    pub(super) answers: Option<(Arc<Claim>, Duration)>,
}

impl Handle {
    /// For load tests: a service with links of its own, as if it were on a worker at `source`. They
    /// run on the current runtime.
    #[doc(hidden)]
    pub fn played_worker(&self, source: IpAddr) -> Service {
        let service = State::new(&self.managers, self.rpc.as_ref().map(|rpc| rpc.at(source)));
        Self {
            service,
            ..self.clone()
        }
        .service()
    }

    /// The service for consistent entries, leases, watches, locks and elections.
    pub fn service(&self) -> Service {
        Service {
            consistent: Arc::new(self.consistent()),
            client: None,
            identity: None,
            timeout: TIME_MAX,
            priority: Priority::Normal,
            answers: None,
            senders_timeout: None,
            is_forwarded: false,
        }
    }
}

impl Service {
    /// Sets how long a request waits for its answer. Default 5 s, at most a day. A node without a
    /// leader still gives up after about 5 s. Waits for locks and events have no timeout.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self {
            timeout: timeout.min(TIMEOUT_MAX),
            ..self
        }
    }

    /// Counts the memory of requests and watches towards the limits of `client`, also at the leader.
    #[must_use]
    pub fn for_client(self, client: Option<Consumer>) -> Self {
        Self { client, ..self }
    }

    /// Makes all requests as steps of a request with this priority.
    #[doc(hidden)]
    #[must_use]
    pub fn with_priority(self, priority: Priority) -> Self {
        Self { priority, ..self }
    }

    /// Adds each large typed result to `claim` before it is fetched from the leader. A read waits up
    /// to `patience` for its turn. Count whatever is built from the result in the same claim: two
    /// claims of one request could wait for each other.
    #[must_use]
    pub fn counting_in(self, claim: Arc<Claim>, patience: Duration) -> Self {
        Self {
            answers: Some((claim, patience)),
            ..self
        }
    }

    /// Marks requests as forwarded by another node. They are neither repeated nor forwarded again.
    #[must_use]
    pub fn forwarded(self) -> Self {
        Self {
            is_forwarded: true,
            ..self
        }
    }

    /// The client whose limits apply.
    pub fn client(&self) -> Option<&Consumer> {
        self.client.as_ref()
    }

    /// Lets this node reach leaders of older releases, for as long as `adapter` lives.
    pub fn reach_older_leaders(&self, adapter: Weak<dyn OlderLeader>) {
        self.state().links.add_adapter(adapter);
    }

    /// The limits of a request on this node.
    pub fn limits(&self) -> Limits {
        self.replica().tuning.limits()
    }

    /// Whether this node knows a leader. Waits out an election.
    pub async fn has_leader(&self) -> bool {
        self.consistent.leader(self.patience()).await.is_ok()
    }

    /// Waits until this node has followed no leader for 3 s. A client cannot tell a quiet cluster
    /// from a node that is cut off, so the node must then end its waits.
    pub async fn leader_lost(&self) {
        while !self.patience().is_zero() {
            if self.sentry().changed().await.is_err() {
                // The node or its runtime has stopped.
                sleep(self.patience()).await;
            }
        }
    }

    /// Signals when the leader is lost. One task has a timer for all waiting clients.
    fn sentry(&self) -> watch::Receiver<()> {
        let mut sentry = lock(&self.state().sentry);
        let start = || {
            let (sender, receiver) = watch::channel(());
            self.state()
                .runtime
                .spawn(self.node().service().stand_sentry(sender));
            receiver
        };
        sentry.get_or_insert_with(start).clone()
    }

    async fn stand_sentry(self, waiters: watch::Sender<()>) {
        let mut detours = self.state().ways.changes();
        loop {
            tokio::select! {
                () = self.node().core.stopped() => return,
                _ = timeout(self.patience(), detours.changed()) => {}
            }
            let is_over = |_: &mut _| self.patience().is_zero() || waiters.receiver_count() == 1;
            if lock(&self.state().sentry).take_if(is_over).is_some() {
                return waiters.send_replace(());
            }
        }
    }

    /// How much of [`LEADERLESS_MAX`] remains.
    pub(super) fn patience(&self) -> Duration {
        LEADERLESS_MAX.saturating_sub(self.consistent.unfollowed())
    }

    /// The service for the requests that this node makes for its caller. They go to whichever node
    /// leads.
    pub(super) fn own(&self) -> Self {
        Self {
            is_forwarded: false,
            ..self.clone()
        }
    }

    /// Like [`Self::own`], with the rights of this node.
    pub(super) fn as_node(&self) -> Self {
        Self {
            identity: None,
            ..self.own()
        }
    }

    /// Who takes turns. The clients without limits of their own count as one for each node.
    pub(super) fn caller(&self) -> Consumer {
        let node = || self.identity().forwarder().unwrap_or(self.replica().me);
        self.client.clone().unwrap_or_else(|| Consumer::on(node()))
    }

    /// Runs long work on another thread, when it is this caller's turn.
    pub(super) async fn pass<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.node()
            .budget
            .pass_for(Some(&self.caller()), work)
            .await
    }

    /// Runs work that visits so many keys: here, or as a [pass](Self::pass).
    pub(super) async fn visiting<T: Send + 'static>(
        &self,
        visits: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match visits > VISITS_HERE_MAX {
            true => Box::pin(self.pass(work)).await,
            false => work(),
        }
    }

    /// Whether the request comes from a node that knows neither turns nor shares.
    pub(super) fn has_older_sender(&self) -> bool {
        self.is_forwarded && self.senders_timeout.is_none()
    }

    /// A write is refused a little before its timeout, so its caller knows that it is not applied.
    pub(super) fn writer(&self) -> Writer<'_> {
        let timeout = if self.is_forwarded {
            self.senders_timeout
        } else {
            Some(self.timeout)
        };
        Writer {
            client: Some(self.caller()),
            priority: self.priority,
            patience: timeout.map(|it| it - (it / 5).min(Duration::from_secs(1))),
            ledger: Some(self.node().budget.ledger()),
        }
    }

    pub(super) fn node(&self) -> &Handle {
        &self.consistent.0
    }

    pub(super) fn state(&self) -> &State {
        &self.node().service
    }

    pub(super) fn replica(&self) -> &Arc<Replica> {
        &self.node().managers.replica
    }

    /// The header for a response at `revision`.
    pub(super) fn header(&self, revision: i64) -> Result<Header, Error> {
        let header = self.replica().header().ok_or_else(Error::unled)?;
        Ok(Header { revision, ..header })
    }

    /// This node's own copy of the store, which may be stale.
    pub(super) fn copy(&self) -> Result<Store, Error> {
        self.consistent.copy().ok_or(Error::NotLeader)
    }
}
