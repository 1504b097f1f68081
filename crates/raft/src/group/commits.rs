//! Commits: a busy leader sends the commit index together with its next records, instead
//! of in a separate request.
//!
//! After each commit, the Raft library sends a request that has only the commit index and no
//! records. A follower gets one request at a time. So if a client sends its writes one after the
//! other, each write needs two requests to each follower. Each write also has to wait for the
//! request with the commit index of the previous write.
//!
//! To avoid this, a busy leader briefly delays each request that has no records. If a request with
//! new records follows during the delay, the leader sends only the new request, which also contains
//! the commit index. If the leader is not busy, it sends each commit index without delay.

use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout};

use crate::types::Types;

/// A leader counts as busy if two append requests with records are at most this far apart.
const BUSY_WITHIN: Duration = Duration::from_millis(3);
/// The longest time that a busy leader delays an append request that contains no records. If the
/// leader has a newer request within this time, the newer request replaces the delayed request.
const WAIT_MAX: Duration = Duration::from_millis(1);

type Append = AppendEntriesRequest<Types>;

/// Filters the append requests for one follower. A request without records is dropped if the leader
/// is busy and the next request follows within `WAIT_MAX`.
pub(super) fn merged(requests: impl Stream<Item = Append> + Unpin) -> impl Stream<Item = Append> {
    let start = (requests.fuse(), None::<Instant>, false);
    stream::unfold(start, |(mut requests, mut last, mut is_busy)| async move {
        let mut request = requests.next().await?;
        if is_busy
            && request.entries.is_empty()
            && let Ok(Some(next)) = timeout(WAIT_MAX, requests.next()).await
        {
            request = next;
        }
        is_busy = false;
        if !request.entries.is_empty() {
            let now = Instant::now();
            is_busy = last
                .replace(now)
                .is_some_and(|last| now - last < BUSY_WITHIN);
        }
        Some((request, (requests, last, is_busy)))
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep_until;

    use super::*;
    use crate::group::probes::tests::request;

    /// Feeds requests into `merged`. Each item of `made` describes one request: its time in ms, and
    /// its number of records. Returns the time and the number of records of each request that
    /// `merged` passes on.
    async fn sent(made: &'static [(u64, usize)]) -> Vec<(u128, usize)> {
        let began = Instant::now();
        let requests = stream::iter(made).then(|&(ms, records)| async move {
            sleep_until(began + Duration::from_millis(ms)).await;
            request(1, &vec![1; records])
        });
        let note = |request: Append| (began.elapsed().as_millis(), request.entries.len());
        merged(Box::pin(requests)).map(note).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_leader_reports_each_commit_at_once() {
        let made = &[(0, 1), (1, 0), (10, 1), (11, 0), (11, 1)];
        let all = [(0, 1), (1, 0), (10, 1), (11, 0), (11, 1)];
        assert_eq!(sent(made).await, all);
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_leader_reports_a_commit_with_the_next_records_or_a_moment_later() {
        let made = &[(0, 1), (2, 1), (3, 0), (3, 2), (4, 0), (50, 1)];
        assert_eq!(sent(made).await, [(0, 1), (2, 1), (3, 2), (5, 0), (50, 1)]);
        // The last request of the stream is sent even if it contains no records.
        let made = &[(0, 1), (2, 1), (3, 0)];
        assert_eq!(sent(made).await, [(0, 1), (2, 1), (3, 0)]);
    }
}
