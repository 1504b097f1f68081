//! Lines: where writes wait for their turn at the leader.

use std::sync::Mutex;
use std::time::Duration;

use dui_core::Mono;
use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_flow::turns::{Turn, Turns};
use tokio::sync::RwLock;
use tokio::time::timeout;

use super::room::{ROOM_MIN, Sizing};
use crate::clock;
use crate::service::{Error, Limit};

/// A longer wait for a turn is a condition, for [`CROWDED_FOR`].
const LONG_WAIT: Duration = Duration::from_secs(1);
const CROWDED_FOR: Duration = Duration::from_secs(5);

/// A client, and whether this is its line for what must not wait behind its own writes.
type Line = (Option<Consumer>, bool);

#[derive(Debug)]
pub(crate) struct Writes {
    pub(super) turns: Turns<Line>,
    pub(super) sizing: Mutex<Sizing>,
    /// A change of users holds this alone.
    pub(super) users: RwLock<()>,
    crowded_until: Mutex<Mono>,
}

impl Writes {
    pub(super) fn new() -> Self {
        Self {
            turns: Turns::new(ROOM_MIN),
            sizing: Mutex::default(),
            users: RwLock::default(),
            crowded_until: Mutex::default(),
        }
    }

    pub(crate) fn waiting(&self) -> usize {
        self.turns.waiting()
    }

    /// The holder of a lock needs a short log as much as a client that writes.
    pub(super) fn note_renewal(&self, client: Option<Consumer>) {
        lock(&self.sizing).note_client(clock::mono(), client);
    }

    /// Whether a write has just waited long for its turn.
    pub(crate) fn is_crowded(&self) -> bool {
        clock::mono() < *lock(&self.crowded_until)
    }

    pub(super) async fn turn(
        &self,
        line: Line,
        cost: u64,
        patience: Duration,
    ) -> Result<Turn<Line>, Error> {
        let began = clock::mono();
        let turn = timeout(patience, self.turns.take(line, cost)).await;
        let now = clock::mono();
        if now > began + LONG_WAIT {
            *lock(&self.crowded_until) = now + CROWDED_FOR;
        }
        turn.map_err(|_| {
            let why = format!(
                "this write got no turn at the leader within {patience:.1?}, and has changed nothing: send fewer or cheaper writes at once, and see \"dui top\""
            );
            Error::Limited(Limit::Turn, why)
        })
    }
}
