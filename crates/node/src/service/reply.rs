//! Reply: an answer in the form in which it arose, so that nobody converts it without need.
//!
//! This node's store gives typed answers. The leader sends etcd's encoding, which a gRPC client
//! gets unchanged.

use std::mem;
use std::time::Duration;

use dui_kv::{Answer, Header, Pieces};
use futures_util::stream::{self, StreamExt};
use prost::Message;
use prost::bytes::Bytes;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::access::Service;
use super::decode::decode;
use super::error::Error;
use super::forward::link::{Channel, Part, WINDOW_BYTES};
use super::forward::older::{Items, OlderCall};

/// A forwarded message of at most this size does not count towards the memory budget.
pub(super) const FREE_BYTES: usize = 16 << 10;
/// An answer with more records is measured on another thread.
const RECORDS_HERE_MAX: usize = 1_000;
/// How long another node may take no piece. Its client may first wait 45 s for memory there.
pub(super) const STALL_MAX: Duration = Duration::from_secs(120);

/// The answer to a read or a write of entries.
#[derive(Debug)]
pub struct Reply(Result<(Answer, Header), Encoded>);

/// A response of etcd's API that the leader has encoded. A large one arrives while it is read.
#[derive(Debug)]
pub struct Encoded {
    first: Part,
    /// Brings the other parts, if there are any.
    rest: Option<Channel>,
}

impl Reply {
    pub(super) fn local(answer: impl Into<Answer>, header: Header) -> Self {
        Self(Ok((answer.into(), header)))
    }

    /// The answer of this node's store, or else that of the leader.
    pub fn into_local(self) -> Result<(Answer, Header), Encoded> {
        self.0
    }
}

impl Encoded {
    pub(super) async fn receive(channel: Channel) -> Result<Self, Error> {
        let first = channel.part().await?;
        match first.length() <= WINDOW_BYTES {
            true => Ok(channel.complete(first).await?.into()),
            // Once the caller has a part of the answer, the request cannot be repeated.
            false => channel.stay().map(|()| Self {
                first,
                rest: Some(channel),
            }),
        }
    }

    /// The size of the whole response, in bytes.
    pub fn length(&self) -> usize {
        self.first.length()
    }

    /// The whole response, if it has arrived. One of up to 128 KiB always has.
    pub fn into_bytes(self) -> Result<Bytes, Self> {
        match self.rest {
            None => Ok(self.first.bytes.into()),
            Some(_) => Err(self),
        }
    }

    /// The response in pieces. At most 256 KiB wait on this node.
    pub fn into_pieces(self) -> Items<Bytes> {
        let Self { first, rest } = self;
        let rest = stream::try_unfold((rest, true), |(channel, is_first)| async move {
            let Some(channel) = channel else {
                return Ok(None);
            };
            if is_first {
                channel.widen(WINDOW_BYTES);
            }
            let Part { bytes, left } = channel.part().await?;
            Ok(Some((bytes.into(), ((left > 0).then_some(channel), false))))
        });
        let first = (!first.bytes.is_empty()).then(|| Ok(first.bytes.into()));
        stream::iter(first).chain(rest).boxed()
    }

    pub(super) async fn whole(self) -> Result<Bytes, Error> {
        match self.rest {
            Some(channel) => channel.complete(self.first).await,
            None => Ok(self.first.bytes.into()),
        }
    }
}

impl From<Bytes> for Encoded {
    fn from(bytes: Bytes) -> Self {
        Self {
            first: Part {
                bytes: bytes.into(),
                left: 0,
            },
            rest: None,
        }
    }
}

/// An answer that can travel between nodes.
pub(super) trait Output: Send + Sized {
    fn send(
        self,
        service: &Service,
        to: &Channel,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    fn receive(from: Channel) -> impl Future<Output = Result<Self, Error>> + Send;

    fn ask_older(call: OlderCall<'_>) -> impl Future<Output = Result<Self, Error>> + Send;
}

impl<M: Message + Default> Output for M {
    async fn send(self, service: &Service, to: &Channel) -> Result<(), Error> {
        let length = self.encoded_len();
        if length <= WINDOW_BYTES {
            return send_counted(&self.encode_to_vec(), service, to).await;
        }
        let budget = &service.node().budget;
        let claim = budget.reading(service.client.clone());
        to.send(&[], length).await?;
        // The request may have been a write, so its answer is never refused.
        if budget.turn(&claim, length, 0).await.is_err() {
            claim.force(length);
        }
        let bytes = self.encode_to_vec();
        drop(self);
        to.send(&bytes, 0).await
    }

    async fn receive(from: Channel) -> Result<Self, Error> {
        decode(Encoded::receive(from).await?.whole().await?)
    }

    async fn ask_older(call: OlderCall<'_>) -> Result<Self, Error> {
        decode(call.answer().await?)
    }
}

/// Sends a message that is in memory already. If the budget has room, a large one counts in it.
pub(super) async fn send_counted(
    message: &[u8],
    service: &Service,
    to: &Channel,
) -> Result<(), Error> {
    let _account = (message.len() > FREE_BYTES).then(|| {
        let account = service.node().budget.yielding(service.client.clone());
        account.take(message.len()).map(|()| account)
    });
    to.send(message, 0).await
}

/// A message that is encoded from a pinned state while it is sent.
pub(super) trait Source: Iterator<Item = Vec<u8>> + Default + Send + 'static {
    /// The bytes of all further pieces.
    fn left(&self) -> usize;
    /// What it needs besides one piece.
    fn memory(&self) -> usize;
    /// Whether the next piece can take long.
    fn must_search(&self) -> bool;
}

impl Source for Pieces {
    fn left(&self) -> usize {
        self.left()
    }

    fn memory(&self) -> usize {
        self.memory()
    }

    fn must_search(&self) -> bool {
        self.must_search()
    }
}

/// Drops pieces away from the event loop. They can be the last owner of millions of versions.
struct Pinned<'a, S: Source>(S, &'a Handle);

impl<S: Source> Drop for Pinned<'_, S> {
    fn drop(&mut self) {
        if self.0.left() > WINDOW_BYTES || self.0.memory() > 0 {
            let pieces = mem::take(&mut self.0);
            self.1.spawn_blocking(move || drop(pieces));
        }
    }
}

/// Sends a message of any size with bounded memory, as fast as the other node takes it.
pub(super) async fn send_pieces(
    pieces: impl Source,
    is_read: bool,
    service: &Service,
    to: &Channel,
) -> Result<(), Error> {
    let mut pinned = Pinned(pieces, &service.state().runtime);
    let (pieces, budget) = (&mut pinned.0, &service.node().budget);
    let claim = (pieces.left() > FREE_BYTES).then(|| budget.reading(service.client.clone()));
    if let Some(claim) = &claim {
        // The length tells the caller that the request is answered, however long its turn takes.
        to.send(&[], pieces.left()).await?;
        let bytes = pieces.memory() + pieces.left().min(WINDOW_BYTES);
        match is_read {
            true => budget
                .turn(claim, bytes, 0)
                .await
                .map_err(|_| Error::Overloaded)?,
            false => claim.force(bytes),
        }
    }
    while pieces.left() > 0 {
        let piece;
        if pieces.must_search() {
            let mut taken = mem::take(pieces);
            (piece, *pieces) = service.pass(move || (taken.next(), taken)).await;
        } else {
            piece = pieces.next();
        }
        let piece = piece.ok_or_else(|| Error::internal("an answer is shorter than announced"))?;
        let sent = timeout(STALL_MAX, to.send(&piece, pieces.left())).await;
        sent.map_err(|_| Error::TimedOut)??;
    }
    Ok(())
}

impl Output for Reply {
    async fn send(self, service: &Service, to: &Channel) -> Result<(), Error> {
        let (answer, header) = match self.0 {
            Ok(local) => local,
            Err(encoded) => return to.send(&encoded.whole().await?, 0).await,
        };
        let is_read = answer.is_read();
        let pieces = match answer.records() > RECORDS_HERE_MAX {
            true => service.pass(move || answer.pieces(&header)).await,
            false => answer.pieces(&header),
        };
        send_pieces(pieces, is_read, service, to).await
    }

    async fn receive(from: Channel) -> Result<Self, Error> {
        Ok(Self(Err(Encoded::receive(from).await?)))
    }

    async fn ask_older(call: OlderCall<'_>) -> Result<Self, Error> {
        Ok(Self(Err(call.answer().await?.into())))
    }
}
