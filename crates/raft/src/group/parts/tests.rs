//! These tests send snapshots in parts, over a transport that loses some parts.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicUsize, Ordering};

use dui_managers::election_timeout::ElectionTimeout;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::rpc;
use dui_managers::version::ClusterVersion;
use openraft::errors::RPCError;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::SnapshotResponse;
use tokio::sync::watch;

use super::super::remote::Network;
use super::super::transfer::SYNCING_MAX;
use super::super::{Lane, ResponseFuture, Transport, Unreached};
use super::*;
use crate::rpc::{INSTALLING, NOT_SAVED, REQUEST_BYTES, Request, Response};
use crate::state_machine::Agreed;
use crate::types::{RaftId, Types};

const ANN: NodeId = NodeId(1);
const BO: NodeId = NodeId(2);
const CLUSTER: ClusterId = ClusterId(7);
/// The timeout for sending one part of a snapshot.
const PART_MAX: Duration = Duration::from_secs(10);

fn vote() -> Vote {
    Vote::new_committed(3, RaftId(ANN))
}

fn part(sending: u64, offset: u64, bytes: &[u8]) -> SnapshotPart {
    SnapshotPart {
        sending,
        offset,
        last: bytes.ends_with(b"."),
        bytes: bytes.to_vec(),
    }
}

/// The result that `Parts::take` returns for a complete snapshot with these two parts.
fn whole(parts: [&[u8]; 2]) -> Result<Option<Vec<Vec<u8>>>, &'static str> {
    Ok(Some(parts.map(<[u8]>::to_vec).into()))
}

impl Parts {
    fn take_pieces(
        &self,
        from: NodeId,
        vote: &Vote,
        meta: &SnapshotMeta,
        part: SnapshotPart,
    ) -> Result<Option<Vec<Vec<u8>>>, &'static str> {
        Ok(self
            .take(from, vote, meta, part)?
            .map(|it| it.pieces.clone()))
    }
}

/// A manager that receives snapshots.
#[derive(Default)]
struct Follower {
    parts: Parts,
    /// Whether this follower behaves like the previous version of dui, which does not
    /// support parts.
    old: bool,
    /// Whether the disk of this follower is full.
    full: bool,
    /// The number of the request that is lost. The first request has the number 1.
    lost: usize,
    /// Up to the request with this number, the follower is still installing a snapshot.
    installing: usize,
    calls: AtomicUsize,
    /// The timeout of each call so far, in order.
    limits: Mutex<Vec<Duration>>,
    /// The requests that have reached this follower.
    requests: Mutex<Vec<Vec<u8>>>,
    installed: Mutex<Vec<Vec<u8>>>,
}

impl Transport for Follower {
    fn call(&self, _: NodeId, lane: Lane, call: Vec<u8>, limit: Duration) -> ResponseFuture {
        assert_eq!(lane, Lane::Bulk);
        self.limits.lock().unwrap().push(limit);
        let number = self.calls.fetch_add(1, Ordering::Relaxed) + 1;
        if number == self.lost {
            return Box::pin(async { Err(Unreached("it was lost".into())) });
        }
        let (_, request) = Request::decode(&call).unwrap().unwrap();
        self.requests.lock().unwrap().push(call);
        let whole = match request {
            Request::Snapshot(..) if self.full => Err((NOT_SAVED, "there is no space")),
            Request::Snapshot(_, _, bytes) => Ok(Some(vec![bytes])),
            Request::SnapshotPart(..) if self.old => Err(("bad_call", "an unknown call")),
            Request::SnapshotPart(..) if !self.installed.lock().unwrap().is_empty() => Ok(None),
            Request::SnapshotPart(vote, meta, part) => {
                let taken = self.parts.take_pieces(ANN, &vote, &meta, part);
                taken.map_err(|why| ("bad_part", why))
            }
            other => panic!("{other:?}"),
        };
        let response = match whole {
            Ok(Some(pieces)) => {
                self.installed.lock().unwrap().push(pieces.concat());
                Response::Snapshot(SnapshotResponse::new(vote()))
            }
            Ok(None) => Response::Other(rpc::Response::Done),
            Err((code, why)) => Response::Other(rpc::Response::refused(code, why)),
        };
        let response = match self.installed.lock().unwrap().is_empty() {
            true => response,
            false if number <= self.installing => Response::refused(INSTALLING, "not yet"),
            false => Response::Snapshot(SnapshotResponse::new(vote())),
        };
        Box::pin(async move { Ok(response.encode()) })
    }
}

impl Follower {
    /// The sizes of the requests that have reached this follower.
    fn sizes(&self) -> Vec<usize> {
        self.requests.lock().unwrap().iter().map(Vec::len).collect()
    }
}

/// Sends `bytes` as a snapshot that consists of several pieces.
async fn send(to: &Arc<Follower>, bytes: &[u8]) -> Result<(), RPCError<Types>> {
    let mut network = Network {
        cluster: CLUSTER,
        transport: to.clone(),
        election_timeout: ElectionTimeout::of(Duration::ZERO),
        reported: Arc::default(),
        sendings: Arc::default(),
        me: ANN,
        agreed: watch::channel(Agreed::default()).1,
        peers: Arc::default(),
        checks: Arc::default(),
        log: crate::store::in_memory().log,
    };
    let kind = ManagerKind { ephemeral: false };
    let remote = network.new_snapshot_client(RaftId(BO), &kind).await;
    let pieces: Vec<Vec<u8>> = bytes.chunks(300_000).map(<[u8]>::to_vec).collect();
    let pieces = Box::new(pieces.into_iter());
    let option = RPCOption::new(PART_MAX);
    let sent = remote.send_snapshot(
        vote(),
        SnapshotMeta::default(),
        ClusterVersion::FIRST,
        pieces,
        &option,
    );
    sent.await.map(drop)
}

/// Returns a fake snapshot of this length. Its bytes vary, so that each part has different
/// contents.
fn snapshot(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at / 1_000) as u8).collect()
}

#[tokio::test]
async fn a_large_snapshot_arrives_in_small_requests() {
    let bo = Arc::new(Follower::default());
    let bytes = snapshot(5 << 20);
    send(&bo, &bytes).await.unwrap();
    assert!(*bo.installed.lock().unwrap() == [bytes]);
    let sizes = bo.sizes();
    assert_eq!(sizes.len(), 6, "{sizes:?}");
    assert!(sizes.iter().all(|size| *size <= REQUEST_BYTES), "{sizes:?}");
    assert!(lock(&bo.parts.arriving).is_empty());
}

/// The leader must wait until the follower has saved a snapshot. If the leader timed out, it would
/// send new snapshots again and again.
#[tokio::test]
async fn a_leader_waits_longer_until_a_large_snapshot_is_saved() {
    let bo = Arc::new(Follower::default());
    send(&bo, &snapshot(16 << 20)).await.unwrap();
    let limits = bo.limits.lock().unwrap();
    let (last, others) = limits.split_last().unwrap();
    let usual = PART_MAX + SYNCING_MAX;
    assert!(others.iter().all(|limit| *limit == usual), "{others:?}");
    let four_syncs = Duration::from_millis(1_200);
    assert_eq!(*last, usual + four_syncs);
}

#[tokio::test(start_paused = true)]
async fn a_leader_waits_for_as_long_as_the_follower_is_at_work() {
    let bo = Arc::new(Follower {
        installing: 1_000,
        ..Follower::default()
    });
    let (began, bytes) = (Instant::now(), snapshot(REQUEST_BYTES));
    send(&bo, &bytes).await.unwrap();
    assert!(began.elapsed() > 2 * IDLE_MAX);
    assert!(*bo.installed.lock().unwrap() == [bytes]);
}

/// The sender must pause if the follower cannot save a snapshot. Otherwise, openraft would resend
/// the snapshot every half second while the follower's disk is full.
#[tokio::test(start_paused = true)]
async fn a_snapshot_that_could_not_be_saved_is_sent_again_after_a_pause() {
    let bo = Arc::new(Follower {
        full: true,
        ..Follower::default()
    });
    let began = Instant::now();
    send(&bo, b"state").await.unwrap_err();
    assert!(began.elapsed() >= Duration::from_secs(5));
}

/// A manager of the previous version of dui understands only `Request::Snapshot`, and not
/// `Request::SnapshotPart`.
#[tokio::test]
async fn a_snapshot_that_fits_into_one_request_is_sent_as_ever() {
    let bo = Arc::new(Follower::default());
    let bytes = snapshot(REQUEST_BYTES - 200);
    send(&bo, &bytes).await.unwrap();
    let as_ever = Request::Snapshot(vote(), SnapshotMeta::default(), bytes).encode(CLUSTER);
    assert!(*bo.requests.lock().unwrap() == [as_ever]);
}

#[tokio::test]
async fn a_manager_that_knows_no_parts_gets_a_large_snapshot_in_one_request() {
    let bo = Arc::new(Follower {
        old: true,
        ..Follower::default()
    });
    let bytes = snapshot(3 << 20);
    send(&bo, &bytes).await.unwrap();
    assert!(*bo.installed.lock().unwrap() == [bytes]);
}

#[tokio::test(start_paused = true)]
async fn after_a_lost_part_the_sender_resumes() {
    let bo = Arc::new(Follower {
        lost: 3,
        ..Follower::default()
    });
    let bytes = snapshot(5 << 20);
    send(&bo, &bytes).await.unwrap();
    assert!(*bo.installed.lock().unwrap() == [bytes]);
    assert_eq!(bo.sizes().len(), 6);
}

#[tokio::test]
async fn a_part_that_arrives_again_is_confirmed_and_changes_nothing() {
    let parts = Parts::default();
    let take = |part| parts.take_pieces(ANN, &vote(), &SnapshotMeta::default(), part);
    for (offset, bytes) in [(0, b"ab"), (2, b"cd"), (2, b"cd"), (0, b"ab")] {
        assert_eq!(take(part(1, offset, bytes)), Ok(None));
    }
    assert_eq!(take(part(1, 4, b".")).unwrap().unwrap().concat(), b"abcd.");
}

#[tokio::test]
async fn a_part_out_of_its_place_is_refused_and_changes_nothing() {
    let parts = Parts::default();
    let meta = SnapshotMeta::default();
    let take = |part| parts.take_pieces(ANN, &vote(), &meta, part);
    take(part(1, 3, b"def")).unwrap_err();
    assert_eq!(take(part(1, 0, b"abc")), Ok(None));
    for wrong in [
        part(1, 6, b"ghi"),
        part(1, 2, b"cde"),
        part(0, 3, b"of an earlier attempt."),
    ] {
        take(wrong).unwrap_err();
    }
    let later = Vote::new_committed(4, RaftId(ANN));
    let of_another_term = parts.take_pieces(ANN, &later, &meta, part(1, 3, b"xyz."));
    of_another_term.unwrap_err();
    assert_eq!(take(part(1, 3, b"def.")), whole([b"abc", b"def."]));
    take(part(1, 3, b"def.")).unwrap_err();
}

#[tokio::test]
async fn the_parts_of_two_senders_do_not_mix() {
    let parts = Parts::default();
    let meta = SnapshotMeta::default();
    let take = |from, part| {
        let vote = Vote::new_committed(3, RaftId(from));
        parts.take_pieces(from, &vote, &meta, part)
    };
    assert_eq!(take(ANN, part(1, 0, b"abc")), Ok(None));
    assert_eq!(take(BO, part(1, 0, b"123")), Ok(None));
    assert_eq!(take(ANN, part(1, 3, b"def.")), whole([b"abc", b"def."]));
    assert_eq!(take(BO, part(1, 3, b"456.")), whole([b"123", b"456."]));
}

#[tokio::test(start_paused = true)]
async fn snapshots_under_way_are_bounded_in_bytes_and_time() {
    let parts = Parts::up_to(8);
    let meta = SnapshotMeta::default();
    let take = |from, part| parts.take_pieces(from, &vote(), &meta, part);
    assert_eq!(take(ANN, part(1, 0, b"abcd")), Ok(None));
    assert_eq!(take(BO, part(1, 0, b"1234")), Ok(None));
    assert_eq!(take(BO, part(1, 4, b"5")), Err("the snapshot is too large"));
    assert_eq!(
        lock(&parts.arriving).len(),
        1,
        "what is too large is dropped"
    );

    tokio::time::sleep(IDLE_MAX / 2).await;
    assert_eq!(take(ANN, part(1, 4, b"efg")), Ok(None));
    tokio::time::sleep(IDLE_MAX / 2 + Duration::from_secs(1)).await;
    assert_eq!(lock(&parts.arriving).len(), 1, "a part came in between");
    tokio::time::sleep(IDLE_MAX / 2).await;
    assert!(lock(&parts.arriving).is_empty());
}
