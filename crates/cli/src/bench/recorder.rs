//! Recorder: counts the results of requests.
//!
//! The latency of a request is recorded if the node executed the request. It is also recorded if
//! the request timed out. If timeouts were left out, the node would look faster than it is. If a
//! request was refused at once, its latency is not recorded.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_client::{Code, Error};

use super::latencies::Latencies;
use super::mix::Kind;
use super::plan::Next;
use super::timeline::Timeline;

/// The results of all requests that are measured.
#[derive(Debug)]
pub(super) struct Recorder {
    /// The counters for each kind of request, in the order of [`Kind::ALL`].
    kinds: [Counts; Kind::ALL.len()],
    pub(super) timeline: Timeline,
    /// The failures, by the code of the error.
    pub(super) failures: BTreeMap<String, Failures>,
    /// How many reads and deletes found no value. These requests count as successful.
    pub(super) missing: u64,
    /// How many requests were due but not sent, because all clients were busy.
    pub(super) unsent: u64,
}

/// The number of successful requests, and their latencies.
#[derive(Clone, Debug)]
pub(super) struct Counts {
    pub(super) done: u64,
    pub(super) latencies: Latencies,
}

/// The requests that have failed for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failures {
    pub(super) count: u64,
    /// The text of the first error.
    pub(super) first: String,
}

impl Counts {
    fn new() -> Self {
        Self {
            done: 0,
            latencies: Latencies::new(3),
        }
    }
}

impl Recorder {
    pub(super) fn new() -> Self {
        Self {
            kinds: Kind::ALL.map(|_| Counts::new()),
            timeline: Timeline::new(),
            failures: BTreeMap::new(),
            missing: 0,
            unsent: 0,
        }
    }

    /// Counts a request, unless it belongs to the warm-up. `end` is its result.
    pub(super) fn count(&mut self, request: &Next, latency: Duration, end: &Result<(), Error>) {
        let Some(at) = request.at else { return };
        let counts = &mut self.kinds[request.kind as usize];
        match end {
            Ok(()) => counts.done += 1,
            Err(error) if error.is(Code::UnknownKey) => {
                counts.done += 1;
                self.missing += 1;
            }
            Err(error) => {
                let failures = self.failures.entry(code(error).to_owned());
                let failures = failures.or_insert_with(|| Failures {
                    count: 0,
                    first: error.to_string(),
                });
                failures.count += 1;
                let is_late = matches!(error, Error::Timeout { .. }) || error.is(Code::AckTimeout);
                if !is_late {
                    return;
                }
            }
        }
        counts.latencies.record(latency);
        self.timeline.record(at, latency);
    }

    /// Counts a request that was not sent. `waited` is how long the request has been overdue.
    pub(super) fn count_unsent(&mut self, request: &Next, waited: Duration) {
        let Some(at) = request.at else { return };
        self.unsent += 1;
        self.kinds[request.kind as usize].latencies.record(waited);
        self.timeline.record(at, waited);
    }

    /// The counters for one kind of request.
    pub(super) fn of(&self, kind: Kind) -> &Counts {
        &self.kinds[kind as usize]
    }

    /// The counters for all kinds of requests together.
    pub(super) fn all(&self) -> Counts {
        let mut all = Counts::new();
        for counts in &self.kinds {
            all.done += counts.done;
            all.latencies.add(&counts.latencies);
        }
        all
    }
}

/// Returns a stable identifier for the cause of an error. Normally, this is the error code of the
/// API. If the request got no response, the identifier is a word such as `timeout`.
fn code(error: &Error) -> &str {
    error.code().unwrap_or(match error {
        Error::Timeout { .. } => "timeout",
        Error::Broken { .. } => "broken",
        Error::Unreachable { .. } => "unreachable",
        _ => "other",
    })
}

#[cfg(test)]
mod tests {
    use dui_client::Problem;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn request(kind: Kind) -> Next {
        Next {
            kind,
            key: 0,
            due: MS,
            at: Some(MS),
        }
    }

    fn refused(code: Code) -> Result<(), Error> {
        Err(Error::Problem(Box::new(Problem::new(code, "why"))))
    }

    #[test]
    fn what_was_given_up_as_too_late_counts_with_its_wait_and_a_refusal_does_not() {
        let mut recorder = Recorder::new();
        let late = Err(Error::Timeout {
            address: "a".into(),
            after: MS * 900,
        });
        recorder.count(&request(Kind::Put), MS, &Ok(()));
        recorder.count(&request(Kind::Put), MS * 900, &late);
        recorder.count(&request(Kind::Put), MS, &refused(Code::TooManyRequests));
        recorder.count(&request(Kind::Get), MS, &refused(Code::UnknownKey));
        let puts = recorder.of(Kind::Put);
        assert_eq!(puts.done, 1);
        assert_eq!(puts.latencies.quantiles_ms([0.5])[0], 1.0);
        assert!(puts.latencies.quantiles_ms([1.0])[0] >= 900.0);
        assert_eq!((recorder.all().done, recorder.missing), (2, 1));
        let codes: Vec<_> = recorder.failures.keys().collect();
        assert_eq!(codes, ["timeout", "too_many_requests"]);
        assert_eq!(recorder.failures["too_many_requests"].first, "why");
    }

    #[test]
    fn the_warm_up_does_not_count_and_unsent_requests_do() {
        let mut recorder = Recorder::new();
        let warm_up = Next {
            at: None,
            ..request(Kind::Put)
        };
        recorder.count(&warm_up, MS, &Ok(()));
        recorder.count_unsent(&warm_up, MS);
        assert!(recorder.all().latencies.is_empty());
        recorder.count_unsent(&request(Kind::Put), MS * 2);
        let all = recorder.all();
        assert_eq!((all.done, recorder.unsent), (0, 1));
        assert_eq!(all.latencies.quantiles_ms([0.5])[0], 2.0);
    }
}
