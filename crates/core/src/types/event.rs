//! Event: the events that a node reports to the application.

use std::net::SocketAddr;

use super::leader::LeaderNews;
use super::member::{Member, UserEvent};
use super::refusal::{Fatal, Refusal};
use crate::entry::{Change, Entry};

/// The reason why a member was removed from the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetReason {
    /// An operator has removed the member permanently.
    Operator,
    /// A new node has answered at the member's address.
    Superseded,
    /// The member had left or failed. Either that happened long ago, or the member list contained
    /// too many such members.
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
    /// A user event. User events are reported in the order in which they arrive at this node.
    User(UserEvent),
    /// This node or another node has changed a shared entry. When this node joins, it reports each
    /// existing entry once.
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
        /// The refusal. Its source port may differ from the port in the first report. The field is
        /// `None` if this event summarizes several other refusals.
        refusal: Option<Refusal>,
        /// Number of refusals since the last report.
        times: u64,
    },
    /// UDP to a live member has stopped working, or works again. If `udp` is `false`, UDP packets
    /// no longer reach the member, but TCP streams still work. If `udp` is `true`, UDP packets
    /// reach the member again.
    PathChanged {
        /// The member as this node sees it.
        member: Member,
        /// Whether UDP packets reach the member now.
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
    /// This node has accepted new leader news. The news names the leader and the voters on which
    /// the managers have agreed.
    ///
    /// Each such event has a higher revision than the previous event, with two exceptions: news that
    /// a manager has confirmed replaces unconfirmed news, even if the unconfirmed news is newer. And
    /// a node can go over to another cluster, which counts its own revisions.
    LeaderNews(LeaderNews),
    /// A node has sent this leader news, and a manager has to confirm it. Send an RPC to
    /// a manager. Then call [`Peer::confirm_leader`](crate::Peer::confirm_leader) or
    /// [`Peer::deny_leader`](crate::Peer::deny_leader).
    LeaderClaimed(LeaderNews),
    /// This node cannot continue to run with its id. Stop the process with exit code 78.
    Fatal(Fatal),
}
