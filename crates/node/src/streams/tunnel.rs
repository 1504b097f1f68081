//! Tunnel: a stream of bytes between two programs on different nodes.
//!
//! A tunnel is encrypted like all other streams between peers, and its bytes are sent in frames.
//! The program's reads and writes go directly to the socket. So no other task and no queue is
//! needed.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use dui_core::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use super::connection::give_up_after;
use super::frame::{FRAME_BYTES_MAX, Incoming, Outgoing, ReadAhead, Step};
use super::secure::Sealing;

/// A stream of bytes to another node, encrypted like all streams between nodes. Both sides must
/// flush what they write. The tunnel is closed when one side drops it, or when one of the nodes
/// stops. It is also closed when its cluster key is removed, or the managers' key that the other
/// side has proven.
#[derive(Debug)]
pub struct Tunnel {
    peer: NodeId,
    peer_is_manager: bool,
    socket: TcpStream,
    sealing: Sealing,
    incoming: Incoming,
    ahead: ReadAhead,
    /// The last frame that has arrived. The frame is kept until the program has read all its bytes.
    frame: Vec<u8>,
    read: usize,
    outgoing: Option<Outgoing>,
    /// Nothing is sent on this channel. The node closes the tunnel by dropping the receiver.
    open: oneshot::Sender<()>,
}

impl Tunnel {
    /// Creates a tunnel on this stream. Also returns a one-shot receiver, which completes when the
    /// tunnel is dropped. Dropping that receiver closes the tunnel.
    pub(crate) fn new(
        peer: NodeId,
        peer_is_manager: bool,
        socket: TcpStream,
        sealing: Sealing,
    ) -> (Self, oneshot::Receiver<()>) {
        // Ignore errors. If the socket refuses this option, the next read or write will fail
        // anyway.
        let _ = socket.set_nodelay(true);
        let (open, dropped) = oneshot::channel();
        let tunnel = Self {
            peer,
            peer_is_manager,
            socket,
            sealing,
            incoming: Incoming::default(),
            ahead: ReadAhead::default(),
            frame: Vec::new(),
            read: 0,
            outgoing: None,
            open,
        };
        (tunnel, dropped)
    }

    /// The other node.
    pub fn peer(&self) -> NodeId {
        self.peer
    }

    /// Whether the other node has proven the managers' key on this stream. It is `false` for every
    /// node in a cluster without that key.
    pub fn peer_is_manager(&self) -> bool {
        self.peer_is_manager
    }

    /// See [`give_up_after`].
    pub(crate) fn give_up_after(&self, time: Duration) {
        give_up_after(&self.socket, time);
    }

    /// Waits for the next frame. Returns `false` if the other side has closed the
    /// tunnel.
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        loop {
            if !self.ahead.has_bytes() {
                ready!(self.socket.poll_read_ready(context))?;
            }
            match self
                .incoming
                .step(|buffer| self.ahead.read_from(&self.socket, buffer))
            {
                Ok(Step::Frame(sealed)) => {
                    let frame = self.sealing.open(sealed);
                    (self.frame, self.read) = (frame.ok_or(io::ErrorKind::InvalidData)?, 0);
                    return Poll::Ready(Ok(true));
                }
                Ok(Step::Partial) => {}
                Ok(Step::End) => return Poll::Ready(Ok(false)),
                Ok(Step::TooLarge(_)) => {
                    return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// If a frame is not completely sent yet, sends its remaining bytes.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(frame) = &mut self.outgoing {
            ready!(self.socket.poll_write_ready(context))?;
            match frame.step(|bytes| self.socket.try_write_vectored(bytes)) {
                Ok(true) => self.outgoing = None,
                Ok(false) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let tunnel = self.get_mut();
        if tunnel.open.poll_closed(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        while tunnel.read == tunnel.frame.len() {
            tunnel.frame = Vec::new();
            tunnel.read = 0;
            if !ready!(tunnel.poll_frame(context))? {
                return Poll::Ready(Ok(()));
            }
        }
        let unread = &tunnel.frame[tunnel.read..];
        let length = unread.len().min(buffer.remaining());
        buffer.put_slice(&unread[..length]);
        tunnel.read += length;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let tunnel = self.get_mut();
        if tunnel.open.is_closed() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        ready!(tunnel.poll_send(context))?;
        let length = bytes.len().min(FRAME_BYTES_MAX);
        let sealed = tunnel.sealing.seal(bytes[..length].to_vec());
        let sealed = sealed.ok_or(io::ErrorKind::ConnectionAborted)?;
        tunnel.outgoing = Some(Outgoing::new(sealed));
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_send(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let tunnel = self.get_mut();
        ready!(tunnel.poll_send(context))?;
        Pin::new(&mut tunnel.socket).poll_shutdown(context)
    }
}
