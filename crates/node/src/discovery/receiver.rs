//! Receiver: reads a discovery socket, without a wake-up for each beacon.
//!
//! Every node of a network receives every beacon, but only a few nodes have to answer it. When
//! hundreds of nodes start one after another, each node would have hundreds of useless wake-ups. So
//! if many packets arrive within a second, the node switches to a timer. It then reads the socket
//! every 100 ms, and also when it wakes up for another reason. If packets keep coming, the interval
//! grows to 300 ms. During a flood the node reads more often, because the kernel drops packets when
//! the socket is full. After an interval without packets, the node stops the timer, and wakes up
//! for each packet again.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, Sleep, sleep};

use crate::host::udp;

/// Normally, the node wakes up for each packet. If more than this number of packets arrive within
/// [`WAKES_SPAN`], the node reads the socket on a timer instead.
const WAKES_MAX: u32 = 8;
const WAKES_SPAN: Duration = Duration::from_secs(1);
/// The first interval between two reads when the node reads the socket on a timer. Each further
/// interval is longer by this amount, up to [`LOOK_INTERVAL_MAX`].
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
const LOOK_INTERVAL_MAX: Duration = Duration::from_millis(300);
/// The largest number of packets that should arrive between two reads of the socket. If more
/// packets are expected, the node reads earlier. With the usual system settings, a socket has room
/// for about 300 packets, so it does not overflow.
const LOOK_PACKETS: u32 = 64;

/// The socket that receives multicast or broadcast beacons.
#[derive(Debug)]
pub(super) struct Receiver {
    socket: Arc<UdpSocket>,
    wakes: Wakes,
    /// The number of packets that were received after the time `since`.
    received: u32,
    since: Instant,
}

/// The event that triggers the next read of the socket.
#[derive(Debug)]
enum Wakes {
    Packet(AsyncFd<Arc<UdpSocket>>),
    /// A timer wakes the node. The second field is the duration of the timer.
    Time(Pin<Box<Sleep>>, Duration),
}

impl Receiver {
    /// Creates the receiver from a non-blocking socket.
    ///
    /// # Errors
    /// If there is no tokio runtime.
    pub(super) fn new(socket: UdpSocket) -> io::Result<Self> {
        let socket = Arc::new(socket);
        Ok(Self {
            wakes: Wakes::Packet(udp::watched(socket.clone(), Interest::READABLE)?),
            socket,
            received: 0,
            since: Instant::now(),
        })
    }

    /// Receives the next packet. Returns its length and its sender.
    pub(super) fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        loop {
            let result = match &mut self.wakes {
                Wakes::Packet(socket) => {
                    let Poll::Ready(Ok(mut readable)) = socket.poll_read_ready(context) else {
                        return Poll::Pending;
                    };
                    match readable.try_io(|socket| socket.get_ref().recv_from(buffer)) {
                        Ok(result) => result,
                        Err(_) => continue,
                    }
                }
                Wakes::Time(at, waited) => match self.socket.recv_from(buffer) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        // The socket is empty. If at least `LOOK_INTERVAL` has passed, restart the
                        // timer, even if it has not fired yet. This saves wake-ups: a busy node
                        // often reads the socket when it wakes up for other reasons.
                        let is_early = self.since.elapsed() < LOOK_INTERVAL;
                        if is_early && at.as_mut().poll(context).is_pending() {
                            return Poll::Pending;
                        }
                        let wait_max = LOOK_INTERVAL_MAX.min(*waited + LOOK_INTERVAL);
                        self.look_again(wait_max);
                        continue;
                    }
                    result => result,
                },
            };
            // Ignore errors. The socket reports each error only once, so this loop cannot spin on
            // an error.
            if let Ok(packet) = result {
                self.count();
                return Poll::Ready(packet);
            }
        }
    }

    // --- helpers ---

    /// Counts a packet that has arrived.
    fn count(&mut self) {
        if self.since.elapsed() >= WAKES_SPAN {
            self.received = 0;
            self.since = Instant::now();
        }
        self.received += 1;
        if self.received >= WAKES_MAX && matches!(self.wakes, Wakes::Packet(_)) {
            self.wakes = Wakes::Time(Box::pin(sleep(LOOK_INTERVAL)), LOOK_INTERVAL);
        }
    }

    /// Decides when to read the socket next, after a read has found it empty. If no packet has
    /// arrived during the last wait, the node reads when the next packet arrives. Otherwise, the
    /// node reads on a timer, after at most `wait_max`.
    fn look_again(&mut self, wait_max: Duration) {
        let received = std::mem::take(&mut self.received);
        let took = std::mem::replace(&mut self.since, Instant::now()).elapsed();
        let quiet = received == 0;
        let watched = quiet.then(|| udp::watched(self.socket.clone(), Interest::READABLE));
        self.wakes = match watched {
            Some(Ok(socket)) => Wakes::Packet(socket),
            _ => {
                let wait = wait_max.min(took * LOOK_PACKETS / received.max(1));
                Wakes::Time(Box::pin(sleep(wait)), wait)
            }
        };
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::time::timeout;

    use super::*;

    async fn next(receiver: &mut Receiver) -> usize {
        let mut buffer = udp::receive_buffer();
        let packet = std::future::poll_fn(|context| receiver.poll_receive(context, &mut buffer));
        packet.await.0
    }

    /// Returns a receiver, and a socket that sends to this receiver. The receiver has just received
    /// `packets` packets.
    async fn after(packets: u32) -> (Receiver, Arc<UdpSocket>) {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_nonblocking(true).unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        sender.connect(socket.local_addr().unwrap()).unwrap();
        let mut receiver = Receiver::new(socket).unwrap();
        for _ in 0..packets {
            sender.send(b"early").unwrap();
            assert_eq!(next(&mut receiver).await, 5);
        }
        (receiver, sender.into())
    }

    /// Sends a packet after `wait`. Returns the time from this call until `receiver` has received
    /// the packet.
    async fn late(wait: Duration, receiver: &mut Receiver, sender: &Arc<UdpSocket>) -> Duration {
        let (start, sender) = (Instant::now(), sender.clone());
        tokio::spawn(async move {
            sleep(wait).await;
            sender.send(b"late").unwrap();
        });
        assert_eq!(next(receiver).await, 4);
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn after_many_packets_none_wakes_the_node_until_they_end() {
        let (mut receiver, sender) = after(WAKES_MAX).await;
        let took = late(LOOK_INTERVAL / 2, &mut receiver, &sender).await;
        assert!(took >= LOOK_INTERVAL, "{took:?}");

        let silence = timeout(LOOK_INTERVAL_MAX * 2, next(&mut receiver)).await;
        assert!(silence.is_err());
        assert!(matches!(receiver.wakes, Wakes::Packet(_)));
        sender.send(b"again").unwrap();
        assert_eq!(next(&mut receiver).await, 5);
    }

    #[tokio::test(start_paused = true)]
    async fn while_packets_keep_coming_the_node_reads_them_more_rarely() {
        let (mut receiver, sender) = after(WAKES_MAX).await;
        for intervals in [1, 2, 3, 3] {
            let took = late(LOOK_INTERVAL / 2, &mut receiver, &sender).await;
            assert_eq!(took.as_millis() / LOOK_INTERVAL.as_millis(), intervals);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn during_a_flood_the_socket_is_read_before_it_is_full() {
        let (mut receiver, sender) = after(LOOK_PACKETS * 10).await;
        let wait = LOOK_INTERVAL + Duration::from_millis(1);
        let took = late(wait, &mut receiver, &sender).await;
        assert!(took < LOOK_INTERVAL * 3 / 2, "{took:?}");
    }
}
