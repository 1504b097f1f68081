//! Socket: wraps a client connection for hyper, the HTTP library.
//!
//! The wrapper does three things:
//!
//! - It marks the connection as idle while the server waits for the client. If there are too many
//!   connections, the server can close an idle one.
//! - It closes the connection if the client does not read the response.
//! - If hyper cannot parse a request, the wrapper replaces hyper's error response, which has only a
//!   status. The new response also contains the reason.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use dui_client::Code;
use dui_node::Admitted;
use dui_node::core::mutex::lock;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::exchange::refusal::Refusal;
use crate::server::patience::Patience;
use crate::server::tls::{RECORD, Stream};

/// The longest time that a client may take to read each mebibyte of a response. If less than a
/// mebibyte is left, the client must read the rest within this time. If the client is slower, the
/// node closes the connection.
pub(crate) const UNREAD_INTERVAL: Duration = Duration::from_secs(30);

/// If the client is still sending after the last response, the connection stays open for this time.
/// The client can read the response during this time.
const LINGER: Duration = Duration::from_secs(1);

/// The maximum size of a request head (request line and headers). The limit is
/// generous, because a browser may send kilobytes of cookies that belong to other
/// programs on this host.
pub(crate) const HEAD_BYTES_MAX: usize = 32 * 1024;

/// If a response has at most this many bytes, its head and body are copied into one buffer. The
/// kernel sends one small buffer faster than two buffers.
const JOINED_BYTES_MAX: usize = 1024;

/// What a connection is doing now.
#[derive(Default)]
pub(crate) struct Stage {
    now: AtomicU8,
    /// Whether the answer is an event stream without an end.
    endless: AtomicBool,
    client_done: Notify,
    upgrade: Mutex<Option<Upgrade>>,
}

/// What serves a connection after HTTP and TLS have ended.
type Upgrade = Box<dyn FnOnce(TcpStream) -> BoxFuture<'static, ()> + Send>;

/// The node waits for the head of a request, or is reading it.
const HEAD: u8 = 0;
/// The node is handling the request. The body may still be arriving.
const WORK: u8 = 1;
/// The answer is ready, but no part of it is written yet.
const ANSWER: u8 = 2;
/// At least a part of the answer is written.
const WRITTEN: u8 = 3;

impl Stage {
    /// Records that the head of a request has been read.
    pub(crate) fn request(&self) {
        self.set(WORK);
    }

    /// Records that the response to the request is ready.
    pub(crate) fn answer(&self) {
        self.set(ANSWER);
    }

    /// Records that the response is an endless stream: see [`Self::client_done`].
    pub(crate) fn endless(&self) {
        self.endless.store(true, Ordering::Relaxed);
    }

    /// Resolves when the client closes its side of the connection during an endless response.
    /// Either the client has disconnected, or it has only stopped sending (half-close). The next
    /// write shows which of the two is true.
    pub(crate) async fn client_done(&self) {
        self.client_done.notified().await;
    }

    /// Hands the bare socket to `serve`, once a response with the status 101 is sent.
    pub(crate) fn upgrade<F>(&self, serve: impl FnOnce(TcpStream) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        *lock(&self.upgrade) = Some(Box::new(|socket| Box::pin(serve(socket))));
    }

    pub(super) fn take_upgrade(&self) -> Option<Upgrade> {
        lock(&self.upgrade).take()
    }

    fn set(&self, stage: u8) {
        self.now.store(stage, Ordering::Relaxed);
    }

    fn is(&self, stage: u8) -> bool {
        self.now.load(Ordering::Relaxed) == stage
    }
}

/// A client connection, wrapped for the HTTP library.
pub(crate) struct Socket {
    stream: Stream,
    place: Arc<Admitted>,
    stage: Arc<Stage>,
    /// The timeout for a client that does not read.
    patience: Patience,
    /// Whether hyper has failed to parse a request, and has written its own error response.
    rejected: bool,
    /// Whether the client's first bytes are a TLS record.
    is_tls: bool,
    /// Whether the client has closed its side of the connection. This is checked only while the
    /// response is an endless stream.
    client_done: bool,
}

impl Socket {
    pub(crate) fn new(stream: Stream, place: Arc<Admitted>, stage: Arc<Stage>) -> Self {
        Self {
            stream,
            place,
            stage,
            patience: Patience::new(UNREAD_INTERVAL),
            rejected: false,
            is_tls: false,
            client_done: false,
        }
    }

    /// Whether the client has started a TLS handshake, although this port has no TLS.
    pub(crate) fn is_tls_misplaced(&self) -> bool {
        self.rejected && self.is_tls
    }

    /// Returns the connection itself, so that another protocol can use it.
    pub(crate) fn into_stream(self) -> Stream {
        self.stream
    }

    /// Closes a connection after hyper has finished with it. Before closing, this function reads
    /// and discards the remaining input for a short time. If the connection were closed
    /// immediately, a client that is still sending would not receive the response.
    pub(crate) async fn end(mut self, error: Option<&hyper::Error>) {
        let ending = async {
            if self.rejected {
                let rejection = if self.is_tls {
                    Refusal::new(Code::BadRequest, "this port has no TLS: use http://")
                } else {
                    rejection(error)
                };
                self.stream.write_all(&rejection.to_http()).await?;
            }
            self.stream.shutdown().await?;
            let mut rest = [0; 4096];
            while self.stream.read(&mut rest).await? > 0 {}
            io::Result::Ok(())
        };
        // Ignore the result: the connection is closed in any case, even after a timeout.
        let _ = timeout(LINGER, ending).await;
    }

    /// Whether hyper has failed to parse a request head, and is now writing its own error response.
    fn rejects(&mut self) -> bool {
        self.rejected |= self.stage.is(HEAD);
        // In the stage `ANSWER`, every write is a part of the response. A write in the stage `WORK`
        // can only be "100 Continue".
        if self.stage.is(ANSWER) {
            self.stage.set(WRITTEN);
        }
        self.rejected
    }

    /// Checks whether the client has closed its side of the connection during an endless response.
    /// Returns an error if the client has certainly disconnected.
    fn look_for_client(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        if self.client_done {
            return self.stream.take_error()?.map_or(Ok(()), Err);
        }
        match self.stream.poll_closed(context) {
            Poll::Ready(Ok(true)) => {
                self.client_done = true;
                self.stage.client_done.notify_one();
            }
            Poll::Ready(Err(error)) => return Err(error),
            Poll::Ready(Ok(false)) | Poll::Pending => {}
        }
        Ok(())
    }

    /// Handles the result of a write. Returns an error if the client has not read
    /// for too long.
    fn wrote(
        &mut self,
        context: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match &written {
            Poll::Ready(Ok(bytes)) => self.patience.pass(*bytes),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.wait_for_reader(context)?,
        }
        written
    }

    /// Marks the connection as idle, because the client is not reading. Returns an
    /// error if the client has not read for too long.
    fn wait_for_reader(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.place.waits();
        self.patience.check(context)
    }
}

/// Builds the refusal for a request that hyper could not parse.
fn rejection(error: Option<&hyper::Error>) -> Refusal {
    if error.is_some_and(hyper::Error::is_parse_too_large) {
        let detail = format!(
            "the request line and headers can have at most {} KiB and 100 header lines: send fewer cookies and headers, and put large data in the body",
            HEAD_BYTES_MAX / 1024
        );
        return Refusal::new(Code::HeadTooLarge, detail);
    }
    let why = error.map_or_else(String::new, |error| format!(" ({error})"));
    let detail = format!("this is not a valid HTTP/1.1 request{why}: fix the client");
    Refusal::new(Code::BadRequest, detail)
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_pending() {
            self.place.waits();
        } else if let Some(first) = buffer.filled().get(before) {
            if self.stage.is(WORK) {
                // These bytes belong to a request body, so mark the connection as busy.
                // The code that reads the body enforces a minimum speed.
                self.place.works();
            } else if self.stage.is(WRITTEN) {
                self.stage.set(HEAD);
            } else {
                self.is_tls |= *first == RECORD;
            }
        }
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.rejects() {
            return Poll::Ready(Ok(bytes.len()));
        }
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.wrote(context, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length = parts.iter().map(|part| part.len()).sum();
        if length <= JOINED_BYTES_MAX {
            let (mut joined, mut end) = ([0; JOINED_BYTES_MAX], 0);
            for part in parts {
                joined[end..end + part.len()].copy_from_slice(part);
                end += part.len();
            }
            return self.poll_write(context, &joined[..end]);
        }
        if self.rejects() {
            return Poll::Ready(Ok(length));
        }
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.wrote(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper calls this method when it has written all of its buffered data. With TLS,
    /// some of that data might not have been sent yet.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        if flushed.is_pending() {
            self.wait_for_reader(context)?;
        } else if self.patience.end() && !self.stage.is(HEAD) {
            self.place.works();
        }
        if self.stage.endless.load(Ordering::Relaxed) {
            self.look_for_client(context)?;
        }
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.rejected {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
