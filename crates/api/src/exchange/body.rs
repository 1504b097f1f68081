//! Body: receives the body of a request in parts.
//!
//! A large body is read when the node's memory budget has room for it. A body must arrive
//! at a minimum [speed](Pace), and each route limits the size of the body.

use std::time::Duration;

use axum::body::{Bytes, HttpBody};
use axum::extract::{FromRequest, Request};
use dui_client::Code;
use dui_node::{Buffer, Pace};
use http_body_util::BodyExt;
use tokio::time::{Instant, timeout_at};

use crate::exchange::in_flight::{BODY_BYTES_MAX, InFlight};
use crate::exchange::refusal::Refusal;

/// The timeout for receiving each mebibyte of a request body. If less than a mebibyte is left, the
/// rest must also arrive within this time.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// The raw bytes of the body. The route limits their size.
pub(crate) struct Body(pub(crate) Buffer);

impl<S: Send + Sync> FromRequest<S> for Body {
    type Rejection = Refusal;

    async fn from_request(request: Request, _: &S) -> Result<Self, Refusal> {
        let in_flight = InFlight::of(request.extensions());
        let mut parts = Parts::of(request);
        let mut bytes = Buffer::default();
        let announced = parts.body.size_hint().lower().min(parts.room as u64) as usize;
        while let Some(part) = parts.next().await? {
            let length = announced.max(bytes.len() + part.len());
            match &in_flight {
                Some(in_flight) if in_flight.needs_turn(length) => {
                    let began = Instant::now();
                    in_flight.body(length).await?;
                    parts.pace.excuse(began.elapsed());
                }
                Some(in_flight) => in_flight.body_now(length)?,
                None => {}
            }
            bytes.push(&part);
        }
        Ok(Self(bytes))
    }
}

/// Yields the chunks of a body as they arrive, and enforces the time and size limits.
pub(crate) struct Parts {
    body: axum::body::Body,
    /// How many more bytes the route accepts.
    room: usize,
    bytes_max: usize,
    pace: Pace,
}

impl Parts {
    pub(crate) fn of(request: Request) -> Self {
        let in_flight = request.extensions().get();
        let bytes_max = in_flight.map_or(BODY_BYTES_MAX, InFlight::body_max);
        Self {
            room: bytes_max,
            bytes_max,
            body: request.into_body(),
            pace: Pace::new(INTERVAL),
        }
    }

    /// Waits for the next part of the body. Returns `None` when the body is complete.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Refusal> {
        // Usually the last part already marks the end of the body. In that case, skip
        // the loop and do not wait for another frame.
        while !self.body.is_end_stream() {
            let next = timeout_at(self.pace.deadline(), self.body.frame()).await;
            let Ok(next) = next else {
                let detail = format!(
                    "the body arrives too slowly: send it at once, or at least 1 MiB every {INTERVAL:?}"
                );
                return Err(Refusal::new(Code::BadRequest, detail));
            };
            match next {
                None => return Ok(None),
                // Ignore frames after the data (trailers).
                Some(Ok(frame)) => {
                    if let Ok(part) = frame.into_data() {
                        let room = self.room.checked_sub(part.len());
                        self.room = room.ok_or_else(|| self.too_large(part.len()))?;
                        self.pace.pass(part.len());
                        return Ok(Some(part));
                    }
                }
                Some(Err(error)) => {
                    let detail = format!("the body is incomplete: {error}");
                    return Err(Refusal::new(Code::BadRequest, detail));
                }
            }
        }
        Ok(None)
    }

    /// The refusal of a body whose latest part, of `bytes`, has no room.
    fn too_large(&self, bytes: usize) -> Refusal {
        let (bytes_max, read) = (self.bytes_max, self.bytes_max - self.room + bytes);
        let size = match self.body.size_hint().exact() {
            Some(rest) => format!("{} bytes", rest.saturating_add(read as u64)),
            None => format!("{read} bytes or more"),
        };
        let detail = format!(
            "the body has {size}, and is larger than this route accepts ({bytes_max} bytes): store large data elsewhere and send a reference to it"
        );
        Refusal::new(Code::BodyTooLarge, detail)
    }
}
