//! Recover: creates a new cluster from the state of an old cluster that has lost its
//! majority.
//!
//! An operator must normally confirm that the missing managers are lost. If the managers decided
//! this themselves, both sides of a partition would create a new cluster. Only an in-memory cluster
//! on loopback needs no operator. Loopback has no partitions, and an in-memory manager loses its
//! data when it exits. So the remaining managers can be sure of the loss.
//!
//! In a recovery, a single write of the bootstrap record moves the manager from the old cluster to
//! the new one. These are the steps:
//!
//! ```text
//!   the old group stops        it no longer votes or appends records
//!   raft/NEW is written        complete and synced, not in use yet
//!   founding: member = NEW, abandoned += OLD        ← the single write
//!   raft/OLD is moved away     if the move fails, the next start repeats it
//!   the new group starts
//! ```

mod damage;
mod origins;

use std::collections::BTreeSet;

use dui_core::LEADER_NUMBER_MAX;

use super::parts::{By, Quorum, RETRY, Reset, Source, Step};
use super::{Done, Lock, Manager, NewCluster, NotDone, Order, Output, Reply, Ticket};
use crate::backup::Backup;
use crate::bootstrap::{Decision, Proposal};
use crate::fork::Fork;
use crate::ids::ClusterId;
use crate::state::{State, revision_after};
use crate::status::FullCopy;

impl Manager {
    pub(super) fn take_order(&mut self, order: Order, ticket: Ticket) {
        match order {
            Order::Quorum { force } => {
                if let Err(refused) = self.recover_quorum(force, ticket) {
                    self.fail(By::Operator(ticket), refused);
                }
            }
            Order::MayRestore => {
                let may = Reply::MayRestore(self.may_restore());
                self.push(Output::Reply(ticket, may));
            }
            Order::Restore(backup) => {
                if let Err(refused) = self.restore(backup, ticket) {
                    self.fail(By::Operator(ticket), refused);
                }
            }
            Order::Reset => match self.may_reset() {
                Ok(()) => self.mark_reset(Reset::Operator(ticket)),
                Err(refused) => self.push(Output::Reply(ticket, Reply::Reset(Err(refused)))),
            },
            Order::Abandon => {
                let abandons = self.abandon();
                self.push(Output::Reply(ticket, Reply::Abandons(abandons)));
            }
            Order::IsUndecided(held) => {
                let record = self.bootstrap.record();
                let undecided = held.is_some() && record.undecided() == held;
                let reply = Reply::Undecided(undecided, record.member);
                self.push(Output::Reply(ticket, reply));
            }
        }
    }

    /// Handles the result of an `Output` that the caller has just carried out.
    pub(super) fn handle_done(&mut self, done: Done) {
        match done {
            Done::Started(cluster, started) => self.handle_started(cluster, started),
            Done::Lock(Lock::Bootstrap, first) => self.handle_bootstrap_lock(first),
            // Recover the cluster only if this manager got the kernel lock. The lock is an abstract
            // Unix socket. An error means that the system does not support such sockets. On such a
            // system, only an operator can start a recovery.
            Done::Lock(Lock::Successor(_), Ok(true)) => self.examine(By::Itself, true),
            Done::Lock(..) => {}
            Done::Read(copy) => self.handle_copy(copy.map(|copy| *copy)),
            Done::Majority(led) => {
                if let Some(Step::Judge { by, quorum, source }) = self.recovery.step.take()
                    && let Err(refused) = self.judge(by, &quorum, led, source)
                {
                    self.fail(by, refused);
                }
            }
            Done::GroupCreated(created) => {
                if let Some(Step::CreateGroup { by, new_cluster }) = self.recovery.step.take() {
                    self.handle_group_created(by, new_cluster, created);
                }
            }
            Done::Marked(marked) => {
                if let Some(Step::Mark(reset)) = self.recovery.step.take() {
                    self.handle_marked(reset, marked);
                }
            }
        }
    }

    fn handle_copy(&mut self, copy: Result<FullCopy, String>) {
        let copy = copy.map_err(|why| NotDone::new("no_copy", why));
        match self.recovery.step.take() {
            Some(Step::Examine { by, force }) => {
                let next = copy.and_then(|copy| self.continue_from_copy(by, force, &copy));
                if let Err(refused) = next {
                    self.fail(by, refused);
                }
            }
            Some(Step::Copy { by, origin }) => {
                let next = copy.and_then(|copy| self.create_successor(by, origin, copy, None));
                if let Err(refused) = next {
                    self.return_to_old_group(by, refused);
                }
            }
            _ => {}
        }
    }

    // --- a new cluster ---

    fn recover_quorum(&mut self, force: bool, ticket: Ticket) -> Result<(), NotDone> {
        self.may_create()?;
        if self.damaged().is_some() {
            if !force {
                let why = "this manager's copy is damaged: run the command on another voter. If \
                           there is none, --force (force=true) saves the part before the damage, \
                           and gives up all later writes";
                return Err(NotDone::new("no_copy", why));
            }
        } else if self.bootstrap.record().member.is_none() || self.facts.group.is_none() {
            return Err(NotDone::new("no_copy", self.why_no_copy()));
        }
        self.examine(By::Operator(ticket), force);
        Ok(())
    }

    /// Tries to create a successor of this cluster, with this manager as the only voter. Called
    /// when an in-memory cluster has lost its majority because voters have exited. The data of
    /// these voters is lost, so the old cluster can never elect a leader again.
    pub(super) fn continue_alone(&mut self) {
        if let Some(group) = &self.facts.group
            && group.state.decision() == Some(Decision::Created)
        {
            self.push(Output::TakeLock(Lock::Successor(group.cluster)));
        }
    }

    /// Reads this manager's data. This happens before the group stops, because data
    /// in memory is lost when the group stops.
    fn examine(&mut self, by: By, force: bool) {
        self.recovery.step = Some(Step::Examine { by, force });
        self.push(Output::ReadAll);
    }

    /// Creates a new cluster from all data of the group that this manager runs.
    fn continue_from_copy(&mut self, by: By, force: bool, copy: &FullCopy) -> Result<(), NotDone> {
        let runs = self.facts.group.as_ref().map(|group| group.cluster);
        let Some(origin) = runs.or(self.damaged()) else {
            return Err(NotDone::new("no_copy", self.why_no_copy()));
        };
        if copy.state.decision() != Some(Decision::Created) {
            if runs.is_none() {
                let why = "this manager's copy cannot be read now, because it is damaged at its \
                           beginning: run the command on another voter, or restore a backup";
                return Err(NotDone::new("no_copy", why));
            }
            let why = "this manager has no copy of the agreed state yet: run the command on \
                       another voter (\"dui managers\")";
            return Err(NotDone::new("no_copy", why));
        }
        // The Raft group kept running while this manager took the kernel lock and read the log.
        // Meanwhile, a new leader might have changed the voters. So check again that the majority
        // is lost.
        let (own, observed) = (self.facts.own_group(None), &self.facts.observed);
        if matches!(by, By::Itself) && !self.join.has_lost_its_majority(origin, own, observed) {
            return Err(NotDone::new("not_done", "the cluster has a majority again"));
        }
        let may = self.beginning(&copy.state, by, None).map(drop);
        if force {
            return self.stop_and_copy(by, origin, may);
        }
        self.ask_for_majority(by, Source::Copy(origin, may))
    }

    /// Creates a new cluster from `source`, unless the old cluster still works. The leader
    /// news may be outdated, so this manager asks each known leader whether it still has a
    /// majority.
    fn ask_for_majority(&mut self, by: By, source: Source) -> Result<(), NotDone> {
        let own = self.bootstrap.record().member;
        let raft = self.facts.group.as_ref().map(|group| &group.raft);
        let Some(quorum) = Quorum::find(own, raft, &self.facts.observed) else {
            self.recovery.wanted_at = None;
            return self.recover_from(by, source);
        };
        if raft.is_none() {
            // This manager runs no Raft group, so it cannot ask a leader about the majority. Assume
            // that the cluster works if the leader in the leader news is alive.
            let led = !quorum.leaders.is_empty();
            return self.judge(by, &quorum, led, source);
        }
        self.push(Output::AskLeaders(quorum.leaders.clone()));
        self.recovery.step = Some(Step::Judge { by, quorum, source });
        Ok(())
    }

    /// Continues the recovery, unless the old cluster works or may soon work again. `led` is `true`
    /// if a leader of the old cluster can reach a majority.
    fn judge(&mut self, by: By, quorum: &Quorum, led: bool, source: Source) -> Result<(), NotDone> {
        // A manager that restores a backup takes no part in the elections of the old cluster. So it
        // does not wait for such an election.
        let hasty = matches!(source, Source::Backup(_));
        let (group, wanted_at) = (self.facts.group.as_ref(), &mut self.recovery.wanted_at);
        quorum.judge(led, hasty, group, wanted_at, self.now.mono)?;
        self.recover_from(by, source)
    }

    fn recover_from(&mut self, by: By, source: Source) -> Result<(), NotDone> {
        match source {
            Source::Copy(origin, may) => self.stop_and_copy(by, origin, may),
            Source::Backup(backup) => {
                let Backup {
                    cluster,
                    state,
                    made_ms,
                    ..
                } = *backup;
                self.create_successor(by, cluster, FullCopy { state, unknown: 0 }, Some(made_ms))
            }
        }
    }

    /// Stops the group, and reads all of its data. The data includes all records
    /// that this manager has accepted before the stop.
    fn stop_and_copy(
        &mut self,
        by: By,
        origin: ClusterId,
        may: Result<(), NotDone>,
    ) -> Result<(), NotDone> {
        may?;
        self.drop_group();
        self.recovery.step = Some(Step::Copy { by, origin });
        self.push(Output::ReadAll);
        Ok(())
    }

    /// Returns the id and the first revision for a new cluster that starts from `state`.
    /// `made_ms` is the time of the backup, if the state comes from one.
    fn beginning(
        &mut self,
        state: &State,
        by: By,
        made_ms: Option<u64>,
    ) -> Result<(ClusterId, u64), NotDone> {
        let known = self.facts.observed.highest_revision();
        let wall_ms = self.now.wall_ms;
        let raised = match (by, made_ms) {
            (By::Operator(_), Some(made_ms)) => state.raised_since(made_ms, known, wall_ms),
            (By::Operator(_), None) => state.raised(known, wall_ms),
            (By::Itself, _) => state.raised_by_itself(known, wall_ms),
        };
        let no_room = || NotDone::new("not_done", no_room(state.revision(), known));
        let revision = raised.ok_or_else(no_room)?;
        let (voters, nonce) = (BTreeSet::from([self.setup.me]), self.nonce());
        let alone = Proposal::new(self.setup.cluster.as_str(), voters, nonce);
        let alone =
            alone.ok_or_else(|| NotDone::new("not_done", "no manager can create the cluster"))?;
        let fork = Fork {
            is_restored: made_ms.is_some(),
            revision: state.kv().revision().unsigned_abs(),
        };
        Ok((fork.mark(alone.id()), revision))
    }

    /// Creates the data for the Raft group of the new cluster, starting from `copy`.
    fn create_successor(
        &mut self,
        by: By,
        origin: ClusterId,
        copy: FullCopy,
        made_ms: Option<u64>,
    ) -> Result<(), NotDone> {
        let FullCopy { state, unknown } = copy;
        let (cluster, revision) = self.beginning(&state, by, made_ms)?;
        let new_cluster = NewCluster {
            cluster,
            origin,
            revision_before: state.revision(),
            unknown,
        };
        self.drop_group();
        self.recovery.step = Some(Step::CreateGroup { by, new_cluster });
        let entries = match by {
            By::Operator(_) => None,
            By::Itself => revision_after(state.entries_reached(self.now.wall_ms), self.now.wall_ms),
        };
        let entries = entries.unwrap_or(revision);
        let state = state.continued_at(self.setup.me, origin, revision, entries);
        self.push(Output::CreateGroup(cluster, Box::new(state)));
        Ok(())
    }

    /// Moves this manager from the old cluster to the new cluster. The data of the new cluster must
    /// already exist.
    fn handle_group_created(
        &mut self,
        by: By,
        new_cluster: NewCluster,
        created: Result<(), String>,
    ) {
        if let Err(why) = created {
            self.push(Output::Remove(new_cluster.cluster));
            return self.return_to_old_group(by, NotDone::new("not_done", why));
        }
        self.recovery.abandons = None;
        self.group.not_before = self.now.mono;
        self.group.written = Some(new_cluster.cluster);
        let outputs = self.bootstrap.continue_as(new_cluster.cluster);
        self.carry_out(outputs);
        tracing::warn!(
            target: "dui", event = "cluster_recovered", cluster_id = %new_cluster.cluster,
            origin = %new_cluster.origin, records_unknown = new_cluster.unknown, reason = by.reason(),
        );
        self.put_lost_groups_aside();
        self.start_group(new_cluster.cluster, None);
        if let By::Operator(ticket) = by {
            self.push(Output::Reply(ticket, Reply::NewCluster(Ok(new_cluster))));
        }
    }

    /// Reports why no new cluster was created. This manager still belongs to the same
    /// cluster as before.
    fn fail(&mut self, by: By, refused: NotDone) {
        match by {
            By::Operator(ticket) => {
                self.push(Output::Reply(ticket, Reply::NewCluster(Err(refused))))
            }
            By::Itself => {
                // Release the kernel lock, so that another manager can try to recover the cluster.
                self.push(Output::ReleaseLock);
                tracing::warn!(
                    target: "dui", event = "not_carried_on", reason = %refused,
                    remedy = "tried again every second",
                );
            }
        }
    }

    /// Reports why the new group cannot start. The old group has already stopped.
    /// If its data is on disk, the old group is started again.
    fn return_to_old_group(&mut self, by: By, refused: NotDone) {
        self.fail(by, refused);
        let member = self.bootstrap.record().member;
        if let Some(cluster) = member.filter(|_| self.setup.ephemeral) {
            self.group.unusable.insert(cluster);
        }
        self.resume();
    }

    /// Renames the data directories of groups to which this manager no longer belongs.
    /// The data is kept, but never used again.
    pub(super) fn put_lost_groups_aside(&mut self) {
        let record = self.bootstrap.record();
        let lost = record.abandoned.iter().copied();
        let lost: Vec<ClusterId> = lost.filter(|id| record.member != Some(*id)).collect();
        if !lost.is_empty() {
            self.push(Output::PutAside(lost));
        }
    }

    /// Returns an error if this manager runs a Raft group, or holds an undecided proposal.
    fn may_restore(&self) -> Result<(), NotDone> {
        self.may_create()?;
        let record = self.bootstrap.record();
        if record.undecided().is_some() || self.facts.group.is_some() {
            let what = match record.member {
                Some(cluster) => format!("belongs to cluster {cluster}"),
                None => "holds a proposal to bootstrap a cluster".into(),
            };
            let why = format!(
                "this manager {what}: restore on a new manager with an empty data directory, \
                 started with --expect 3 before any other. Or, to give up the data of this \
                 manager, run \"dui recover --reset\" here, start it again and restore then"
            );
            return Err(NotDone::new("has_cluster", why));
        }
        Ok(())
    }

    fn restore(&mut self, backup: Box<Backup>, ticket: Ticket) -> Result<(), NotDone> {
        self.may_restore()?;
        if backup.name != self.setup.cluster {
            let why = format!(
                "this is a backup of cluster '{}', and this node belongs to '{}': restore it on a \
                 node that is started with --cluster {}, or pass --rename (rename=true) to make a \
                 copy under this node's name",
                backup.name, self.setup.cluster, backup.name
            );
            return Err(NotDone::new("bad_backup", why));
        }
        self.ask_for_majority(By::Operator(ticket), Source::Backup(backup))
    }

    fn may_create(&self) -> Result<(), NotDone> {
        if !self.setup.manager {
            let why = "this node is a worker: run the command on a manager";
            return Err(NotDone::new("not_a_manager", why));
        }
        if self.leaving.given_up {
            let why = "this node was reset: start it again first";
            return Err(NotDone::new("not_done", why));
        }
        if self.leaving.departing {
            return Err(NotDone::new("leaving", "this node is leaving"));
        }
        Ok(())
    }

    fn why_no_copy(&self) -> String {
        let record = self.bootstrap.record();
        match (record.member, &record.slot) {
            (Some(cluster), _) if self.group.written == Some(cluster) => format!(
                "this manager's data of cluster {cluster} cannot be read now; its log says why \
                 (group_not_started or group_stopped), and it tries again every {} s. Run the \
                 command on another voter or learner (\"dui managers\"), or restore a backup on a \
                 new manager",
                RETRY.as_secs()
            ),
            (Some(cluster), _) => format!(
                "this manager stands by in cluster {cluster} and has no copy of the agreed state: \
                 run the command on a voter or learner (\"dui managers\"), or restore a backup"
            ),
            (None, Some(_)) => "this manager holds a proposal to bootstrap a cluster, and no \
                                cluster is formed: abandon the proposal (\"dui recover \
                                --abandon-bootstrap\")"
                .into(),
            (None, None) => "this manager belongs to no formed cluster, so it has no data to \
                             continue from: restore a backup with \"dui restore\", or let it join"
                .into(),
        }
    }
}

/// The error message for a new cluster whose first revision would exceed the limit.
fn no_room(own: u64, known: u64) -> String {
    let (which, remedy) = if known > own {
        (
            "knows a cluster at revision",
            "find the node that sends this news (\"dui leader\" on each) and stop it, then start \
             this manager again",
        )
    } else {
        (
            "has a copy at revision",
            "restore an earlier backup, with a lower revision, on a new manager; or, if no \
             program relies on fencing tokens, run \"dui recover --reset\" on each manager and \
             start a new cluster",
        )
    };
    let revision = own.max(known);
    format!(
        "this manager {which} {revision}, and the fencing tokens of the new cluster would have to \
         be higher than any node can decode ({LEADER_NUMBER_MAX}): {remedy}"
    )
}
