//! Serving: accepts connections, enforces limits, and shuts down within a fixed time.
//!
//! Some clients send only half of a request, never read, or open more and more connections. Such
//! clients must not block other clients, and must not delay the end of the process. To guarantee
//! this, the crate has its own loop for accepting connections.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::future::OptionFuture;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::server::connection::{Closing, Connection};
use crate::server::http_threads::HttpThreads;
use crate::server::port::{Accepted, Port};
use crate::server::session::Session;
use crate::server::tls::{Begun, Stream, handshake};
use crate::server::{http1, http2};

/// How long open requests and streams can continue after the shutdown has begun.
const GRACE: Duration = Duration::from_secs(2);

/// How long the kernel waits for the client to acknowledge TCP data. After this time, the kernel
/// closes the connection.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(120);

/// Accepts connections from `listener`, and serves the routes of `port`, until `shutdown` resolves.
/// `port` can also be a `Router`, which then gets the limits of a client port.
///
/// After `shutdown`, each event stream sends the event `leaving`, and then ends. Open requests have
/// 2 s to finish. Idle connections are closed. When this future completes or is dropped, all tasks
/// of the server end.
pub async fn serve(
    listener: TcpListener,
    port: impl Into<Port>,
    shutdown: impl Future<Output = ()>,
) {
    let (_stays, moves) = mpsc::channel(1);
    serve_moving(listener, moves, port, shutdown).await;
}

/// Like [`serve`], but lets the node change its address. When a new listener arrives on `moves`,
/// the server switches to that listener. Existing connections stay open.
pub async fn serve_moving(
    mut listener: TcpListener,
    mut moves: mpsc::Receiver<TcpListener>,
    port: impl Into<Port>,
    shutdown: impl Future<Output = ()>,
) {
    let port = port.into();
    let (close, closing) = watch::channel(false);
    let mut connections = JoinSet::new();
    let mut threads = HttpThreads::new();
    let mut shutdown = pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            Some(_) = connections.join_next() => {}
            Some(next) = moves.recv() => listener = next,
            () = threads.end_idle() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    // If `admit` returns `None`, the stream is dropped, which closes the
                    // connection.
                    if let Some(accepted) = port.admit(peer) {
                        let closing = Closing::new(closing.clone());
                        spawn(&mut connections, &mut threads, (stream, peer), accepted, closing);
                    }
                }
                Err(error) => {
                    // Either the client has already disconnected, or there was no file
                    // descriptor for its connection. Sleep before the next `accept`, because
                    // immediate retries would use the whole CPU.
                    port.not_accepted(&error);
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            },
        }
    }
    drop(listener);
    close.send_replace(true);
    let finished = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(GRACE, finished).await.is_err() {
        tracing::debug!(left = connections.len(), "connections cut off");
    }
}

/// Starts the task of a connection.
///
/// This function must not be generic or async. Such a function would be compiled in the calling
/// crate, together with the whole HTTP server. That would slow down the server: this crate is
/// optimized for speed, but the calling crate (the dui binary) is optimized for size.
#[inline(never)]
fn spawn(
    connections: &mut JoinSet<()>,
    threads: &mut HttpThreads,
    (stream, peer): (TcpStream, SocketAddr),
    accepted: Accepted,
    closing: Closing,
) {
    // The health port stays on the event loop, where no client of the other port delays it.
    let runtime = accepted.port.is_for_clients().then(|| threads.next());
    let stream = stream.into_std();
    let serving = async move {
        // This registers the socket with the runtime that serves it.
        match stream.and_then(TcpStream::from_std) {
            Ok(stream) => connection(stream, peer, accepted, closing).await,
            Err(error) => tracing::debug!(%peer, %error, "connection not taken over"),
        }
    };
    match runtime.flatten() {
        Some(runtime) => connections.spawn_on(serving, runtime),
        None => connections.spawn(serving),
    };
}

/// Performs the TLS handshake of a connection. Returns `None` if the handshake fails, or if the
/// server closes the connection.
async fn begin(
    stream: TcpStream,
    peer: SocketAddr,
    accepted: Accepted,
    closing: &mut Closing,
) -> Option<(Begun, Accepted)> {
    let tls = accepted.tls.as_ref()?;
    let begun = tokio::select! {
        begun = handshake(tls, stream) => begun,
        () = accepted.place.evicted() => return None,
        () = closing.wait() => return None,
    };
    match begun {
        Ok(begun) if begun.stream.is_encrypted() || accepted.port.takes_plain(peer) => {
            Some((begun, accepted))
        }
        Ok(plain) => Some((plain, accepted.port.refuse_plain(peer)?)),
        Err(error) => {
            accepted.port.not_begun(peer, &error);
            None
        }
    }
}

async fn connection(stream: TcpStream, peer: SocketAddr, accepted: Accepted, mut closing: Closing) {
    // Ignore errors: the connection also works without these socket options, only more slowly.
    let _ = stream.set_nodelay(true);
    let _ = SockRef::from(&stream).set_tcp_user_timeout(Some(UNCONFIRMED_MAX));
    let begun = match accepted.tls {
        None => Some((Begun::plain(stream), accepted)),
        // Box the handshake future, so that connections without TLS need no memory for it.
        Some(_) => Box::pin(begin(stream, peer, accepted, &mut closing)).await,
    };
    let Some((begun, accepted)) = begun else {
        return;
    };
    // The future `refused` is boxed to save memory, because few clients have a certificate.
    let shown = begun
        .certificate
        .as_ref()
        .and(begun.stream.certificates())
        .map(<[_]>::to_vec);
    let refused = shown.map(|shown| Box::pin(accepted.port.clone().refuses(shown)));
    let place = Arc::new(accepted.place);
    let session = Session {
        port: accepted.port,
        routes: accepted.routes,
        keep_alive: accepted.keep_alive,
        head_timeout: accepted.head_timeout,
        connection: Connection {
            peer,
            closing,
            stage: Arc::default(),
            place: place.clone(),
            encrypted: begun.stream.is_encrypted(),
            certificate: begun.certificate,
            is_beside_others: false,
        },
    };
    let ended = tokio::select! {
        // `biased` makes the certificate check run first. The certificate's CA may have been
        // removed from the TLS settings during the handshake. In that case, the server must not
        // serve the first request, even if that request has already arrived.
        biased;
        Some(()) = OptionFuture::from(refused) => {
            return tracing::trace!(%peer, "certificate no longer accepted");
        }
        () = place.evicted() => return tracing::trace!(%peer, "connection closed to make room for another"),
        ended = talk(begun.stream, session) => ended,
    };
    if let Err(error) = ended {
        tracing::trace!(%peer, %error, "connection ended");
    }
}

/// Serves a connection, with the version of HTTP that its client uses.
async fn talk(stream: Stream, session: Session) -> hyper::Result<()> {
    let switched = if stream.has_agreed_on_http2() {
        Some((stream, Bytes::new()))
    } else {
        http1::serve(stream, &session).await?
    };
    match switched {
        None => Ok(()),
        // Box the HTTP/2 future, so that HTTP/1.1 connections need no memory for it.
        Some((stream, begun)) => Box::pin(http2::serve(stream, begun, session)).await,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use axum::Router;
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::sync::Notify;
    use tokio::time::Instant;

    use super::*;

    /// A server with one route, and an open request to it. The test decides when
    /// the route answers.
    struct Busy {
        server: tokio::task::JoinHandle<()>,
        stop: Arc<Notify>,
        answer: Arc<Notify>,
        client: TcpStream,
    }

    async fn busy() -> Busy {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let [stop, answer, arrived] = [(); 3].map(|()| Arc::new(Notify::new()));
        let router = Router::new().route("/", {
            let (answer, arrived) = (answer.clone(), arrived.clone());
            get(move || async move {
                arrived.notify_one();
                answer.notified().await;
                "done"
            })
        });
        let stopping = stop.clone();
        let server = tokio::spawn(serve(listener, router, async move {
            stopping.notified().await;
        }));
        let mut client = TcpStream::connect(address).await.unwrap();
        let request = b"GET / HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n";
        client.write_all(request).await.unwrap();
        arrived.notified().await;
        Busy {
            server,
            stop,
            answer,
            client,
        }
    }

    #[tokio::test]
    async fn a_request_in_flight_finishes_after_the_end_has_come() {
        let mut busy = busy().await;
        busy.stop.notify_one();
        busy.answer.notify_one();
        let mut answer = String::new();
        busy.client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.ends_with("done"), "{answer}");
        busy.server.await.unwrap();
    }

    #[tokio::test]
    async fn even_the_first_client_is_served_away_from_the_event_loop() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let name = async || std::thread::current().name().unwrap().to_owned();
        let router = Router::new().route("/", get(name));
        tokio::spawn(serve(listener, router, std::future::pending()));
        let request = b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
        client.write_all(request).await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.ends_with("dui-http"), "{answer}");
    }

    #[tokio::test]
    async fn a_server_that_moves_serves_at_its_new_place_and_finishes_what_it_began() {
        let [old, new] = [
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
        ];
        let at = [old.local_addr().unwrap(), new.local_addr().unwrap()];
        let answer = Arc::new(Notify::new());
        let arrived = Arc::new(Notify::new());
        let route = {
            let (answer, arrived) = (answer.clone(), arrived.clone());
            get(move || async move {
                arrived.notify_one();
                answer.notified().await;
                "done"
            })
        };
        let router = Router::new()
            .route("/slow", route)
            .route("/", get(|| async { "here" }));
        let (moves, moved) = mpsc::channel(1);
        let server = tokio::spawn(serve_moving(old, moved, router, std::future::pending()));
        let ask = async |address, path: &str| {
            let mut client = TcpStream::connect(address).await.unwrap();
            let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
            client.write_all(request.as_bytes()).await.unwrap();
            client
        };
        let mut slow = ask(at[0], "/slow").await;
        arrived.notified().await;
        moves.send(new).await.unwrap();
        let mut answers = [String::new(), String::new()];
        let mut quick = ask(at[1], "/").await;
        quick.read_to_string(&mut answers[0]).await.unwrap();
        assert!(
            TcpStream::connect(at[0]).await.is_err(),
            "the old place is closed"
        );
        answer.notify_one();
        slow.read_to_string(&mut answers[1]).await.unwrap();
        assert!(
            answers[0].ends_with("here") && answers[1].ends_with("done"),
            "{answers:?}"
        );
        server.abort();
    }

    #[tokio::test]
    async fn a_request_that_never_finishes_is_cut_off_after_the_grace() {
        let mut busy = busy().await;
        let end = Instant::now();
        busy.stop.notify_one();
        busy.server.await.unwrap();
        let took = end.elapsed();
        assert!(took >= GRACE && took < GRACE * 2, "{took:?}");
        let mut answer = Vec::new();
        let cut = busy.client.read_to_end(&mut answer).await;
        assert!(cut.is_err() || answer.is_empty());
    }
}
