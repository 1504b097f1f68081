//! Rewind: a leader finds that the logs of all voters have gone back in time.
//!
//! Somebody has put old volumes back. The voters agree with one another, so Raft notices nothing,
//! and would issue revisions a second time. But a node that has run on has news with a revision
//! that the log lacks.
//!
//! Such news can also come from records that this leader has not applied yet, or from a later
//! leader. So the leader first commits a record without effect. If the news is still ahead then,
//! records are lost. The leader raises the revision of the entries, and only then its token. In the
//! other order, a crash between the two would leave no evidence for the next leader.

use dui_kv::Adoption;

use crate::bugs::{Bug, Bugs};
use crate::state::{Command, State};
use crate::version::ClusterVersion;

/// What a leader has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rewound {
    /// The revision in the news.
    pub(crate) heard: u64,
    /// The revision of the log.
    pub(crate) logged: u64,
    /// The revision of the entries in the log.
    pub(crate) entries: u64,
    /// All further revisions are above this one.
    pub(crate) above: u64,
}

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Idle,
    /// The record without effect is being written, for news with this revision.
    Checking(u64),
    Checked(u64),
    /// The revision of the entries is being raised.
    Raising(Rewound),
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Rewind {
    stage: Stage,
    /// The highest revision in news that counts as evidence, or 0.
    pub(crate) heard: u64,
    /// News up to this revision has been judged.
    judged: u64,
    /// The leader's next token must be above this revision.
    pub(super) above: u64,
    /// The result, until the caller takes it.
    pub(crate) found: Option<Rewound>,
}

impl Rewind {
    /// Whether the leader must neither serve nor do anything else yet.
    pub(crate) fn is_open(&self, state: &State) -> bool {
        !matches!(self.stage, Stage::Idle) || self.heard > self.judged.max(state.revision())
    }

    /// The next record to write, if any. Its result goes to [`Self::handle_written`].
    pub(super) fn next_record(
        &mut self,
        state: &State,
        wall_ms: u64,
        bugs: Bugs,
    ) -> Option<Command> {
        match std::mem::take(&mut self.stage) {
            Stage::Checked(heard) if heard > state.revision() => {
                self.raise(heard, state, wall_ms, bugs)
            }
            _ if self.is_open(state) => {
                self.stage = Stage::Checking(self.heard);
                let (joined, gone) = (Vec::new(), Vec::new());
                Some(Command::View { joined, gone })
            }
            _ => None,
        }
    }

    pub(super) fn handle_written(&mut self, worked: bool) {
        match std::mem::take(&mut self.stage) {
            Stage::Checking(heard) if worked => self.stage = Stage::Checked(heard),
            Stage::Raising(rewound) if worked => self.finish(rewound),
            _ => {}
        }
    }

    fn raise(&mut self, heard: u64, state: &State, wall_ms: u64, bugs: Bugs) -> Option<Command> {
        let rewound = Rewound {
            heard,
            logged: state.revision(),
            entries: state.kv().revision().unsigned_abs(),
            // The clock decides, because the news may be forged.
            above: state.raised(0, wall_ms).unwrap_or(0),
        };
        if state.version() < ClusterVersion::ADOPTION || bugs.has(Bug::RaisesOnlyItsToken) {
            self.finish(rewound);
            return None;
        }
        self.stage = Stage::Raising(rewound);
        let mut adoption = Adoption::default();
        adoption.above = (rewound.above as i64).min(dui_kv::ADOPTED_REVISION_MAX);
        Some(Command::Kv(dui_kv::Command {
            // The store's clock never goes back, so it stays as it is.
            now_ms: 0,
            change: Some(adoption.into_change()),
        }))
    }

    fn finish(&mut self, rewound: Rewound) {
        (self.judged, self.above) = (rewound.heard, rewound.above);
        self.found = Some(rewound);
    }
}
