//! Single: a stream with one watch and typed responses.
//!
//! On a node without a copy, such watches share a [tap](super::tap) if they have the same keys,
//! options and credentials. So a voter sends each change once to this node.

use std::sync::Weak;

use dui_kv::{Header, RangeRequest, WatchCreateRequest};
use futures_util::stream::{self, StreamExt};
use prost::Message;
use tokio::time::timeout;

use super::answer::denial_in;
use super::messages::Watched;
use super::session::WatchReply;
use super::tap::{Read, Reader, Tap};
use crate::service::access::{Service, TIME_MAX};
use crate::service::decode::decode;
use crate::service::error::Error;
use crate::service::forward::older::Items;

/// What every response of etcd begins with.
#[derive(Message)]
struct Headed {
    #[prost(message, required, tag = "1")]
    header: Header,
}

impl Service {
    /// Like [`Self::watches`], with one watch and typed responses. A lack of rights is an error.
    pub async fn watch_stream(&self, request: WatchCreateRequest) -> Result<Items<Watched>, Error> {
        let request = WatchCreateRequest {
            fragment: false,
            ..request
        };
        self.check_led().await?;
        if self.consistent.has_copy() {
            return Ok(self.while_led(self.open_single(request).await?));
        }
        let (created, reader) = match self.tap(request.clone()).await {
            Ok((created, reader)) => (Ok(created), reader),
            Err(error @ Error::Denied(_)) => (Err(error), None),
            Err(error) => return Err(error),
        };
        let rest = stream::try_unfold(
            (self.clone(), request, reader),
            |(service, mut request, mut reader)| async move {
                loop {
                    match reader.as_mut().ok_or(Error::Overloaded)?.next().await? {
                        Read::Response(watched) => {
                            return Ok(Some((watched, (service, request, reader))));
                        }
                        Read::Behind(start) => request.start_revision = start,
                    }
                    reader = service.tap(request.clone()).await?.1;
                }
            },
        );
        Ok(self.while_led(stream::iter([created]).chain(rest).boxed()))
    }

    /// Returns the response to the request, and a reader unless that response refuses it.
    async fn tap(&self, request: WatchCreateRequest) -> Result<(Watched, Option<Reader>), Error> {
        // In a task, because other watches wait for this one, even if nobody polls it.
        let service = self.clone();
        let opening = async move { service.join_or_open(request).await };
        let opened = self.state().runtime.spawn(opening).await;
        opened.unwrap_or(Err(Error::Stopped))
    }

    async fn join_or_open(
        &self,
        request: WatchCreateRequest,
    ) -> Result<(Watched, Option<Reader>), Error> {
        let alike = WatchCreateRequest {
            start_revision: 0,
            ..request.clone()
        };
        let slot = self
            .state()
            .taps
            .slot((self.credentials(), alike.encode_to_vec()));
        let start = |created: &Watched| match request.start_revision {
            0 => created.header.revision + 1,
            start => start,
        };
        // An equal watch can wait long for its turn on a slow link. Then this one shares nothing.
        let mut newest = soon(slot.lock()).await.ok();
        let join = |tap: Option<&Weak<Tap>>, start| tap?.upgrade()?.join(start);
        // This reader makes the tap keep what arrives meanwhile.
        let waiting = join(newest.as_deref(), i64::MAX);
        if waiting.is_some() {
            drop(newest);
            let created = self.confirm(&request).await;
            newest = soon(slot.lock()).await.ok();
            if let Ok(created) = created
                && let Some(reader) = join(newest.as_deref(), start(&created))
            {
                return Ok((created, Some(reader)));
            }
        }
        let mut source = self.open_single(request.clone()).await?;
        let created = soon(source.next()).await?.ok_or(Error::ConnectionLost)??;
        let (tap, reader) = Tap::open(source, start(&created));
        // A working tap is ahead of this one, and so the better one for new watches.
        if let Some(mut newest) = newest
            && waiting.is_none()
        {
            *newest = tap;
        }
        let reader = (!created.canceled).then_some(reader);
        Ok((created, reader))
    }

    /// Answers the request in place of a voter. A read gives the present revision, and shows that the
    /// credentials still hold.
    async fn confirm(&self, request: &WatchCreateRequest) -> Result<Watched, Error> {
        let key = request.key.clone().max(vec![0]);
        let read = RangeRequest {
            key,
            count_only: true,
            ..RangeRequest::default()
        };
        // After a restore, this node's own header can still name the lost cluster.
        let header = match self.read(read).await?.into_local() {
            Ok((answer, header)) => Header {
                revision: answer.into_response().revision,
                ..header
            },
            Err(encoded) => decode::<Headed>(encoded.whole().await?)?.header,
        };
        let member_id = self.header(0)?.member_id;
        Ok(Watched {
            header: Header {
                member_id,
                ..header
            },
            watch_id: request.watch_id,
            created: true,
            ..Watched::default()
        })
    }

    async fn open_single(&self, request: WatchCreateRequest) -> Result<Items<Watched>, Error> {
        let replies = self
            .open_watches(stream::iter([Ok(request.into())]).boxed())
            .await?;
        let typed = |reply: Result<WatchReply, Error>| {
            let watched = reply?.typed()?;
            denial_in(&watched.cancel_reason).map_or(Ok(watched), |it| Err(it.into()))
        };
        Ok(replies.map(typed).boxed())
    }
}

async fn soon<T>(step: impl Future<Output = T>) -> Result<T, Error> {
    timeout(TIME_MAX, step)
        .await
        .map_err(|_| Error::ConnectionLost)
}
