//! Pass turns: whose long pass over the entries may run.

use super::allowance::Allowance;
use super::rounds::Rounds;
use super::turns::Turns;

/// How many passes run at a time. One client gets one less, because a pass can take seconds.
const PASSES_MAX: usize = 4;

#[derive(Debug)]
pub(super) struct Passes {
    pub(super) all: Turns,
    pub(super) own: Allowance,
    /// For long work that stays on its thread.
    pub(super) streams: Rounds,
    /// The same for renewals, which must not wait behind their client's watches.
    pub(super) renewals: Rounds,
}

impl Passes {
    pub(super) fn new() -> Self {
        Self {
            all: Turns::new(PASSES_MAX as u64),
            own: Allowance::new(PASSES_MAX - 1),
            streams: Rounds::new(),
            renewals: Rounds::new(),
        }
    }
}
