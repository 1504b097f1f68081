//! Gather: collects the facts of a running node. Nothing here waits for the disk, the network or
//! the manager's task, because any of them may be what hangs.

use std::time::{Duration, SystemTime};

use dui_core::{Member, MemberState, NodeId, Now, Peer, Role};
use dui_raft::group::{Fitness, Group};
use dui_raft::repair::LogFault;

use super::condition::{Health, Kind, Severity, StoreUse, brief};
use super::facts::{Disk, Facts, Log, Replica, Seat, Shared};
use super::judge::{DESERTED, GRACE, STUCK};
use super::pulse::is_starved;
use crate::clock;
use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::options::Options;
use crate::service::top::Gauges;

impl Handle {
    /// Whether this node is ready, and what is wrong with it. See [`health`](crate::health).
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn health(&self) -> Result<Health, HandleError> {
        let leader = self.leader().await?;
        let voters = leader.news.map(|news| news.voters).unwrap_or_default();
        let node = self.clone();
        // Judge in the core's task, so that older facts are never judged after newer ones.
        let judged = self.core.ask(move |peer, now| {
            let mut facts = of_peer(peer, now, &node.kit.options, &voters);
            facts.cluster.leaderless = leader.why;
            facts.cluster.copies = node.managers.copies();
            node.add_notes(&mut facts);
            let detour = node
                .service
                .ways
                .detour()
                .filter(|it| it.since.elapsed() > GRACE);
            facts.detour =
                detour.map(|it| (name_of(peer, it.leader), it.via.map(|id| name_of(peer, id))));
            if node.kit.options.role == Role::Manager {
                node.add_manager(&mut facts, peer, &voters);
            }
            node.monitor.assess(&facts)
        });
        judged.await
    }

    /// Makes the node unready for good, because it will leave soon. The node keeps working.
    pub fn begin_drain(&self) {
        self.monitor.notes().draining = true;
    }

    /// Tells the node when the certificate of its client port expires.
    pub fn set_certificate_expiry(&self, at: SystemTime) {
        self.monitor.notes().certificate_expiry = Some(at);
    }

    /// Tells the node why the set of files with this number is not in use, or that it is.
    #[doc(hidden)]
    pub fn note_file_problem(&self, set: usize, problem: Option<&str>) {
        let key = (Kind::FileNotInUse, set.to_string());
        self.monitor
            .notes()
            .failures
            .note(key, clock::mono(), problem);
    }

    /// Tells the node why its keys and its certificate are not renewed, or that they are.
    #[doc(hidden)]
    pub fn note_not_renewed(&self, why: Option<&str>) {
        let key = (Kind::NotRenewed, String::new());
        self.monitor.notes().failures.note(key, clock::mono(), why);
    }

    /// Tells the node when its certificate from the cluster's own authority expires.
    #[doc(hidden)]
    pub fn note_issued_expiry(&self, at: SystemTime) {
        self.monitor.notes().issued_expiry = Some(at);
    }

    /// Tells the node when its newest scheduled backup was made.
    #[doc(hidden)]
    pub fn note_backup(&self, at: SystemTime) {
        self.monitor.notes().last_backup = Some(at);
    }

    /// How much is in use of the limits that all clients share.
    #[doc(hidden)]
    pub fn gauges(&self) -> Gauges {
        let waiting = self.managers.replica.leader.waiting();
        self.monitor.notes().pressure.gauges(waiting)
    }

    pub(crate) fn note_lagging(&self, names: Vec<String>) {
        self.monitor.notes().lagging = names;
    }

    /// The list travels in answers of limited size, so it has only the latest failures.
    pub(crate) fn note_replaced(&self, ids: &[dui_core::NodeId]) {
        const REPLACED_MAX: usize = 256;
        let latest = ids.iter().rev().take(REPLACED_MAX);
        self.monitor.notes().replaced = latest.map(ToString::to_string).collect();
    }

    /// Tells the node what `witness` says of an earlier life of its cluster. It counts after `grace`.
    #[doc(hidden)]
    pub fn note_earlier_life(&self, witness: &str, why: Option<&str>, grace: Duration) {
        let (key, from) = ((Kind::EarlierLife, witness.into()), clock::mono() + grace);
        self.monitor.notes().failures.note(key, from, why);
    }

    pub(crate) fn note_zone(&self, found: Option<(Severity, String)>) {
        self.monitor.notes().zone = found.map(|it| (it.0, brief(&it.1)));
    }

    fn add_notes(&self, facts: &mut Facts) {
        let (notes, writer) = (self.monitor.notes(), &self.monitor.shared_writer);
        let left = |at: SystemTime| at.duration_since(SystemTime::now()).unwrap_or_default();
        let silent = notes
            .disk_silent_since
            .map(|since| clock::mono().saturating_sub(since));
        facts.leaving |= notes.draining;
        facts.certificate_left = notes.certificate_expiry.map(left);
        facts.has_expired = notes.certificate_expiry.is_none()
            && notes.issued_expiry.is_some_and(|it| left(it).is_zero());
        facts.failures = notes.failures.at(clock::mono());
        facts.backup_age = notes.last_backup.map(|it| it.elapsed().unwrap_or_default());
        facts.is_starved = is_starved();
        facts.lagging.clone_from(&notes.lagging);
        facts.replaced.clone_from(&notes.replaced);
        facts.zone.clone_from(&notes.zone);
        facts.pressure.clone_from(&notes.pressure);
        facts.peer_port = self.monitor.peer_port.fill();
        facts.shared.write_error = writer.error();
        facts.disk = Disk {
            exists: self.data_dir().is_some(),
            free_bytes: notes.free_bytes,
            hangs: silent.max(writer.busy()).filter(|waited| *waited >= STUCK),
        };
    }

    /// `voters` are the voters according to gossip.
    fn add_manager(&self, facts: &mut Facts, peer: &Peer, voters: &[NodeId]) {
        let me = peer.this().member.id;
        let votes = voters.contains(&me) || voters.is_empty() && self.monitor.had_log;
        facts.seat = if votes { Seat::Voter } else { Seat::StandBy };
        facts.cluster.expect = self.kit.options.expect;
        facts.cluster.voters_max = self.kit.options.voters_max;
        if let Some(group) = self.managers.group() {
            self.add_group(facts, peer, &group);
        }
        facts.log = match self.managers.log_fault() {
            Some(LogFault::Damaged(why)) => Log::Damaged(why),
            Some(LogFault::Newer(why)) => Log::Newer(why),
            Some(fault) => Log::Failed(fault.to_string()),
            None => return,
        };
    }

    fn add_group(&self, facts: &mut Facts, peer: &Peer, group: &Group) {
        let (raft, fitness) = (group.watch_status().status(), group.fitness());
        if facts.seat == Seat::StandBy {
            // The log cannot tell: that of a new learner is empty, and that of a dismissed manager
            // is out of date. But the leader sends nothing to a stand-by.
            if !matches!(fitness, Fitness::Fit | Fitness::Behind { .. }) {
                return;
            }
            facts.seat = if raft.leads {
                Seat::Voter
            } else {
                Seat::Learner
            };
        }
        facts.unfollowed = group.unfollowed();
        let is_silent = raft.quorum_heard.unwrap_or(facts.unfollowed) > DESERTED;
        facts.cluster.deserted = raft.leads && raft.voters.len() > 1 && is_silent;
        let demoted = group.agreed().borrow().state.demoted().clone();
        let demoted = demoted.into_iter().filter_map(|id| peer.member(id));
        facts.cluster.demoted = demoted.map(|it| it.name.to_string()).collect();
        facts.cluster.lacks_api = raft.leads && !self.desk.serves_api();
        let metrics = group.store_metrics();
        facts.last_sync = metrics.fsync_time_last;
        facts.log = match (fitness, metrics.failed) {
            (Fitness::Diverged, _) => Log::Diverged,
            (_, Some(why)) => Log::Failed(why),
            (Fitness::Fit, _) => Log::Fit,
            (Fitness::Unled, _) => Log::Unled,
            (Fitness::Behind { records }, _) => Log::Behind(records),
            (Fitness::Stalled, _) => Log::Stalled,
            (Fitness::Repairing, _) => Log::Repairing,
            _ => Log::Closed,
        };
        if let Fitness::DiskHangs { since } = fitness {
            facts.disk.hangs = facts.disk.hangs.max(Some(since));
        }
        let names = |ids: Vec<NodeId>| ids.into_iter().map(|id| name_of(peer, id)).collect();
        // Each voter reports its own hold, so that it shows under a leader of an older release too.
        let mut holders = group.version_holders();
        holders.retain(|id| *id == peer.this().member.id || !raft.voters.contains(id));
        facts.replica = self.consistent().copy().map(|store| Replica {
            store: StoreUse {
                bytes: store.used_bytes(),
                quota_bytes: store.quota_bytes(),
            },
            wanted_quota_bytes: self.kit.options.quota_bytes,
            alarm: store.is_full(),
            version: group.version().0,
            held_back_by: names(group.holding_back()),
            held_by: names(holders),
            disputed_by: names(group.disputed_by()),
            snapshot_error: metrics.snapshot.and_then(Result::err),
        });
    }
}

fn of_peer(peer: &mut Peer, now: Now, options: &Options, voters: &[NodeId]) -> Facts {
    let (this, shared) = (peer.this(), peer.shared(now));
    let mut facts = Facts {
        name: this.member.name.to_string(),
        searching: !peer.settled(now),
        leaving: this.leaving,
        kept_out_by_clock: peer.kept_out_by_clock(now),
        shared: Shared {
            syncing: !peer.sync_entries(now),
            value_bytes: (shared.bytes, shared.bytes_max),
            tombstone_bytes: (shared.tombstone_bytes, shared.tombstone_bytes_max),
            parted: shared.parted.len(),
            clock_ahead: shared
                .clock_ahead
                .filter(|it| *it > options.clock_ahead_max),
            write_error: None,
        },
        ..Facts::default()
    };
    let down = voters
        .iter()
        .filter(|id| !peer.member(**id).is_some_and(|it| is_live(&it)));
    facts.cluster.down = down.map(|id| name_of(peer, *id)).collect();
    facts.cluster.forgotten = voters
        .iter()
        .filter(|id| peer.member(**id).is_none())
        .count();
    facts.cluster.voters = voters.len();
    let mut known = voters.iter().filter_map(|id| peer.member(*id));
    facts.cluster.has_namesake =
        known.any(|it| it.name == this.member.name && it.id != this.member.id);
    facts
}

pub(super) fn is_live(member: &Member) -> bool {
    matches!(member.state, MemberState::Alive | MemberState::Suspect)
}

fn name_of(peer: &Peer, id: NodeId) -> String {
    peer.member(id)
        .map_or_else(|| id.to_string(), |member| member.name.to_string())
}
