//! Facts: everything from which a node judges its health. The default describes a healthy worker.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use dui_flow::peer_port::Fill;

use super::condition::{Kind, Severity, StoreUse};
use crate::managers::Copies;
use crate::service::top::pressure::Pressure;

/// What a node observes at one moment.
#[derive(Clone, Debug, Default)]
pub(super) struct Facts {
    pub(super) name: String,
    /// Whether the node has found no peer, and its first search still runs.
    pub(super) searching: bool,
    pub(super) leaving: bool,
    pub(super) seat: Seat,
    pub(super) cluster: Cluster,
    pub(super) log: Log,
    /// How long the latest sync of that log took.
    pub(super) last_sync: Duration,
    /// For how long this voter or learner has not been level with a leader.
    pub(super) unfollowed: Duration,
    /// `None` if this node has no copy of the managers' state that is kept up to date.
    pub(super) replica: Option<Replica>,
    pub(super) shared: Shared,
    /// The nodes that are refused, because they seem to have started in the future.
    pub(super) kept_out_by_clock: Vec<SocketAddr>,
    pub(super) disk: Disk,
    pub(super) peer_port: Fill,
    pub(super) pressure: Pressure,
    /// For how long the certificate of the client port stays valid. Zero if it has expired.
    pub(super) certificate_left: Option<Duration>,
    /// Whether the certificate from the cluster's own authority has expired.
    pub(super) has_expired: bool,
    /// Why duties fail.
    pub(super) failures: BTreeMap<Kind, Vec<String>>,
    pub(super) backup_age: Option<Duration>,
    pub(super) replaced: Vec<String>,
    pub(super) is_starved: bool,
    /// The name of a leader that this node cannot reach directly, and that of the voter that relays.
    pub(super) detour: Option<(String, Option<String>)>,
    /// On the leader: the live members that lack the present tokens or keys.
    pub(super) lagging: Vec<String>,
    /// On the leader: why the cluster would not survive the loss of a zone.
    pub(super) zone: Option<(Severity, String)>,
}

/// The part of this node among the managers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Seat {
    #[default]
    Worker,
    StandBy,
    Learner,
    /// A restarted manager with a log counts as a voter until it learns otherwise.
    Voter,
}

/// What this node knows about the managers.
#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    /// The value of `--expect`, on a manager.
    pub(super) expect: Option<u32>,
    /// The value of `--voters-max`, on a manager.
    pub(super) voters_max: usize,
    pub(super) copies: Copies,
    /// The reason, if this node knows no leader.
    pub(super) leaderless: Option<String>,
    /// The number of voters. 0 if this node knows of no cluster.
    pub(super) voters: usize,
    /// The names of the voters that are not alive.
    pub(super) down: Vec<String>,
    /// How many of them are no members any more.
    pub(super) forgotten: usize,
    /// On a voter: the managers that may not vote.
    pub(super) demoted: Vec<String>,
    /// Whether a voter has the name of this node, but another id.
    pub(super) has_namesake: bool,
    /// Whether this manager was elected, and a majority has stopped answering it.
    pub(super) deserted: bool,
    /// Whether this manager leads, and its program answers no forwarded requests.
    pub(super) lacks_api: bool,
}

/// The state of this node's copy of the managers' log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Log {
    /// The log is not open, or its state is not in memory yet.
    #[default]
    Closed,
    Fit,
    /// The manager hears no leader that has a majority.
    Unled,
    /// The manager leads and a majority answers, but no majority stores its records.
    Stalled,
    /// The manager lacks this many committed records.
    Behind(u64),
    Repairing,
    Diverged,
    Damaged(String),
    Newer(String),
    Failed(String),
}

/// What a voter knows from its copy of the managers' state.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) store: StoreUse,
    /// The value of `--quota-bytes`. A small disk can make the quota in force lower.
    pub(super) wanted_quota_bytes: u64,
    pub(super) alarm: bool,
    pub(super) version: u32,
    /// On the leader: the names of the managers that keep the cluster version from rising.
    pub(super) held_back_by: Vec<String>,
    /// Who holds the version on purpose: this manager, and on the leader also those without a vote.
    pub(super) held_by: Vec<String>,
    /// The names of the managers whose state differs, if no majority says which state is right.
    pub(super) disputed_by: Vec<String>,
    pub(super) snapshot_error: Option<String>,
}

/// The state of the shared entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Shared {
    /// Whether the node might lack entries that were written before its start.
    pub(super) syncing: bool,
    /// The memory of values, and its limit.
    pub(super) value_bytes: (u64, u64),
    /// The memory of tombstones, and its limit.
    pub(super) tombstone_bytes: (u64, u64),
    /// The number of members with which this node exchanges no entries.
    pub(super) parted: usize,
    /// Set if the clock is so far ahead that the node refuses writes.
    pub(super) clock_ahead: Option<Duration>,
    pub(super) write_error: Option<String>,
}

/// The state of the data directory.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Disk {
    pub(super) exists: bool,
    pub(super) free_bytes: Option<u64>,
    /// For how long an operation has waited, if that is too long.
    pub(super) hangs: Option<Duration>,
}

/// What a node remembers of earlier facts.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Past {
    pub(super) uptime: Duration,
    /// Whether the node has done its part under a leader since its start, and since the last
    /// fault of its log.
    pub(super) has_served: bool,
    /// Whether the node started without a log and without `--expect`, and its log had no fault.
    /// Such a node gets a vote only when it has caught up.
    pub(super) is_new: bool,
    /// For how long [`Facts::is_unsettled`] has been true.
    pub(super) unsettled: Duration,
    /// How many recent syncs in a row were slow.
    pub(super) slow_syncs: u32,
}

impl Facts {
    /// Whether there is no leader, or this voter is not level with it.
    pub(super) fn is_unsettled(&self) -> bool {
        self.cluster.leaderless.is_some() || self.seat == Seat::Voter && self.log != Log::Fit
    }
}

impl Log {
    /// Whether the log has a fault that an election or a transfer of records does not end.
    pub(super) fn is_faulty(&self) -> bool {
        !matches!(
            self,
            Self::Closed | Self::Fit | Self::Unled | Self::Stalled | Self::Behind(_)
        )
    }
}
