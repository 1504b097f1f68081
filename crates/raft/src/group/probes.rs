//! Probes: a new leader sends requests to find the end of a follower's log. This module shortens
//! these requests.
//!
//! A new leader first assumes that a follower has all records of earlier terms. If the follower lacks
//! even one, openraft finds the end of its log with a binary search, and each step sends a request
//! that is full of old records. Clients may have to wait until this search ends. With a long log, it
//! sends thousands of records that the follower already has. A hint in the follower's answer would
//! shorten the search, but our messages have none.
//!
//! So the leader first sends each request without the old records, and sets `prev_log_id` to the last
//! old record. If the follower has this record, it also has all earlier records (Raft, section 5.3).

use openraft::raft::AppendEntriesRequest;

use crate::types::Types;

/// Returns a copy of the request without the records of earlier leaders. Returns `None` if
/// the request has no such records.
pub(super) fn without_old_records(
    request: &AppendEntriesRequest<Types>,
) -> Option<AppendEntriesRequest<Types>> {
    let leader = request.vote.leader_id;
    let entries = &request.entries;
    let (old, new) = entries.split_at(entries.partition_point(|it| it.log_id.leader_id < leader));
    Some(AppendEntriesRequest {
        vote: request.vote,
        prev_log_id: Some(old.last()?.log_id),
        entries: new.to_vec(),
        leader_commit: request.leader_commit,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use dui_core::NodeId;
    use openraft::EntryPayload;

    use super::*;
    use crate::types::{Entry, LogId, RaftId, Vote};

    /// Builds a request from the leader of `term`. The request contains the first records of a log.
    /// `terms` has the term of each record.
    pub(in crate::group) fn request(term: u64, terms: &[u64]) -> AppendEntriesRequest<Types> {
        let vote = |term| Vote::new_committed(term, RaftId(NodeId(1)));
        let entry = |(index, &term)| Entry {
            log_id: LogId::new(vote(term).leader_id, index),
            payload: EntryPayload::Blank,
        };
        AppendEntriesRequest {
            vote: vote(term),
            prev_log_id: None,
            entries: (0..).zip(terms).map(entry).collect(),
            leader_commit: None,
        }
    }

    #[test]
    fn the_last_old_record_becomes_the_record_before_the_request() {
        let shorter = |terms| {
            let shorter = without_old_records(&request(3, terms))?;
            Some((shorter.prev_log_id?.index, shorter.entries.len()))
        };
        assert_eq!(shorter(&[1, 2, 2, 3, 3]), Some((2, 2)));
        assert_eq!(shorter(&[1, 2]), Some((1, 0)));
        assert_eq!(shorter(&[3, 3]), None);
        assert_eq!(shorter(&[]), None);
    }
}
