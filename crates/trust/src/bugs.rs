//! Bugs: deliberate mistakes that the simulator must find. Each stands beside the correct code.
//!
//! Only this crate's own tests can plant one. In any other build, [`has`] is `false` at compile time.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A host without a leader asks only when it is told of a step.
    WaitsForNews,
    /// An issuer answers only while it has a leader.
    NeedsLeader,
    /// An issuer without a leader gives a worker its own step.
    TrustsSeal,
    /// The rollout does not wait for slow hosts.
    Hurries,
    /// A host renews by the monotonic clock alone.
    IgnoresClock,
    /// A host keeps its certificate when its address changes.
    IgnoresMove,
    /// A host asks only the managers' last addresses.
    ForgetsNames,
    /// A join ends at its first failure.
    GivesUp,
    /// A host does not repeat a write of its file that has failed.
    WritesOnce,
    /// A node confirms a token list that is not on its disk.
    ConfirmsEarly,
    /// The leader calls only the first batch of the hosts that it does not know.
    CallsFew,
    /// The leader sends no notice.
    OnlyQueries,
    /// It does not repeat one.
    AnnouncesOnce,
    /// A host confirms a notice before it has that edition.
    ConfirmsNotice,
    /// A manager with prepared secrets does not wait for the others.
    FoundsAlone,
    /// It asks no other manager for the present key.
    KeepsFirstKey,
    /// It passes a join on before it is in the roster itself.
    AdmitsEarly,
    /// It gives a new worker the first key.
    SharesFirstKey,
    /// It founds a cluster beside the backups of an earlier one.
    IgnoresBackups,
    /// It founds one although its settings name only other managers.
    OutsiderFounds,
    /// An issuer drops the revoked invitations of a seal.
    ForgetsRevoked,
    /// It hides from the roster when the host of a seal has joined.
    TrustsOtherLife,
}

#[cfg(test)]
std::thread_local! {
    pub(crate) static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub(crate) fn has(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

#[cfg(not(test))]
pub(crate) const fn has(_: Bug) -> bool {
    false
}
