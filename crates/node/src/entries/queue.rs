//! Queue: the jobs that wait for the thread that writes entries.
//!
//! Waking a thread takes a system call and often a thread switch. To save this cost, the writer
//! thread specifies how many client requests it wants to collect. The queue wakes the thread when
//! this number is reached, or when a job is urgent.

use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Instant;

use dui_core::mutex::{lock, unpoisoned};

#[derive(Debug)]
pub(super) struct Queue<T> {
    state: Mutex<State<T>>,
    ready: Condvar,
}

#[derive(Debug)]
struct State<T> {
    jobs: Vec<T>,
    /// The number of client requests that wait for these jobs.
    requests: usize,
    /// Whether a queued job is urgent. If so, the writer thread does not wait for more requests.
    urgent: bool,
    closed: bool,
    /// How many client requests the writer thread wants to collect; `None` if the thread is not
    /// waiting.
    wanted: Option<usize>,
}

impl<T> State<T> {
    fn has(&self, requests: usize) -> bool {
        let many = !self.jobs.is_empty() && self.requests >= requests;
        self.closed || self.urgent || many
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        let state = State {
            jobs: Vec::new(),
            requests: 0,
            urgent: false,
            closed: false,
            wanted: None,
        };
        Self {
            state: Mutex::new(state),
            ready: Condvar::new(),
        }
    }
}

impl<T> Queue<T> {
    /// Adds a job. `requests` is the number of client requests that wait for this job. If
    /// `requests` is `None`, the job is urgent.
    pub(super) fn push(&self, job: T, requests: Option<usize>) {
        let mut state = self.state();
        state.jobs.push(job);
        state.requests += requests.unwrap_or(0);
        state.urgent |= requests.is_none();
        self.wake(state);
    }

    /// Closes the queue. No more jobs will be added.
    pub(super) fn close(&self) {
        let mut state = self.state();
        state.closed = true;
        self.wake(state);
    }

    /// Blocks until the queue contains jobs for at least `requests` client requests. The wait also
    /// ends if a job is urgent or the queue is closed. Returns `false` if the deadline passes
    /// first.
    pub(super) fn wait(&self, requests: usize, deadline: Option<Instant>) -> bool {
        let mut state = self.state();
        while !state.has(requests) {
            state.wanted = Some(requests);
            let Some(deadline) = deadline else {
                let waited = self.ready.wait(state);
                state = unpoisoned(waited);
                continue;
            };
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                state.wanted = None;
                return false;
            }
            let waited = self.ready.wait_timeout(state, left);
            state = unpoisoned(waited).0;
        }
        state.wanted = None;
        true
    }

    /// Takes all jobs.
    pub(super) fn take(&self) -> Vec<T> {
        let mut state = self.state();
        state.requests = 0;
        state.urgent = false;
        std::mem::take(&mut state.jobs)
    }

    /// The number of client requests that wait for the queued jobs.
    pub(super) fn requests(&self) -> usize {
        self.state().requests
    }

    fn wake(&self, mut state: MutexGuard<'_, State<T>>) {
        if state.wanted.is_some_and(|wanted| state.has(wanted)) {
            state.wanted = None;
            drop(state);
            self.ready.notify_one();
        }
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        lock(&self.state)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_the_last_expected_request_an_urgent_job_or_the_end_wakes_the_thread() {
        let queue = Queue::default();
        let wanted = |queue: &Queue<u32>| queue.state().wanted;
        let now = Instant::now();
        assert!(!queue.wait(0, Some(now)), "there is no job");
        queue.state().wanted = Some(3);
        queue.push(1, Some(2));
        assert_eq!(wanted(&queue), Some(3), "still asleep");
        assert!(!queue.wait(3, Some(now)));
        assert!(queue.wait(2, None) && queue.wait(0, None));
        queue.state().wanted = Some(3);
        queue.push(2, Some(1));
        assert_eq!(wanted(&queue), None, "woken");
        assert_eq!(queue.requests(), 3);
        assert_eq!(queue.take(), [1, 2]);
        assert_eq!(queue.requests(), 0);
        queue.push(3, None);
        assert!(queue.wait(9, None), "an urgent job does not wait");
        assert_eq!(queue.take(), [3]);
        queue.close();
        assert!(queue.wait(9, None) && queue.take().is_empty());
    }

    #[test]
    fn a_thread_that_waits_gets_the_jobs_of_another_one() {
        let queue = Queue::default();
        std::thread::scope(|scope| {
            let waits = scope.spawn(|| {
                let deadline = Instant::now() + Duration::from_secs(60);
                queue.wait(100, Some(deadline)).then(|| queue.take().len())
            });
            (0..100).for_each(|job| queue.push(job, Some(1)));
            assert_eq!(waits.join().ok(), Some(Some(100)));
        });
    }
}
