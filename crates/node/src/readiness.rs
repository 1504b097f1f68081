//! Readiness: waits until the node has to read its peer socket.
//!
//! Normally, each packet wakes the node. While many nodes start, the core allows
//! [pauses](dui_core::Peer::pause). Then the runtime does not watch the socket, and the
//! node reads the socket at the end of each pause.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::unix::AsyncFd;
use tokio::io::{Interest, Ready};
use tokio::time::{Sleep, sleep};

use crate::udp::{self, PeerSocket};

const QUEUES: Interest = Interest::READABLE.add(Interest::ERROR);
/// If the runtime cannot watch the socket, the node reads it after this time.
const RETRY: Duration = Duration::from_millis(10);

/// The peer socket, and the next reason to read it.
#[derive(Debug)]
pub(crate) struct Readiness {
    socket: Arc<PeerSocket>,
    wakes: Wakes,
    /// Whether the node has read the socket to its end.
    is_drained: bool,
}

/// What wakes the node, so that it reads the socket.
#[derive(Debug)]
enum Wakes {
    Packet(AsyncFd<Arc<PeerSocket>>),
    /// The end of a pause.
    Time(Pin<Box<Sleep>>),
}

impl Readiness {
    /// Begins to wait for this socket.
    ///
    /// # Errors
    /// If there is no tokio runtime.
    pub(crate) fn new(socket: PeerSocket) -> io::Result<Self> {
        let socket = Arc::new(socket);
        Ok(Self {
            wakes: Wakes::Packet(udp::watched(socket.clone(), QUEUES)?),
            socket,
            is_drained: true,
        })
    }

    pub(crate) fn socket(&self) -> &Arc<PeerSocket> {
        &self.socket
    }

    /// Whether packets may wait in the socket, and do not wake the node.
    pub(crate) fn is_pausing(&self) -> bool {
        matches!(self.wakes, Wakes::Time(_))
    }

    /// Waits until the node has to read the socket, and returns the queues to read. After
    /// that, this does not wait again until [`Self::drained`] is called. Safe to cancel.
    pub(crate) async fn wait(&mut self) -> io::Result<Ready> {
        let mut queues = Ready::READABLE | Ready::ERROR;
        match &mut self.wakes {
            _ if !self.is_drained => {}
            Wakes::Packet(socket) => {
                let mut guard = socket.ready(QUEUES).await?;
                queues = guard.ready();
                guard.clear_ready();
            }
            Wakes::Time(end) => end.await,
        }
        self.is_drained = false;
        Ok(queues)
    }

    /// Handles that the node has read all packets and reports. `pause`: how long further
    /// ones may wait.
    pub(crate) fn drained(&mut self, pause: Option<Duration>) {
        self.is_drained = true;
        let after = |time| Wakes::Time(Box::pin(sleep(time)));
        if let Some(pause) = pause {
            self.wakes = after(pause);
        } else if self.is_pausing() {
            let watched = udp::watched(self.socket.clone(), QUEUES);
            self.wakes = watched.map_or_else(|_| after(RETRY), Wakes::Packet);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::UdpSocket;

    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::udp::Look;

    const PAUSE: Duration = Duration::from_millis(20);

    #[tokio::test(start_paused = true)]
    async fn a_packet_waits_for_the_end_of_a_pause_and_is_not_missed_after_it() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_nonblocking(true).unwrap();
        let here = socket.local_addr().unwrap();
        let mut readiness = Readiness::new(PeerSocket::new(socket, here.into()).unwrap()).unwrap();
        let socket = readiness.socket().clone();
        let receives = || matches!(socket.receive(&mut udp::receive_buffer()), Look::Found(_));

        let began = Instant::now();
        readiness.drained(Some(PAUSE));
        socket.send(here, b"during the pause");
        readiness.wait().await.unwrap();
        assert!(began.elapsed() >= PAUSE && receives());

        socket.send(here, b"before the runtime watches the socket again");
        readiness.drained(None);
        assert!(!readiness.is_pausing());
        assert!(readiness.wait().await.unwrap().is_readable());
        let again = timeout(PAUSE, readiness.wait()).await;
        assert!(again.is_ok() && receives(), "the socket was not drained");

        readiness.drained(None);
        assert!(timeout(PAUSE, readiness.wait()).await.is_err());
    }
}
