//! Event: the events that a node reports to the application.

use std::net::SocketAddr;

use super::leader::LeaderNews;
use super::member::{Member, UserEvent};
use super::refusal::{Fatal, Refusal};
use crate::entry::{Change, Entry};

/// Why a member is no longer listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetReason {
    /// An operator has removed the member permanently.
    Operator,
    /// A new node has answered at the member's address.
    Superseded,
    /// The member left or failed long ago, or there were too many such members.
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

/// The remedy for a member that cannot be reached at its address.
pub const UNREACHABLE_REMEDY: &str = "if that address is wrong, start it there with the one at \
    which others reach it as --advertise; behind NAT forward UDP and TCP of the peer port to it; \
    else let both pass in the firewall of its host";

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
    /// A member is no longer listed.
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
    /// This node has left. Enough peers know it, or there are no peers.
    Left {
        /// Number of peers that have confirmed.
        acked: usize,
        /// Number of peers that had to confirm.
        wanted: usize,
    },
    /// A node with another cluster or key was refused. This is reported once
    /// for each address and cause. The counters count all refusals.
    Refused(Refusal),
    /// The same refusal has come again. This is reported once a minute.
    RefusedAgain {
        /// The refusal. Its source port may differ from that of the first report. `None`
        /// stands for several other refusals together.
        refusal: Option<Refusal>,
        /// Number of refusals since the last report.
        times: u64,
    },
    /// Packets to a live member no longer arrive, but streams do
    /// (`udp: false`). Or packets arrive again (`udp: true`).
    PathChanged {
        /// The member as this node sees it.
        member: Member,
        /// Whether packets arrive now.
        udp: bool,
    },
    /// A live member sends packets, but cannot be reached. Its address refuses
    /// packets, or does not answer on any path. This is reported once. It can
    /// come again when the address has changed, or when the member was
    /// reachable for some minutes. See [`UNREACHABLE_REMEDY`].
    MemberUnreachable {
        /// The member as this node sees it.
        member: Member,
        /// The source address of the member's packets.
        from: Option<SocketAddr>,
    },
    /// Other nodes see this node at another peer address than the advertised
    /// one.
    AddressMismatch {
        /// The address that this node advertises.
        advertised: SocketAddr,
        /// The address that other nodes see.
        seen: SocketAddr,
    },
    /// This node exchanges no shared entries with this member. Their last contact is
    /// older than the lifetime of a tombstone, so deleted entries would come back. An
    /// operator has to choose which entries to keep: see
    /// [`Peer::recover_shared`](crate::Peer::recover_shared).
    SharedParted(Member),
    /// The memory for shared entries is too small for the writes of other
    /// nodes, so this node lacks some of them. Reported at most once a minute.
    SharedFull {
        /// Memory in use, in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// The memory budget for tombstones is full. Possible causes are that other nodes
    /// have a larger budget, or that two sides of a partition have merged. A write may
    /// have been refused because of this. Reported at most once a minute.
    TombstonesFull {
        /// Memory in use, in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// The managers have agreed on this leader news. It is newer than all leader news
    /// that this node has reported since its start.
    ///
    /// The revision grows, with one exception: a manager can confirm older
    /// news, which then replaces unconfirmed news.
    LeaderNews(LeaderNews),
    /// A node has sent this leader news, and a manager has to confirm it. Send an RPC to
    /// a manager. Then call [`Peer::confirm_leader`](crate::Peer::confirm_leader) or
    /// [`Peer::deny_leader`](crate::Peer::deny_leader).
    LeaderClaimed(LeaderNews),
    /// This node cannot go on with its id. Stop it with exit code 78.
    Fatal(Fatal),
}
