//! Replica: the state that this node keeps for the consistent entries.
//!
//! Every node has a replica, which tracks the current leader. The entries themselves are stored in a
//! voter's Raft group, and its [`Leader`] changes them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dui_core::{Mono, NodeId};
use dui_kv::kind::Kind;
use dui_kv::{Change, Header, LeaseTtl, Response, Store};
use dui_leader::{Author, Leader, Leadership, Policy, Shell, Writer};
use dui_raft::group::Group;
use dui_raft::state_machine::KvObserver;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::failure::{Failure, Place};
use super::reads::Reads;
use super::seen::Seen;
use super::tuning::Tuning;
use crate::clock;
use crate::service::Error;

/// The state that this node keeps for the consistent entries.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) me: NodeId,
    pub(crate) leader: Arc<Leader>,
    /// The runtime of the node. Background tasks are spawned here, because the runtime of a caller
    /// may shut down before the node stops.
    runtime: Handle,
    known: watch::Sender<Known>,
    changes: watch::Sender<()>,
    reads: Reads<Result<Store, Failure>>,
    follower_reads: Reads<Result<Store, Failure>>,
    /// How many reads this node has answered as a follower.
    pub(super) followed: AtomicU64,
    pub(super) leader_changes: AtomicU64,
    pub(crate) failed_writes: AtomicU64,
    pub(crate) tuning: Tuning,
}

/// The clocks of this machine, and the runtime of the node.
#[derive(Debug)]
struct System(Handle);

impl Shell for System {
    fn now(&self) -> Mono {
        clock::mono()
    }

    fn wall_ms(&self) -> u64 {
        clock::wall_ms()
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.0.spawn(task);
    }
}

#[derive(Debug, Default)]
struct Known {
    seen: Seen,
    header: Option<Header>,
    /// While there is no leader: when there last was one, or when the node started.
    led_at: Duration,
    /// The latest leader, also while there is none.
    last_leader: Option<NodeId>,
}

impl Known {
    /// Call this before each change that can take the leader away.
    fn note_led(&mut self, of: &Replica) {
        if self.place(of).is_some() {
            self.led_at = clock::mono();
        }
    }

    fn place(&self, of: &Replica) -> Option<Place> {
        let seen = &self.seen;
        let leader = seen.leader.filter(|_| seen.is_here && !seen.is_doubted)?;
        match leader == of.me {
            true => of.leader.is_ready().then_some(Place::Here),
            false => Some(Place::There(leader)),
        }
    }
}

impl Replica {
    /// Creates the replica. The runtime of the caller must run as long as the node.
    pub(crate) fn new(me: NodeId, policy: Policy) -> Self {
        Self {
            me,
            leader: Leader::new(policy, System(Handle::current())),
            runtime: Handle::current(),
            known: watch::Sender::new(Known {
                led_at: clock::mono(),
                ..Known::default()
            }),
            changes: watch::Sender::default(),
            reads: Reads::new(),
            follower_reads: Reads::new(),
            followed: AtomicU64::new(0),
            leader_changes: AtomicU64::new(0),
            failed_writes: AtomicU64::new(0),
            tuning: Tuning::default(),
        }
    }

    // --- getters ---

    /// The header for responses; `None` if there is no cluster yet.
    pub(crate) fn header(&self) -> Option<Header> {
        self.known.borrow().header
    }

    /// Whether this manager is a voter. A voter receives all log records, so it has a copy of the
    /// entries.
    pub(crate) fn has_copy(&self) -> bool {
        self.known.borrow().seen.votes
    }

    /// Returns a receiver that is notified when this node's copy of the entries might have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns where the leader is, or `None` if no leader can handle requests now.
    pub(crate) fn place(&self) -> Option<Place> {
        self.known.borrow().place(self)
    }

    /// How long this node has known no leader that can handle requests.
    pub(super) fn leaderless_for(&self) -> Duration {
        let known = self.known.borrow();
        match known.place(self) {
            Some(_) => Duration::ZERO,
            None => clock::mono().saturating_sub(known.led_at),
        }
    }

    /// Waits until the node `wanted` leads. If `wanted` is `None`, waits for any leader.
    pub(crate) async fn leader(&self, wanted: Option<NodeId>) -> Place {
        let mut updates = self.known.subscribe();
        loop {
            let place = {
                let known = updates.borrow_and_update();
                let is_wanted = wanted.is_none() || known.seen.leader == wanted;
                known.place(self).filter(|_| is_wanted)
            };
            if let Some(place) = place {
                return place;
            }
            // The channel cannot be closed here, because the replica owns its sender.
            let _ = updates.changed().await;
        }
    }

    /// Waits until this node knows a leader that differs from `last`.
    pub(crate) async fn other_leader(&self, last: Option<Place>) {
        let mut updates = self.known.subscribe();
        let is_other = |known: &Known| known.place(self).is_some_and(|it| Some(it) != last);
        // The channel cannot be closed here, because the replica owns its sender.
        let _ = updates.wait_for(is_other).await;
    }

    /// Waits until this manager is a voter.
    pub(super) async fn voting(&self) {
        // The channel cannot be closed here, because the replica owns its sender.
        let _ = self.known.subscribe().wait_for(|it| it.seen.votes).await;
    }

    /// Waits until there is no leader.
    pub(super) async fn leaderless(&self) {
        let mut updates = self.known.subscribe();
        let is_leaderless = |known: &Known| known.place(self).is_none();
        // The channel cannot be closed here, because the replica owns its sender.
        let _ = updates.wait_for(is_leaderless).await;
    }

    // --- events ---

    /// Stores the current cluster and leader (`seen`). `group` is the Raft group of this manager.
    pub(crate) fn see(&self, seen: Seen, group: Option<Arc<Group>>) {
        let mut copy_changed = false;
        let waiters = self.known.clone();
        self.known.send_if_modified(|known| {
            known.note_led(self);
            let leadership = group.filter(|_| seen.leads).map(|group| Leadership {
                term: seen.term,
                group,
                is_doubted: seen.is_doubted,
            });
            self.leader
                .see(leadership, move || waiters.send_modify(|_| ()));
            if seen.leader.is_some() && seen.leader != known.last_leader {
                known.last_leader = seen.leader;
                self.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            let is_new = known.seen != seen;
            copy_changed = known.seen.votes != seen.votes;
            known.header = self.header_of(&seen, known.header);
            known.seen = seen;
            is_new
        });
        if copy_changed {
            self.changes.send_replace(());
        }
    }

    /// Builds the header for responses. The term in the header must never decrease, because clients
    /// avoid a node that reports a lower term than they have already seen.
    fn header_of(&self, seen: &Seen, last: Option<Header>) -> Option<Header> {
        let cluster_id = short_id(seen.cluster?.0);
        let last = last.filter(|last| last.cluster_id == cluster_id);
        Some(Header {
            cluster_id,
            member_id: member_id(self.me),
            revision: 0,
            raft_term: last.map_or(0, |last| last.raft_term).max(seen.term),
        })
    }

    /// If the member `id` is the leader, records whether it is alive. Called when a member has come
    /// back, has failed or has left.
    pub(crate) fn see_member(&self, id: NodeId, is_here: bool) {
        self.known.send_if_modified(|known| {
            let is_new = known.seen.leader == Some(id) && known.seen.is_here != is_here;
            if is_new {
                known.note_led(self);
                known.seen.is_here = is_here;
            }
            is_new
        });
    }

    /// Records that this manager neither leads nor votes. Called when its Raft group has stopped.
    pub(crate) fn lose_group(&self) {
        let seen = self.known.borrow().seen;
        let alone = Seen {
            leads: false,
            votes: false,
            ..seen
        };
        self.see(alone, None);
    }

    /// Forgets the leader, and notifies all watchers. Called when the node has stopped.
    pub(crate) fn stop(&self) {
        self.leader.see(None, || ());
        self.known.send_replace(Known::default());
        self.changes.send_replace(());
    }

    /// The same as [`Self::read`], on a follower.
    pub(super) async fn read_as_follower(
        &self,
        group: impl FnOnce() -> Option<Arc<Group>>,
    ) -> Result<Store, Failure> {
        let read = || async {
            let group = group().ok_or(Failure::NotLeader)?;
            // The group and its connections run on the node's thread, so the round does too.
            let round = self.runtime.spawn(async move {
                group.catch_up().await?;
                group.entries().ok_or(Failure::NotLeader)
            });
            round.await.unwrap_or(Err(Failure::NotLeader))
        };
        let store = self.follower_reads.join(read).await?;
        self.followed.fetch_add(1, Ordering::Relaxed);
        Ok(store)
    }

    // --- commands that only a leader carries out ---

    /// Writes a change, and waits until this manager has applied it.
    pub(crate) async fn write(&self, change: Change) -> Result<Response, Error> {
        self.write_if(change, |_, _| Ok(())).await
    }

    /// Like [`Self::write_for`], for the node itself.
    pub(crate) async fn write_if(
        &self,
        change: Change,
        permit: impl FnOnce(&Store, &mut Change) -> Result<(), Error>,
    ) -> Result<Response, Error> {
        let author = Author {
            name: None,
            is_user: false,
            address: None,
            node: self.me,
        };
        let permit = |store: &Store, change: &mut Change| Ok((author, permit(store, change)?));
        self.write_for(Writer::default(), change, permit).await
    }

    /// [`Leader::write`], for a change within the limits of this node.
    pub(crate) async fn write_for<Kept: Send + 'static>(
        &self,
        writer: Writer<'_>,
        change: Change,
        permit: impl FnOnce(&Store, &mut Change) -> Result<(Author, Kept), Error>,
    ) -> Result<Response, Error> {
        // A client cannot make the others by itself: the service refuses each write without a key.
        if matches!(change.kind(), Kind::Plain | Kind::Stamped(_)) {
            change.check_within(self.tuning.limits())?;
        }
        self.leader.write(writer, change, permit).await
    }

    /// Reads the entries. The result contains all changes that were complete before this call.
    pub(super) async fn read(&self) -> Result<Store, Failure> {
        // Fail early if this manager no longer leads. Otherwise, the read would first wait until
        // the current leadership check has ended, and that check may take a long time.
        self.leader.led_group()?;
        let read = || async {
            let group = self.leader.led_group()?;
            group.confirm().await?;
            group.entries().ok_or(Failure::NotLeader)
        };
        self.reads.join(read).await
    }

    /// Renews a lease.
    pub(super) async fn keep_alive(&self, id: i64) -> Result<LeaseTtl, Error> {
        let ttl = self.leader.renew(None, vec![id]).await?.pop().unwrap_or(0);
        Ok(LeaseTtl { id, ttl })
    }
}

impl KvObserver for Replica {
    fn applied(&self, agreed_ms: u64, is_visible: bool) {
        self.leader.applied(agreed_ms, is_visible);
        if is_visible {
            self.changes.send_replace(());
        }
    }
}

/// Converts a node id to the id that etcd clients see. Ids in etcd have only 64 bits.
pub fn member_id(node: NodeId) -> u64 {
    short_id(node.0)
}

/// The upper half of an id. The result is never 0, because 0 would mean that there
/// is no id.
fn short_id(id: u128) -> u64 {
    ((id >> 64) as u64).max(1)
}
