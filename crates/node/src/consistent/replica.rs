//! Replica: the state that this node keeps for the consistent entries.
//!
//! Every node has a replica, which tracks the current leader. On a voter, the replica also tracks
//! the agreed time (the clock for leases). The entries themselves are stored in the voter's Raft
//! group. On the leader, the replica also writes changes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_flow::allowance::Allowance;
use dui_flow::client_shares::Consumer;
use dui_flow::turns::Turns;
use dui_kv::{Body, Change, Header, LeaseIds, LeaseTtl, Response, Store};
use dui_managers::state::Command;
use dui_raft::group::{Group, GroupError};
use dui_raft::space::Admission;
use dui_raft::state_machine::KvObserver;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::task::AbortHandle;

use super::author::Author;
use super::failure::{Failure, Place};
use super::lines::Writes;
use super::policy::{Next, Policy};
use super::reads::Reads;
use super::renewals::{Batch, LEASES_MAX, Renewals};
use super::seen::Seen;
use super::time::AgreedTime;
use super::tuning::Tuning;
use crate::clock;
use crate::service::Error;

/// How long the leader collects lease renewals before it writes them in one command.
const GATHER: Duration = Duration::from_millis(20);
/// So many such commands can be under way: those of 5 s. A renewal that had to wait for an earlier
/// one would need one more sync of a slow disk.
const BATCHES_MAX: usize = 250;
/// So many renewals of one client can be under way. They are ahead of the others' requests.
const RENEWING_MAX: usize = LEASES_MAX / 4;

/// The state that this node keeps for the consistent entries.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) me: NodeId,
    policy: Policy,
    /// The runtime of the node. Background tasks are spawned here, because the runtime of a caller
    /// may shut down before the node stops.
    pub(super) runtime: Handle,
    known: watch::Sender<Known>,
    changes: watch::Sender<()>,
    time: Mutex<AgreedTime>,
    renewals: Renewals,
    /// Keeps a flood of renewals from delaying those of other clients.
    renewers: Turns,
    renewing: Allowance,
    batches: Arc<Semaphore>,
    reads: Reads<Result<Store, Failure>>,
    follower_reads: Reads<Result<Store, Failure>>,
    /// How many reads this node has answered as a follower.
    pub(super) followed: AtomicU64,
    pub(super) leader_changes: AtomicU64,
    pub(crate) failed_writes: AtomicU64,
    pub(crate) writes: Writes,
    pub(crate) tuning: Tuning,
}

#[derive(Debug, Default)]
struct Known {
    seen: Seen,
    header: Option<Header>,
    /// The current term of leadership; `None` while this manager does not lead.
    lead: Option<Lead>,
    /// While there is no leader: when there last was one, or when the node started.
    led_at: Duration,
    /// The latest leader, also while there is none.
    last_leader: Option<NodeId>,
}

/// One term in which this manager leads.
#[derive(Debug)]
pub(super) struct Lead {
    term: u64,
    group: Arc<Group>,
    /// The leader's background task, which expires leases and compacts old history.
    task: AbortHandle,
    /// Whether this leader has determined the agreed time (the clock for leases). Until then, the
    /// leader must not write.
    is_ready: bool,
}

impl Lead {
    /// Begins a term. `task` is stopped when the term ends.
    pub(super) fn new(term: u64, group: Arc<Group>, task: AbortHandle) -> Self {
        Self {
            term,
            group,
            task,
            is_ready: false,
        }
    }
}

impl Drop for Lead {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Known {
    /// Call this before each change that can take the leader away.
    fn note_led(&mut self, me: NodeId) {
        if self.place(me).is_some() {
            self.led_at = clock::mono();
        }
    }

    fn place(&self, me: NodeId) -> Option<Place> {
        let seen = &self.seen;
        let leader = seen.leader.filter(|_| seen.is_here && !seen.is_doubted)?;
        match &self.lead {
            _ if leader != me => Some(Place::There(leader)),
            Some(lead) if lead.is_ready => Some(Place::Here),
            _ => None,
        }
    }
}

impl Replica {
    /// Creates the replica. The runtime of the caller must run as long as the node.
    pub(crate) fn new(me: NodeId, policy: Policy) -> Self {
        Self {
            me,
            policy,
            runtime: Handle::current(),
            known: watch::Sender::new(Known {
                led_at: clock::mono(),
                ..Known::default()
            }),
            changes: watch::Sender::default(),
            time: Mutex::default(),
            renewals: Renewals::default(),
            renewers: Turns::new(LEASES_MAX as u64),
            renewing: Allowance::new(RENEWING_MAX),
            batches: Semaphore::new(BATCHES_MAX).into(),
            reads: Reads::new(),
            follower_reads: Reads::new(),
            followed: AtomicU64::new(0),
            leader_changes: AtomicU64::new(0),
            failed_writes: AtomicU64::new(0),
            writes: Writes::new(),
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

    /// The current agreed time (the clock for leases), in ms.
    pub(super) fn now_ms(&self) -> u64 {
        self.time().now_ms(clock::mono())
    }

    /// Returns where the leader is, or `None` if no leader can handle requests now.
    pub(crate) fn place(&self) -> Option<Place> {
        self.known.borrow().place(self.me)
    }

    /// How long this node has known no leader that can handle requests.
    pub(super) fn leaderless_for(&self) -> Duration {
        let known = self.known.borrow();
        match known.place(self.me) {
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
                known.place(self.me).filter(|_| is_wanted)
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
        let is_other = |known: &Known| known.place(self.me).is_some_and(|it| Some(it) != last);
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
        let is_leaderless = |known: &Known| known.place(self.me).is_none();
        // The channel cannot be closed here, because the replica owns its sender.
        let _ = updates.wait_for(is_leaderless).await;
    }

    /// Returns the leader's next maintenance action on the entries, such as expiring leases.
    pub(super) fn next(&self, entries: &Store, now_ms: u64) -> Next {
        self.policy.next(entries, now_ms, &self.renewals)
    }

    /// Whether this manager removes old history when it leads.
    pub(crate) fn compacts(&self) -> bool {
        self.policy.keep.is_some()
    }

    pub(super) fn admission(&self) -> &Admission {
        &self.policy.admission
    }

    // --- events ---

    /// Stores the current cluster and leader (`seen`). If this manager has just become the leader,
    /// calls `lead` with the term.
    pub(super) fn see(&self, seen: Seen, lead: impl FnOnce(u64) -> Option<Lead>) {
        let mut copy_changed = false;
        self.known.send_if_modified(|known| {
            known.note_led(self.me);
            let leads = seen.leads.then_some(seen.term);
            if known.lead.as_ref().map(|lead| lead.term) != leads {
                self.time().follow(clock::mono());
                known.lead = leads.and_then(lead);
            }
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
                known.note_led(self.me);
                known.seen.is_here = is_here;
            }
            is_new
        });
    }

    /// Records the time at which this manager has received a message from a leader.
    pub(crate) fn note_leader(&self) {
        self.time().note_leader(clock::mono());
    }

    /// Allows this manager to write in this term. Call this after this manager has applied all
    /// earlier commands. Returns `false` if the manager no longer leads.
    pub(super) fn begin(&self, term: u64) -> bool {
        self.known.send_if_modified(|known| match &mut known.lead {
            Some(lead) if lead.term == term => {
                self.time().lead(clock::mono());
                lead.is_ready = true;
                true
            }
            _ => false,
        })
    }

    /// Sets the agreed time (the clock for leases) back by `silence`, the period in which no
    /// majority answered this leader. Called when a majority answers again.
    pub(super) fn resume_after(&self, silence: Duration) {
        let now = clock::mono();
        self.time().resume(now.saturating_sub(silence), now);
    }

    /// Records that this manager neither leads nor votes. Called when its Raft group has stopped.
    pub(crate) fn lose_group(&self) {
        let seen = self.known.borrow().seen;
        let alone = Seen {
            leads: false,
            votes: false,
            ..seen
        };
        self.see(alone, |_| None);
    }

    /// Forgets the leader, and notifies all watchers. Called when the node has stopped.
    pub(crate) fn stop(&self) {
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

    /// The same as [`Self::write`], but ignores the limit for uncommitted changes. The
    /// leader uses this for its own changes.
    pub(super) async fn propose(
        &self,
        group: &Group,
        change: Change,
        author: Option<Author>,
    ) -> Result<Response, Error> {
        let caller =
            || author.map_or_else(String::new, |it| it.text(&group.agreed().borrow().state));
        let change = group.version().stamp(change, clock::wall_ms(), caller);
        let command = dui_kv::Command {
            now_ms: self.now_ms(),
            change: Some(change),
        };
        let outcome = group.write(Command::Kv(command)).await?;
        let response = outcome.kv.ok_or_else(|| {
            Failure::Unknown("the managers' log has answered another command".into())
        })?;
        Ok(response?)
    }

    /// Reads the entries. The result contains all changes that were complete before this call.
    pub(super) async fn read(&self) -> Result<Store, Failure> {
        // Fail early if this manager no longer leads. Otherwise, the read would first wait until
        // the current leadership check has ended, and that check may take a long time.
        self.led_group()?;
        let read = || async {
            let group = self.led_group()?;
            group.confirm().await?;
            group.entries().ok_or(Failure::NotLeader)
        };
        self.reads.join(read).await
    }

    /// Renews a lease.
    pub(super) async fn keep_alive(self: &Arc<Self>, id: i64) -> Result<LeaseTtl, Error> {
        let ttl = self
            .keep_all_alive(None, vec![id])
            .await?
            .pop()
            .unwrap_or(0);
        Ok(LeaseTtl { id, ttl })
    }

    /// Renews leases, and returns the time to live of each.
    pub(crate) async fn keep_all_alive(
        self: &Arc<Self>,
        client: Option<Consumer>,
        leases: Vec<i64>,
    ) -> Result<Vec<i64>, Error> {
        if leases.is_empty() {
            return Ok(leases);
        }
        self.led_group()?;
        self.writes.note_renewal(client.clone());
        let _own = self.renewing.take(client.as_ref(), leases.len()).await;
        let _turn = self.renewers.take(client, leases.len() as u64).await;
        let (renewed, is_first) = self.renewals.add(leases);
        if is_first {
            self.runtime.spawn(self.clone().renew());
        }
        // The task that writes the renewals always sends a result. So the channel closes only if
        // the node stops.
        renewed.await.unwrap_or(Err(Error::NotLeader))
    }

    /// Writes batches of renewals to the log, until no more renewals wait.
    async fn renew(self: Arc<Self>) {
        loop {
            tokio::time::sleep(GATHER).await;
            let place = self.batches.clone().acquire_owned().await;
            let Some(batch) = self.renewals.next() else {
                return;
            };
            let replica = self.clone();
            tokio::spawn(async move {
                replica.write_batch(batch).await;
                drop(place);
            });
        }
    }

    async fn write_batch(&self, batch: Batch) {
        let renew = Change::KeepAlive(LeaseIds {
            ids: batch.leases(),
        });
        // Renewals ignore the limit for uncommitted changes. Otherwise, leases could
        // expire while large changes are being written.
        let written = match self.led_group() {
            Ok(group) => self.propose(&group, renew, None).await,
            Err(failure) => Err(failure.into()),
        };
        self.renewals.end(&batch);
        batch.answer(written.map(|response| match response.body {
            Body::Leases(leases) => leases,
            _ => Vec::new(),
        }));
    }

    /// Returns the Raft group if this manager leads it and can accept requests. Otherwise, returns
    /// an error.
    pub(super) fn led_group(&self) -> Result<Arc<Group>, Failure> {
        let known = self.known.borrow();
        let lead = known.lead.as_ref().filter(|lead| lead.is_ready);
        let lead = lead.ok_or(Failure::NotLeader)?;
        match known.seen.is_doubted {
            false => Ok(lead.group.clone()),
            // Refuse the request. If a leader without a majority accepted changes, its log would
            // grow without a limit.
            true => Err(GroupError::NoMajority.into()),
        }
    }

    fn time(&self) -> MutexGuard<'_, AgreedTime> {
        lock(&self.time)
    }
}

impl KvObserver for Replica {
    fn applied(&self, agreed_ms: u64, is_visible: bool) {
        self.time().applied(agreed_ms, clock::mono());
        if is_visible {
            self.changes.send_replace(());
        }
    }
}

/// The entries of a group that this manager leads, with all changes that it has applied.
pub(super) fn entries_of(group: &Group) -> Store {
    group.agreed().borrow().state.kv().clone()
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
