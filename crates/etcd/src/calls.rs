//! Calls: runs the handler of a method.

use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use tonic::Status;

use crate::codec::{Requests, Responses};
use crate::leaderless::while_led;
use crate::methods::{Answer, Handler, Method};
use crate::reply::Reply;
use crate::service::Etcd;

impl Etcd {
    /// Opens a stream. `wants_leader` is set if the client has asked to be told when there is no
    /// leader. Other clients get an error after which they open the stream again.
    pub(crate) async fn open(
        &self,
        method: &'static Method,
        requests: Requests,
        wants_leader: bool,
    ) -> Result<Responses, Status> {
        let (Handler::Each(handler) | Handler::Stream(handler)) = method.handler else {
            return Err(Status::unimplemented("dui: this method is not a stream"));
        };
        let mut etcd = self.clone();
        // Only the node of the client knows what the client has asked for.
        etcd.wants_leader = wants_leader || self.is_forwarded;
        let pace = |messages: Responses| {
            self.budget()
                .pace(self.consumer().cloned(), messages)
                .boxed()
        };
        let requests = match method.handler {
            // Renewals pace themselves: a pause here would split a burst among several commits.
            Handler::Each(_) => requests,
            _ => pace(requests),
        };
        let responses = pace(handler(&etcd, requests).await?);
        Ok(match wants_leader {
            true => while_led(self.service().clone(), responses),
            false => responses,
        })
    }

    /// Carries out a request that has a single response.
    pub(crate) fn call(&self, method: &Method, request: Bytes) -> Answer<'_, Reply> {
        match method.handler {
            Handler::Unary(handler) | Handler::Long(handler) => handler(self, request),
            Handler::Each(handler) => Box::pin(async move {
                let mut responses = handler(self, stream::iter([Ok(request)]).boxed()).await?;
                Ok(responses
                    .next()
                    .await
                    .transpose()?
                    .unwrap_or_default()
                    .into())
            }),
            Handler::Stream(_) => {
                Box::pin(async { Err(Status::unimplemented("dui: this method is a stream")) })
            }
        }
    }
}
