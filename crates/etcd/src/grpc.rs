//! Grpc: serves the API over gRPC, to clients and to other nodes.

use std::convert::Infallible;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use dui_node::service::Sender;
use futures_util::TryStreamExt;
use http::{Request, Response};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::task::JoinSet;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::server::{Grpc, StreamingService};
use tonic::{Code, Status, Streaming};

use crate::cluster::share_client_urls;
use crate::codec::{Raw, Responses};
use crate::error::Problem;
use crate::methods::{self, Access, Handler, Method};
use crate::reply::Claimed;
use crate::service::{Etcd, TIME_MAX};
use crate::tunnels::WINDOW_MAX;
use crate::unary::{self, BodyError, too_long};
use crate::{gzip, memory};

/// A client sets this request header to say that it requires a leader. If the value is `true` and
/// the cluster has no leader, the client gets an error.
const WANTS_LEADER: &str = "hasleader";

/// The time between two pings on a connection from another node. Without pings, requests
/// from a dead node could stay pending for ever.
const PING_EVERY: Duration = Duration::from_secs(30);
/// The longest time to wait for the answer to a ping. After this time, the connection is closed.
const PING_TIME: Duration = Duration::from_secs(20);
/// How many requests another node may cancel at the same time. The limit is high, because
/// all clients of that node can time out together.
const GIVEN_UP_MAX: usize = 100_000;
/// The HTTP/2 flow-control window for one forwarded request or stream, in bytes. The connection has
/// no limit of its own, so a stalled stream does not block the other streams.
const REQUEST_WINDOW: u32 = 256 << 10;

impl Etcd {
    /// Answers a gRPC request, which is a request whose content type begins with
    /// `application/grpc`. The caller must have checked the client's [role](Self::role).
    pub async fn grpc<B>(&self, request: Request<B>) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BodyError> + Send,
    {
        let wanted = request.headers().get(WANTS_LEADER);
        let wants_leader = wanted.is_some_and(|value| value == "true");
        self.answer(request, wants_leader).await
    }

    async fn answer<B>(&self, request: Request<B>, wants_leader: bool) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BodyError> + Send,
    {
        let method = match methods::by_path(request.uri().path()).method() {
            Ok(method) => method,
            Err(status) => return status.into_http(),
        };
        if matches!(method.handler, Handler::Unary(_) | Handler::Long(_)) {
            // The client itself ends a call at its deadline, so only a long one matters here.
            let timeout = request
                .headers()
                .get("grpc-timeout")
                .and_then(|it| timeout_of(it.to_str().ok()?));
            let patient = timeout
                .filter(|it| *it > TIME_MAX)
                .map(|it| self.clone().with_timeout(it));
            let etcd = patient.as_ref().unwrap_or(self);
            let answered = etcd
                .answer_once(method, request.into_body(), wants_leader)
                .await;
            return answered.unwrap_or_else(Status::into_http);
        }
        if wants_leader && !self.service().has_leader().await {
            return Problem::NoLeader.status().into_http();
        }
        // Tonic keeps the buffer of an inflated message, and no budget counts it.
        let encoding = request.headers().get("grpc-encoding");
        let bytes_max = match encoding.is_some_and(|it| it != "identity") {
            true => memory::FREE_BYTES,
            false => self.limits().message_bytes(),
        };
        let call = Call {
            etcd: self.clone(),
            method,
            wants_leader,
            bytes_max,
        };
        let mut grpc = Grpc::new(Raw)
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(bytes_max);
        // Box this large future, so that it does not enlarge the future of unary calls.
        Box::pin(grpc.streaming(call, request)).await
    }

    /// Answers a unary call, which has one request and one response.
    async fn answer_once<B>(
        &self,
        method: &'static Method,
        body: B,
        wants_leader: bool,
    ) -> Result<Response<Body>, Status>
    where
        B: HttpBody<Data = Bytes>,
        B::Error: Into<BodyError>,
    {
        let bytes_max = self.limits().message_bytes();
        let (mut request, is_compressed) = unary::request(body, bytes_max).await?;
        let mut _inflated = None;
        if is_compressed {
            // A client without a token must not take the memory of the others.
            let bytes_max = match method.access {
                Access::Anyone => memory::FREE_BYTES,
                _ => bytes_max,
            };
            let length = gzip::inflated_length(&request, bytes_max)?;
            _inflated = memory::place_for(length, self.budget()).map_err(memory::overloaded)?;
            request = gzip::inflate(&request, length)?;
        }
        // Wait only now. An unread body counts in no budget, and some calls need no token.
        if wants_leader && !self.service().has_leader().await {
            return Err(Problem::NoLeader.status());
        }
        // Count the request in the memory budget only if another node has forwarded it. The client
        // port has already counted the requests that come directly from clients.
        let _place = match self.is_forwarded {
            false => None,
            true => memory::turn_for(request.len(), self.budget())
                .await
                .map_err(|_| Problem::TooManyRequests.status())?,
        };
        let reply = self.call(method, request).await?;
        unary::response(self, method, reply).await
    }

    /// Serves requests that other nodes have forwarded. Runs until this node stops. Every node must
    /// run this task. Otherwise nodes of older releases cannot serve their clients.
    pub async fn serve_tunnels(self) {
        self.tunnels().drive_here();
        tokio::join!(self.accept(), share_client_urls(&self));
    }

    async fn accept(&self) {
        let mut open = JoinSet::new();
        while let Some(tunnel) = self.consistent().accept().await {
            while open.try_join_next().is_some() {}
            let (etcd, sender) = (self.clone(), Sender::from(&tunnel));
            let answer = service_fn(move |request: Request<Incoming>| {
                let etcd = etcd.clone().forwarded(sender, request.headers());
                async move {
                    let response = etcd.answer(request, false).await;
                    if response.extensions().get::<Claimed>().is_some() {
                        return Ok(response);
                    }
                    let budget = etcd.budget().clone();
                    let counted = move |bytes| memory::until_sent(bytes, &budget);
                    let counted = move |frame: Frame<Bytes>| frame.map_data(&counted);
                    Ok::<_, Infallible>(response.map(|body| Body::new(body.map_frame(counted))))
                }
            });
            open.spawn(server().serve_connection(TokioIo::new(tunnel), answer));
        }
    }
}

/// Reads the header `grpc-timeout`: a number, and a letter for its unit.
pub(crate) fn timeout_of(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3_600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(number.parse().ok()?)
}

/// The settings for connections from other nodes.
fn server() -> http2::Builder<TokioExecutor> {
    let mut server = http2::Builder::new(TokioExecutor::new());
    server
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIME)
        .initial_stream_window_size(REQUEST_WINDOW)
        .initial_connection_window_size(WINDOW_MAX)
        .max_concurrent_streams(u32::MAX)
        .max_pending_accept_reset_streams(GIVEN_UP_MAX);
    server
}

/// Whether this error means that a message is too long.
fn is_too_long(error: &Status) -> bool {
    error.code() == Code::OutOfRange && error.message().contains("message length too large")
}

/// A streaming call, with everything that the handler of its method needs.
#[derive(Clone)]
struct Call {
    etcd: Etcd,
    method: &'static Method,
    wants_leader: bool,
    bytes_max: usize,
}

type Answer<T> = Pin<Box<dyn Future<Output = Result<tonic::Response<T>, Status>> + Send>>;

impl StreamingService<Bytes> for Call {
    type Response = Bytes;
    type ResponseStream = Responses;
    type Future = Answer<Responses>;

    fn call(&mut self, requests: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        let Self {
            etcd,
            method,
            wants_leader,
            bytes_max,
        } = self.clone();
        Box::pin(async move {
            let translated = move |error| match is_too_long(&error) {
                true => too_long(bytes_max),
                false => error,
            };
            let requests = Box::pin(requests.into_inner().map_err(translated));
            let responses = etcd.open(method, requests, wants_leader).await?;
            Ok(tonic::Response::new(responses))
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::future::pending;

    use tokio::io::{AsyncWriteExt, duplex};
    use tokio::time::timeout;

    use super::*;

    #[test]
    fn a_timeout_has_a_number_and_a_unit() {
        for minute in ["1M", "60S", "60000m", "60000000u"] {
            assert_eq!(timeout_of(minute), Some(Duration::from_secs(60)));
        }
        for bad in ["", "S", "7", "-1S", "1é", "99999999999H"] {
            assert_eq!(timeout_of(bad), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_tunnel_ends_when_the_node_at_its_other_end_is_gone() {
        let (here, mut there) = duplex(64 << 10);
        let hello = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        there.write_all(hello).await.unwrap();
        let never = |_: Request<Incoming>| pending::<Result<Response<Body>, Infallible>>();
        let serving = server().serve_connection(TokioIo::new(here), service_fn(never));
        let long = Duration::from_secs(3_600);
        assert!(timeout(long, serving).await.is_ok());
    }
}
