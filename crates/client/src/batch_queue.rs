//! Batch queue: decides when the small calls that wait for one node leave as a batch.
//!
//! No timer holds a call back. The first few calls of a queue travel alone. Further ones wait until
//! they are a fifth of its calls, and until the tasks that are ready have run.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use tokio::runtime::Id;
use tokio::sync::oneshot;

use crate::call::Purpose;
use crate::error::Error;

/// So many calls of a queue travel alone.
pub(crate) const ALONE_MAX: usize = 4;
/// No batch begins while so many calls are under way.
const UNDER_WAY_MAX: usize = 512;
/// A node makes larger bodies wait behind uploads.
const BATCH_BYTES_MAX: usize = 16 << 10;
const BATCH_CALLS_MAX: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    pub(crate) address: String,
    pub(crate) token: Option<HeaderValue>,
    pub(crate) purpose: Purpose,
    /// Another runtime may stop or stand still.
    pub(crate) runtime: Id,
}

#[derive(Debug, Default)]
pub(crate) struct Batches(pub(crate) Mutex<State>);

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) queues: HashMap<Key, Queue>,
    pub(crate) tickets: u64,
    /// Until when each address gets no batch.
    pub(crate) refused: HashMap<String, Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The calls that wait, and those under way.
    pub(crate) calls: usize,
    pub(crate) waiting: BTreeMap<u64, Waiting>,
    /// Whether a task is about to take the waiting calls.
    pub(crate) is_gathering: bool,
    /// The latest ticket of a call that has waited too long for more of its kind.
    pub(crate) overdue: u64,
}

#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) json: Vec<u8>,
    pub(crate) timeout: Duration,
    pub(crate) outcome: oneshot::Sender<Outcome>,
}

/// A status and a body. With `None`, nothing was done, and the call travels alone.
pub(crate) type Outcome = Result<Option<(StatusCode, Bytes)>, Error>;

pub(crate) const HEAD: &[u8] = br#"{"operations":["#;
pub(crate) const TAIL: &[u8] = b"]}";

impl Queue {
    pub(crate) fn is_due(&self) -> bool {
        let (waiting, under_way) = (self.waiting.len(), self.calls - self.waiting.len());
        let is_overdue = self
            .waiting
            .keys()
            .next()
            .is_some_and(|it| *it <= self.overdue);
        let are_enough = waiting * ALONE_MAX >= under_way.max(1);
        !self.is_gathering && under_way < UNDER_WAY_MAX && (are_enough || is_overdue)
    }

    /// The calls of the next batch.
    pub(crate) fn take(&mut self) -> Vec<Waiting> {
        let (mut calls, mut bytes) = (Vec::new(), HEAD.len() + TAIL.len());
        while let Some(next) = self.waiting.first_entry() {
            bytes += next.get().json.len() + 1;
            if calls.len() == BATCH_CALLS_MAX || bytes > BATCH_BYTES_MAX && !calls.is_empty() {
                break;
            }
            calls.push(next.remove());
        }
        self.is_gathering = false;
        calls
    }
}
