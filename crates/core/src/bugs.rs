//! Bugs: deliberate bugs that test whether the simulator can find real bugs.
//!
//! The code of each bug is next to the correct code. Only the simulator's tests turn on
//! the feature `bugs`. Without this feature, [`Bugs::has`] is `false` at compile time,
//! and the binary does not contain the buggy code.

/// A deliberate bug, named after its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "bugs"), allow(unreachable_pub))]
pub enum Bug {
    /// A suspected node refutes the suspicion without raising its incarnation.
    FlatRefutation,
    /// When a node checks for duplicate messages, it ignores the sender's run id. The run id
    /// changes at each restart.
    RunlessWindow,
    /// A suspicion expires although the member has refuted it.
    StaleSuspicion,
    /// A reconciliation re-adds members that have left.
    AdoptedLeaver,
    /// A node accepts the ack for a probe even if the ack comes from a different node at
    /// the target's address.
    StrangersAck,
    /// A node accepts news about a member even if the news has an older incarnation.
    OlderWins,
    /// A member that has left can still be declared failed.
    LeaverFails,
    /// Old rumors are never dropped.
    Hoard,
    /// A node acts on packets of another cluster.
    ClusterBlind,
    /// After its process or machine was suspended, a node continues as if no time had passed.
    HastyWaking,
    /// If a reconciliation delivers an event again, the node reports the event a second
    /// time.
    ToldTwice,
    /// Two nodes do not compare their data, even if the digests of their data differ.
    DeafDigest,
    /// An older announcement of a leader replaces a newer announcement.
    ForgetfulLeader,
    /// A node accepts an implausible announcement of a new leader, and does not ask a manager to
    /// confirm the announcement.
    GullibleNews,
    /// A node stops if a single packet claims that an operator has removed this node.
    GullibleEnd,
    /// A node accepts an ICMP *port unreachable* message about a packet that the node never sent.
    AnyRefusal,
    /// A node accepts evidence that a member has crashed, even if earlier evidence about that
    /// member turned out to be wrong.
    Undamped,
    /// On any network, a node accepts an ICMP refusal as proof of a crash, even if no other node
    /// confirms the crash. The correct code skips the confirmation only on loopback.
    LoneRefusal,
    /// Without a cluster key, a node sends packets to any address that is given in a
    /// received packet.
    OpenHanded,
    /// After joining, a node compares its member list with a peer's list at fixed intervals,
    /// without back-off. The node starts a reconciliation after every difference.
    Impatient,
    /// A node accepts a manager's signature without verifying it.
    AnySignature,
    /// A node that demands the proof believes an unsigned rumor that a manager has crashed.
    Hearsay,
    /// Of two processes with one id, the one with the higher incarnation stays. That is the clone.
    CloneStays,
    /// A node believes at once that a live manager has restarted at another address.
    HastyMove,
}

impl Bug {
    /// All deliberate bugs.
    #[cfg(feature = "bugs")]
    pub const ALL: [Bug; 24] = [
        Bug::FlatRefutation,
        Bug::RunlessWindow,
        Bug::StaleSuspicion,
        Bug::AdoptedLeaver,
        Bug::StrangersAck,
        Bug::OlderWins,
        Bug::LeaverFails,
        Bug::Hoard,
        Bug::ClusterBlind,
        Bug::HastyWaking,
        Bug::ToldTwice,
        Bug::DeafDigest,
        Bug::ForgetfulLeader,
        Bug::GullibleNews,
        Bug::GullibleEnd,
        Bug::AnyRefusal,
        Bug::Undamped,
        Bug::LoneRefusal,
        Bug::OpenHanded,
        Bug::Impatient,
        Bug::AnySignature,
        Bug::Hearsay,
        Bug::CloneStays,
        Bug::HastyMove,
    ];

    /// The name of the bug in printed messages, such as `flat-refutation`.
    #[cfg(feature = "bugs")]
    pub fn as_str(self) -> &'static str {
        match self {
            Bug::FlatRefutation => "flat-refutation",
            Bug::RunlessWindow => "runless-window",
            Bug::StaleSuspicion => "stale-suspicion",
            Bug::AdoptedLeaver => "adopted-leaver",
            Bug::StrangersAck => "strangers-ack",
            Bug::OlderWins => "older-wins",
            Bug::LeaverFails => "leaver-fails",
            Bug::Hoard => "hoard",
            Bug::ClusterBlind => "cluster-blind",
            Bug::HastyWaking => "hasty-waking",
            Bug::ToldTwice => "told-twice",
            Bug::DeafDigest => "deaf-digest",
            Bug::ForgetfulLeader => "forgetful-leader",
            Bug::GullibleNews => "gullible-news",
            Bug::GullibleEnd => "gullible-end",
            Bug::AnyRefusal => "any-refusal",
            Bug::Undamped => "undamped",
            Bug::LoneRefusal => "lone-refusal",
            Bug::OpenHanded => "open-handed",
            Bug::Impatient => "impatient",
            Bug::AnySignature => "any-signature",
            Bug::Hearsay => "hearsay",
            Bug::CloneStays => "clone-stays",
            Bug::HastyMove => "hasty-move",
        }
    }
}

/// The deliberate bug that is enabled on a node, if any.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bugs(#[cfg(feature = "bugs")] pub(crate) Option<Bug>);

impl Bugs {
    /// Whether this bug is enabled.
    #[cfg_attr(
        not(feature = "bugs"),
        expect(clippy::unused_self, reason = "with the feature")
    )]
    pub(crate) const fn has(self, bug: Bug) -> bool {
        #[cfg(feature = "bugs")]
        return matches!(self.0, Some(made) if made as u8 == bug as u8);
        #[cfg(not(feature = "bugs"))]
        {
            let _ = bug;
            false
        }
    }
}
