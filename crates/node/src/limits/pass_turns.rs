//! Pass turns: whose long pass over the entries may run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use super::rounds::Rounds;
use super::shares::Consumer;
use super::turns::Turns;
use crate::mutex::lock;

/// How many passes run at a time. One client gets one less, because a pass can take seconds.
const PASSES_MAX: usize = 4;

#[derive(Debug)]
pub(super) struct Passes {
    pub(super) all: Turns,
    /// For long work that stays on its thread.
    pub(super) rounds: Rounds,
    own: Mutex<BTreeMap<Consumer, Arc<Semaphore>>>,
}

impl Passes {
    pub(super) fn new() -> Self {
        Self {
            all: Turns::new(PASSES_MAX as u64),
            rounds: Rounds::new(),
            own: Mutex::default(),
        }
    }

    pub(super) fn of(&self, client: &Consumer) -> Arc<Semaphore> {
        let mut own = lock(&self.own);
        own.retain(|_, it| Arc::strong_count(it) > 1);
        own.entry(client.clone())
            .or_insert_with(|| Semaphore::new(PASSES_MAX - 1).into())
            .clone()
    }
}
