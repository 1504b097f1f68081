//! Event: the events that a node reports to the application.

use std::net::SocketAddr;

use super::leader::LeaderNews;
use super::member::{Member, UserEvent};
use super::refusal::{Fatal, Refusal};
use crate::entry::{Change, Entry};

/// Why a member was removed from the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetReason {
    /// An operator has removed the member permanently.
    Operator,
    /// A new node has answered at the member's address.
    Superseded,
    /// The member left or failed long ago, or the member list contained too many members that had
    /// left or failed.
    Reaped,
}

impl ForgetReason {
    /// `operator`, `superseded` or `reaped`.
    pub fn as_str(self) -> &'static str {
        match self {
            ForgetReason::Operator => "operator",
            ForgetReason::Superseded => "superseded",
            ForgetReason::Reaped => "reaped",
        }
    }
}

/// Advice for the operator if a member cannot be reached at its address.
pub const UNREACHABLE_REMEDY: &str = "if that address is wrong, restart that node with \
    --advertise set to the address at which others reach it; behind NAT, forward the peer port \
    (UDP and TCP) to it; otherwise open that port in the firewall of its host";

/// An event for the application.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// A member has appeared, has come back, or has refuted a suspicion.
    MemberAlive(Member),
    /// A member is suspected.
    MemberSuspect(Member),
    /// A member has failed.
    MemberFailed(Member),
    /// A member has left.
    MemberLeft(Member),
    /// A member was removed from the member list.
    MemberForgotten {
        /// The last state of the member.
        member: Member,
        /// The reason.
        reason: ForgetReason,
    },
    /// A user event. Events come in the order in which they arrive.
    User(UserEvent),
    /// A shared entry has changed, on this node or on another one. When this
    /// node joins, it reports each existing entry once.
    SharedChanged {
        /// The kind of the change.
        change: Change,
        /// The entry after the change.
        entry: Entry,
    },
    /// This node has finished leaving the cluster.
    Left {
        /// Number of peers that have acknowledged that this node is leaving.
        acked: usize,
        /// Number of acknowledgements that were needed.
        wanted: usize,
    },
    /// This node has refused a node with a different cluster name or key. The event is
    /// reported once for each address and cause, but the counters include every refusal.
    Refused(Refusal),
    /// A refusal that was already reported has happened again. This event is reported
    /// once a minute.
    RefusedAgain {
        /// The refusal. Its source port may differ from the port in the first report. It
        /// is `None` if this event summarizes several other refusals.
        refusal: Option<Refusal>,
        /// Number of refusals since the last report.
        times: u64,
    },
    /// The working transport to a live member has changed. If `udp` is `false`, packets
    /// no longer reach the member, but streams still work. If `udp` is `true`, packets
    /// reach the member again.
    PathChanged {
        /// The member as this node sees it.
        member: Member,
        /// Whether packets arrive now.
        udp: bool,
    },
    /// This node receives packets from a live member, but cannot reach that member. The
    /// member's address refuses packets, or does not answer on any path. The event is
    /// reported once. It can be reported again after the address has changed, or after the
    /// member has been reachable for some minutes. See [`UNREACHABLE_REMEDY`].
    MemberUnreachable {
        /// The member as this node sees it.
        member: Member,
        /// The source address of the member's packets.
        from: Option<SocketAddr>,
    },
    /// Other nodes see this node at an address that differs from its advertised address.
    AddressMismatch {
        /// The address that this node advertises.
        advertised: SocketAddr,
        /// The address that other nodes see.
        seen: SocketAddr,
    },
    /// This node has stopped exchanging shared entries with this member, because the two nodes had
    /// no contact for too long. Deletion markers (tombstones) may have expired meanwhile, so an
    /// exchange could bring back deleted entries. An operator has to choose which entries to keep:
    /// see [`Peer::recover_shared`](crate::Peer::recover_shared).
    SharedParted(Member),
    /// The memory for shared entries is full, so this node could not store some writes from other
    /// nodes. The event is reported at most once a minute.
    SharedFull {
        /// Memory in use, in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// The markers of deleted entries (tombstones) have reached their memory limit, so this node
    /// may have refused a write. This can happen if other nodes have a higher limit, or if two
    /// sides of a partition have merged. The event is reported at most once a minute.
    TombstonesFull {
        /// Memory in use, in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// This node has accepted new leader news: the leader and the voters on which the managers have
    /// agreed.
    ///
    /// Each such event has a higher revision than the previous one, with one exception.
    /// If a manager confirms older news, that news replaces newer news that is still
    /// unconfirmed.
    LeaderNews(LeaderNews),
    /// A node has sent this leader news, and a manager has to confirm it. Send an RPC to
    /// a manager. Then call [`Peer::confirm_leader`](crate::Peer::confirm_leader) or
    /// [`Peer::deny_leader`](crate::Peer::deny_leader).
    LeaderClaimed(LeaderNews),
    /// This node cannot continue to run with its id. Stop the process with exit code 78.
    Fatal(Fatal),
}
