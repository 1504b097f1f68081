//! Rotation: the steps in which a cluster changes its key.
//!
//! ```text
//!   step   0     1        2        3     4        …
//!   keys   [0]   [0, 1]   [1, 0]   [1]   [1, 2]   …     the first one encrypts
//! ```
//!
//! Nodes at neighbouring steps understand each other, so the leader waits for all live hosts before
//! each step. A host that is left behind needs no cluster key to fetch the new one.

use std::time::Duration;

use prost::Message;

/// The shortest step. Packets of the step before arrive in this time.
const LINGER: Duration = Duration::from_millis(500);
/// The longest step. A stolen host must not be able to hold a rotation up.
pub const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Rotation {
    #[prost(uint64, tag = "1")]
    pub step: u64,
    /// The first step without a key that an expelled host may have.
    #[prost(uint64, tag = "2")]
    pub goal: u64,
}

/// The numbers of the keys at a step.
pub fn keys_at(step: u64) -> Vec<u64> {
    let old = step / 3;
    match step % 3 {
        0 => vec![old],
        1 => vec![old, old + 1],
        _ => vec![old + 1, old],
    }
}

impl Rotation {
    /// Aims beyond all keys that were handed out up to now.
    #[must_use]
    pub fn begun(self) -> Self {
        let goal = (self.step.div_ceil(3) + 1).saturating_mul(3);
        Self { goal, ..self }
    }

    /// A step that no cluster can have reached by this time, unless this one is past it. A rotation
    /// has three steps, and takes longer than a millisecond.
    pub(super) fn beyond(self, time_ms: u64) -> Option<Self> {
        let step = time_ms.checked_mul(3).filter(|it| *it > self.goal)?;
        Some(Self { step, goal: step })
    }

    /// Whether the first key is being replaced, and is still in use.
    pub(super) fn is_first(self) -> bool {
        self.steps_left() > 0 && keys_at(self.step).contains(&0)
    }

    pub fn steps_left(self) -> u64 {
        self.goal.saturating_sub(self.step)
    }

    /// Whether the next step is due, if this one has `lasted` and `behind` live hosts lack it.
    pub fn is_due(self, lasted: Duration, behind: usize) -> bool {
        self.steps_left() > 0 && lasted >= if behind == 0 { LINGER } else { PATIENCE }
    }
}
