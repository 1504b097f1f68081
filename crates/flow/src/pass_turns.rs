//! Pass turns: whose long pass over the entries may run.

use crate::allowance::Allowance;
use crate::rounds::Rounds;
use crate::turns::Turns;

/// How many passes run at a time. One client gets one less, because a pass can take seconds.
const PASSES_MAX: usize = 4;

#[derive(Debug)]
pub(crate) struct Passes {
    pub(crate) all: Turns,
    pub(crate) own: Allowance,
    /// For long work that stays on its thread.
    pub(crate) streams: Rounds,
    /// The same for renewals, which must not wait behind their client's watches.
    pub(crate) renewals: Rounds,
}

impl Passes {
    pub(crate) fn new() -> Self {
        Self {
            all: Turns::new(PASSES_MAX as u64),
            own: Allowance::new(PASSES_MAX - 1),
            streams: Rounds::default(),
            renewals: Rounds::default(),
        }
    }
}
