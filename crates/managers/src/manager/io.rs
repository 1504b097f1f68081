//! Io: the inputs and the outputs of a manager.

use std::sync::Arc;
use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use crate::backup::Backup;
use crate::bootstrap::Record;
use crate::election_timeout::Elections;
use crate::ids::ClusterId;
use crate::join::{Observed, OwnGroup};
use crate::leadership::Round;
use crate::rpc::{ManagerStatus, Operation, Request, Response, Views};
use crate::state::{Command, State};
use crate::status::{FullCopy, LogEnd, RaftStatus, StoreMetrics};
use crate::voters::Step;

/// The id of a request. The answer carries the same id.
pub type Ticket = u64;

/// The data that a manager stores on disk: its bootstrap record, and the id of its Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The manager's cluster, and the bootstrap proposals that it has accepted, vetoed or
    /// abandoned.
    pub record: Record,
    /// The id of the Raft group whose log this manager has created. This log must exist at the next
    /// start.
    pub group: Option<ClusterId>,
}

/// What a manager knows at one moment.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The members, and the news of a leader.
    pub observed: Observed,
    /// Leader news that no manager has confirmed yet. The oldest news comes first.
    pub waiting: Vec<LeaderNews>,
    /// The group that this manager runs.
    pub group: Option<GroupFacts>,
    /// The cluster id and the sequence number of the newest view that this node has.
    pub view: Option<(ClusterId, u64)>,
}

impl Facts {
    /// The data about this manager's Raft group that [`join`](crate::join) needs. `written` is the
    /// id of the group whose log this manager has created.
    pub(super) fn own_group(&self, written: Option<ClusterId>) -> OwnGroup<'_> {
        let runs = self.group.as_ref();
        OwnGroup {
            runs: runs.map(|group| &group.raft),
            written,
            log: runs.map(|group| group.log).unwrap_or_default(),
            applied: runs.and_then(|group| group.news.as_ref()),
        }
    }
}

/// The group that a manager runs.
#[derive(Clone, Debug)]
pub struct GroupFacts {
    /// The cluster of the group.
    pub cluster: ClusterId,
    /// The state of the group, according to this manager's log.
    pub raft: RaftStatus,
    /// The agreed state.
    pub state: Arc<State>,
    /// The newest leader news, according to this manager's log. `None` before the first election.
    pub news: Option<LeaderNews>,
    /// The end of this manager's log.
    pub log: LogEnd,
    /// The election timeouts of the group.
    pub elections: Elections,
    /// The metrics of the log's store.
    pub store: StoreMetrics,
}

/// An event that the manager has to handle.
#[derive(Debug)]
pub enum Input {
    /// The process has started.
    Begin,
    /// The [deadline](super::Manager::deadline) has passed.
    Time,
    /// The leader, the term, the voters or the learners have changed, or the group has stopped.
    Group,
    /// The agreed state has changed, because the group has committed new records.
    Agreed,
    /// A file of the group is missing.
    Missing {
        /// The error message that says which file is missing.
        why: String,
        /// How to solve the problem.
        remedy: &'static str,
    },
    /// There is news of a leader.
    News(LeaderNews),
    /// Unconfirmed leader news has arrived. This node must not use the news until a manager
    /// confirms it.
    Claimed,
    /// Some events about members were lost.
    Missed,
    /// A request from another manager, or from this node itself.
    Request {
        /// The node that has sent the request.
        from: NodeId,
        /// The request.
        request: Request,
        /// The id of the request. The answer must carry the same id.
        ticket: Ticket,
    },
    /// Another manager has sent a Raft request for the given cluster. So it expects this
    /// manager to run the Raft group of that cluster.
    Wanted(ClusterId),
    /// A manager's answer to [`Output::AskStatus`].
    Status(NodeId, Option<ManagerStatus>),
    /// The answer to [`Output::AskViews`].
    Views(ClusterId, Option<Views>),
    /// The answer to [`Output::AskWitnesses`]. The first field is the leader news that had to be
    /// confirmed. The second field is the news from the manager that confirmed it, or `None` if no
    /// manager confirmed it.
    Claim(LeaderNews, Option<LeaderNews>),
    /// The answer to [`Output::AskOrigins`].
    Origins(ClusterId, Option<Vec<ClusterId>>),
    /// A round has finished. A round is an action of the leader on which the Raft group has
    /// to agree.
    Round {
        /// The kind of the round.
        round: Round,
        /// The term in which the round began.
        term: u64,
        /// Whether the round succeeded.
        worked: bool,
    },
    /// An operator's command to this manager.
    Order(Order, Ticket),
    /// This node will leave soon, so it has to hand over its duties.
    Depart(Ticket),
    /// This manager has finished handing over its duties, or has stopped trying.
    Departed(Option<Ticket>),
    /// The result of an `Output` that the caller has just carried out. The manager is waiting for
    /// this result, so the caller must give it to the manager before any other input.
    Done(Done),
}

/// The result of an `Output`. The manager waits for this result before it continues.
#[derive(Debug)]
pub enum Done {
    /// The result of [`Output::Start`] and [`Output::Restart`].
    Started(ClusterId, Result<(), String>),
    /// The result of [`Output::TakeLock`]: whether this manager has got the lock.
    Lock(Lock, Result<bool, String>),
    /// The result of [`Output::AskLeaders`]: whether one of the leaders can reach a
    /// majority.
    Majority(bool),
    /// The result of [`Output::ReadAll`].
    Read(Result<Box<FullCopy>, String>),
    /// The result of [`Output::CreateGroup`].
    GroupCreated(Result<(), String>),
    /// The result of [`Output::MarkReset`].
    Marked(Result<(), String>),
}

/// An instruction for the caller. The caller carries out the instructions one at a time, in order.
/// Some instructions only start a task, such as a request to another manager. The caller does not
/// wait for such a task. If the task has a result, the caller passes it to the manager later, as an
/// `Input`.
#[derive(Debug)]
pub enum Output {
    /// Write this data to disk, and sync it before carrying out the next `Output`.
    Write(Written),
    /// Start a group.
    Start {
        /// The cluster of the group.
        cluster: ClusterId,
        /// Whether the group is new, so that its data must be created.
        begins: bool,
        /// The shortest election timeout that is allowed.
        floor: Duration,
    },
    /// Write the first configuration of the new group, with these voters.
    Configure(Vec<NodeId>),
    /// Stop the group, and start it again with the same data. The duration is the
    /// shortest election timeout that is allowed.
    Restart(Duration),
    /// Stop the group.
    Stop,
    /// Delete the data of a group.
    Remove(ClusterId),
    /// Rename the data directories of groups to which this manager no longer belongs. The
    /// data is kept, but never used again.
    PutAside(Vec<ClusterId>),
    /// Set whether this manager starts an election when it has no contact with a leader.
    SetCampaigning(bool),
    /// Start an election at once, because the given leader is dead.
    Campaign(NodeId),
    /// Write this command to the Raft log. Then report the result to the manager,
    /// together with the given `Round` and term.
    Record(Round, u64, Command),
    /// Change the voters or learners. The `u64` is the term of this leader.
    Step(u64, Step),
    /// Hand leadership over to the given manager.
    HandOver(NodeId),
    /// Carry out an operator's request in the Raft group, and then answer the request.
    Operate(Operation, Ticket),
    /// Answer a request for a backup with [`Reply::Backup`]. A majority must first confirm that
    /// this manager's state is up to date.
    BackUp(ClusterId, Ticket),
    /// Hand over leadership. If `for_good` is set, also give up this manager's vote.
    Depart {
        /// Whether this manager will get a new id at its next start.
        for_good: bool,
        /// The other managers that are alive.
        others: Vec<NodeId>,
        /// The ticket for [`Input::Departed`].
        ticket: Option<Ticket>,
    },
    /// Report that this leader is ready to leave. The leader has stopped waiting for a replacement
    /// voter.
    Prepared,

    /// Send a message about a proposal. The caller does not retry if the message is lost,
    /// because the manager sends a new message later.
    Send(NodeId, Request),
    /// Ask a manager for its status.
    AskStatus(NodeId),
    /// Ask these managers, one at a time, for all views whose number is higher than the given
    /// number.
    AskViews(ClusterId, u64, Vec<NodeId>),
    /// Ask these managers, one after the other, until one of them confirms this
    /// news.
    AskWitnesses(LeaderNews, Vec<NodeId>),
    /// Ask these managers for the predecessors of their cluster. If a recovery has replaced a lost
    /// cluster, the lost cluster is a predecessor of the new cluster.
    AskOrigins(ClusterId, Vec<NodeId>),
    /// Ask these leaders whether they can reach a majority.
    AskLeaders(Vec<NodeId>),
    /// Repeatedly ask the current leader to hand over leadership to this manager. Stop
    /// when the group has decided on the proposal that this manager holds.
    AskForLead,

    /// Publish to all nodes what the managers have agreed on.
    PublishLeader(LeaderNews),
    /// Report to `dui-core` that a manager has confirmed this leader news.
    ConfirmLeader(LeaderNews),
    /// Report to `dui-core` that no manager has confirmed this leader news.
    DenyLeader(LeaderNews),
    /// Publish these views. They come after the views that this node already has.
    Views(ClusterId, Views),

    /// Take a lock. The kernel gives each lock to only one process.
    TakeLock(Lock),
    /// Release [`Lock::Successor`], so that another manager can take it.
    ReleaseLock,
    /// Show the other processes on this machine whether this manager belongs to a cluster that has
    /// finished its bootstrap.
    ShowMembership(bool),

    /// Read the whole log of the group, even if the group has stopped.
    ReadAll,
    /// Create the data of a new group with this initial state.
    CreateGroup(ClusterId, Box<State>),
    /// Mark the data directory, so that this node gets a new id at its next start.
    MarkReset,
    /// Answer a request.
    Reply(Ticket, Reply),
}

/// A kernel lock. Only one process of a machine can hold it at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lock {
    /// The right to bootstrap a cluster. This lock cannot be taken while another manager of this
    /// machine belongs to a cluster.
    Bootstrap,
    /// The right to create the successor of this cluster, after the cluster has lost its
    /// majority.
    Successor(ClusterId),
}

/// An operator's command to this manager.
#[derive(Debug)]
pub enum Order {
    /// Create a new cluster from this manager's own data.
    Quorum {
        /// Whether to create the new cluster even if a majority of the voters is alive.
        force: bool,
    },
    /// Ask whether this manager can create a new cluster from a backup. A manager that
    /// runs a Raft group, or holds an undecided proposal, cannot restore a backup.
    MayRestore,
    /// Create a new cluster from a backup.
    Restore(Box<Backup>),
    /// Leave the cluster, drop any bootstrap proposal, and stop voting. The node gets a new id at
    /// its next start.
    Reset,
    /// Give up the bootstrap proposal that this manager has accepted or made.
    Abandon,
    /// Ask whether the given proposal is still undecided on this manager. The answer also
    /// contains the cluster to which this manager belongs.
    IsUndecided(Option<ClusterId>),
}

/// The answer to an `Input` that carries a `Ticket`.
#[derive(Debug)]
pub enum Reply {
    /// The answer to an `Input::Request`.
    Response(Response),
    /// The answer of a leader to [`Request::Backup`].
    Backup(Box<Backup>),
    /// The answer to [`Order::Quorum`] and [`Order::Restore`].
    NewCluster(Result<NewCluster, NotDone>),
    /// The answer to [`Order::MayRestore`].
    MayRestore(Result<(), NotDone>),
    /// The answer to [`Order::Reset`].
    Reset(Result<(), NotDone>),
    /// The answer to [`Order::Abandon`]. It contains the id of the cluster that the
    /// proposal would have created.
    Abandons(Result<Option<ClusterId>, NotDone>),
    /// The answer to [`Order::IsUndecided`].
    Undecided(bool, Option<ClusterId>),
    /// The answer to [`Input::Depart`].
    Departed,
}

/// A new cluster that was created from the state of an old cluster. The new cluster has
/// no leader yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewCluster {
    /// The id of the new cluster.
    pub cluster: ClusterId,
    /// The id of the old cluster.
    pub origin: ClusterId,
    /// The last revision of the old cluster.
    pub revision_before: u64,
    /// The number of records in the old cluster's log that might be uncommitted.
    pub unknown: u64,
}

/// The reason why an operator's request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct NotDone {
    /// An error code for programs.
    pub code: String,
    /// What failed, and what to do about it.
    pub why: String,
}

impl NotDone {
    /// An error with this code and reason.
    pub fn new(code: &str, why: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            why: why.into(),
        }
    }
}
