//! HTTP/2: serves connections that can each carry many requests at the same time.
//!
//! These connections have the same limits as HTTP/1.1 connections. In addition, hyper
//! (the HTTP library) limits how often a client can reset its requests, and how many
//! small frames it can send.
//!
//! An idle connection stays open. Closing it would save no resources, because the client would
//! reconnect at once. But the node sends pings, and closes the connection if the client does not
//! answer in time. The pings detect a client that has disappeared, or that stalls in the middle of
//! a request's headers.

mod authority;
mod socket;
mod strangers;
mod streams;

use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use dui_etcd::Claimed;
use dui_node::Consumer;
use dui_node::core::mutex::lock;
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::app::App;
use crate::exchange::in_flight::STREAM_WINDOW;
use crate::server::connection::Connection;
use crate::server::session::Session;
use crate::server::socket::HEAD_BYTES_MAX;
use crate::server::tls::Stream;
use authority::Adapter;
use socket::Socket;
use strangers::Strangers;
use streams::{Answer, Streams};

/// The flow-control window of a connection on a port that reads no bodies.
const CONNECTION_WINDOW_MIN: u32 = 4 << 20;
/// How many requests a client can cancel before the node has seen them. h2 closes the connection
/// above this number, and its default is 20. Such a request costs no more than one that is not
/// cancelled, and `socket` reads only a little at a time from a client without a token.
const CANCELLED_MAX: usize = 100_000;

/// How often the node sends a ping if the client is silent.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// How long the node waits for the answer to a ping before it closes the
/// connection.
const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves a connection until it ends. `begun` has the bytes that were already read
/// from it.
pub(crate) async fn serve(stream: Stream, begun: Bytes, session: Session) -> hyper::Result<()> {
    let Session {
        port,
        routes,
        keep_alive,
        head_timeout,
        connection,
    } = session;
    let mut closing = connection.closing.clone();
    let client = Consumer::at(connection.peer.ip());
    let strangers = Strangers::new(port.strangers().clone(), client);
    let streams = Arc::new(Streams::new(connection.place.clone(), strangers));
    let opened = tokio::select! {
        opened = timeout(head_timeout, Socket::open(stream, begun, streams.clone())) => opened,
        () = closing.wait() => return Ok(()),
    };
    let Ok(Ok(socket)) = opened else {
        return Ok(());
    };
    let opening = streams.clone();
    let only_strangers = !keep_alive || port.is_health();
    let window = match only_strangers {
        true => CONNECTION_WINDOW_MIN,
        false => connection_window(routes.app.as_ref()),
    };
    let service = service_fn(move |request: Request<Incoming>| {
        let connection = Connection {
            is_beside_others: opening.is_busy(),
            ..connection.clone()
        };
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(connection);
        // Check and count the request before its task is spawned. Otherwise an unauthenticated
        // client could start any number of tasks before its first request is counted.
        let checked = routes.clone().check(request);
        let stream = match checked.is_known().unwrap_or(!only_strangers) {
            true => opening.open(),
            false => opening.open_for_stranger(),
        };
        async move {
            let answer = checked.answer().await;
            answer.map(|answer| {
                let is_finite = answer.extensions().get::<Claimed>().is_some();
                answer.map(|body| Answer::new(body, stream).watched_if(is_finite))
            })
        }
    });
    let requests = Arc::<Mutex<JoinSet<()>>>::default();
    let http = http2::Builder::new(Requests(Arc::downgrade(&requests)))
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(window)
        .max_pending_accept_reset_streams(CANCELLED_MAX)
        .max_concurrent_streams(port.streams_max())
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .serve_connection(TokioIo::new(Adapter::new(socket)), service);
    let mut http = pin!(http);
    if !keep_alive {
        // The server has accepted this connection only so that it can send an error response, or
        // serve a renewal. Give the client `head_timeout` to read the response, and then close the
        // connection.
        let _ = timeout(head_timeout, http).await;
        return Ok(());
    }
    tokio::select! {
        ended = &mut http => return ended,
        () = streams.stuck() => return Ok(()),
        () = closing.wait() => {}
    }
    http.as_mut().graceful_shutdown();
    http.await
}

/// The flow-control window for all requests of a connection. The windows of the streams do the
/// limiting, and this one must stay out of their way:
///
/// - Requests that wait their turn leave their bodies unread. If these filled the window, the
///   requests ahead of them could never finish. The budget bounds them, so the window is as large.
/// - h2 charges an unread DATA frame up to 256 bytes, and closes the connection at half the window.
///   A stream that is full of lease renewals, of at least 7 bytes each, must stay well below that.
fn connection_window(app: Option<&App>) -> u32 {
    let budget = app.map_or(0, |app| app.handle().budget().bytes_max());
    budget.clamp(256 * STREAM_WINDOW as usize, i32::MAX as usize) as u32
}

/// Runs the requests of one connection. The requests are cancelled when the connection ends.
#[derive(Clone)]
struct Requests(Weak<Mutex<JoinSet<()>>>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Requests {
    fn execute(&self, request: F) {
        // Each request has a clone of this executor, so the executor has only a weak pointer to
        // the set of requests. A strong pointer would form a reference cycle.
        if let Some(requests) = self.0.upgrade() {
            let mut requests = lock(&requests);
            while requests.try_join_next().is_some() {}
            requests.spawn(request);
        }
    }
}
