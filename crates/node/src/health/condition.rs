//! Condition: everything that can be wrong with a node or its cluster.
//!
//! Each kind of condition is one row of the table `kinds!`: its name, its [`Scope`] and its remedy.
//! The code that finds a condition adds the severity and the cause.
//!
//! Nodes send these types to one another as JSON, so the names of their fields never change.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// In a cause, this comes before the part that names clients or keys. It never changes: a node of
/// 0.4.0 hides that part by it. So does a bug report, which gets causes only as text.
#[doc(hidden)]
pub const TOP: &str = "; top: ";

/// The health of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Health {
    /// Whether this node can take work. If a restarted voter is ready, the next voter may be
    /// stopped.
    pub ready: bool,
    /// What is wrong, the most severe condition first.
    pub conditions: Vec<Condition>,
    /// The size of the consistent entries. `None` if no copy of them was at hand.
    pub store: Option<StoreUse>,
    /// The cluster version. `None` if no copy of the managers' state was at hand.
    pub cluster_version: Option<u32>,
    /// The age of the newest scheduled backup. `None` if no node that was asked has one.
    #[serde(default)]
    #[doc(hidden)]
    pub backup_age: Option<Duration>,
    /// The ids of failed workers in whose place others have joined. Only the leader knows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub replaced: Vec<String>,
}

impl Health {
    /// For a reader that may not see other clients or their keys.
    #[doc(hidden)]
    #[must_use]
    pub fn anonymous(mut self) -> Self {
        for it in &mut self.conditions {
            if let Some(cause) = it.anonymous_cause.take() {
                it.cause = cause;
            }
        }
        self
    }

    /// The conditions that keep a node from taking its part in the managers' log.
    pub fn consensus_faults(&self) -> impl Iterator<Item = &Condition> {
        let others = [Kind::Starting, Kind::Leaving, Kind::SyncingShared];
        let unready = self.conditions.iter().filter(|it| it.unready);
        unready.filter(move |it| !it.is_any(&others))
    }
}

/// The size of the consistent entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreUse {
    /// The size of the entries with their history.
    pub bytes: u64,
    /// The quota that is in force.
    pub quota_bytes: u64,
}

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Condition {
    /// A stable name from [`CONDITIONS`]. A newer node can report other names.
    pub name: String,
    /// The name of the node that reports the condition.
    pub node: String,
    /// How urgent the condition is.
    pub severity: Severity,
    /// Whether the condition makes that node unready.
    pub unready: bool,
    /// What the node has observed.
    pub cause: String,
    /// What an operator can do.
    pub remedy: String,
    /// For how long the node has observed the condition.
    pub lasted: Duration,
    /// `cause` without its private part, if it has one.
    #[serde(skip)]
    pub(super) anonymous_cause: Option<String>,
}

impl Condition {
    #[doc(hidden)]
    pub fn is_any(&self, kinds: &[Kind]) -> bool {
        kinds.iter().any(|kind| kind.name() == self.name)
    }

    /// Fills the `{}` in the remedy.
    #[doc(hidden)]
    #[must_use]
    pub fn about(self, subject: &str) -> Self {
        let remedy = self.remedy.replace("{}", subject);
        Self { remedy, ..self }
    }

    /// A condition that only a newer release knows counts as one of its node.
    pub(super) fn scope(&self) -> Scope {
        let row = ROWS.iter().find(|it| it.name == self.name);
        row.map_or(Scope::Node, |it| it.scope)
    }

    /// Adds the private part of the cause: the client or the keys that contribute most.
    pub(super) fn blaming(self, top: Option<String>) -> Self {
        let top = top.map_or(String::new(), |it| format!("{TOP}{it}"));
        let whole = format!("{}{top}", self.cause);
        self.with_whole_cause(whole)
    }

    /// The present cause stays the one that anybody may see.
    pub(super) fn with_whole_cause(mut self, whole: String) -> Self {
        if whole != self.cause {
            let public = std::mem::replace(&mut self.cause, whole);
            self.anonymous_cause.get_or_insert(public);
        }
        self
    }

    pub(super) fn unready_if(self, unready: bool) -> Self {
        Self { unready, ..self }
    }

    /// For a case in which the usual remedy cannot be followed, or would do harm.
    pub(super) fn advising(self, remedy: &str) -> Self {
        Self {
            remedy: remedy.into(),
            ..self
        }
    }

    pub(super) fn unready(self) -> Self {
        self.unready_if(true)
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.name, self.cause, self.remedy)
    }
}

/// How urgent a condition is. The numbers are the values of the metric `dui_condition`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Severity {
    /// Normal during a start, an election or an upgrade.
    Info = 1,
    /// Requests work, but an operator should look.
    Warning = 2,
    /// Requests fail, or the node cannot do its part.
    #[serde(other)]
    Critical = 3,
}

impl Severity {
    /// The severity as a word: `info`, `warning` or `critical`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// What a condition is about. That decides who reports it, and which reports say the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// The node that reports it.
    Node,
    /// Two nodes. The leader finds it at a visit, so a member's own report does not disprove it.
    Pair,
    /// A voter, as the reporting node sees it. That node has one for each such voter.
    Voter,
    /// The leader, as a node sees it. The voters speak with one voice, but each member that is
    /// cut off is a problem of its own.
    Leader,
    /// What spreads by gossip. Any member may see it first, and one report is enough.
    Gossip,
    /// The voters and their state. The leader sees it by itself, and one report is enough.
    Cluster,
    /// The cluster, as one client may see it. The API adds it to its answer, so it is in no
    /// report, log or metric of a node.
    Answer,
}

struct Row {
    name: &'static str,
    scope: Scope,
    remedy: &'static str,
}

macro_rules! kinds {
    ($($kind:ident = $name:literal, $scope:ident, $remedy:literal;)+) => {
        /// A row of the table.
        #[doc(hidden)]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $(#[doc = $name] $kind),+
        }

        const ROWS: &[Row] = &[$(Row { name: $name, scope: Scope::$scope, remedy: $remedy }),+];
    };
}

kinds! {
    Starting = "starting", Node, "wait a moment";
    Leaving = "leaving", Node, "send work to another node";
    SyncingShared = "syncing_shared", Node, "wait; if this lasts, run \"dui doctor\" on this node";
    Joining = "joining", Node,
        "wait, and stop no other manager; if a voter is lost for good, run \"dui forget\" for it";
    Loading = "loading", Node, "wait, and stop no other manager";
    CatchingUp = "catching_up", Node,
        "wait, and stop no other manager; if this lasts, check this node's disk and its link to \
         the leader";
    NotFollowing = "not_following", Node,
        "if this lasts, let TCP pass between the peer ports of the managers";
    NoLeader = "no_leader", Leader,
        "if this lasts, look at the conditions of the managers in \"dui status\"";
    NoQuorum = "no_quorum", Leader,
        "start, connect or repair the other voters. If they are lost for good, see \"dui recover \
         --quorum\"";
    VoterDown = "voter_down", Cluster,
        "start each of them again before you stop another manager, or run \"dui forget\" for it";
    VoterUnreachable = "voter_unreachable", Voter,
        "check that its process runs, and let TCP pass to its peer port";
    WritesStalled = "writes_stalled", Node,
        "check the disks of the voters, and the links between them";
    LeaderWithoutApi = "leader_without_api", Node,
        "if clients need that, start a manager with \"dui run\"";
    LogDamaged = "log_damaged", Node,
        "check the disk. A healthy majority sends a new copy; if there is none, see \"dui recover \
         --quorum\"";
    LogNewer = "log_newer", Node, "run the newer version of dui on this node";
    LogFailed = "log_failed", Node,
        "remove the cause; a log on a disk is opened again every 10 s, without a restart";
    Repairing = "repairing", Node, "wait, and stop no other manager; then check this node's disk";
    Diverged = "diverged", Node,
        "keep the other voters running, and check the memory and the disk of this host";
    CopiesDiffer = "copies_differ", Node,
        "start the missing voters, or run \"dui recover --quorum --force\" on the manager that you \
         trust";
    SnapshotFailing = "snapshot_failing", Node, "free space on the disk, or enlarge it";
    DiskHangs = "disk_hangs", Node, "check the disk or its mount; a restart does not help";
    DiskFull = "disk_full", Node, "free space on the disk, or enlarge it";
    NoSpace = "nospace", Cluster,
        "delete consistent entries and run \"dui compact\", or raise --quota-bytes and enlarge the \
         voters' disks. If the alarm is manual, then run \"etcdctl alarm disarm\"";
    StoreNearlyFull = "store_nearly_full", Cluster,
        "delete consistent entries and run \"dui compact\", or raise --quota-bytes and enlarge the \
         voters' disks";
    SharedFull = "shared_full", Gossip,
        "delete shared entries, or raise --shared-memory or --tombstone-memory on every node";
    SharedNotStored = "shared_not_stored", Node,
        "remove the cause; the next successful write ends this condition";
    SharedParted = "shared_parted", Node,
        "decide which entries to keep: see \"dui recover --shared\"";
    ClockAhead = "clock_ahead", Node, "set the clock of this host";
    ClocksApart = "clocks_apart", Pair,
        "set the clock that is wrong; no restart is needed. If all clocks are right, upgrade those \
         nodes";
    CertificateExpiring = "certificate_expiring", Node,
        "replace the certificate and its key; no restart is needed";
    CertificateExpired = "certificate_expired", Node,
        "replace the certificate and its key before you restart the node";
    VersionHeldBack = "version_held_back", Node,
        "upgrade and start these managers, or run \"dui forget\" for them";
    VersionHeld = "version_held", Node,
        "when you no longer need the way back, restart each manager without --hold-version";
    TwoClusters = "two_clusters", Gossip,
        "keep one: stop the managers of the other cluster, and run \"dui forget\" for each. To \
         reuse such a manager, run \"dui recover --reset\" on it first";
    LogWentBack = "log_went_back", Node,
        "if newer volumes or a newer backup exist, go back to them. If not, check what your \
         programs have lost. The condition ends after an hour, or with a restart of this manager";
    FewVoters = "few_voters", Cluster,
        "start more managers, or run \"dui managers promote\" for a demoted one";
    PeerPortFull = "peer_port_full", Node,
        "raise the hard limit of open files (ulimit -n), and restart the node. The port gets a \
         quarter of them, and each worker with clients needs a stream to the leader";
    FileNotInUse = "file_not_in_use", Node,
        "the node still uses what it read before. Correct a wrong file before the next start";
    NotRenewed = "not_renewed", Node,
        "let this node reach the client ports of the managers, and check its disk. If all managers \
         have new addresses, start it with a new line of \"dui invite\"";
    TokensLag = "tokens_lag", Node,
        "they may still accept a revoked token: check their disks, and their links to the managers";
    ZoneHoldsQuorum = "zone_holds_quorum", Node,
        "run managers in three zones, each with --zone. Votes move while all voters are ready";
    SessionsNearlyFull = "sessions_nearly_full", Cluster,
        "destroy the sessions that a program has left behind, and give new ones a TTL";
    TokenNearlyFull = "token_nearly_full", Cluster,
        "delete some of its keys, or make a token with a larger --quota; \"dui top\" shows all";
    WritesQueued = "writes_queued", Node,
        "clients take turns, so only busy ones wait; \"dui top\" shows them";
    LinkBroken = "link_broken", Pair,
        "let TCP pass between the peer ports of the two hosts; \"dui doctor\" on either says more";
    LinkNarrow = "link_narrow", Pair,
        "give all interfaces and switches between them the same MTU. Until then, run \"sysctl \
         net.ipv4.tcp_mtu_probing=1\" on both hosts";
    HostStarved = "host_starved", Node,
        "give this host more CPU time or memory: look for steal time, swapping and CPU limits";
    BackupFailing = "backup_failing", Node,
        "check --backup-dir, its owner and its disk; the node tries again within 30 s";
    BackupCommandFailing = "backup_command_failing", Node,
        "the log event backup_command_failed has its last output; the node tries again within 30 s";
    DutyFailing = "duty_failing", Node, "remove the cause. If the task has ended, restart the node";
    DiskSlow = "disk_slow", Node, "give the data directory a faster disk, or a disk of its own";
    EarlierLife = "earlier_life", Node,
        "start the managers that still have their data. If none has, empty the data directories \
         of all managers, start one, and run \"dui restore\" there, with a backup or its directory";
    MembersFailed = "members_failed", Answer,
        "start it again. If it is gone for good, run \"dui forget {}\"";
    ServiceDown = "service_down", Answer, "\"dui services {}\" says why";
}

/// The names of all conditions that this version reports.
pub const CONDITIONS: &[&str] = {
    const OF_NODES: &([&str; ROWS.len()], usize) = &{
        let (mut names, mut count, mut at) = ([""; ROWS.len()], 0, 0);
        while at < ROWS.len() {
            if !matches!(ROWS[at].scope, Scope::Answer) {
                names[count] = ROWS[at].name;
                count += 1;
            }
            at += 1;
        }
        (names, count)
    };
    OF_NODES.0.split_at(OF_NODES.1).0
};

impl Kind {
    /// The name that users see.
    pub fn name(self) -> &'static str {
        ROWS[self as usize].name
    }

    /// A condition of this kind that leaves the node ready. The caller fills in the node's name.
    pub fn of(self, severity: Severity, cause: impl Into<String>) -> Condition {
        Condition {
            name: self.name().into(),
            node: String::new(),
            severity,
            unready: false,
            cause: cause.into(),
            remedy: ROWS[self as usize].remedy.into(),
            lasted: Duration::ZERO,
            anonymous_cause: None,
        }
    }
}

/// Conditions travel to other nodes, in answers of limited size.
pub(super) fn brief(text: &str) -> String {
    const BYTES_MAX: usize = 512;
    text[..text.floor_char_boundary(BYTES_MAX)].into()
}
