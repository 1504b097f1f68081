//! Bootstrap: carries out the decisions of [`join`](crate::join) and
//! [`bootstrap`](crate::bootstrap).

use std::collections::BTreeSet;

use dui_core::NodeId;

use super::parts::RETRY;
use super::{Lock, Manager, Output, Written};
use crate::bootstrap::{self, Bootstrap, Proposal, Record};
use crate::ids::{ClusterId, ManagerKind};
use crate::join::{BOOTSTRAP_TICK, JoinAction};
use crate::rpc::{ManagerStatus, Request};

impl Manager {
    /// Starts the group of this manager's cluster, or of its proposal.
    pub(super) fn resume(&mut self) {
        if !self.setup.manager {
            return self.explain("this node is a worker, and knows no formed cluster");
        }
        let record = self.bootstrap.record();
        if let Some(cluster) = record.member {
            self.push(Output::ShowMembership(true));
            // If the last start of the group has failed, `explain` has stored the error
            // message. Keep this message until the next attempt.
            if self.group.waits(self.now.mono).is_none() {
                self.explain("the managers of its cluster are electing a leader");
            }
            if self.group.written == Some(cluster) {
                self.start_group(cluster, None);
            }
        } else if let Some(slot) = &record.slot {
            let (cluster, voters) = (slot.id(), slot.voters().to_vec());
            self.start_group(cluster, Some(voters));
        }
    }

    /// Handles the status that the manager `id` has sent. `status` is `None` if the manager
    /// did not answer.
    pub(super) fn handle_status(&mut self, id: NodeId, status: Option<ManagerStatus>) {
        self.asked.statuses.remove(&id);
        self.asked
            .polling
            .handle(self.now.mono, id, status.as_ref());
        if let Some(leadership) = &mut self.leadership {
            leadership.handle_status(id, status.clone());
            if status.is_some() {
                self.wake_in(std::time::Duration::ZERO);
            }
        }
        if !self.leaving.departing {
            let observed = &self.facts.observed;
            let actions = self
                .join
                .handle_status(&self.bootstrap, id, status, observed);
            self.follow(actions);
        }
    }

    /// Asks managers for their status, as often as [`polling`](crate::polling)
    /// allows.
    pub(super) fn ask_statuses(&mut self, ids: Vec<NodeId>) {
        for id in ids {
            // At most one request to each manager may be pending.
            if self.asked.statuses.contains(&id) {
                continue;
            }
            let wait = self.asked.polling.ask(self.now.mono, id);
            if wait.is_zero() {
                self.asked.statuses.insert(id);
                self.push(Output::AskStatus(id));
            } else {
                self.wake_in(wait);
            }
        }
    }

    /// Carries out the actions in their order.
    pub(super) fn follow(&mut self, actions: Vec<JoinAction>) {
        for action in actions {
            match action {
                JoinAction::WakeIn(wait) => self.wake_in(wait),
                JoinAction::Explain(why) => self.explain(&why),
                JoinAction::Resume => self.resume(),
                JoinAction::AskHolders => {
                    let outputs = self.bootstrap.ask();
                    self.carry_out(outputs);
                }
                JoinAction::Ask(ids) => self.ask_statuses(ids),
                JoinAction::Propose(voters) => self.propose(voters),
                JoinAction::Abort => self.bootstrap.abort(),
                JoinAction::BootstrapIfFirst => self.push(Output::TakeLock(Lock::Bootstrap)),
                JoinAction::Join(cluster) if self.may_join(cluster) => self.join(cluster),
                JoinAction::Join(_) => {}
                JoinAction::StartOver => self.start_over(),
                JoinAction::ContinueAlone => self.continue_alone(),
                JoinAction::AskOrigins(other) => self.ask_origins(other),
                // The report waits until the other cluster has proven to last.
                JoinAction::Strangers { .. } => {}
                JoinAction::Crowd => tracing::warn!(
                    target: "dui", event = "many_managers", expect = self.setup.expect,
                    remedy = "at least twice as many managers are here as expected: those with \
                              the lowest ids create the cluster, the others join. If you want two \
                              clusters, give them two names",
                ),
            }
        }
    }

    /// Handles the result of the attempt to take the kernel lock. `first` says whether this
    /// manager got the lock, and so may bootstrap a cluster. Only managers on loopback
    /// without `--expect` use this lock.
    pub(super) fn handle_bootstrap_lock(&mut self, first: Result<bool, String>) {
        match first {
            Ok(true) => self.propose(BTreeSet::from([self.setup.me])),
            Ok(false) => {
                self.explain(
                    "another manager of this machine bootstraps, or has bootstrapped, \
                     the cluster",
                );
                self.wake_in(BOOTSTRAP_TICK);
            }
            Err(error) => {
                self.explain(&format!(
                    "this system has no abstract sockets ({error}): start one manager with --expect 1"
                ));
                self.wake_in(RETRY);
            }
        }
    }

    fn propose(&mut self, voters: BTreeSet<NodeId>) {
        let nonce = self.nonce();
        let proposal = Proposal::new(self.setup.cluster.as_str(), voters, nonce);
        let outputs = proposal.map(|proposal| self.bootstrap.propose(proposal));
        self.carry_out(outputs.unwrap_or_default());
        self.wake_in(BOOTSTRAP_TICK);
    }

    /// Returns a nonce for a new proposal. No manager has used this value before.
    pub(super) fn nonce(&mut self) -> u128 {
        self.proposals += 1;
        let hash = blake3::keyed_hash(&self.setup.seed, &self.proposals.to_be_bytes());
        let half = hash.as_bytes().first_chunk::<16>();
        half.map_or(0, |half| u128::from_be_bytes(*half))
    }

    pub(super) fn join(&mut self, cluster: ClusterId) {
        let outputs = self.bootstrap.join(cluster);
        self.carry_out(outputs);
        self.note_news();
    }

    pub(super) fn report_strangers(&mut self, own: ClusterId, other: ClusterId) {
        let why = format!(
            "this manager belongs to cluster {own}, others to {other}: if the other one is right, \
             run \"dui recover --reset\" here and start this node again. The data of two clusters \
             cannot be merged"
        );
        tracing::error!(
            target: "dui", event = "other_cluster", own = %own, other = %other, reason = %why,
        );
        self.reported.why = why;
    }

    /// Leaves this manager's cluster and clears the bootstrap record. Called when the cluster is
    /// dead. Only managers without a data directory do this.
    pub(super) fn start_over(&mut self) {
        self.group.mark_unusable();
        self.drop_group();
        self.group.written = None;
        self.bootstrap = Bootstrap::new(self.setup.me, Record::default());
        self.push(Output::ShowMembership(false));
    }

    /// Carries out the outputs of the bootstrap in their order.
    pub(super) fn carry_out(&mut self, outputs: Vec<bootstrap::Output>) {
        for output in outputs {
            match output {
                bootstrap::Output::Write => self.write(),
                bootstrap::Output::Send {
                    to,
                    proposal,
                    message,
                } => {
                    let kind = ManagerKind {
                        ephemeral: self.setup.ephemeral,
                    };
                    let request = Request::Proposal(proposal, message, Some(kind));
                    self.push(Output::Send(to, request));
                }
                bootstrap::Output::StartGroup(proposal) => {
                    self.join.handle_started(self.now.mono);
                    let voters = proposal.voters().to_vec();
                    self.start_group(proposal.id(), Some(voters));
                    self.wake_in(BOOTSTRAP_TICK);
                }
                bootstrap::Output::DropGroup(proposal) => {
                    self.drop_group();
                    if self.group.written == Some(proposal.id()) {
                        self.group.written = None;
                        self.write();
                    }
                    // A failure to remove the files of the group does no harm, because
                    // these files are never used again.
                    self.push(Output::Remove(proposal.id()));
                    self.wake_in(BOOTSTRAP_TICK);
                }
                bootstrap::Output::Serve(cluster) => {
                    self.push(Output::ShowMembership(true));
                    tracing::info!(target: "dui", event = "cluster_joined", cluster_id = %cluster);
                    if self.reported.logged.is_none() {
                        self.explain("the managers of its cluster are electing a leader");
                    }
                }
            }
        }
    }

    /// Writes the bootstrap record and the id of the Raft group to disk.
    pub(super) fn write(&mut self) {
        self.push(Output::Write(Written {
            record: self.bootstrap.record().clone(),
            group: self.group.written,
        }));
    }
}
