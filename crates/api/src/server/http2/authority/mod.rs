//! Authority: serves gRPC clients whose `:authority` is not a valid URI authority.
//!
//! etcd accepts any `:authority`, and its clients rely on that:
//!
//! | client | sends |
//! |---|---|
//! | etcd's Go client 3.4 | `http://HOST:PORT` |
//! | etcd's Go client 3.5.0 | `#initially=[HOST:PORT]` |
//! | gRPC's C core with several addresses | `HOST:PORT,HOST:PORT` |
//!
//! The library `h2` resets such requests on purpose, before our code sees them. So an adapter
//! replaces the value on its way from the socket to `h2`. `frames` finds the header blocks, and
//! `fields` rewrites them. Neither does I/O, and neither refuses anything: what they cannot parse
//! goes to `h2` unchanged.
//!
//! A client uses one authority for a connection. If the first request needs no repair, the
//! adapter frees its buffers, and later reads go straight to the socket.

#[cfg(test)]
mod check;
mod fields;
mod frames;
#[cfg(test)]
mod tests;

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use frames::Frames;

/// The server's side of an HTTP/2 connection, from the first byte of the preface.
pub(super) struct Adapter<S> {
    socket: S,
    frames: Frames,
    /// Output of `frames` that the server has not read. The socket is read only when this is empty.
    unread: Bytes,
}

impl<S> Adapter<S> {
    pub(super) fn new(socket: S) -> Self {
        Self {
            socket,
            frames: Frames::new(),
            unread: Bytes::new(),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Adapter<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            if self.frames.is_off() || buffer.remaining() == 0 {
                return Pin::new(&mut self.socket).poll_read(context, buffer);
            }
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
            let mut output = Vec::new();
            match &buffer.filled()[before..] {
                [] => self.frames.turn_off(&mut output),
                input => self.frames.handle(input, &mut output),
            }
            buffer.set_filled(before);
            self.unread = output.into();
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Adapter<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
