//! Bugs: deliberate mistakes in the code. A test switches a mistake on to prove that the checks
//! detect it.
//!
//! The code of each mistake is next to the correct code. Outside of tests,
//! [`Bugs::has`] is always `false`, and the compiler removes the mistakes.

/// A mistake that shows what goes wrong if one rule is missing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Bug {
    /// A manager can never accept a proposal, but sends no veto.
    NobodyVetoes,
    /// The proposer accepts its own proposal when a majority has accepted it, and does not wait for
    /// all managers.
    MajorityBootstraps,
    /// A manager that holds a proposal joins another cluster.
    JoinsWhileHolding,
    /// A stand-by manager stays in its cluster even if all voters are gone permanently.
    StaysWithoutVoters,
    /// A manager assumes that the leader news lists all voters.
    TrustsNews,
    /// A manager always waits for an operator if its cluster has lost its majority.
    NeverContinuesAlone,
    /// A leader that is leaving reports no cluster, so a new manager cannot join and replace it.
    LeaverHidesCluster,
    /// A manager without a cluster waits for its next routine check when it meets a voter.
    JoinsLate,
    /// A node follows the cluster with the highest revision.
    FollowsHighestRevision,
    /// A node follows a cluster that it has seen beside its own, as soon as its own has no majority.
    ForgetsRivals,
    /// A copy confirms its news to nodes without a cluster, although the original runs.
    CopyTakesNewcomers,
    /// A new manager joins a copy that has not confirmed its news.
    JoinsUnconfirmedCopy,
    /// A manager without a majority resets itself for any successor of its cluster.
    ResetsForAnyCopy,
    /// A leader only overrules news that is ahead of its log.
    IgnoresRewind,
    /// A leader takes news that is ahead for a rewind, however long it has been running.
    BelievesClones,
    /// A leader whose log has gone back in time leaves the revision of the entries as it is.
    RaisesOnlyItsToken,
    /// A manager that was removed from the voters believes its log, which lacks the removal.
    FormerVoterTrustsLog,
    /// A leader leaves the votes in the zones whose managers came first.
    IgnoresZones,
}

/// The deliberate mistake that a test has switched on, if any. Outside of tests, there is
/// never a mistake.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct Bugs(#[cfg(test)] pub(crate) Option<Bug>);

impl Bugs {
    /// Whether the manager makes this mistake.
    #[cfg_attr(not(test), expect(clippy::unused_self, reason = "in tests"))]
    pub(crate) fn has(self, bug: Bug) -> bool {
        #[cfg(test)]
        return self.0 == Some(bug);
        #[cfg(not(test))]
        {
            let _ = bug;
            false
        }
    }
}
