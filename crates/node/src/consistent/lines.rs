//! Lines: where writes wait for their turn at the leader.

use std::sync::Mutex;
use std::time::Duration;

use dui_core::Mono;
use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_flow::turns::{Turn, Turns};
use tokio::sync::RwLock;
use tokio::time::timeout;

use super::error::Error;
use super::room::{ROOM_MIN, Sizing};
use super::shell::Shell;

/// A longer wait for a turn is a condition, for [`CROWDED_FOR`].
const LONG_WAIT: Duration = Duration::from_secs(1);
const CROWDED_FOR: Duration = Duration::from_secs(5);

/// A client, and whether this is its line for what must not wait behind its own writes.
type Line = (Option<Consumer>, bool);

#[derive(Debug)]
pub(super) struct WriteQueue {
    pub(super) turns: Turns<Line>,
    pub(super) sizing: Mutex<Sizing>,
    /// A change of users holds this alone.
    pub(super) users: RwLock<()>,
    crowded_until: Mutex<Mono>,
}

impl WriteQueue {
    pub(super) fn new() -> Self {
        Self {
            turns: Turns::new(ROOM_MIN),
            sizing: Mutex::default(),
            users: RwLock::default(),
            crowded_until: Mutex::default(),
        }
    }

    /// The holder of a lock needs a short log as much as a client that writes.
    pub(super) fn note_renewal(&self, now: Mono, client: Option<Consumer>) {
        lock(&self.sizing).note_client(now, client);
    }

    /// Whether a write has just waited long for its turn.
    pub(super) fn is_crowded(&self, now: Mono) -> bool {
        now < *lock(&self.crowded_until)
    }

    pub(super) async fn turn(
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
