//! State: connects the manager's task with the other parts of the node. These parts use this module
//! to read the manager's state, and to send requests to the manager.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use dui_core::mutex::lock;
use dui_core::{LeaderNews, Member, NodeId};
use dui_managers::ids::ClusterId;
use dui_managers::join::Observed;
use dui_managers::manager::{Input, Manager, Order, Reply, Route};
use dui_managers::rpc::{ManagerStatus, Request};
use dui_managers::standing::Standing;
use dui_managers::state::{View, ViewMember};
use dui_managers::status::{RaftStatus, StoreMetrics};
use dui_managers::zones::{Site, Survey};
use dui_raft::group::{Fitness, Group};
use dui_raft::repair::LogFault;
use tokio::sync::{mpsc, oneshot, watch};

use super::view_history::ViewHistory;
use crate::consistent::{Replica, Seen};

/// The maximum number of queued messages for the manager's main task.
const INPUTS_MAX: usize = 256;

/// A message to the manager's main task (`Runner`).
pub(crate) enum Message {
    /// The result of a background task of the manager.
    Input(Input),
    /// A request, and the sender for its answer.
    Request(ManagerRequest, oneshot::Sender<Reply>),
    /// Another manager has sent a Raft request for this cluster. This means that the other manager
    /// expects this manager to be in the cluster's Raft group. If the group is running, the
    /// manager's main task returns the group through the channel.
    Group(ClusterId, oneshot::Sender<Option<Group>>),
    /// The managers that serve the API, while this node leads without serving it.
    Serving(BTreeMap<NodeId, ManagerStatus>),
    /// The zones of the managers and their statuses, while this node leads.
    Zones(Survey, BTreeMap<NodeId, ManagerStatus>),
    /// Another node asks for this manager's standing.
    AskStanding(oneshot::Sender<Standing>),
    /// The standing of another manager; `None` if it has not answered.
    Standing(NodeId, Option<Standing>),
}

/// A request to the manager.
pub(crate) enum ManagerRequest {
    /// A request from another node, other than a request for the Raft library.
    Rpc(NodeId, Request),
    /// An operator's command for this manager.
    Order(Order),
    /// This node will leave soon, so the manager has to hand over its duties.
    Depart,
}

/// Whether the cluster has a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderState {
    /// The cluster has a leader.
    Led,
    /// The cluster exists, but has no leader now.
    Electing,
    /// The managers have not created the cluster yet.
    Unformed,
}

impl LeaderState {
    /// The state as a word: `led`, `electing` or `unformed`.
    pub fn as_str(self) -> &'static str {
        match self {
            LeaderState::Led => "led",
            LeaderState::Electing => "electing",
            LeaderState::Unformed => "unformed",
        }
    }
}

/// What this node knows about the leader.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaderStatus {
    /// Whether there is a leader.
    pub state: LeaderState,
    /// The leader; `None` if there is none.
    pub leader: Option<Member>,
    /// The latest gossip message about the leader and about the managers' decisions.
    pub news: Option<LeaderNews>,
    /// A human-readable explanation of why there is no leader, and what to do about it.
    pub why: Option<String>,
}

/// The views of this cluster. A view is a numbered member list that the managers have agreed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Views {
    /// The id of the cluster. The cluster's id and the number of a view together
    /// identify the view.
    pub cluster: Option<ClusterId>,
    /// The latest views, oldest first. At most 1,024 are kept.
    pub views: Vec<View>,
    /// The members of the newest view.
    pub members: Vec<ViewMember>,
}

/// The state of a Raft group in which this node takes part.
#[derive(Clone, Debug)]
pub struct GroupInfo {
    /// The cluster to which the Raft group belongs.
    pub cluster: ClusterId,
    /// The status that the Raft library reports.
    pub status: RaftStatus,
    /// The metrics of the Raft log.
    pub store: StoreMetrics,
}

/// The causes of the conditions about copies of a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copies {
    /// Set while this node sees two clusters.
    pub(crate) rivalry: Option<String>,
    /// Set if this manager has found that the log has gone back in time.
    pub(crate) rewind: Option<String>,
}

/// The state that the manager's main task shares with the rest of the node.
#[derive(Debug)]
pub(crate) struct ManagersState {
    pub(super) messages: mpsc::Sender<Message>,
    pub(super) group: Mutex<Option<Arc<Group>>>,
    /// Why the group does not run, if its log is the reason.
    pub(super) log_fault: Mutex<Option<LogFault>>,
    pub(super) view_history: Mutex<ViewHistory>,
    pub(super) why: Mutex<String>,
    /// `true` if there is a leader according to gossip, but this manager's own Raft status
    /// contradicts the gossip, or this node does not follow that cluster.
    pub(super) doubt: AtomicBool,
    /// The leader whose log does not reach this voter, while requests reach it on a detour.
    detour: Mutex<Option<NodeId>>,
    /// What the manager has found out about copies of its cluster.
    copies: Mutex<Copies>,
    pub(super) site: OnceLock<Site>,
    pub(super) holds_version: AtomicBool,
    /// Why this manager must not found a cluster.
    pub(super) bar: Mutex<Option<String>>,
    pub(super) needs_restart: watch::Sender<bool>,
    /// The state that this node keeps for the consistent entries.
    pub(crate) replica: Arc<Replica>,
}

impl ManagersState {
    /// This voter's copy of the consistent entries, and the id of its cluster.
    pub(crate) fn copy(&self) -> Option<(ClusterId, dui_kv::Store)> {
        let group = self
            .group()
            .filter(|group| self.replica.has_copy() && !group.abstains())?;
        Some((group.cluster(), group.entries()?))
    }

    /// The same entries, also while this voter is on a detour and serves no client from them.
    pub(crate) fn last_copy(&self) -> Option<dui_kv::Store> {
        let is_voter = self.replica.has_copy() || lock(&self.detour).is_some();
        self.group()
            .filter(|it| is_voter && !it.abstains())?
            .entries()
    }

    pub(crate) fn new(replica: Replica) -> (Arc<Self>, mpsc::Receiver<Message>) {
        let (messages, received) = mpsc::channel(INPUTS_MAX);
        let managers = Self {
            messages,
            group: Mutex::default(),
            log_fault: Mutex::default(),
            view_history: Mutex::default(),
            why: Mutex::default(),
            doubt: AtomicBool::new(false),
            detour: Mutex::default(),
            copies: Mutex::default(),
            site: OnceLock::new(),
            holds_version: AtomicBool::new(false),
            bar: Mutex::default(),
            needs_restart: watch::Sender::default(),
            replica: Arc::new(replica),
        };
        (Arc::new(managers), received)
    }

    pub(crate) fn group(&self) -> Option<Arc<Group>> {
        lock(&self.group).clone()
    }

    /// Removes the Raft group from `self`, and reports this change to `replica`. Called when the
    /// group has stopped, or is about to stop.
    pub(super) fn drop_group(&self) {
        *lock(&self.group) = None;
        self.replica.lose_group();
    }

    pub(crate) fn log_fault(&self) -> Option<LogFault> {
        lock(&self.log_fault).clone()
    }

    pub(super) fn site(&self) -> Option<Site> {
        let site = self.site.get()?.clone();
        Some(Site {
            is_fit: self.group().is_some_and(|it| it.fitness() == Fitness::Fit),
            is_favoured: site.is_favoured && !self.group().is_some_and(|it| it.shuns_lead()),
            ..site
        })
    }

    pub(crate) fn copies(&self) -> Copies {
        lock(&self.copies).clone()
    }

    /// Sends a request to the manager, and returns its reply. Returns `None` if the node has
    /// stopped.
    pub(super) async fn request(&self, request: ManagerRequest) -> Option<Reply> {
        let (reply, answer) = oneshot::channel();
        let message = Message::Request(request, reply);
        self.messages.send(message).await.ok()?;
        answer.await.ok()
    }

    /// Asks the manager to hand over its duties. Waits until the manager has finished, but no
    /// longer than `limit`.
    pub(crate) async fn depart(&self, limit: Duration) {
        // Ignore a timeout. The node leaves even if the manager has not finished.
        let _ = tokio::time::timeout(limit, self.request(ManagerRequest::Depart)).await;
    }

    /// While a voter has a detour to this leader, it serves its clients as a worker does. Its own
    /// copy only gets older, and after a restart its log names no leader.
    pub(crate) fn note_detour(&self, leader: Option<NodeId>) {
        if std::mem::replace(&mut *lock(&self.detour), leader) != leader {
            // If the queue is full, any other input shows the change.
            _ = self.messages.try_send(Message::Input(Input::Time));
        }
    }

    /// What a worker would see, if this voter is on a detour. `route` is that of its manager.
    pub(super) fn seen_on_detour(&self, route: Option<Route>, observed: &Observed) -> Option<Seen> {
        let (own, told) = (route?, Route::of(observed.news.as_ref()?));
        let is_current = own.cluster == told.cluster
            && own.term <= told.term
            && told.leader.is_some_and(|it| observed.is_here(it));
        (is_current && told.leader == *lock(&self.detour)).then(|| Seen::of(Some(told), observed))
    }

    /// Publishes the current state of `manager` to the other parts of the node. `is_trusted` says
    /// whether this node follows the cluster in its leader news.
    pub(super) fn show(
        &self,
        manager: &Manager,
        (seen, on_detour): (Seen, Option<Seen>),
        is_trusted: bool,
    ) {
        let on_detour = on_detour.filter(|_| is_trusted);
        self.replica
            .see(on_detour.unwrap_or(seen.with(manager)), self.group());
        let doubt = (manager.doubts() && on_detour.is_none()) || !is_trusted;
        self.doubt.store(doubt, Ordering::Relaxed);
        *lock(&self.copies) = Copies {
            rivalry: manager.rivalry().map(Into::into),
            rewind: manager.rewind().map(Into::into),
        };
        if manager.needs_restart() {
            self.needs_restart.send_replace(true);
        }
        let mut why = lock(&self.why);
        if *why != manager.why() {
            *why = manager.why().into();
        }
    }
}
