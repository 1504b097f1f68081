//! Update: one step of "the present state, then each change".

/// What a follower of consistent entries or of instances reports. A map to which you apply each
/// update stays equal to the cluster's state, and never has to be cleared.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Update<T> {
    /// This item exists. It is new to you, or it has changed.
    Put(T),
    /// This item no longer exists.
    Deleted(T),
    /// You have the whole state now. This comes after the present state, even an empty one. It
    /// comes again when the follower has read the state anew, after the differences.
    Complete,
}
