//! Silence: decides when to abandon a connection that receives no responses.
//!
//! If the other node is slow, for example because of its disk, a new connection would not help. But
//! if the other node has moved to another address, no response can ever arrive, and the connection
//! reports no error. So the caller stops using the connection after several consecutive requests
//! without a response. The count of these requests is reset when any data arrives.

use tokio::time::Instant;

/// The number of consecutive unanswered requests after which a connection is abandoned.
const UNANSWERED_MAX: u32 = 3;

/// Counts requests without a response.
#[derive(Debug)]
pub(super) struct Silence {
    unanswered: u32,
    /// The time when `unanswered` was last increased or reset. Requests that began before this time
    /// are not counted.
    since: Instant,
}

/// Whether a connection can be used for another request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The other node responds, as far as this node knows.
    Works,
    /// The last request got no response.
    Doubtful,
    /// The connection was closed, or the other node has been silent for too long.
    Ended,
}

impl Silence {
    /// Creates a counter that starts at zero. Whenever data arrives, the connection replaces its
    /// counter with a new counter.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            unanswered: 0,
            since: now,
        }
    }

    pub(super) fn standing(&self) -> Standing {
        match self.unanswered {
            0 => Standing::Works,
            UNANSWERED_MAX.. => Standing::Ended,
            _ => Standing::Doubtful,
        }
    }

    /// Counts a request that got no response. The request was sent at `asked`, and its caller gave
    /// up at `now`. Requests that overlap in time count as one request.
    pub(super) fn note_unanswered(&mut self, asked: Instant, now: Instant) {
        if asked >= self.since {
            self.unanswered += 1;
            self.since = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_several_requests_in_a_row_without_a_response_end_a_connection() {
        let began = Instant::now();
        let at = |tenths: u64| began + Duration::from_millis(100 * tenths);
        let mut silence = Silence::new(began);
        assert_eq!(silence.standing(), Standing::Works);
        silence.note_unanswered(at(0), at(3));
        silence.note_unanswered(at(3), at(6));
        assert_eq!(silence.standing(), Standing::Doubtful);

        // A request begins at time 6. While this request is pending, the response to an earlier
        // request arrives. This response resets the counter. So the request from time 6 does not
        // count as unanswered.
        silence = Silence::new(at(7));
        silence.note_unanswered(at(6), at(9));
        assert_eq!(silence.standing(), Standing::Works);

        silence.note_unanswered(at(9), at(12));
        for _ in 0..9 {
            // These requests began while the previous request was still waiting, so they are not
            // counted.
            silence.note_unanswered(at(10), at(12));
        }
        silence.note_unanswered(at(12), at(15));
        assert_eq!(silence.standing(), Standing::Doubtful);
        silence.note_unanswered(at(15), at(18));
        assert_eq!(silence.standing(), Standing::Ended);
    }
}
