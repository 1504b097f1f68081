//! Readback: whatever the leader admits, every manager can read back. Tests and the fuzzer check
//! this property with the same code.

use dui_core::NodeId;
use dui_kv::Change;
use dui_managers::backup::Backup;
use dui_managers::bootstrap::Decision;
use dui_managers::ids::ClusterId;
use dui_managers::state::{Command, State};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use prost::Message;

use crate::codec::{decode_entry, encode_entry};
use crate::rpc::Request;
use crate::state_machine::{Agreed, pieces};
use crate::types::{Entry, LogId, RaftId, Vote};

const CLUSTER: ClusterId = ClusterId(7);

/// Takes the admitted ones of these changes through a log record, an append request, a snapshot
/// and a backup. Returns how many were admitted.
///
/// # Panics
/// If anything does not come back as it was.
pub fn assert_survival(changes: impl IntoIterator<Item = Change>) -> usize {
    let mut agreed = Agreed::default();
    agreed.take(record(
        0,
        Command::Decide {
            decision: Decision::Created,
            base: 0,
        },
    ));
    for change in changes.into_iter().filter(|change| change.check().is_ok()) {
        let index = agreed.index() + 1;
        let entry = record(
            index,
            Command::Kv(dui_kv::Command {
                now_ms: index * 700,
                change: Some(change),
            }),
        );
        let bytes = encode_entry(&entry);
        assert_eq!(decode_entry(&*bytes).as_ref(), Ok(&entry));
        RecordOfVersion2::decode(&bytes[..]).expect("an older follower reads the record");

        let append = Request::Append(AppendEntriesRequest {
            vote: vote(),
            prev_log_id: agreed.applied,
            leader_commit: None,
            entries: vec![entry.clone()],
        });
        let Ok(Some((CLUSTER, Request::Append(received)))) =
            Request::decode(&append.encode(CLUSTER))
        else {
            panic!("the append request is not readable");
        };
        assert_eq!(received.entries, std::slice::from_ref(&entry));
        agreed.take(entry);
    }

    let snapshot: Vec<u8> = pieces(&agreed).flatten().collect();
    let state = State::decode(&snapshot).expect("the snapshot is readable");
    assert_eq!(state, *agreed.state);
    assert_eq!(
        state.encode(),
        agreed.state.encode(),
        "managers compare hashes of these bytes"
    );
    let backup = Backup {
        name: "dui".parse().expect("a valid name"),
        cluster: CLUSTER,
        made_ms: 1,
        state,
    };
    assert_eq!(Backup::decode(&backup.encode()), Ok(backup));
    agreed.index() as usize
}

/// A record as managers of cluster version 2 decode it: in one piece.
#[derive(Clone, PartialEq, Message)]
struct RecordOfVersion2 {
    #[prost(message, optional, tag = "7")]
    kv: Option<dui_kv::Command>,
}

fn vote() -> Vote {
    Vote::new_committed(1, RaftId(NodeId(1)))
}

fn record(index: u64, command: Command) -> Entry {
    Entry {
        log_id: LogId::new(vote().leader_id, index),
        payload: EntryPayload::Normal(command),
    }
}

#[cfg(test)]
mod tests;
