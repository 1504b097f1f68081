//! Fair queue: the order in which waiting callers are served.
//!
//! Each caller has a clock that advances by the cost of its requests, and the earliest request goes
//! first. A caller that has been quiet begins at the present, so it overtakes every backlog, and
//! saves up nothing.
//!
//! Source: Goyal, Vin and Cheng, "Start-time Fair Queueing", SIGCOMM 1996.

use std::collections::BTreeMap;

/// The place of a request: its start, and the number of its arrival.
type Ticket = (u64, u64);

#[derive(Debug)]
pub(crate) struct FairQueue<Caller, T> {
    /// The start of the request that was served last.
    now: u64,
    arrivals: u64,
    /// The first request of each caller.
    heads: BTreeMap<Ticket, Caller>,
    lines: BTreeMap<Caller, Line<T>>,
    len: usize,
}

#[derive(Debug)]
struct Line<T> {
    /// The start of the caller's next request.
    clock: u64,
    /// With their costs, by arrival.
    requests: BTreeMap<u64, (u64, T)>,
}

impl<T> Line<T> {
    fn head(&self) -> Option<Ticket> {
        Some((self.clock, *self.requests.keys().next()?))
    }
}

/// Beyond so many callers without a request, their clocks are forgotten.
const IDLE_MAX: usize = 1_024;

impl<Caller: Clone + Ord, T> FairQueue<Caller, T> {
    pub(crate) fn new() -> Self {
        Self {
            now: 0,
            arrivals: 0,
            heads: BTreeMap::new(),
            lines: BTreeMap::new(),
            len: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number for [`Self::cancel`].
    pub(crate) fn push(&mut self, caller: Caller, cost: u64, request: T) -> u64 {
        if self.lines.len() > self.heads.len() + IDLE_MAX {
            self.lines.retain(|_, line| line.head().is_some());
        }
        (self.arrivals, self.len) = (self.arrivals + 1, self.len + 1);
        let line = self.lines.entry(caller.clone()).or_insert(Line {
            clock: 0,
            requests: BTreeMap::new(),
        });
        if line.requests.is_empty() {
            line.clock = line.clock.max(self.now);
            self.heads.insert((line.clock, self.arrivals), caller);
        }
        line.requests.insert(self.arrivals, (cost, request));
        self.arrivals
    }

    /// The next request, with its cost.
    pub(crate) fn pop(&mut self) -> Option<(u64, T)> {
        let ((start, number), caller) = self.heads.pop_first()?;
        let line = self.lines.get_mut(&caller)?;
        let (cost, request) = line.requests.remove(&number)?;
        (self.now, line.clock, self.len) = (start, start + cost, self.len - 1);
        self.heads.extend(line.head().map(|next| (next, caller)));
        Some((cost, request))
    }

    /// Withdraws a request, which then costs nothing. `None` if it was served.
    pub(crate) fn cancel(&mut self, caller: &Caller, number: u64) -> Option<T> {
        let line = self.lines.get_mut(caller)?;
        let (_, request) = line.requests.remove(&number)?;
        let first = self.heads.remove(&(line.clock, number));
        self.heads.extend(line.head().zip(first));
        self.len -= 1;
        Some(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn served(queue: &mut FairQueue<char, char>, count: usize) -> String {
        (0..count).filter_map(|_| Some(queue.pop()?.1)).collect()
    }

    #[test]
    fn callers_get_equal_work_and_a_quiet_one_goes_first() {
        let mut queue = FairQueue::new();
        for (caller, cost) in [('a', 3), ('b', 1)] {
            (0..100).for_each(|_| _ = queue.push(caller, cost, caller));
        }
        assert_eq!(served(&mut queue, 8), "abbbabbb");
        queue.push('c', 1_000, 'c');
        queue.push('c', 1, 'c');
        assert_eq!(served(&mut queue, 5), "cabbb");
    }

    #[test]
    fn a_request_that_is_withdrawn_costs_nothing() {
        let mut queue = FairQueue::new();
        let first = queue.push('a', 1_000, 'x');
        for caller in "aabb".chars() {
            queue.push(caller, 1, caller);
        }
        assert_eq!(queue.cancel(&'a', first), Some('x'));
        assert_eq!((served(&mut queue, 9), queue.len()), ("abab".into(), 0));
        assert_eq!(queue.cancel(&'a', first + 1), None);
    }

    #[test]
    fn ten_thousand_callers_leave_a_bounded_table() {
        let mut queue = FairQueue::new();
        for caller in 0..10_000 {
            queue.push(caller, 1, ());
            queue.pop();
        }
        assert!(queue.lines.len() <= IDLE_MAX + 1);
    }
}
