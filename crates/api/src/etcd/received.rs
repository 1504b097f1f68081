//! Received: the body of a request for etcd's API.
//!
//! This body has the same limits as all other bodies. Each message is charged to the node's memory
//! budget, and must arrive at a minimum speed. Between two messages of a stream, the client may be
//! silent for any length of time. If the method accepts only one message, the minimum speed applies
//! until the body has ended.
//!
//! A large write waits its turn for all the memory that it announces, and flow control holds its
//! client back meanwhile. Other calls can last long or come from anybody, so they must not make
//! writes wait. They are counted as they arrive.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use dui_etcd::Length;
use hyper::body::{Frame, SizeHint};
use tonic::Status;

use super::call::{Call, Protocol};
use crate::exchange::body::INTERVAL;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::Refusal;
use crate::server::patience::Patience;

/// The body of a request.
pub(super) struct Received {
    body: Body,
    in_flight: Option<InFlight>,
    messages: Messages,
    /// The longest message that the node reads.
    bytes_max: usize,
    is_stream: bool,
    takes_turns: bool,
    turn: Option<Turn>,
    /// How long the node waits for the rest of a message.
    patience: Patience,
}

/// Gives a frame back when there is memory for its message.
type Turn = Pin<Box<dyn Future<Output = Result<Frame<Bytes>, Refusal>> + Send>>;

impl Received {
    /// Wraps the body of a call.
    pub(super) fn new(
        body: Body,
        call: Call,
        in_flight: Option<InFlight>,
        bytes_max: usize,
    ) -> Self {
        Self {
            body,
            in_flight,
            messages: Messages::new(call.protocol),
            bytes_max,
            is_stream: call.length == Length::Stream,
            takes_turns: call.length == Length::Short && !call.reads(),
            turn: None,
            patience: Patience::new(INTERVAL),
        }
    }

    /// Charges a frame to the memory budget, and updates the timeout. Returns `None` if the frame
    /// has gone to `turn`.
    fn count(&mut self, frame: Frame<Bytes>) -> Result<Option<Frame<Bytes>>, Refusal> {
        let part = frame.data_ref().map_or(&[][..], |part| part);
        self.patience.pass(part.len());
        let length = self.messages.longest_with(part);
        if !self.is_due() {
            self.patience.end();
        }
        let Some(in_flight) = &self.in_flight else {
            return Ok(Some(frame));
        };
        let missing = match self.messages {
            Messages::Grpc { missing, .. } => missing,
            Messages::Whole { .. } => self.body.size_hint().lower() as usize,
        };
        let announced = length + missing.min(self.bytes_max);
        if !(self.takes_turns && in_flight.needs_turn(announced)) {
            return in_flight.body_now(length).map(|()| Some(frame));
        }
        let in_flight = in_flight.clone();
        let turn = async move { in_flight.body(announced).await.map(|()| frame) };
        self.turn = Some(Box::pin(turn));
        Ok(None)
    }

    /// Whether the client must send more data now.
    fn is_due(&self) -> bool {
        !self.is_stream || self.messages.is_within()
    }
}

impl HttpBody for Received {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let refused = |refusal: Refusal| Status::unavailable(refusal.into_problem().detail);
        if let Some(turn) = &mut self.turn {
            let Poll::Ready(frame) = turn.as_mut().poll(context) else {
                // The client is not to blame for this time.
                self.patience.end();
                return Poll::Pending;
            };
            self.turn = None;
            return Poll::Ready(Some(frame.map_err(refused)));
        }
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            if self.is_due() {
                ready!(self.patience.poll_end(context));
                let why = format!(
                    "the request arrives too slowly: send it at once, or at least 1 MiB every {INTERVAL:?}"
                );
                return Poll::Ready(Some(Err(Status::deadline_exceeded(why))));
            }
            return Poll::Pending;
        };
        let Some(frame) = frame else {
            return Poll::Ready(None);
        };
        let frame = frame.map_err(|error| Status::cancelled(error.to_string()))?;
        match self.count(frame).map_err(refused)? {
            Some(frame) => Poll::Ready(Some(Ok(frame))),
            None => self.poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.turn.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Finds where each message of a body begins and ends.
#[derive(Debug)]
enum Messages {
    /// Each message has a header: one flag byte, and four bytes with the length of the
    /// message.
    Grpc {
        head: [u8; 5],
        /// How many bytes of the header have arrived.
        head_length: usize,
        /// How many bytes of the message have arrived, and how many are missing.
        length: usize,
        missing: usize,
    },
    /// The whole body is one message.
    Whole { length: usize },
}

impl Messages {
    fn new(protocol: Protocol) -> Self {
        match protocol {
            Protocol::Grpc => Self::Grpc {
                head: [0; 5],
                head_length: 0,
                length: 0,
                missing: 0,
            },
            Protocol::Json => Self::Whole { length: 0 },
        }
    }

    /// Whether a message has begun, but is not complete.
    fn is_within(&self) -> bool {
        match self {
            Self::Grpc {
                head_length,
                missing,
                ..
            } => *head_length > 0 || *missing > 0,
            Self::Whole { .. } => true,
        }
    }

    /// Processes the next chunk of the body. Returns the length of the longest message
    /// in this chunk. For an incomplete message, the length is the number of bytes
    /// received so far.
    fn longest_with(&mut self, mut part: &[u8]) -> usize {
        match self {
            Self::Whole { length } => {
                *length += part.len();
                *length
            }
            Self::Grpc {
                head,
                head_length,
                length,
                missing,
            } => {
                let mut longest = 0;
                while let Some((first, rest)) = part.split_first() {
                    if *missing > 0 {
                        let arrived = part.len().min(*missing);
                        part = &part[arrived..];
                        *length += arrived;
                        *missing -= arrived;
                        longest = longest.max(*length);
                        continue;
                    }
                    head[*head_length] = *first;
                    *head_length += 1;
                    part = rest;
                    if *head_length == head.len() {
                        let [_, announced @ ..] = *head;
                        *missing = u32::from_be_bytes(announced) as usize;
                        (*head_length, *length) = (0, 0);
                    }
                }
                longest
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::convert::Infallible;

    use futures_util::stream::{self, StreamExt};
    use http_body_util::BodyExt;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_stream_may_stay_open_behind_a_message() {
        for (length, is_stream) in [(Length::Short, false), (Length::Stream, true)] {
            let call = Call {
                priority: dui_node::Priority::Normal,
                method: None,
                protocol: Protocol::Grpc,
                access: dui_etcd::Access::Read,
                length,
            };
            let message = Ok::<_, Infallible>(Bytes::from_static(b"\0\0\0\0\x01x"));
            let body = Body::from_stream(stream::iter([message]).chain(stream::pending()));
            let mut body = Received::new(body, call, None, 2 << 20);
            assert!(body.frame().await.unwrap().is_ok());
            let next = timeout(INTERVAL * 10, body.frame()).await;
            assert_eq!(next.is_err(), is_stream, "{next:?}");
        }
    }

    #[test]
    fn messages_are_found_however_they_are_cut() {
        let mut bytes = Vec::new();
        for length in [0_u32, 7, 300, 2] {
            bytes.push(0);
            bytes.extend(length.to_be_bytes());
            bytes.extend(vec![b'x'; length as usize]);
        }
        for part in [1, 2, 3, 5, 11, 299, bytes.len()] {
            let mut messages = Messages::new(Protocol::Grpc);
            let parts = bytes.chunks(part);
            let longest = parts.map(|part| messages.longest_with(part)).max();
            assert_eq!(longest, Some(300), "{part}");
            assert!(!messages.is_within(), "{part}");
            messages.longest_with(&[0, 0]);
            assert!(messages.is_within(), "{part}");
        }
    }
}
