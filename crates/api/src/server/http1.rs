//! HTTP/1.1: serves connections that each carry one request at a time.
//!
//! Every connection without TLS is first treated as HTTP/1.1. An HTTP/2 client first sends a
//! preface that is not a valid HTTP/1.1 request. So when hyper fails to parse the preface, the
//! connection is passed on to `http2`. This also works if the bytes arrive slowly, and adds no
//! delay for HTTP/1.1 clients.

use std::pin::Pin;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};

use crate::server::session::Session;
use crate::server::socket::{HEAD_BYTES_MAX, Socket};
use crate::server::tls::Stream;

/// An HTTP/2 client sends these bytes first. No HTTP/1.1 request begins with them.
/// hyper reads at least this many bytes before it reports an unknown HTTP version.
const HTTP2: &[u8] = b"PRI * HTTP/2";

/// A connection whose client uses HTTP/2, and the bytes that were already read from
/// it.
pub(crate) type Switched = (Stream, Bytes);

/// Serves a connection until it is closed. If the client uses HTTP/2, returns the
/// connection immediately, so that the caller can serve it with HTTP/2.
pub(crate) async fn serve(stream: Stream, session: &Session) -> hyper::Result<Option<Switched>> {
    let connection = session.connection.clone();
    let mut closing = connection.closing.clone();
    let (place, stage) = (connection.place.clone(), connection.stage.clone());
    let socket = Socket::new(stream, place.clone(), stage.clone());
    let routes = session.routes.clone();
    let service = service_fn(move |request: Request<Incoming>| {
        place.works();
        stage.request();
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(connection.clone());
        let (routes, stage) = (routes.clone(), stage.clone());
        async move {
            let answer = routes.answer(request).await;
            stage.answer();
            answer
        }
    });
    let mut http = http1::Builder::new()
        .timer(TokioTimer::new())
        // Some clients close their sending side, and still wait for the answer.
        .half_close(true)
        .keep_alive(session.keep_alive)
        .header_read_timeout(session.head_timeout)
        .max_header_size(HEAD_BYTES_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(socket), service);
    let ended = tokio::select! {
        ended = &mut http => Some(ended),
        () = closing.wait() => None,
    };
    let Some(ended) = ended else {
        Pin::new(&mut http).graceful_shutdown();
        return http.await.map(|()| None);
    };
    let parts = http.into_parts();
    let socket = parts.io.into_inner();
    let error = ended.as_ref().err();
    if error.is_some_and(hyper::Error::is_parse) && parts.read_buf.starts_with(HTTP2) {
        return Ok(Some((socket.into_stream(), parts.read_buf)));
    }
    if let Some(serve) = session.connection.stage.take_upgrade()
        && ended.is_ok()
        && parts.read_buf.is_empty()
    {
        session.connection.place.works();
        serve(socket.into_stream().into_socket()).await;
        return Ok(None);
    }
    if socket.is_tls_misplaced() {
        session.port.note_protocol(session.connection.peer, "tls");
    }
    socket.end(error).await;
    ended.map(|()| None)
}
