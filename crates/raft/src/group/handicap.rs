//! Handicap: why this manager would be a poor leader. See `giving_way`.

use std::time::Duration;

use tokio::time::Instant;

/// For so long, a manager that has given way does not ask for the lead. If it leads again, it
/// leaves only when it holds up all writes.
const REST: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Handicap {
    pub(super) starved_since: Option<Instant>,
    /// Whether its host stops it now. See `stops`.
    pub(super) stops: bool,
    pub(super) gave_way: Option<Instant>,
    /// Until when a test vouches that its links carry large packets.
    pub(super) wide_until: Option<Instant>,
}

impl Handicap {
    pub(super) fn is_starved(&self) -> bool {
        self.starved_since.is_some() || self.stops
    }

    pub(super) fn rests(&self) -> bool {
        self.gave_way.is_some_and(|at| at.elapsed() < REST)
    }
}
