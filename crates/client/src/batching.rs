//! Batching: small calls for consistent entries that wait at the same time travel in one request.
//!
//! Only one try of a call is batched, so its id, its time limit and its retries stay its own.

use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::batch_queue::{ALONE_MAX, HEAD, Key, Outcome, Queue, State, TAIL, Waiting};
use crate::call::Purpose;
use crate::client::{Call, Client};
use crate::clock;
use crate::connect::Payload;
use crate::error::{Error, not_understood};
use crate::problem::Code;
use crate::sending::{ANSWER_BYTES_MAX, body, refused, too_long, within};

/// After this time, a call no longer waits for more of its kind. Those under way may be stuck.
const OVERDUE: Duration = Duration::from_millis(50);
/// For this long, a node or a proxy that does not know batches gets no other.
const REFUSED_FOR: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
struct Line<'a> {
    index: usize,
    status: u16,
    #[serde(borrow)]
    body: &'a RawValue,
}

/// Counts a call in its queue until it is dropped.
struct Joined<'a> {
    client: &'a Client,
    key: Key,
    runtime: Handle,
    ticket: u64,
}

impl Client {
    /// One try of a small call. Returns the body of a success.
    pub(crate) async fn exchange_small(
        &self,
        call: &Call,
        purpose: Purpose,
        address: &str,
        timeout: Duration,
    ) -> Result<Bytes, Error> {
        let (joined, outcome) = self.join(call, purpose, address, timeout);
        let answer = match outcome {
            Some(mut outcome) => match tokio::time::timeout(OVERDUE, &mut outcome).await {
                Ok(outcome) => outcome,
                Err(_) => {
                    joined.hurry();
                    outcome.await
                }
            }
            .unwrap_or_else(|_| Err(ended_early(address)))?,
            None => None,
        };
        match answer {
            None => body(self.send(call, address).await?, address).await,
            Some((status, body)) if status.is_success() => Ok(body),
            Some((status, body)) => {
                self.note_refusal(status).await;
                Err(refused(address, status, &body))
            }
        }
    }

    fn join(
        &self,
        call: &Call,
        purpose: Purpose,
        address: &str,
        timeout: Duration,
    ) -> (Joined<'_>, Option<oneshot::Receiver<Outcome>>) {
        let runtime = Handle::current();
        let key = Key {
            address: address.into(),
            token: call.token.clone(),
            purpose,
            runtime: runtime.id(),
        };
        let mut state = self.batches();
        state.tickets += 1;
        let is_refused = state
            .refused
            .get(address)
            .is_some_and(|it| *it > clock::now());
        let (ticket, queue) = (state.tickets, state.queues.entry(key.clone()).or_default());
        queue.calls += 1;
        let outcome = (queue.calls > ALONE_MAX && !is_refused).then(|| {
            let (json, (outcome, receiver)) = (call.operation(), oneshot::channel());
            queue.waiting.insert(
                ticket,
                Waiting {
                    json,
                    timeout,
                    outcome,
                },
            );
            receiver
        });
        self.gather_if_due(state, &key, &runtime);
        (
            Joined {
                client: self,
                key,
                runtime,
                ticket,
            },
            outcome,
        )
    }

    fn batches(&self) -> MutexGuard<'_, State> {
        let state = &self.keepers.batches.0;
        state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn gather_if_due(&self, mut state: MutexGuard<'_, State>, key: &Key, runtime: &Handle) {
        if let Some(queue) = state.queues.get_mut(key).filter(|it| it.is_due()) {
            queue.is_gathering = true;
            drop(state);
            runtime.spawn(self.clone().gather(key.clone()));
        }
    }

    fn gather(self, key: Key) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            tokio::task::yield_now().await;
            let calls = {
                let mut state = self.batches();
                let calls = state
                    .queues
                    .get_mut(&key)
                    .map_or_else(Vec::new, Queue::take);
                self.gather_if_due(state, &key, &Handle::current());
                calls
            };
            let timeout = calls.iter().map(|it| it.timeout).max().unwrap_or_default();
            let operations = Vec::from_iter(calls.iter().map(|it| &it.json[..])).join(&b',');
            let batch = [HEAD, &operations, TAIL].concat();
            let mut outcomes: Vec<_> = calls.into_iter().map(|it| Some(it.outcome)).collect();
            let rest = match outcomes.len() {
                ..2 => Ok(()),
                _ => {
                    within(
                        timeout,
                        &key.address,
                        self.send_batch(&key, batch, &mut outcomes),
                    )
                    .await
                }
            };
            for outcome in outcomes.into_iter().flatten() {
                _ = outcome.send(rest.clone().map(|()| None));
            }
        })
    }

    /// Passes each answer on. Returns the error of the other calls, unless the node has begun none.
    async fn send_batch(
        &self,
        Key { address, token, .. }: &Key,
        batch: Vec<u8>,
        outcomes: &mut [Option<oneshot::Sender<Outcome>>],
    ) -> Result<(), Error> {
        let mut call =
            Call::new(Method::POST, "/v1/consistent:batch").with(CONTENT_TYPE, "application/json");
        call.token = token.clone();
        let response = self
            .round_trip(Payload::Left(batch.into()), &call, address)
            .await?;
        let status = response.status();
        if status != StatusCode::OK {
            let error = refused(address, status, &body(response, address).await?);
            if error.code().is_none() && !status.is_client_error() {
                // A proxy may have passed the batch on.
                return Err(error);
            }
            if error.code().is_none() || error.is(Code::UnknownPath) {
                let until = clock::now() + REFUSED_FOR;
                self.batches().refused.insert(address.clone(), until);
            }
            return Ok(());
        }
        let (mut answer, mut line) = (response.into_body(), BytesMut::new());
        while let Some(Ok(frame)) = answer.frame().await {
            let data = frame.into_data().unwrap_or_default();
            for part in data.split_inclusive(|it| *it == b'\n') {
                line.extend_from_slice(part);
                if part.ends_with(b"\n") {
                    let wrong = || not_understood(address, "a wrong line in the answer to a batch");
                    pass_on(&line.split().freeze(), outcomes).ok_or_else(wrong)?;
                } else if line.len() > ANSWER_BYTES_MAX {
                    return Err(too_long(address));
                }
            }
        }
        Err(ended_early(address))
    }
}

impl Joined<'_> {
    fn hurry(&self) {
        let mut state = self.client.batches();
        if let Some(queue) = state.queues.get_mut(&self.key) {
            queue.overdue = queue.overdue.max(self.ticket);
        }
        self.client.gather_if_due(state, &self.key, &self.runtime);
    }
}

impl Drop for Joined<'_> {
    fn drop(&mut self) {
        let mut state = self.client.batches();
        if let Some(queue) = state.queues.get_mut(&self.key) {
            queue.waiting.remove(&self.ticket);
            queue.calls -= 1;
            if queue.calls == 0 {
                state.queues.remove(&self.key);
            }
        }
        self.client.gather_if_due(state, &self.key, &self.runtime);
    }
}

fn pass_on(line: &Bytes, outcomes: &mut [Option<oneshot::Sender<Outcome>>]) -> Option<()> {
    let Line {
        index,
        status,
        body,
    } = serde_json::from_slice(line).ok()?;
    let answer = (
        StatusCode::from_u16(status).ok()?,
        line.slice_ref(body.get().as_bytes()),
    );
    _ = outcomes.get_mut(index)?.take()?.send(Ok(Some(answer)));
    Some(())
}

fn ended_early(address: &str) -> Error {
    Error::Broken {
        address: address.into(),
        why: "the answer to a batch has ended early".into(),
    }
}
