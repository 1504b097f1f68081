//! Desk: passes queries to the programs that answer them at this node.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::wire::{Question, Reply};
use super::{CLIENT_URL_QUERY, NO_API, QUERY_BYTES_MAX};

/// How many queries can wait for one program.
const WAITING_MAX: usize = 64;

/// A query that a local program has received from another node. If the program drops this value
/// without answering, the other node is told that no program answers the query.
#[derive(Debug)]
pub struct Query {
    /// The name of the query.
    pub name: String,
    /// The content of the query: arbitrary bytes, at most 8 KiB.
    pub payload: Vec<u8>,
    /// The node that has sent the query.
    pub from: NodeId,
    until: Instant,
    reply: oneshot::Sender<Vec<u8>>,
}

impl Query {
    /// The time that remains until the querying node stops waiting for the answer.
    pub fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Sends the answer. It must not exceed [`QUERY_BYTES_MAX`] bytes. Returns `false` if the
    /// answer is too long, or if the querying node has stopped waiting.
    pub fn answer(self, payload: Vec<u8>) -> bool {
        payload.len() <= QUERY_BYTES_MAX && self.reply.send(payload).is_ok()
    }
}

/// The programs that answer queries at this node.
#[derive(Debug, Default)]
pub(crate) struct Desk(Mutex<Vec<Program>>);

#[derive(Debug)]
struct Program {
    /// The name of the queries that the program answers. If this is `None`, the program answers all
    /// queries for which there is no other program.
    name: Option<String>,
    queries: mpsc::Sender<Query>,
}

impl Desk {
    /// Registers a program that answers the queries named `name`. If `name` is `None`, the program
    /// gets all queries that no other program answers.
    pub(super) fn open(&self, name: Option<String>) -> mpsc::Receiver<Query> {
        let (queries, received) = mpsc::channel(WAITING_MAX);
        self.programs().push(Program { name, queries });
        received
    }

    /// Whether the API runs on this node.
    pub(crate) fn serves_api(&self) -> bool {
        let is_api = |program: &Program| program.name.as_deref() == Some(CLIENT_URL_QUERY);
        self.programs().iter().any(is_api)
    }

    /// Unregisters the program that reads its queries from `received`.
    pub(super) fn close(&self, received: &mut mpsc::Receiver<Query>) {
        received.close();
        self.programs().retain(|it| !it.queries.is_closed());
    }

    /// Passes a query to the program that has registered for it, and returns the program's answer.
    pub(super) async fn ask(&self, question: Question) -> Reply {
        let Question {
            from,
            name,
            payload,
            time,
        } = question;
        // A program that takes all queries must not answer for the API.
        if name == CLIENT_URL_QUERY && payload == NO_API && !self.serves_api() {
            return Reply::Answer(payload);
        }
        let Some(program) = self.program(&name) else {
            return Reply::Nobody;
        };
        let until = Instant::now() + time;
        let (reply, answer) = oneshot::channel();
        let query = Query {
            name,
            payload,
            from,
            until,
            reply,
        };
        let asked = async {
            program.send(query).await.ok()?;
            answer.await.ok()
        };
        match timeout_at(until, asked).await {
            Ok(Some(payload)) => Reply::Answer(payload),
            // The program has dropped the query without an answer.
            Ok(None) => Reply::Nobody,
            Err(_) => Reply::Late,
        }
    }

    /// Returns the most recently registered program for `name`. If there is none, returns the most
    /// recently registered program that accepts all names.
    fn program(&self, name: &str) -> Option<mpsc::Sender<Query>> {
        let programs = self.programs();
        let open = programs
            .iter()
            .rev()
            .filter(|program| !program.queries.is_closed());
        let by_name = open
            .clone()
            .find(|program| program.name.as_deref() == Some(name));
        let found = by_name.or_else(|| open.clone().find(|program| program.name.is_none()));
        found.map(|program| program.queries.clone())
    }

    fn programs(&self) -> MutexGuard<'_, Vec<Program>> {
        lock(&self.0)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use super::*;

    async fn asked(desk: &Desk, name: &str) -> Reply {
        desk.ask(Question {
            from: NodeId(1),
            name: name.into(),
            payload: b"v".to_vec(),
            time: Duration::from_secs(1),
        })
        .await
    }

    /// Starts a program that answers every query with this text.
    fn program(desk: &Arc<Desk>, name: Option<&str>, text: &'static str) {
        let mut queries = desk.open(name.map(Into::into));
        tokio::spawn(async move {
            while let Some(query) = queries.recv().await {
                query.answer(text.into());
            }
        });
    }

    #[tokio::test(start_paused = true)]
    async fn a_query_goes_to_the_program_that_takes_its_name_or_to_one_that_takes_all() {
        let desk = Arc::new(Desk::default());
        assert_eq!(asked(&desk, "load").await, Reply::Nobody);
        program(&desk, None, "any");
        program(&desk, Some("load"), "load");
        assert_eq!(asked(&desk, "load").await, Reply::Answer("load".into()));
        assert_eq!(asked(&desk, "mood").await, Reply::Answer("any".into()));
    }

    #[test]
    fn a_program_that_has_ended_leaves_nothing_behind() {
        let desk = Desk::default();
        let (mut ended, _other) = (desk.open(None), desk.open(None));
        desk.close(&mut ended);
        assert_eq!(desk.programs().len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_program_that_says_nothing_or_too_much_gives_no_answer() {
        let desk = Arc::new(Desk::default());
        let mut queries = desk.open(None);
        let (reply, query) = tokio::join!(asked(&desk, "load"), queries.recv());
        assert_eq!(reply, Reply::Late);
        assert_eq!(query.unwrap().time_left(), Duration::ZERO);
        tokio::spawn(async move {
            while let Some(query) = queries.recv().await {
                assert!(!query.answer(vec![0; QUERY_BYTES_MAX + 1]));
            }
        });
        assert_eq!(asked(&desk, "load").await, Reply::Nobody);
    }
}
