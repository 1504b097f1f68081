//! Connection: sends requests to one node over one stream, and receives the
//! responses.
//!
//! Each request has a number, and its response has the same number. So the responses can arrive in
//! any order. A response is ignored if the caller has stopped waiting for it.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use dui_flow::budget::Budget;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::assembly::{Assembly, Message};
use super::silence::{Silence, Standing};
use super::{IDLE_MAX, QUEUE_FRAMES_MAX, number_of, parts};
use crate::streams::{Sealing, StreamEvent, carry};

/// A connection to one node. Clones share the same connection.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    frames: mpsc::Sender<Vec<u8>>,
    shared: Arc<Shared>,
}

/// The data that the callers share with the task that receives the responses.
#[derive(Debug)]
struct Shared {
    next: AtomicU32,
    /// Held while a request is queued. Requests leave whole, in the order of their callers.
    turn: tokio::sync::Mutex<()>,
    /// The callers that wait for a response, indexed by request number.
    waiting: Mutex<HashMap<u32, oneshot::Sender<Vec<u8>>>>,
    silence: Mutex<Silence>,
    /// Whether a caller gave up in the middle of sending its request. The connection is then
    /// unusable. The other node waits for the rest of the request, and closes the connection after
    /// a timeout.
    broken_off: AtomicBool,
}

/// The connection was closed before the response arrived.
#[derive(Debug)]
pub(super) struct Ended {
    /// Whether the whole request had been sent.
    pub(super) sent: bool,
}

impl Connection {
    /// Starts a connection on a stream whose hello was sent. When `key_removed`
    /// completes, the connection is closed, even if requests are pending.
    pub(super) fn new(
        socket: TcpStream,
        sealing: Sealing,
        budget: Budget,
        key_removed: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let (events, mut received) = mpsc::channel(QUEUE_FRAMES_MAX);
        let shared = Arc::new(Shared {
            next: AtomicU32::default(),
            turn: tokio::sync::Mutex::default(),
            waiting: Mutex::default(),
            silence: Mutex::new(Silence::new(Instant::now())),
            broken_off: AtomicBool::default(),
        });
        let asking = shared.clone();
        tokio::spawn(async move {
            let carrying = carry(socket, sealing, queue, events);
            let hearing = async {
                let mut assembly = Assembly::new(budget);
                loop {
                    let slow = assembly.deadline();
                    let deadline = slow.unwrap_or_else(|| Instant::now() + IDLE_MAX);
                    let frame = match timeout_at(deadline, received.recv()).await {
                        Ok(Some(StreamEvent::Frame(_, frame))) => frame,
                        // Nothing has arrived for `IDLE_MAX`. But a caller still waits for a slow
                        // response, so keep the connection open.
                        Err(_) if slow.is_none() && !lock(&asking.waiting).is_empty() => continue,
                        _ => break,
                    };
                    *lock(&asking.silence) = Silence::new(Instant::now());
                    let asked = number_of(&frame);
                    let waits = |number: &u32| lock(&asking.waiting).contains_key(number);
                    if let Some(number) = asked.filter(|number| !waits(number)) {
                        // No caller waits for this message. Either there was no
                        // such request, or the caller has given up.
                        assembly.forget(number);
                        continue;
                    }
                    match assembly.take(frame).await {
                        Ok(Some(Message { number, bytes, .. })) => {
                            let asked = lock(&asking.waiting).remove(&number);
                            asked.map(|reply| reply.send(bytes.into()));
                        }
                        Ok(None) => {}
                        Err(_) => break,
                    }
                }
            };
            tokio::select! {
                () = carrying => {}
                () = hearing => {}
                () = key_removed => {}
            }
            // No more responses can arrive, so wake all waiting callers with an error.
            lock(&asking.waiting).clear();
        });
        Self { frames, shared }
    }

    pub(super) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    pub(super) fn standing(&self) -> Standing {
        if self.frames.is_closed() || self.shared.broken_off.load(Ordering::Relaxed) {
            Standing::Ended
        } else {
            lock(&self.shared.silence).standing()
        }
    }

    /// Sends a request, and returns the response.
    ///
    /// # Errors
    /// [`Ended`].
    pub(super) async fn ask(&self, call: &[u8]) -> Result<Vec<u8>, Ended> {
        let number = self.shared.next.fetch_add(1, Ordering::Relaxed);
        let (reply, answer) = oneshot::channel();
        lock(&self.shared.waiting).insert(number, reply);
        let mut asked = Asked {
            shared: &self.shared,
            number,
            began: Instant::now(),
            is_partial: false,
        };
        let turn = self.shared.turn.lock().await;
        let mut parts = parts(number, call).peekable();
        while let Some(part) = parts.next() {
            let sent = self.frames.send(part).await;
            sent.map_err(|_| Ended { sent: false })?;
            asked.is_partial = parts.peek().is_some();
        }
        drop(turn);
        answer.await.map_err(|_| Ended { sent: true })
    }
}

/// A request whose caller is waiting for the response.
struct Asked<'a> {
    shared: &'a Shared,
    number: u32,
    began: Instant,
    /// Whether only a part of the request was sent.
    is_partial: bool,
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        if self.is_partial {
            self.shared.broken_off.store(true, Ordering::Relaxed);
        }
        // If the request is still in `waiting`, its response has not arrived. In that case, count
        // the request as unanswered.
        let unanswered = lock(&self.shared.waiting).remove(&self.number).is_some();
        if unanswered {
            lock(&self.shared.silence).note_unanswered(self.began, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::future::pending;
    use std::time::Duration;

    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    /// How long a caller in these tests waits for a response.
    const SHORT: Duration = Duration::from_millis(50);

    /// The node at the other end of the connection. It responds only when the test calls `respond`.
    struct Other {
        frames: mpsc::Sender<Vec<u8>>,
        events: mpsc::Receiver<StreamEvent>,
    }

    impl Other {
        async fn connected() -> (Connection, Self) {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            let socket = TcpStream::connect(address).await.unwrap();
            let budget = Budget::new(1 << 20);
            let connection = Connection::new(socket, Sealing::Clear, budget, pending());
            let (frames, queue) = mpsc::channel(1);
            let (sender, events) = mpsc::channel(1);
            let (socket, _) = listener.accept().await.unwrap();
            tokio::spawn(carry(socket, Sealing::Clear, queue, sender));
            (connection, Self { frames, events })
        }

        async fn frame(&mut self) -> Vec<u8> {
            match self.events.recv().await {
                Some(StreamEvent::Frame(_, frame)) => frame,
                other => panic!("no frame: {other:?}"),
            }
        }

        /// Receives the next request, and returns the request number.
        async fn request(&mut self) -> u32 {
            number_of(&self.frame().await).unwrap()
        }

        async fn respond(&self, number: u32, response: &[u8]) {
            for part in parts(number, response) {
                self.frames.send(part).await.unwrap();
            }
        }
    }

    #[tokio::test]
    async fn a_late_response_is_dropped_and_the_next_request_gets_its_own() {
        let (connection, mut other) = Other::connected().await;
        let late = timeout(SHORT, connection.ask(b"one")).await;
        assert!(late.is_err(), "{late:?}");
        assert_eq!(connection.standing(), Standing::Doubtful);

        let next = tokio::spawn({
            let connection = connection.clone();
            async move { connection.ask(b"two").await }
        });
        let (one, two) = (other.request().await, other.request().await);
        other.respond(one, b"the first").await;
        other.respond(two, b"the second").await;
        assert_eq!(next.await.unwrap().unwrap(), b"the second");
        assert_eq!(connection.standing(), Standing::Works);
    }

    #[tokio::test]
    async fn a_connection_ends_when_three_requests_in_a_row_get_no_response() {
        let (connection, _other) = Other::connected().await;
        for before in [Standing::Works, Standing::Doubtful, Standing::Doubtful] {
            assert_eq!(connection.standing(), before);
            // These two requests wait at the same time, so they count as only one unanswered
            // request.
            let asking = async { tokio::join!(connection.ask(b"one"), connection.ask(b"two")) };
            timeout(SHORT, asking).await.unwrap_err();
        }
        assert_eq!(connection.standing(), Standing::Ended);
    }

    #[tokio::test]
    async fn a_request_that_was_sent_in_part_ends_its_connection() {
        let (connection, _other) = Other::connected().await;
        // The request is larger than the buffers of the sockets, and the other node does not read.
        // So only a part of the request can be sent.
        let large = vec![7_u8; 32 << 20];
        timeout(SHORT, connection.ask(&large)).await.unwrap_err();
        assert_eq!(connection.standing(), Standing::Ended);
    }
}
