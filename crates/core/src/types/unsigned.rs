//! Unsigned: the things that a node refuses without the proof of the managers' key.

/// What has lacked the proof of the managers' key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Unsigned {
    /// A call that only managers make.
    Call,
    /// A node that was called as a manager.
    Callee,
    /// A member record with the role or the id of a manager.
    Record,
    /// The leave of a manager.
    Leave,
    /// The removal of a member.
    Forget,
    /// Leader news.
    News,
    /// Anything with a signature that names a known key, but is forged or recorded.
    Signature,
}

impl Unsigned {
    pub(crate) const ALL: [Self; 7] = [
        Self::Call,
        Self::Callee,
        Self::Record,
        Self::Leave,
        Self::Forget,
        Self::News,
        Self::Signature,
    ];

    /// The name in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Call => "call",
            Self::Callee => "callee",
            Self::Record => "record",
            Self::Leave => "leave",
            Self::Forget => "forget",
            Self::News => "news",
            Self::Signature => "signature",
        }
    }

    /// What the other node has done, for the log.
    pub(super) fn deed(self) -> &'static str {
        match self {
            Self::Call => "made a call that only managers may make",
            Self::Callee => "answered as a manager",
            Self::Record => {
                "announced a member with the role or the id of a manager (a manager that becomes \
                 a worker needs a fresh data directory)"
            }
            Self::Leave => "said that a manager has left",
            Self::Forget => "said that a member was forgotten",
            Self::News => "announced a leader",
            Self::Signature => "sent a forged or recorded signature",
        }
    }
}
