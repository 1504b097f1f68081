//! Streams: TCP connections between nodes, which carry length-prefixed frames. Each stream
//! has its own task.
//!
//! The node's main task never waits for a stream. Outgoing frames are put into a bounded queue. If
//! the queue of a stream is full, the stream is closed. Received frames are passed to the main task
//! through a channel. If that channel is full, the streams stop reading, and so the other nodes
//! stop sending.

mod connection;
mod event;
mod foreign;
mod frame;
mod rate;
mod secure;
mod tunnel;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{EndOfStream, Refusal, StreamId};
use dui_disk::FILES_REMEDY;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};

use crate::host::host_ip::{HostIp, without_zone};
use crate::rpc::{RpcServer, is_hello};
use connection::NoFrame;
pub(crate) use connection::{carry, connect, give_up_after, hear, say, turn_away};
pub(crate) use event::StreamEvent;
use frame::FRAME_BYTES_MAX;
use rate::Rates;
pub(crate) use secure::{Sealing, Security, Unsecured};
pub use tunnel::Tunnel;

/// The largest number of frames that can wait to be sent on one stream. If more frames wait, the
/// stream is closed.
const QUEUE_FRAMES_MAX: usize = 64;

/// The capacity of the queue that carries the events of all streams to the node's main task.
const EVENTS_MAX: usize = 64;

/// How long the node waits after `accept` has failed. The usual cause is that the process has no
/// free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// All streams of a node.
#[derive(Debug)]
pub(crate) struct Streams {
    open: HashMap<StreamId, Open>,
    events: mpsc::Sender<StreamEvent>,
    rates: Rates,
    /// The id of the next accepted stream. Accepted streams have odd ids.
    next_accepted: u64,
    /// The source address of outgoing streams. Other nodes must be able to recognize this node by
    /// this address.
    source: HostIp,
    security: Arc<Security>,
    /// Serves the accepted streams that carry RPC requests or tunnels.
    rpc_server: Arc<RpcServer>,
}

#[derive(Debug)]
struct Open {
    frames: mpsc::Sender<Vec<u8>>,
    task: AbortHandle,
}

impl Streams {
    /// Creates an empty set of streams, and the receiver for their events.
    pub(crate) fn new(
        source: HostIp,
        security: Arc<Security>,
        rpc_server: Arc<RpcServer>,
    ) -> (Self, mpsc::Receiver<StreamEvent>) {
        let (events, received) = mpsc::channel(EVENTS_MAX);
        let streams = Self {
            open: HashMap::new(),
            events,
            rates: Rates::default(),
            next_accepted: 1,
            source,
            security,
            rpc_server,
        };
        (streams, received)
    }

    /// Sets the source address for new streams. Called when the node's address has changed.
    pub(crate) fn moved(&mut self, source: HostIp) {
        self.source = source;
    }

    /// Opens a stream. The caller can send frames immediately. The frames are queued until the
    /// stream is connected.
    pub(crate) fn open(&mut self, stream: StreamId, to: SocketAddr) {
        let security = self.security.clone();
        let events = self.events.clone();
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let source = self.source;
        let task = tokio::spawn(async move {
            let mut socket = match connection::connect(source, to).await {
                Ok(socket) => socket,
                Err(how) => return connection::report(stream, Some(how), &events).await,
            };
            let sealing = match security.open(&mut socket, to).await {
                Ok(sealing) => sealing,
                Err(why) => return connection::report_unsecured(stream, why, &events).await,
            };
            let key = sealing.key();
            let how = tokio::select! {
                how = connection::run(stream, socket, sealing, queue, &events) => how,
                () = security.removed(key) => Some(EndOfStream::Broken),
            };
            connection::report(stream, how, &events).await;
        });
        let task = task.abort_handle();
        self.open.insert(stream, Open { frames, task });
    }

    /// Adds an accepted connection, and returns the id of its stream. If there are too many
    /// connections, closes this connection and returns `None`.
    pub(crate) fn accept(&mut self, socket: TcpStream, from: SocketAddr) -> Option<StreamId> {
        let allowed = self.rates.allow(from.ip());
        let admitted = allowed.then(|| self.rpc_server.port().admit(from.ip()));
        let Some(admitted) = admitted.flatten() else {
            tracing::debug!(target: "dui", event = "stream_not_admitted", %from);
            turn_away(socket);
            return None;
        };
        let stream = StreamId(self.next_accepted);
        self.next_accepted += 2;
        let events = self.events.clone();
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let (security, rpc_server) = (self.security.clone(), self.rpc_server.clone());
        let task = tokio::spawn(async move {
            let (mut socket, unproven) = (socket, rpc_server.port().unproven());
            let proven = tokio::select! {
                biased;
                () = admitted.evicted() => Err(Unproven::Ended(EndOfStream::Broken)),
                proven = prove(&security, &mut socket, from) => proven,
            };
            drop(unproven);
            let (sealing, first) = match proven {
                Ok(proven) => proven,
                Err(why) => {
                    match why {
                        Unproven::Ended(EndOfStream::Broken) => turn_away(socket),
                        _ => drop(socket),
                    }
                    drop(admitted);
                    return match why {
                        Unproven::Unsecured(why) => {
                            connection::report_unsecured(stream, why, &events).await;
                        }
                        Unproven::Ended(how) => {
                            connection::report(stream, Some(how), &events).await;
                        }
                    };
                }
            };
            // If a stream for gossip were closed, the peer would conclude that this node has failed.
            admitted.works();
            let key = sealing.key();
            let carrying = async {
                if is_hello(&first) {
                    rpc_server
                        .serve((socket, sealing), from, &admitted, &first)
                        .await;
                    return Some(EndOfStream::Closed);
                }
                match events.send(StreamEvent::Frame(stream, first)).await {
                    Ok(()) => connection::run(stream, socket, sealing, queue, &events).await,
                    // Sending fails only if the node's main task has ended, and then the event is
                    // no longer needed.
                    Err(_) => None,
                }
            };
            let how = tokio::select! {
                how = carrying => how,
                () = security.removed(key) => Some(EndOfStream::Broken),
            };
            drop(admitted);
            connection::report(stream, how, &events).await;
        });
        let task = task.abort_handle();
        self.open.insert(stream, Open { frames, task });
        Some(stream)
    }

    /// Sends one frame. Does nothing if the stream no longer exists.
    ///
    /// # Errors
    /// [`EndOfStream::Broken`] if the frame is too large, or if too many frames are queued. The
    /// stream is then closed.
    pub(crate) fn send(&mut self, stream: StreamId, frame: &[u8]) -> Result<(), EndOfStream> {
        let Some(open) = self.open.get(&stream) else {
            return Ok(());
        };
        if frame.len() <= FRAME_BYTES_MAX {
            match open.frames.try_send(frame.to_vec()) {
                // `Closed` means that the stream's task has just ended. That is no error here,
                // because the task reports the end of the stream itself.
                Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => return Ok(()),
                Err(mpsc::error::TrySendError::Full(_)) => {}
            }
        }
        open.task.abort();
        self.open.remove(&stream);
        Err(EndOfStream::Broken)
    }

    /// Closes a stream after all earlier frames were sent.
    pub(crate) fn close(&mut self, stream: StreamId) {
        // Removing the entry closes the queue of the stream. The stream's task then sends the
        // remaining frames, and closes the connection.
        self.open.remove(&stream);
    }

    /// Returns `event`. Returns `None` instead if the stream was closed while the event was in the
    /// queue.
    pub(crate) fn admit(&mut self, event: StreamEvent) -> Option<StreamEvent> {
        let current = match &event {
            StreamEvent::Frame(stream, _) | StreamEvent::Refused(stream, ..) => {
                self.open.contains_key(stream)
            }
            StreamEvent::Ended(stream, _) => self.open.remove(stream).is_some(),
        };
        current.then_some(event)
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        // A stopped node sends nothing more, so close all sockets at once.
        for open in self.open.values() {
            open.task.abort();
        }
    }
}

/// Why the other side of an accepted stream could not prove that it is a peer.
enum Unproven {
    Unsecured(Unsecured),
    Ended(EndOfStream),
}

/// Waits for the first frame of an accepted stream. If there is a cluster key, a valid first frame
/// proves that the sender has this key.
async fn prove(
    security: &Security,
    socket: &mut TcpStream,
    from: SocketAddr,
) -> Result<(Sealing, Vec<u8>), Unproven> {
    let sealing = security.accept(socket, from).await;
    let mut sealing = sealing.map_err(Unproven::Unsecured)?;
    let first = connection::first_frame(socket, &mut sealing).await;
    let first = first.map_err(|why| match why {
        NoFrame::Ended(how) => Unproven::Ended(how),
        NoFrame::Foreign(protocol) => {
            let refusal = Refusal::OtherProtocol { protocol, from };
            Unproven::Unsecured(Unsecured::Refused(refusal, None))
        }
    })?;
    Ok((sealing, first))
}

/// Accepts connections at the peer port.
#[derive(Debug)]
pub(crate) struct Listener {
    listener: TcpListener,
    paused_until: Option<Instant>,
}

impl Listener {
    /// Creates the listener from a bound, non-blocking socket.
    ///
    /// # Errors
    /// If there is no tokio runtime.
    pub(crate) fn new(listener: std::net::TcpListener) -> io::Result<Self> {
        Ok(Self {
            listener: TcpListener::from_std(listener)?,
            paused_until: None,
        })
    }

    /// Waits for the next connection. Safe to cancel.
    pub(crate) async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            if let Some(until) = self.paused_until {
                sleep_until(until).await;
                self.paused_until = None;
            }
            match self.listener.accept().await {
                Ok((socket, from)) => return (socket, without_zone(from)),
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    // Most likely, the process has no file descriptor left. In that case, the
                    // connection stays in the kernel's queue, and an immediate retry would fail
                    // again. So wait for a while.
                    tracing::warn!(
                        target: "dui", event = "accept_failed", %error, remedy = FILES_REMEDY,
                    );
                    self.paused_until = Some(Instant::now() + ACCEPT_PAUSE);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
