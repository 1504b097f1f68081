//! Download: an answer that is a file of any size.
//!
//! A piece is made only after the previous one is sent, and a channel sends only what its receiver
//! allows. So each node holds about one piece, and a slow reader delays no other request.
//!
//! On a link, each piece is a message. An empty message comes before the first piece, and another
//! one after the last. So a file that is cut off ends with an error.

use futures_util::stream::{self, StreamExt, TryStreamExt};
use prost::bytes::Bytes;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::access::Service;
use super::error::Error;
use super::forward::link::Channel;
use super::forward::older::{Items, OlderCall};
use super::reply::{Output, STALL_MAX, send_counted};

pub(super) struct Download(pub(super) Items<Bytes>);

impl Download {
    /// Makes each piece on another thread. After the last piece, that thread also drops `pieces`,
    /// which frees the copy of the state.
    pub(super) fn of(pieces: impl Iterator<Item = Vec<u8>> + Send + 'static) -> Self {
        let pieces = stream::try_unfold(pieces, |mut pieces| {
            apart(move || Some((Bytes::from(pieces.find(|it| !it.is_empty())?), pieces)))
        });
        Self(pieces.boxed())
    }
}

impl Output for Download {
    async fn send(mut self, service: &Service, to: &Channel) -> Result<(), Error> {
        to.send(&[], 0).await?;
        while let Some(piece) = self.0.try_next().await? {
            let sent = timeout(STALL_MAX, send_counted(&piece, service, to)).await;
            sent.map_err(|_| Error::TimedOut)??;
        }
        to.send(&[], 0).await
    }

    async fn receive(from: Channel) -> Result<Self, Error> {
        from.message().await?;
        let pieces = stream::try_unfold(from, |from| async move {
            let piece = from.message().await?;
            Ok((!piece.is_empty()).then_some((piece, from)))
        });
        Ok(Self(pieces.boxed()))
    }

    async fn ask_older(call: OlderCall<'_>) -> Result<Self, Error> {
        call.download().await.map(Self)
    }
}

/// Runs long work on another thread, so that other requests need not wait.
pub(super) async fn apart<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    // The task returns no result if the runtime has shut down.
    spawn_blocking(work).await.map_err(|_| Error::Stopped)
}
