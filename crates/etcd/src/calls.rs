//! Calls: runs the handler of a method.
//!
//! Most handlers translate to the service, which finds the leader by itself. Hashes, snapshots,
//! backups and moves of the leader exist only in this crate. They go to the leader's API as gRPC.

use std::time::Duration;

use bytes::Bytes;
use dui_node::consistent::Place;
use dui_node::service::Error;
use futures_util::stream::{self, StreamExt};
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;

use crate::caller::client_of;
use crate::codec::{Requests, Responses};
use crate::error::{Problem, for_stream, status};
use crate::leaderless::while_led;
use crate::methods::{Access, Answer, Handler, Method, Needs};
use crate::older::typed;
use crate::reply::Reply;
use crate::service::{Etcd, TIME_MAX};
use crate::tunnels::Kind;

/// The longest wait before the next attempt. The news of another leader ends it.
const PAUSE: Duration = Duration::from_millis(20);

impl Etcd {
    /// Carries out a request that has a single response.
    pub(crate) fn call(&self, method: &'static Method, request: Bytes) -> Answer<'_, Reply> {
        match method.needs {
            Needs::Nothing => self.call_here(method, request),
            _ => Box::pin(self.call_anywhere(method, request)),
        }
    }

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
        let place = self
            .place(method, Kind::Streams, Instant::now() + TIME_MAX)
            .await;
        let responses = match place.map_err(for_stream(etcd.wants_leader))? {
            Place::Here => handler(&etcd, requests).await?,
            Place::There(node) => {
                self.tunnels()
                    .open(node, method.path, &client_of(self.service()), requests)
                    .await?
            }
        };
        Ok(match wants_leader {
            true => while_led(self.service().clone(), responses),
            false => responses,
        })
    }

    fn call_here(&self, method: &Method, request: Bytes) -> Answer<'_, Reply> {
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

    async fn call_anywhere(
        &self,
        method: &'static Method,
        request: Bytes,
    ) -> Result<Reply, Status> {
        let until = Instant::now() + TIME_MAX;
        loop {
            let place = self
                .place(method, Kind::Calls, until)
                .await
                .map_err(status)?;
            let request = request.clone();
            let reply = match place {
                Place::Here => self.call_here(method, request).await,
                Place::There(node) => self
                    .tunnels()
                    .call(node, method.path, &client_of(self.service()), request)
                    .await
                    .map(Reply::from),
            };
            match reply.map_err(typed) {
                Err(Error::NotLeader | Error::NoLeader(_)) if !self.is_forwarded => {}
                Err(Error::ConnectionLost) if method.access == Access::Read => {}
                reply => return reply.map_err(status),
            }
            if !self.pause(place, until).await {
                return Err(Problem::TimedOut.status());
            }
        }
    }

    /// Finds the node for a method, and connects to it. Waits out a change of the leader.
    async fn place(&self, method: &Method, kind: Kind, until: Instant) -> Result<Place, Error> {
        loop {
            let place = match method.needs {
                Needs::Nothing => Place::Here,
                Needs::Copy if self.consistent().has_copy() => Place::Here,
                _ if self.is_forwarded => self.consistent().leader(PAUSE).await?,
                _ => self.consistent().leader(until - Instant::now()).await?,
            };
            let node = match place {
                Place::Here => return Ok(place),
                Place::There(_) if self.is_forwarded => return Err(Error::NotLeader),
                Place::There(node) => node,
            };
            tokio::select! {
                reached = timeout_at(until, self.tunnels().reach(node, kind)) => {
                    if let Ok(Ok(())) = reached {
                        return Ok(place);
                    }
                }
                () = self.consistent().other_leader(Some(place)) => {}
            }
            if !self.pause(place, until).await {
                return Err(Error::NoLeader("no API answers at the leader".into()));
            }
        }
    }

    /// Waits after a failed attempt at `place`. Returns whether there is time for another one.
    async fn pause(&self, place: Place, until: Instant) -> bool {
        let _ = timeout(PAUSE, self.consistent().other_leader(Some(place))).await;
        Instant::now() < until
    }
}
