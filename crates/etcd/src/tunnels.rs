//! Tunnels: HTTP/2 connections over which this node sends requests to other nodes. They carry
//! requests for a leader of an [older](crate::older) release, and a worker's call for the status.
//!
//! A node has at most two connections to each node that it calls: one for unary requests, and one
//! for streaming calls. Each request carries the credentials of its client.
//!
//! This node reads the responses of a streaming call only as fast as its client reads them. A small
//! flow-control window limits the unread data of each call. The connection as a whole has no such
//! limit, because a few slow clients could otherwise block all other clients (RFC 9113, section
//! 5.2.2).

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use dui_node::consistent::Consistent;
use dui_node::core::NodeId;
use dui_node::core::mutex::lock;
use dui_node::service::Client;
use futures_util::StreamExt;
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use http_body_util::BodyExt;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};

use crate::caller::request_for;
use crate::codec::{Raw, Requests, Responses};
use crate::error::{Problem, unreached};

/// How often a node pings the other node while it waits for a response.
const PING_EVERY: Duration = Duration::from_secs(1);
/// The longest time to wait for the answer to a ping. After this time, the connection is closed.
/// The time is short, so that this node quickly notices if the leader's host is down. A pending
/// request then still has time to reach the next leader.
const PING_TIME: Duration = Duration::from_secs(2);
/// The longest time to wait for the first bytes of the other node.
const GREETING_MAX: Duration = Duration::from_secs(5);
/// The largest flow-control window that HTTP/2 allows, in bytes.
pub(crate) const WINDOW_MAX: u32 = (1 << 31) - 1;
/// The flow-control window of a stream. This node buffers at most this many bytes that the client
/// has not read yet.
const STREAM_WINDOW: u32 = 64 << 10;

/// The kind of calls that use a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Calls with one request and one response. The response is read as soon as it arrives.
    Calls,
    Streams,
}

/// The connections from this node to other nodes.
pub(crate) struct Tunnels {
    consistent: Consistent,
    /// The runtime that drives the connections. A caller's own runtime is not used, because it
    /// might shut down before the node stops.
    runtime: OnceLock<Handle>,
    all: Mutex<BTreeMap<(NodeId, Kind), Slot>>,
}

/// The connection to one node. If several callers need the connection at the same time, one
/// caller opens it and the other callers wait.
type Slot = Arc<tokio::sync::Mutex<Option<SendRequest<Body>>>>;

impl Tunnels {
    pub(crate) fn new(consistent: Consistent) -> Self {
        Self {
            consistent,
            runtime: OnceLock::new(),
            all: Mutex::default(),
        }
    }

    /// Selects the caller's runtime as the runtime that drives all connections.
    pub(crate) fn drive_here(&self) {
        self.runtime.get_or_init(Handle::current);
    }

    /// Sends one request to another node, and returns its response.
    ///
    /// # Errors
    /// Any error that the other node returns. If the request could not be sent, the error is
    /// [`unreached`] or [`Problem::NotLeader`]. [`Problem::ConnectionLost`] means that the response
    /// did not arrive.
    pub(crate) async fn call(
        &self,
        to: NodeId,
        path: &'static str,
        client: &Client<'_>,
        request: Bytes,
    ) -> Result<Bytes, Status> {
        let path = PathAndQuery::from_static(path);
        let mut node = self.node(to, Kind::Calls).await?;
        let response = node.unary(request_for(client, request), path, Raw).await?;
        Ok(response.into_inner())
    }

    /// Connects to another node, unless there is a connection already. Safe to cancel.
    ///
    /// # Errors
    /// [`unreached`].
    pub(crate) async fn reach(&self, to: NodeId, kind: Kind) -> Result<(), Status> {
        self.link(to, kind).await.map(drop)
    }

    /// Opens a stream to another node.
    ///
    /// # Errors
    /// The same errors as for [`Self::call`].
    pub(crate) async fn open(
        &self,
        to: NodeId,
        path: &'static str,
        client: &Client<'_>,
        requests: Requests,
    ) -> Result<Responses, Status> {
        let path = PathAndQuery::from_static(path);
        let mut node = self.node(to, Kind::Streams).await?;
        // If the client's stream of requests yields an error, forward no further requests.
        let requests = requests.scan((), |_, request| std::future::ready(request.ok()));
        let requests = request_for(client, requests);
        let responses = node.streaming(requests, path, Raw).await?;
        Ok(Box::pin(responses.into_inner()))
    }

    async fn node(&self, to: NodeId, kind: Kind) -> Result<Grpc<Link>, Status> {
        let link = self.link(to, kind).await?;
        // HTTP/2 requires a host name, but the other node ignores it.
        let grpc = Grpc::with_origin(link, Uri::from_static("http://dui"));
        Ok(grpc.max_decoding_message_size(usize::MAX))
    }

    async fn link(&self, to: NodeId, kind: Kind) -> Result<Link, Status> {
        let slot = {
            let mut all = lock(&self.all);
            all.entry((to, kind)).or_default().clone()
        };
        let mut slot = slot.lock_owned().await;
        if let Some(link) = slot.as_ref().filter(|link| !link.is_closed()) {
            return Ok(Link(link.clone()));
        }
        // The task stores the connection, so a slow one is there for the next attempt.
        let consistent = self.consistent.clone();
        let runtime = self.runtime.get_or_init(Handle::current);
        let opened = runtime.spawn(async move {
            let link = open(consistent, to, kind).await?;
            Ok::<_, String>(Link(slot.insert(link).clone()))
        });
        let opened = opened.await.map_err(|_| Problem::Stopped.status())?;
        opened.map_err(|why| {
            tracing::debug!(%to, %why, "no connection for requests of clients");
            unreached()
        })
    }
}

async fn open(consistent: Consistent, to: NodeId, kind: Kind) -> Result<SendRequest<Body>, String> {
    // A server of HTTP/2 speaks first, and a node without the API closes the tunnel. Wait for
    // either, because a write that is sent into a closed tunnel has an unknown outcome.
    let mut tunnel = BufReader::with_capacity(1, consistent.connect(to).await?);
    match timeout(GREETING_MAX, tunnel.fill_buf()).await {
        Ok(Ok([_, ..])) => begin(tunnel, kind).await,
        _ => Err("no API answers there".into()),
    }
}

async fn begin<T>(stream: T, kind: Kind) -> Result<SendRequest<Body>, String>
where
    T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let mut http = Builder::new(TokioExecutor::new());
    http.timer(TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIME);
    if kind == Kind::Streams {
        http.initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(WINDOW_MAX);
    }
    let begun = http.handshake::<_, Body>(TokioIo::new(stream)).await;
    let (link, connection) = begun.map_err(|error| error.to_string())?;
    tokio::spawn(connection);
    Ok(link)
}

/// Adapts a connection to the interface that tonic's gRPC client needs.
struct Link(SendRequest<Body>);

impl GrpcService<Body> for Link {
    type ResponseBody = Body;
    type Error = Status;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Status>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let ready = self.0.poll_ready(context);
        ready.map_err(|_| Problem::NotLeader.status())
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let answer = self.0.try_send_request(request);
        Box::pin(async move {
            let response = answer.await.map_err(|error| {
                // If hyper hands the request back inside the error, the request was not sent.
                // Report that as `NotLeader`, which allows a retry.
                let problem = match error.message() {
                    Some(_) => Problem::NotLeader,
                    None => Problem::ConnectionLost,
                };
                problem.status()
            })?;
            let broken = |_| Problem::ConnectionLost.status();
            Ok(response.map(|body| Body::new(body.map_err(broken))))
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::io::duplex;

    use super::*;
    use crate::service::TIME_MAX;

    #[tokio::test(start_paused = true)]
    async fn a_request_to_a_host_that_is_gone_fails_while_there_is_time_for_another() {
        let (here, _there) = duplex(64 << 10);
        let mut link = Link(begin(here, Kind::Calls).await.unwrap());
        let request = Request::post("http://dui/").body(Body::empty()).unwrap();
        let response = timeout(TIME_MAX - Duration::from_secs(1), link.call(request)).await;
        let lost = response.unwrap().err().unwrap();
        assert!(Problem::ConnectionLost.is(&lost), "{lost}");
    }
}
