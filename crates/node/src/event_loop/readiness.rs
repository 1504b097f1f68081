//! Readiness: waits until the node has to read its peer socket.
//!
//! Normally, each packet wakes the node. When many nodes start at once, the node can
//! [pause](dui_core::Peer::pause) its reading. During a pause, packets do not wake the node. The
//! node reads them together at the end of the pause.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use dui_core::Mono;
use tokio::io::unix::AsyncFd;
use tokio::io::{Interest, Ready};

use crate::clock;
use crate::host::udp::{self, PeerSocket};

const QUEUES: Interest = Interest::READABLE.add(Interest::ERROR);
/// The polling interval for a socket that could not be registered with the tokio runtime.
const RETRY: Duration = Duration::from_millis(10);

/// The peer socket, and the event that triggers the next read of this socket.
#[derive(Debug)]
pub(crate) struct Readiness {
    socket: Arc<PeerSocket>,
    wakes: Wakes,
    /// Whether the node has read the socket until it was empty.
    is_drained: bool,
}

/// What wakes the node, so that it reads the socket.
#[derive(Debug)]
enum Wakes {
    Packet(AsyncFd<Arc<PeerSocket>>),
    /// The end of a pause. Until this time, packets do not wake the node.
    Time(Mono),
}

impl Readiness {
    /// Begins to watch `socket` for incoming packets.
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

    /// The end of the current pause in reading the socket. Until then, packets do not wake the
    /// node. The caller must call [`Self::wait`] again at this time.
    pub(crate) fn pause_end(&self) -> Option<Mono> {
        match self.wakes {
            Wakes::Packet(_) => None,
            Wakes::Time(end) => Some(end),
        }
    }

    /// Whether the node must read the socket now, even if no new packet arrives. This is the case
    /// if the socket was not read completely, or if a pause has ended.
    pub(crate) fn is_due(&self) -> bool {
        !self.is_drained || self.pause_end().is_some_and(|end| end <= clock::mono())
    }

    /// Waits until the node has to read the socket. Returns which kernel queues to read: the
    /// packets, the error reports, or both. After that, this function returns immediately each
    /// time, until [`Self::drained`] is called. Safe to cancel.
    pub(crate) async fn wait(&mut self) -> io::Result<Ready> {
        let mut queues = Ready::READABLE | Ready::ERROR;
        match &self.wakes {
            _ if self.is_due() => {}
            Wakes::Packet(socket) => {
                let mut guard = socket.ready(QUEUES).await?;
                queues = guard.ready();
                guard.clear_ready();
            }
            Wakes::Time(_) => pending().await,
        }
        self.is_drained = false;
        Ok(queues)
    }

    /// Records that the node has read all packets and error reports. If `pause_end` is set, a pause
    /// begins: new packets and reports do not wake the node until that time.
    pub(crate) fn drained(&mut self, pause_end: Option<Mono>) {
        self.is_drained = true;
        if let Some(end) = pause_end {
            self.wakes = Wakes::Time(end);
        } else if self.pause_end().is_some() {
            let watched = udp::watched(self.socket.clone(), QUEUES);
            let retry = |_| Wakes::Time(clock::mono() + RETRY);
            self.wakes = watched.map_or_else(retry, Wakes::Packet);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::UdpSocket;

    use tokio::time::timeout;

    use super::*;
    use crate::host::udp::Look;

    const PAUSE: Duration = Duration::from_millis(20);

    #[tokio::test(start_paused = true)]
    async fn a_packet_waits_for_the_end_of_a_pause_and_is_not_missed_after_it() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_nonblocking(true).unwrap();
        let here = socket.local_addr().unwrap();
        let mut readiness = Readiness::new(PeerSocket::new(socket, here.into()).unwrap()).unwrap();
        let socket = readiness.socket().clone();
        let receives = || matches!(socket.receive(&mut udp::receive_buffer()), Look::Found(_));

        readiness.drained(Some(Mono::MAX));
        socket.send(here, b"during the pause");
        assert!(timeout(PAUSE, readiness.wait()).await.is_err());
        readiness.drained(Some(clock::mono()));
        readiness.wait().await.unwrap();
        assert!(receives());

        socket.send(here, b"before the runtime watches the socket again");
        readiness.drained(None);
        assert_eq!(readiness.pause_end(), None);
        assert!(readiness.wait().await.unwrap().is_readable());
        let again = timeout(PAUSE, readiness.wait()).await;
        assert!(again.is_ok() && receives(), "the socket was not drained");

        readiness.drained(None);
        assert!(timeout(PAUSE, readiness.wait()).await.is_err());
    }
}
