//! Answers: a cache of responses. It prevents a retried request from being applied twice.
//!
//! If a connection breaks, a client cannot know whether its request was applied. So the
//! client sends the request again, with the same id. The store then finds the old response,
//! and changes nothing.
//!
//! Each request id consists of a *series* and a number within that series. Within a series, a
//! client sends the next request only after it has received the previous response. So the store
//! needs only the last response of each series. The total size of the stored responses is limited,
//! too.
//!
//! Source: the slots of NFS 4.1 (RFC 8881, section 2.10.6).

use std::sync::Arc;

use prost::Message;

use crate::error::Error;
use crate::request::RequestId;
use crate::response::{Body, Response};
use crate::sequence::Sequence;

/// How long the store keeps a response, in ms. A client can safely retry a request only within this
/// time.
const KEPT_MS: u64 = 600_000;
/// The memory limit for all responses together. If the limit is exceeded, the oldest
/// responses are dropped.
const BYTES_MAX: usize = 32 << 20;
/// The memory overhead of each response, in addition to its body.
const OVERHEAD_BYTES: usize = 160;
/// The size of the largest response that is stored, in bytes. For a larger response, the
/// store records only that the request was applied.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// The response to the last request of a series (see `RequestId`). Snapshots store it in this form.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Answer {
    #[prost(message, required, tag = "1")]
    pub(crate) id: RequestId,
    /// The agreed time (see `Clock`) at which the response was created.
    #[prost(uint64, tag = "2")]
    pub(crate) at_ms: u64,
    /// The revision of the store when the response was created.
    #[prost(int64, tag = "3")]
    pub(crate) revision: i64,
    /// The body of the response. `None` if it was too large.
    #[prost(bytes = "vec", optional, tag = "4")]
    pub(crate) body: Option<Vec<u8>>,
}

/// The last response for each series of requests (see `RequestId`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Answers {
    /// The responses, sorted by the series of their request id. Each response is in an `Arc`, so a
    /// copy of this list does not copy the responses.
    all: Sequence<Arc<Answer>>,
    /// For each response: its creation time, and the series of its request id. Sorted by time.
    ages: Sequence<(u64, u64)>,
    bytes: usize,
}

impl Answer {
    /// Number of bytes that this response needs in memory.
    pub(crate) fn size(&self) -> usize {
        OVERHEAD_BYTES + self.body.as_ref().map_or(0, Vec::len)
    }
}

impl Answers {
    // --- getters ---

    /// All responses, sorted by the field `series` of their request id.
    pub(crate) fn all(&self) -> &Sequence<Arc<Answer>> {
        &self.all
    }

    /// The total size of the responses.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The response to a request that was already applied. `None` if the request is new.
    ///
    /// # Errors
    /// [`Error::DoneBefore`]: the response is not stored. It was too large, or a later request with
    /// the same `id.series` has replaced it.
    pub(crate) fn get(&self, id: RequestId) -> Option<Result<Response, Error>> {
        let answer = self.last_of(id.series)?;
        if answer.id.number < id.number {
            return None;
        }
        let body = answer.body.as_deref();
        let body = body.filter(|_| answer.id.number == id.number);
        let response = body.map(|body| Response {
            revision: answer.revision,
            body: Body::Repeated(body.into()),
        });
        Some(response.ok_or(Error::DoneBefore))
    }

    /// How many responses have expired. The next [`Self::add`] drops them.
    pub(crate) fn count_expired(&self, now_ms: u64) -> usize {
        self.place_of_age((now_ms.saturating_sub(KEPT_MS), 0))
    }

    fn last_of(&self, series: u64) -> Option<&Arc<Answer>> {
        let answer = self.all.get(self.place(series));
        answer.filter(|answer| answer.id.series == series)
    }

    fn place(&self, series: u64) -> usize {
        self.all.partition_point(|answer| answer.id.series < series)
    }

    // --- changes ---

    /// Stores the response to a request. Then drops the oldest responses if they have
    /// expired, or if the memory limit is exceeded.
    pub(crate) fn add(&mut self, id: RequestId, response: &Response, now_ms: u64) {
        // Check the size before encoding the response. A transaction can read the same
        // values many times, so its encoded response can be far larger than the whole
        // store.
        let body = (response.size() <= ANSWER_BYTES_MAX).then(|| {
            let mut body = Vec::new();
            response.body.encode(&mut body);
            body
        });
        self.insert(Answer {
            id,
            at_ms: now_ms,
            revision: response.revision,
            body: body.filter(|body| body.len() <= ANSWER_BYTES_MAX),
        });
        while let Some((at_ms, series)) = self.ages.get(0).copied()
            && (self.bytes > BYTES_MAX || now_ms.saturating_sub(at_ms) > KEPT_MS)
        {
            self.remove(series);
        }
    }

    /// Adds a response, and removes the previous response with the same `id.series`.
    pub(crate) fn insert(&mut self, answer: Answer) {
        let series = answer.id.series;
        self.remove(series);
        self.bytes += answer.size();
        let age = (answer.at_ms, series);
        self.ages.insert(self.place_of_age(age), age);
        self.all.insert(self.place(series), Arc::new(answer));
    }

    fn remove(&mut self, series: u64) {
        if let Some(answer) = self.last_of(series) {
            let (age, size) = ((answer.at_ms, series), answer.size());
            self.bytes -= size;
            self.ages.remove(self.place_of_age(age));
            self.all.remove(self.place(series));
        }
    }

    fn place_of_age(&self, age: (u64, u64)) -> usize {
        self.ages.partition_point(|other| *other < age)
    }
}
