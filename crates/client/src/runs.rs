//! Runs: the entry `NAME.runs`, in which `dui lock --cooldown` records the last runs of a job.
//!
//! Commands write it, and nodes read it for their metrics. Any client with the right can write
//! something else there, so readers treat it as input.

use serde::{Deserialize, Serialize};

/// Follows the name of the lock in the key.
pub const SUFFIX: &str = ".runs";
const RUNS_MAX: usize = 10;
/// A larger value is no record of runs.
const BYTES_MAX: usize = 16 << 10;

/// The value of the entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs {
    /// Newest first, in the order of the writes. So a wrong clock displaces nothing.
    pub runs: Vec<Run>,
    /// When the last successful run ended, in Unix time, or 0. It outlasts that run's row.
    pub last_success_ms: u64,
}

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub host: String,
    /// The fencing token, which identifies the run.
    pub token: u64,
    /// RFC 3339, by the clock of the host.
    pub start: String,
    pub state: State,
    pub duration_ms: Option<u64>,
    pub exit_code: Option<u8>,
}

/// What became of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Running,
    Exited,
    Timeout,
    /// Never stored: a reader concludes it if a running job no longer holds the lock.
    Lost,
}

impl Runs {
    /// Returns `None` for a value that another program has written.
    pub fn parse(value: &[u8]) -> Option<Self> {
        (value.len() <= BYTES_MAX).then(|| serde_json::from_slice(value).ok())?
    }

    /// Adds a run, or replaces its earlier state.
    pub fn note(&mut self, run: &Run) {
        match self.runs.iter_mut().find(|it| it.token == run.token) {
            Some(known) => known.clone_from(run),
            None => self.runs.insert(0, run.clone()),
        }
        self.runs.truncate(RUNS_MAX);
    }
}
