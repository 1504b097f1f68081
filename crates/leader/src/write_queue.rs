//! Write queue: where writes wait for their turn at the leader.

use std::sync::Mutex;
use std::time::Duration;

use dui_core::Mono;
use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_flow::priority::Priority;
use dui_flow::turns::{Turn, Turns};
use tokio::sync::RwLock;
use tokio::time::timeout;

use crate::error::Error;
use crate::room::{ROOM_MIN, Sizing};
use crate::shell::Shell;

/// A longer wait for a turn is a condition, for [`CROWDED_FOR`].
const LONG_WAIT: Duration = Duration::from_secs(1);
const CROWDED_FOR: Duration = Duration::from_secs(5);

/// A client waits in one line for each priority.
type Line = (Option<Consumer>, Priority);

#[derive(Debug)]
pub(crate) struct WriteQueue {
    pub(crate) turns: Turns<Line>,
    pub(crate) sizing: Mutex<Sizing>,
    /// A change of users holds this alone.
    pub(crate) users: RwLock<()>,
    crowded_until: Mutex<Mono>,
}

impl WriteQueue {
    pub(crate) fn new() -> Self {
        Self {
            turns: Turns::new(ROOM_MIN),
            sizing: Mutex::default(),
            users: RwLock::default(),
            crowded_until: Mutex::default(),
        }
    }

    /// The holder of a lock needs a short log as much as a client that writes.
    pub(crate) fn note_renewal(&self, now: Mono, client: Option<Consumer>) {
        lock(&self.sizing).note_client(now, client);
    }

    /// Whether a write has just waited long for its turn.
    pub(crate) fn is_crowded(&self, now: Mono) -> bool {
        now < *lock(&self.crowded_until)
    }

    pub(crate) async fn turn(
        &self,
        shell: &dyn Shell,
        line: Line,
        cost: u64,
        patience: Duration,
    ) -> Result<Turn<Line>, Error> {
        let began = shell.now();
        let turn = timeout(patience, self.turns.take(line, cost)).await;
        let now = shell.now();
        if now > began + LONG_WAIT {
            *lock(&self.crowded_until) = now + CROWDED_FOR;
        }
        turn.map_err(|_| Error::NoTurn(patience))
    }
}
