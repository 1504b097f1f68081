//! Plan: decides which request is sent next, and when.
//!
//! Without `--rate`, a client sends its next request when its previous request is answered (a
//! *closed loop*). If the node stalls for a second, each client sees only one slow answer. Without
//! the stall, the clients would have sent many more requests in that second. These unsent requests
//! would have been slow too, but they are missing from the results. This measurement error is
//! called *coordinated omission*.
//!
//! With `--rate`, each request is due at a fixed time. Its latency is measured from that time, even
//! if the request is sent later.

use std::time::Duration;

use super::mix::{Kind, Mix};

/// Describes all requests of a run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) mix: Mix,
    pub(super) keys: u32,
    /// When the requests are due. If this is `None`, each client sends its next request as soon as
    /// its previous request is answered.
    pub(super) pace: Option<Pace>,
    /// The length of the warm-up at the start of the run. Requests that are due during the warm-up
    /// are not measured.
    pub(super) warm_up: Duration,
    pub(super) length: Length,
}

/// When the measurement ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Length {
    Time(Duration),
    Requests(u64),
}

/// The times at which requests are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    /// Requests per second.
    pub(super) rate: u32,
    /// How many requests are due at the same time. At a high rate, requests are sent in batches,
    /// because the gap between two requests is shorter than the shortest sleep of a thread.
    pub(super) batch: u32,
}

/// The maximum number of batches per second. A batch is a group of requests that are due at the
/// same time.
const BATCHES_PER_SECOND_MAX: u32 = 5_000;

impl Pace {
    pub(super) fn new(rate: u32) -> Self {
        let batch = rate.div_ceil(BATCHES_PER_SECOND_MAX);
        Self { rate, batch }
    }

    /// When the request with this sequence number is due, measured from the start of the run.
    pub(super) fn due(self, number: u64) -> Duration {
        let (rate, batch) = (u64::from(self.rate), u64::from(self.batch));
        let first = number - number % batch;
        let nanoseconds = first % rate * 1_000_000_000 / rate;
        Duration::from_secs(first / rate) + Duration::from_nanos(nanoseconds)
    }
}

/// The next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Next {
    pub(super) kind: Kind,
    pub(super) key: u32,
    /// When the request is due. The time counts from the beginning of the run.
    pub(super) due: Duration,
    /// When the request is due, counted from the end of the warm-up. This is `None` for a warm-up
    /// request, which is not measured.
    pub(super) at: Option<Duration>,
}

/// Generates the requests of a plan, one after another. The same plan always gives the same
/// sequence. All times are measured from the start of the benchmark run.
#[derive(Debug)]
pub(super) struct Course {
    plan: Plan,
    /// The end of the run. No request is due after this time.
    end: Option<Duration>,
    random: Random,
    taken: u64,
    measured: u64,
}

/// How long the clients continue to send overdue requests after the run has ended. Without this
/// limit, a large backlog could extend the run for a very long time.
const LATE_MAX: Duration = Duration::from_millis(100);

impl Course {
    pub(super) fn new(plan: Plan) -> Self {
        let end = match plan.length {
            Length::Time(time) => Some(plan.warm_up + time),
            Length::Requests(_) => None,
        };
        Self {
            plan,
            end,
            random: Random(1),
            taken: 0,
            measured: 0,
        }
    }

    /// Ends the run now, unless it has already ended.
    pub(super) fn stop(&mut self, now: Duration) {
        self.end = Some(self.end.map_or(now, |end| end.min(now)));
    }

    /// Returns the next request to send, or `None` when the run is over.
    pub(super) fn take(&mut self, now: Duration) -> Option<Next> {
        let due = self.plan.pace.map_or(now, |pace| pace.due(self.taken));
        let in_time = self.end.is_none_or(|end| now < end + LATE_MAX);
        (in_time && self.is_planned(due)).then(|| self.next(due))
    }

    /// Returns the next request that was not sent because all clients were busy. Call this after
    /// the run. The results must include these requests. Otherwise, the longest waits would be
    /// missing.
    pub(super) fn take_unsent(&mut self) -> Option<Next> {
        let due = self.plan.pace?.due(self.taken);
        // A run without an end time ends only after all its requests are sent. So such a run has no
        // unsent requests.
        (self.end.is_some() && self.is_planned(due)).then(|| self.next(due))
    }

    fn is_planned(&self, due: Duration) -> bool {
        let is_missing = match self.plan.length {
            Length::Time(_) => true,
            Length::Requests(count) => self.measured < count,
        };
        is_missing && self.end.is_none_or(|end| due < end)
    }

    fn next(&mut self, due: Duration) -> Next {
        let at = due.checked_sub(self.plan.warm_up);
        self.taken += 1;
        self.measured += u64::from(at.is_some());
        let part = self.random.below(self.plan.mix.total());
        Next {
            kind: self.plan.mix.kind(part),
            key: self.random.below(self.plan.keys),
            due,
            at,
        }
    }

    /// The time that has passed since the measurement began.
    pub(super) fn measured(&self, now: Duration) -> Duration {
        let end = self.end.map_or(now, |end| end.min(now));
        end.saturating_sub(self.plan.warm_up)
    }

    /// How much of the plan is complete, from 0 to 1.
    pub(super) fn progress(&self, now: Duration) -> f64 {
        match self.plan.length {
            Length::Time(time) => self.measured(now).div_duration_f64(time),
            Length::Requests(count) => self.measured as f64 / count as f64,
        }
    }
}

/// SplitMix64, a fast random number generator. It is good enough to select keys.
///
/// Source: Steele, Lea and Flood, "Fast splittable pseudorandom number generators".
#[derive(Debug)]
struct Random(u64);

impl Random {
    /// A random number below `bound`.
    fn below(&mut self, bound: u32) -> u32 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let upper = (mixed ^ (mixed >> 31)) >> 32;
        ((upper * u64::from(bound)) >> 32) as u32
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn plan(rate: Option<u32>, length: Length) -> Plan {
        Plan {
            mix: "put=1,get=3".parse().unwrap(),
            keys: 10,
            pace: rate.map(Pace::new),
            warm_up: SECOND,
            length,
        }
    }

    #[test]
    fn requests_are_due_as_often_as_the_rate_says_and_in_batches_if_that_is_often() {
        let slow = Pace::new(3);
        let times = (0..4).map(|number| slow.due(number).as_millis());
        assert_eq!(times.collect::<Vec<_>>(), [0, 333, 666, 1_000]);
        let fast = Pace::new(1_000_000);
        assert_eq!(fast.batch, 200);
        assert_eq!(fast.due(199), Duration::ZERO);
        assert_eq!(fast.due(200), Duration::from_micros(200));
        // At a million requests per second, this request is due after exactly one day.
        assert_eq!(fast.due(86_400_000_000), SECOND * 86_400);
        // At 5,001 requests per second, requests are due in pairs. The rate is odd, so one pair
        // (requests 5,000 and 5,001) crosses the boundary between two seconds.
        let odd = Pace::new(5_001);
        assert_eq!(odd.due(5_001), odd.due(5_000));
        assert!(odd.due(5_002) > SECOND);
    }

    #[test]
    fn a_closed_loop_measures_from_the_end_of_the_warm_up_to_the_end_of_the_time() {
        let mut course = Course::new(plan(None, Length::Time(SECOND * 2)));
        let early = course.take(SECOND / 2).unwrap();
        assert_eq!((early.due, early.at), (SECOND / 2, None));
        let later = course.take(SECOND * 2).unwrap();
        assert_eq!((later.due, later.at), (SECOND * 2, Some(SECOND)));
        assert_eq!(course.take(SECOND * 3), None);
        assert_eq!(course.measured(SECOND * 4), SECOND * 2);
        assert!((course.progress(SECOND * 2) - 0.5).abs() < 0.001);
    }

    #[test]
    fn a_number_of_requests_does_not_include_the_warm_up() {
        let mut course = Course::new(plan(None, Length::Requests(2)));
        for ms in [0, 500, 1_000, 1_001] {
            assert!(course.take(Duration::from_millis(ms)).is_some(), "{ms}");
        }
        assert_eq!(course.take(SECOND * 2), None);
    }

    #[test]
    fn a_late_request_counts_from_the_time_at_which_it_was_due() {
        let mut course = Course::new(plan(Some(10), Length::Time(SECOND)));
        let due = |next: Option<Next>| next.unwrap().due.as_millis();
        assert_eq!(due(course.take(Duration::ZERO)), 0);
        // The node stalls for 1.5 s. The requests that were due meanwhile are sent late.
        for number in 1..15 {
            let now = Duration::from_millis(1_500);
            assert_eq!(due(course.take(now)), number * 100);
        }
        // This request is a little late, but it is still sent.
        assert_eq!(due(course.take(SECOND * 2)), 1_500);
        // The node stalls until after the end of the run. So the last four requests are not sent.
        assert_eq!(course.take(SECOND * 3), None);
        for number in 16..20 {
            assert_eq!(due(course.take_unsent()), number * 100);
        }
        assert_eq!(course.take_unsent(), None);
    }

    #[test]
    fn a_run_that_is_stopped_ends_then() {
        let mut course = Course::new(plan(Some(10), Length::Requests(5)));
        course.stop(SECOND * 5 / 4);
        course.stop(SECOND * 2);
        assert_eq!(course.measured(SECOND * 2), SECOND / 4);
        let unsent = std::iter::from_fn(|| course.take_unsent());
        assert_eq!(unsent.filter(|next| next.at.is_some()).count(), 3);
        let mut early = Course::new(plan(None, Length::Time(SECOND)));
        early.stop(SECOND / 2);
        assert_eq!(early.take(SECOND / 2), None);
        assert!(early.measured(SECOND).is_zero());
    }

    #[test]
    fn kinds_and_keys_are_chosen_as_often_as_planned() {
        let mut course = Course::new(plan(None, Length::Requests(40_000)));
        let (mut puts, mut keys) = (0, [0; 10]);
        while let Some(next) = course.take(SECOND) {
            puts += usize::from(next.kind == Kind::Put);
            keys[next.key as usize] += 1;
        }
        assert!((9_500..10_500).contains(&puts), "{puts}");
        assert!(
            keys.iter().all(|count| (3_600..4_400).contains(count)),
            "{keys:?}"
        );
    }
}
