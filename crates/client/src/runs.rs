//! Runs: the entry `NAME.runs`, with the last runs of a job.
//!
//! The [rule of jobs](crate::job) writes it, and nodes read it for their metrics. Any client with the right can write
//! something else there, so readers treat it as input.

use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::time::rfc3339;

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
    /// RFC 3339, by the clock of the host or of its node.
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

impl Run {
    pub fn begun(host: String, token: u64) -> Self {
        Self {
            host,
            token,
            start: rfc3339(now_ms()),
            state: State::Running,
            duration_ms: None,
            exit_code: None,
        }
    }

    /// Without an exit code, the run has timed out.
    pub fn ended(host: String, token: u64, exit_code: Option<u8>, took: Duration) -> Self {
        let took_ms = took.as_millis().try_into().unwrap_or(u64::MAX);
        Self {
            host,
            token,
            start: rfc3339(now_ms().saturating_sub(took_ms)),
            state: exit_code.map_or(State::Timeout, |_| State::Exited),
            duration_ms: Some(took_ms),
            exit_code,
        }
    }
}

impl Runs {
    /// Returns `None` for a value that another program has written.
    pub fn parse(value: &[u8]) -> Option<Self> {
        (value.len() <= BYTES_MAX).then(|| serde_json::from_slice(value).ok())?
    }

    /// Adds a run, or its end. A repeated start changes nothing.
    pub fn note(&mut self, run: &Run) {
        match self.runs.iter_mut().find(|it| it.token == run.token) {
            Some(_) if run.state == State::Running => {}
            Some(known) => {
                let start = std::mem::take(&mut known.start);
                *known = Run {
                    start,
                    ..run.clone()
                };
            }
            None => self.runs.insert(0, run.clone()),
        }
        self.runs.truncate(RUNS_MAX);
    }
}

pub(crate) fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
