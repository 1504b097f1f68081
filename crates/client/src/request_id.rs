//! Request ids: the managers apply a write only once, even if its client sends it several times.
//!
//! An id consists of a *series* and a number. In each series, a client sends only one request at a
//! time. So, to recognize a repeated request, the managers store only the last response of each
//! series.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hyper::header::HeaderName;

use crate::retry::random;

/// The header with the id of a request.
pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("dui-request-id");

/// The id of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RequestId {
    series: u64,
    number: u64,
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.series, self.number)
    }
}

/// A pool of request ids. An id consists of a series and a number. The pool holds the last id of
/// each idle series.
#[derive(Debug, Default)]
pub(crate) struct RequestIds(Mutex<Vec<RequestId>>);

/// The id of a request in progress. Drop this value when the request has finished, even if there
/// was no response. A later request can then use the same `series` with a higher `number`. That
/// request makes the old id invalid.
#[derive(Debug)]
pub(crate) struct OpenRequest<'a> {
    id: RequestId,
    /// Whether the series is given back.
    is_free: bool,
    ids: &'a RequestIds,
}

impl OpenRequest<'_> {
    /// Gives the series back only after [`Self::settle`], because the id may be needed again.
    pub(crate) fn reserved(mut self) -> Self {
        self.is_free = false;
        self
    }

    pub(crate) fn settle(mut self) {
        self.is_free = true;
    }
}

impl fmt::Display for OpenRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        if self.is_free {
            self.ids.free().push(self.id);
        }
    }
}

impl RequestIds {
    /// The id for a new request.
    pub(crate) fn take(&self) -> OpenRequest<'_> {
        let last = self.free().pop();
        let id = match last {
            Some(RequestId { series, number }) => RequestId {
                series,
                number: number + 1,
            },
            None => RequestId {
                series: random(),
                number: 1,
            },
        };
        OpenRequest {
            id,
            is_free: true,
            ids: self,
        }
    }

    fn free(&self) -> MutexGuard<'_, Vec<RequestId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_at_the_same_time_have_series_of_their_own() {
        let ids = RequestIds::default();
        let (one, other) = (ids.take(), ids.take());
        let series = one.id.series;
        assert_ne!(series, other.id.series);
        drop(one);
        let next = ids.take();
        assert_eq!((next.id.series, next.id.number), (series, 2));
    }
}
