//! Ask: sends a query to many members at the same time.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_raft::group::{Lane, Transport, Unreached};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::QUERY_TIME_MAX;
use super::desk::{Desk, Query};
use super::wire::{Question, Reply};
use crate::event_loop::core_handle::{CoreHandle, HandleError};
use crate::handle::Handle;

/// The largest number of members that are queried at the same time. Each member needs a connection.
const TOGETHER_MAX: usize = 64;
/// The part of the timeout that is reserved for sending the answer back.
const WAY_BACK: Duration = Duration::from_millis(200);

/// The answer of a member to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The member.
    pub from: NodeId,
    /// The time from the query to the answer.
    pub after: Duration,
    /// The answer, or the reason why there is none.
    pub payload: Result<Vec<u8>, NoAnswer>,
}

/// Why a member has not answered a query.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NoAnswer {
    /// The member has no program that answers queries with this name.
    #[error("no program there answers this query")]
    Nobody,
    /// The timeout expired before the member answered.
    #[error("it did not answer in time")]
    Late,
    /// The member runs an older version, which does not support queries.
    #[error("its version does not support queries")]
    Unknown,
    /// The query has not reached the member.
    #[error("{0}")]
    Unreached(String),
}

/// The channel on which a program receives its queries. Dropping this value unregisters the
/// program. Another program can then answer the queries.
#[derive(Debug)]
pub struct Queries {
    received: mpsc::Receiver<Query>,
    desk: Arc<Desk>,
    core: CoreHandle,
}

impl Drop for Queries {
    fn drop(&mut self) {
        self.desk.close(&mut self.received);
    }
}

impl Queries {
    /// The next query; `None` if the node has stopped.
    pub async fn next(&mut self) -> Option<Query> {
        tokio::select! {
            query = self.received.recv() => query,
            () = self.core.stopped() => None,
        }
    }
}

impl Handle {
    /// Registers a program to answer queries that are sent to this node. If `name` is set, the
    /// program gets the queries with this name. If `name` is `None`, the program gets all queries
    /// that no other program answers.
    pub fn answer_queries(&self, name: Option<String>) -> Queries {
        Queries {
            received: self.desk.open(name),
            desk: self.desk.clone(),
            core: self.core.clone(),
        }
    }

    /// Sends a query to these members. Returns their answers in the order in which they arrived. If
    /// a member does not answer within `time`, the result for that member is an error. `name` must
    /// be 1 to 128 bytes long. `payload` must not exceed
    /// [`QUERY_BYTES_MAX`](crate::QUERY_BYTES_MAX).
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn query(
        &self,
        members: Vec<NodeId>,
        name: String,
        payload: Vec<u8>,
        time: Duration,
    ) -> Result<Vec<Answer>, HandleError> {
        let from = self.this().await?.member.id;
        let (begun, time) = (Instant::now(), time.min(QUERY_TIME_MAX));
        let until = begun + time;
        let question = Arc::new(Question {
            from,
            name,
            payload,
            time,
        });
        let together = Arc::new(Semaphore::new(TOGETHER_MAX));
        let voters = Arc::new(self.other_voters(None).await);
        let mut asking = JoinSet::new();
        for id in members {
            let (node, question) = (self.clone(), question.clone());
            let (together, voters) = (together.clone(), voters.clone());
            asking.spawn(async move {
                let asked = async {
                    // The semaphore is never closed, so this cannot fail.
                    let _place = together.acquire().await;
                    node.query_one(id, &question, &voters, until).await
                };
                let payload = timeout_at(until, asked).await;
                Answer {
                    from: id,
                    after: begun.elapsed(),
                    payload: payload.unwrap_or(Err(NoAnswer::Late)),
                }
            });
        }
        let mut answers = Vec::new();
        while let Some(answer) = asking.join_next().await {
            // Ignore a failed task. A task fails only if the runtime shuts down.
            answers.extend(answer.ok());
        }
        Ok(answers)
    }

    async fn query_one(
        &self,
        id: NodeId,
        question: &Question,
        voters: &[NodeId],
        until: Instant,
    ) -> Result<Vec<u8>, NoAnswer> {
        let left = || until.saturating_duration_since(Instant::now());
        let timed = |left: Duration| Question {
            time: left - WAY_BACK.min(left / 10),
            ..question.clone()
        };
        let reply = match &self.rpc {
            _ if id == question.from => self.desk.ask(timed(left())).await,
            None => return Err(NoAnswer::Unreached("this node only diagnoses".into())),
            Some(rpc) => {
                let unreached = |why: Unreached| NoAnswer::Unreached(why.to_string());
                let proxy = rpc.find_proxy(id, voters).await.map_err(unreached)?;
                let (question, left) = (timed(left()), left());
                let response = match proxy {
                    None => rpc.call(id, Lane::Program, question.encode(), left).await,
                    Some(voter) => rpc.query_through((voter, id), &question, left).await,
                };
                Reply::decode(&response.map_err(unreached)?).ok_or(NoAnswer::Unknown)?
            }
        };
        match reply {
            Reply::Answer(payload) => Ok(payload),
            Reply::Nobody => Err(NoAnswer::Nobody),
            Reply::Late => Err(NoAnswer::Late),
        }
    }
}
