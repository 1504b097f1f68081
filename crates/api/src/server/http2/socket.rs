//! Socket: wraps an HTTP/2 connection for hyper, the HTTP library.
//!
//! The server has already read the first bytes of the connection, to detect the HTTP version. The
//! wrapper passes these bytes to hyper first. The wrapper also closes the connection if the client
//! stops reading.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::streams::Streams;
use crate::server::patience::Patience;
use crate::server::socket::UNREAD_INTERVAL;
use crate::server::tls::Stream;

/// The length of the preface that each client sends first (RFC 9113, section 3.4).
const PREFACE_BYTES: usize = 24;

/// How many bytes the socket reads from an unauthenticated client before it pauses. Without pauses,
/// hyper would buffer all received requests before the first request reaches the access check. One
/// megabyte can contain 80,000 requests.
const STRANGER_READ_BYTES: usize = 16 << 10;
const STRANGER_PAUSE: Duration = Duration::from_millis(1);

/// An HTTP/2 connection, wrapped for hyper, the HTTP library.
pub(super) struct Socket {
    stream: Stream,
    /// Bytes that were read before the protocol was known. They have not been passed to hyper yet.
    begun: Bytes,
    streams: Arc<Streams>,
    /// The timeout for a client that does not read.
    patience: Patience,
    /// Whether hyper has written data since its last complete flush.
    has_written: bool,
    /// How many bytes an unauthenticated client has sent since the socket last paused its reads:
    /// see `STRANGER_READ_BYTES`.
    stranger_bytes: usize,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Socket {
    /// Waits until the client has sent the whole HTTP/2 preface. The preface is read here so that
    /// the caller can set a timeout, because hyper has no timeout for the preface. `begun` has the
    /// bytes that were already read.
    pub(super) async fn open(
        mut stream: Stream,
        begun: Bytes,
        streams: Arc<Streams>,
    ) -> io::Result<Self> {
        let mut begun = Vec::from(begun);
        while begun.len() < PREFACE_BYTES {
            if stream.read_buf(&mut begun).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(Self {
            stream,
            begun: begun.into(),
            streams,
            patience: Patience::new(UNREAD_INTERVAL),
            has_written: false,
            stranger_bytes: 0,
            pause: None,
        })
    }

    /// Reads from an unauthenticated client, and pauses regularly: see [`STRANGER_READ_BYTES`].
    fn poll_read_stranger(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.stranger_bytes >= STRANGER_READ_BYTES {
            let begin = || Box::pin(sleep(STRANGER_PAUSE));
            ready!(self.pause.get_or_insert_with(begin).as_mut().poll(context));
            (self.stranger_bytes, self.pause) = (0, None);
        }
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.stranger_bytes += buffer.filled().len() - before;
        read
    }

    /// Updates the state after a completed flush. A flush does not prove that hyper has sent all
    /// frames, because hyper also flushes when its buffer is full. But if hyper has written nothing
    /// after the previous flush, then all frames have been sent.
    fn flushed(&mut self, context: &mut Context<'_>) {
        if self.patience.end() {
            self.streams.go_on();
        }
        let has_written = std::mem::take(&mut self.has_written);
        if self.streams.strangers.has_unsent() {
            match has_written {
                // Wake the task, so that hyper is polled again. hyper flushes on every poll.
                true => context.waker().wake_by_ref(),
                false => self.streams.strangers.sent(),
            }
        }
    }

    /// Handles the result of a write. Returns an error if the client has not read
    /// for too long.
    fn wrote(
        &mut self,
        context: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match &written {
            Poll::Ready(Ok(bytes)) => {
                self.has_written = true;
                self.streams.wrote(*bytes);
                self.patience.pass(*bytes);
            }
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.wait_for_reader(context)?,
        }
        written
    }

    fn wait_for_reader(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.streams.check()?;
        self.streams.wait();
        self.patience.check(context)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.streams.check()?;
        if self.begun.is_empty() {
            return match self.streams.is_known() {
                true => Pin::new(&mut self.stream).poll_read(context, buffer),
                false => self.poll_read_stranger(context, buffer),
            };
        }
        let length = self.begun.len().min(buffer.remaining());
        buffer.put_slice(&self.begun.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.wrote(context, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.wrote(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        if flushed.is_pending() {
            self.wait_for_reader(context)?;
        } else {
            self.flushed(context);
        }
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
