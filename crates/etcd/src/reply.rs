//! Reply: the one response of a call, on its way to the client.
//!
//! A large reply waits its turn for memory before it is encoded. It is then encoded, or fetched from
//! another node, only as fast as the client reads. So it needs the same memory at any size.

use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use dui_kv::{Answer, Header, Pieces, Record};
use dui_node::service::Error;
use dui_node::{Budget, Claim, Consumer, Pace};
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use crate::codec::Responses;
use crate::error::status;
use crate::memory::{FREE_BYTES, overloaded};

/// The largest reply that is encoded at once.
const WHOLE_BYTES_MAX: usize = 128 << 10;
/// The memory for the pieces of one reply. hyper buffers 400 KiB, and a few pieces wait before it.
const PIECES_BYTES: usize = 768 << 10;
/// What another node can send of a reply before this node reads it.
pub(crate) const FORWARDED_WINDOW: u32 = 256 << 10;
/// An answer with more records is measured on another thread.
const RECORDS_HERE_MAX: usize = 4_096;
/// The time in which a client must read each MiB. A pinned state keeps compacted versions alive.
const INTERVAL: Duration = Duration::from_secs(30);

/// The response of a call.
pub(crate) enum Reply {
    Whole(Bytes),
    Local(Answer, Header),
    /// The length, the pieces, and whether the call has changed nothing.
    Streamed(usize, Responses, bool),
}

/// A reply that has got its memory.
pub(crate) struct Ready {
    /// The size of the message.
    pub(crate) length: usize,
    /// The room that was asked for, and the first bytes of the message.
    pub(crate) first: Vec<u8>,
    /// The other bytes. The stream ends with an error if some are missing.
    pub(crate) rest: Option<Responses>,
    /// All bytes that go to the client must hold this claim. A small reply has none.
    pub(crate) claim: Option<Arc<Claim>>,
    /// Whether the call has changed nothing.
    reads: bool,
}

impl Ready {
    /// Refuses a reply of more than `bytes_max` bytes.
    pub(crate) fn within(self, bytes_max: usize) -> Result<Self, Status> {
        match self.length > bytes_max {
            true if self.reads => Err(status(Error::AnswerTooLarge)),
            true => Err(status(dui_kv::Error::DoneBefore)),
            false => Ok(self),
        }
    }
}

/// Marks an HTTP response whose body is finite, and is already counted in the node's budget.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Claimed;

impl From<Bytes> for Reply {
    fn from(message: Bytes) -> Self {
        Self::Whole(message)
    }
}

impl Reply {
    /// The answer of this node's store.
    pub(crate) fn local(answer: Answer, header: &Header) -> Self {
        Self::Local(answer, *header)
    }

    /// A message of `length` bytes that arrives from another node.
    pub(crate) fn streamed(length: usize, pieces: Responses, is_read: bool) -> Self {
        Self::Streamed(length, pieces, is_read)
    }

    /// The whole message in one buffer, outside of the budget.
    pub(crate) async fn whole(self, bytes_max: usize) -> Result<Bytes, Status> {
        if let Self::Whole(message) = self {
            return Ok(message);
        }
        let ready = self.ready(&Budget::new(0), None, false, 0).await?;
        let mut ready = ready.within(bytes_max)?;
        if let Some(rest) = ready.rest {
            append(rest, &mut ready.first).await?;
        }
        Ok(ready.first.into())
    }

    /// Waits for memory, and begins to encode behind `room` zero bytes. `reads` tells that the call
    /// has changed nothing. The reply to a write never waits, because the client must get it.
    pub(crate) async fn ready(
        self,
        budget: &Budget,
        client: Option<&Consumer>,
        reads: bool,
        room: usize,
    ) -> Result<Ready, Status> {
        let reads = reads
            || match &self {
                Self::Whole(_) => false,
                Self::Local(answer, _) => answer.is_read(),
                Self::Streamed(.., is_read) => *is_read,
            };
        let (source, length, memory, meanwhile) = match self {
            Self::Whole(message) => {
                let length = message.len();
                (Source::Whole(message), length, length, length)
            }
            Self::Streamed(length, pieces, _) => {
                let window = FORWARDED_WINDOW as usize;
                let memory = length.min(PIECES_BYTES + window);
                (Source::Remote(pieces), length, memory, length.min(window))
            }
            Self::Local(answer, header) => {
                let records = answer.records() * size_of::<Record>();
                let pieces = match answer.records() <= RECORDS_HERE_MAX {
                    true => answer.pieces(&header),
                    false => {
                        Box::pin(budget.pass_for(client, move || answer.pieces(&header))).await
                    }
                };
                let length = pieces.left();
                let memory = length.min(PIECES_BYTES) + pieces.memory() + records;
                (Source::Store(pieces), length, memory, records)
            }
        };
        let claim = (memory > FREE_BYTES).then(|| Arc::new(budget.reading(client.cloned())));
        match &claim {
            Some(claim) if reads => budget
                .turn(claim, memory, meanwhile)
                .await
                .map_err(overloaded)?,
            Some(claim) => claim.force(memory),
            None => {}
        }
        let is_short = length <= WHOLE_BYTES_MAX;
        let mut first = Vec::with_capacity(room + if is_short { length } else { 0 });
        first.resize(room, 0);
        let mut rest = None;
        match source {
            Source::Whole(message) if is_short => first.extend_from_slice(&message),
            Source::Remote(pieces) if is_short => {
                append(exactly(length, pieces), &mut first).await?
            }
            Source::Store(mut pieces) if is_short && pieces.memory() == 0 => {
                while pieces.left() > 0 {
                    pieces.write(&mut first);
                }
            }
            source => {
                let (sender, mut receiver) = mpsc::channel(1);
                tokio::spawn(feed(source, sender, budget.clone(), client.cloned()));
                let pieces = stream::poll_fn(move |context| receiver.poll_recv(context));
                rest = Some(exactly(length, Box::pin(pieces)));
            }
        }
        Ok(Ready {
            length,
            first,
            rest,
            claim,
            reads,
        })
    }
}

enum Source {
    Whole(Bytes),
    Remote(Responses),
    Store(Pieces),
}

impl Source {
    async fn next(
        &mut self,
        budget: &Budget,
        client: Option<&Consumer>,
    ) -> Option<Result<Bytes, Status>> {
        match self {
            Self::Remote(pieces) => pieces.next().await,
            Self::Whole(rest) => {
                let length = rest.len().min(WHOLE_BYTES_MAX);
                (length > 0).then(|| Ok(rest.split_to(length)))
            }
            Self::Store(pieces) if pieces.left() == 0 => None,
            Self::Store(pieces) if pieces.must_search() => {
                let mut taken = std::mem::take(pieces);
                let (piece, rest) = budget.pass_for(client, move || (taken.next(), taken)).await;
                *pieces = rest;
                Some(Ok(piece?.into()))
            }
            Self::Store(pieces) => Some(Ok(pieces.next()?.into())),
        }
    }
}

/// Produces pieces while the client takes them. This is a task of its own, because hyper does not
/// poll the body of a stalled client, so the body could not release the pinned state.
async fn feed(
    mut source: Source,
    sender: mpsc::Sender<Result<Bytes, Status>>,
    budget: Budget,
    client: Option<Consumer>,
) {
    let mut pace = Pace::new(INTERVAL);
    while let Ok(Ok(place)) = timeout_at(pace.deadline(), sender.reserve()).await {
        let began = Instant::now();
        let next = tokio::select! {
            biased;
            next = source.next(&budget, client.as_ref()) => next,
            () = sender.closed() => None,
        };
        let Some(piece) = next else { break };
        pace.excuse(began.elapsed());
        let bytes = piece.as_ref().map_or(0, Bytes::len);
        pace.pass(bytes);
        budget.note_bytes(client.as_ref(), bytes);
        place.send(piece);
        // Let the thread poll its sockets. With a fast reader, it would never run out of tasks.
        yield_now().await;
    }
    if matches!(&source, Source::Store(pieces) if pieces.left() > 0 || pieces.memory() > 0) {
        // This can be the last reference to millions of versions.
        spawn_blocking(move || drop(source));
    }
}

/// Ends `pieces` with an error if they have fewer than `left` bytes.
fn exactly(mut left: usize, mut pieces: Responses) -> Responses {
    Box::pin(stream::poll_fn(move |context| {
        let next = ready!(pieces.poll_next_unpin(context)).or_else(|| {
            let why =
                || format!("dui: the response was cut off: read at least 1 MiB every {INTERVAL:?}");
            (left > 0).then(|| Err(Status::unavailable(why())))
        });
        left = match &next {
            Some(Ok(piece)) => left.saturating_sub(piece.len()),
            _ => 0,
        };
        Poll::Ready(next)
    }))
}

async fn append(mut pieces: Responses, to: &mut Vec<u8>) -> Result<(), Status> {
    while let Some(piece) = pieces.next().await {
        to.extend_from_slice(&piece?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Change, Command, PutRequest, Query, RangeRequest, Store};
    use futures_util::FutureExt;
    use tokio::time::sleep;
    use tonic::Code;

    use super::*;

    /// The answer to a read of 5 MB.
    fn answer() -> Answer {
        let mut store = Store::default();
        for key in 0..5_000_u32 {
            let change = Some(Change::Put(PutRequest {
                key: key.to_be_bytes().into(),
                value: vec![7; 1_000],
                ..PutRequest::default()
            }));
            store.apply(&Command { now_ms: 1, change }).unwrap();
        }
        let all = RangeRequest {
            key: vec![0],
            range_end: vec![0],
            ..RangeRequest::default()
        };
        store.answer(&Query::Range(all)).unwrap()
    }

    async fn ready(answer: Answer, budget: &Budget) -> Ready {
        let reply = Reply::local(answer, &Header::default());
        reply.ready(budget, None, false, 0).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_gets_everything_and_a_stalled_one_is_cut_off() {
        let (answer, budget) = (answer(), Budget::new(64 << 20));
        let stalled = ready(answer.clone(), &budget).await;
        assert!(budget.used() < 1 << 20);
        let remote = stream::repeat(Ok(Bytes::from(vec![0; 10_000]))).take(100);
        let remote = Reply::streamed(1_000_000, Box::pin(remote), true);
        let remote = remote.ready(&budget, None, false, 0).await.unwrap();
        let mut slow = ready(answer.clone(), &budget).await.rest.unwrap();
        let mut read = Vec::new();
        while let Some(piece) = slow.next().await {
            read.extend_from_slice(&piece.unwrap());
            sleep(INTERVAL / 20).await;
        }
        assert!(read == answer.into_response().encode(&Header::default()));
        for stalled in [stalled, remote] {
            let cut = append(stalled.rest.unwrap(), &mut read).await.unwrap_err();
            assert_eq!(cut.code(), Code::Unavailable);
        }
    }

    #[tokio::test]
    async fn a_reply_that_is_too_large_to_hold_says_whether_the_call_has_written() {
        let whole = |answer| Reply::local(answer, &Header::default()).whole(1 << 20);
        let read = whole(answer()).await.unwrap_err();
        assert_eq!(read.code(), Code::ResourceExhausted);
        let written = whole(answer().into_response().into()).await.unwrap_err();
        assert_eq!(
            written.message(),
            status(dui_kv::Error::DoneBefore).message()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_waits_its_turn_and_the_reply_to_a_write_does_not() {
        let (answer, budget) = (answer(), Budget::new(1 << 20));
        let first = ready(answer.clone(), &budget).await;
        let mut second = Box::pin(ready(answer.clone(), &budget));
        assert!((&mut second).now_or_never().is_none());
        drop(ready(answer.into_response().into(), &budget).await);
        drop(first);
        drop(second.await);
        assert_eq!(budget.used(), 0);
    }
}
