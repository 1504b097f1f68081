//! Theme: which faults a trial plays beside crashes, partitions and changes of the voters.
//!
//! Not all faults go together. For example, nothing can repair the only voter.

use dui_core::NodeId;

/// The faults of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Theme {
    /// No further faults, and any number of voters.
    Plain,
    /// Files are damaged, of one manager at a time. See `damage`.
    Damage,
    /// The managers begin with an older binary. See `upgrade`.
    Upgrade,
    /// No random faults, but one voter after the other is taken out. See `rolling`.
    Rolling,
    /// Clients write more than some disks can hold. See `small_disk`.
    SmallDisk,
}

impl Theme {
    /// The size of this manager's disk, if it has a limit. The first manager always votes, as a
    /// leader or as a follower.
    ///
    /// A log can exceed its limit by one request of 1 MiB and its preallocated zeros. The reserve of a
    /// disk must hold that, and is half of such a small one.
    pub(crate) fn disk_bytes(self, id: NodeId) -> Option<usize> {
        match (self, id.0) {
            (Self::SmallDisk, 1) => Some(3_072 << 10),
            (Self::SmallDisk, 2) => Some(3_840 << 10),
            _ => None,
        }
    }

    pub(crate) fn of(seed: u64) -> Self {
        const TURNS: &[Theme] = &[
            Theme::Plain,
            Theme::Damage,
            Theme::Upgrade,
            Theme::Damage,
            Theme::Rolling,
            Theme::SmallDisk,
            Theme::Damage,
            Theme::Upgrade,
            Theme::Damage,
            Theme::Rolling,
        ];
        TURNS[seed as usize % TURNS.len()]
    }
}
