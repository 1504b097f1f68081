//! Following: up to which moment a manager has the leader's records. See `fitness`.

use tokio::time::Instant;

use crate::types::Vote;

/// At this moment, the leader had this many records.
type Mark = (Instant, u64);

/// How closely this manager follows the leader's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Following {
    pub(super) started: Instant,
    /// The oldest mark that is not reached yet.
    pub(super) pursued: Option<Mark>,
    pub(super) latest: Option<Mark>,
    pub(super) followed: Option<Instant>,
    /// Whether the check at the start is over.
    pub(super) is_checked: bool,
    /// When a read last failed here, and under which leader. See `reads`.
    pub(super) unread: Option<(Instant, Vote)>,
}

impl Following {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            pursued: None,
            latest: None,
            followed: None,
            is_checked: false,
            unread: None,
        }
    }

    pub(super) fn reach(&mut self, records: u64) {
        let is_reached = |mark: &Mark| mark.1 <= records;
        if let Some((at, _)) = self.latest.filter(is_reached) {
            (self.followed, self.pursued) = (Some(at), None);
        } else if let Some((at, _)) = self.pursued.filter(is_reached) {
            (self.followed, self.pursued) = (Some(at), self.latest);
        }
    }
}
