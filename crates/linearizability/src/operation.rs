//! Operation: a client's request to a register, with its timestamps and its answer.

use std::fmt;

/// The value of a register. `None` means that the key does not exist.
pub type Value = Option<u64>;

/// An operation of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The time of the call. All timestamps in a history must have the same unit.
    pub called: u64,
    /// The time of the answer. `None` means that no answer came. Then the
    /// operation can take effect at any time after the call, or never.
    pub answered: Option<u64>,
    /// The request and its answer.
    pub action: Action,
}

/// A request and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The client read this value.
    Read(Value),
    /// The client wrote this value. `None` means that it deleted the key.
    Write(Value),
    /// A compare-and-swap succeeded: the value was `old`, so the client wrote `new`.
    Swap {
        /// The value that the client expected.
        old: Value,
        /// The new value.
        new: Value,
    },
    /// A compare-and-swap failed: the value was not `old`, so the client wrote nothing.
    Refused {
        /// The value that the client expected.
        old: Value,
        /// The value that the register had.
        found: Value,
    },
}

impl Action {
    /// Applies this action to a register that has `value`. Returns the new value of the
    /// register. Returns `None` if the register could not have given this answer.
    pub(crate) fn apply(self, value: Value) -> Option<Value> {
        match self {
            Self::Read(read) => (read == value).then_some(value),
            Self::Write(new) => Some(new),
            Self::Swap { old, new } => (old == value).then_some(new),
            Self::Refused { old, found } => (found == value && found != old).then_some(value),
        }
    }

    /// The value that the client learned from the answer.
    pub(crate) fn seen(self) -> Option<Value> {
        match self {
            Self::Read(seen) | Self::Swap { old: seen, .. } | Self::Refused { found: seen, .. } => {
                Some(seen)
            }
            Self::Write(_) => None,
        }
    }

    /// The value that the client wrote.
    pub(crate) fn written(self) -> Option<Value> {
        match self {
            Self::Write(new) | Self::Swap { new, .. } => Some(new),
            Self::Read(_) | Self::Refused { .. } => None,
        }
    }
}

impl fmt::Display for Operation {
    /// Writes the operation in the same form as a line of a [`History`](crate::History).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.called, Shown(self.answered))?;
        match self.action {
            Action::Read(value) => write!(f, "read {}", Shown(value)),
            Action::Write(value) => write!(f, "write {}", Shown(value)),
            Action::Swap { old, new } => write!(f, "swap {} {}", Shown(old), Shown(new)),
            Action::Refused { old, found } => write!(f, "refused {} {}", Shown(old), Shown(found)),
        }
    }
}

/// Shows a number, or a dash if there is no number.
struct Shown(Option<u64>);

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(number) => write!(f, "{number}"),
            None => f.write_str("-"),
        }
    }
}
