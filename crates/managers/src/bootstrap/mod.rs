//! Bootstrap: decides which managers are allowed to create a cluster. Its rules prevent the
//! creation of two separate clusters.
//!
//! Several managers that belong to no cluster yet create the cluster together. The manager with the
//! lowest id makes a proposal. Each other manager accepts the proposal and writes its acceptance to
//! disk. From then on, this manager *holds* the proposal, and accepts no other proposal. The
//! proposer accepts last. So its acceptance proves that all managers have accepted. Then these
//! managers form a Raft group, which makes one final decision: the cluster is created, or the
//! proposal is abandoned. If a manager cannot accept a proposal, it vetoes the proposal and writes
//! the veto to disk. The veto tells the other managers to stop waiting for this proposal.
//!
//! ```text
//! ann (lowest) ── Propose ──▶ bo, cy          bo, cy: write, start the group
//! ann ◀── Accepted ───────── bo, cy          ann: writes last
//! ann ── Accepted ─────────▶ bo, cy          the proof: all of them accepted
//!          the group of ann, bo, cy decides: Created
//! ```
//!
//! This module does no I/O: it handles events and returns [`Output`]s. The caller carries them out
//! in their order. [`Output::Write`] must be durable before the next output is carried out. The
//! checker in `bootstrap/checker.rs` tests this code with every possible order of a limited number
//! of events.

#[cfg(test)]
mod checker;
#[cfg(test)]
mod continuation;
#[cfg(test)]
mod votes;

use std::collections::BTreeSet;

use dui_core::NodeId;

use crate::bugs::{Bug, Bugs};
use crate::ids::ClusterId;

/// The maximum number of vetoes in a manager's record. When this limit is reached, the
/// manager answers with `Pending` instead of a new veto. Normally there are only a few
/// vetoes.
const VETOED_MAX: usize = 1_024;

/// A proposal to create a cluster with a given set of managers.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Proposal {
    id: ClusterId,
    /// The ids of the voters, in ascending order. There is at least one voter.
    voters: Vec<NodeId>,
}

/// The durable bootstrap state of a manager: its cluster, and the proposals that it has accepted,
/// vetoed or abandoned. A new manager has the default record.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Record {
    /// The proposal that this manager has accepted. A manager holds at most one proposal at
    /// a time.
    pub slot: Option<Proposal>,
    /// Proposals that this manager will never accept.
    pub vetoed: BTreeSet<ClusterId>,
    /// Proposals that this manager accepted and later gave up.
    pub abandoned: BTreeSet<ClusterId>,
    /// The cluster to which this manager belongs. A proposal does not count as a cluster. After
    /// this field is set, only a recovery can change it.
    pub member: Option<ClusterId>,
}

/// The decision that the managers of a proposal make with Raft. The first decision is final.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Decision {
    /// The cluster exists from now on.
    Created,
    /// The cluster will never exist.
    Abandoned,
}

/// A message between managers about a proposal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Message {
    /// The proposer asks for acceptance.
    Propose,
    /// The sender has accepted the proposal. The proposer sends this message only after all other
    /// managers of the proposal have accepted.
    Accepted,
    /// The sender has accepted the proposal, and asks for the status of the proposal.
    Query,
    /// The proposer is still collecting acceptances.
    Pending,
    /// The sender does not hold the proposal, and will never hold it.
    Veto,
    /// The group has decided on the proposal.
    Decided(Decision),
}

/// What the caller has to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Write [`Bootstrap::record`] to disk, and sync it before carrying out the next `Output`.
    Write,
    /// Send a message about a proposal to another manager.
    Send {
        /// The receiver.
        to: NodeId,
        /// The proposal.
        proposal: Proposal,
        /// The message.
        message: Message,
    },
    /// Start the Raft group of this proposal.
    StartGroup(Proposal),
    /// Delete any stored data of this proposal's Raft group.
    DropGroup(Proposal),
    /// The managers have created the cluster with this id. Announce the id, and serve
    /// requests.
    Serve(ClusterId),
}

/// This manager's own proposal, while the manager waits for other managers to accept it. The
/// proposal exists only in memory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Current {
    proposal: Proposal,
    accepted: BTreeSet<NodeId>,
}

/// One manager's part in the [bootstrap](self).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Bootstrap {
    id: NodeId,
    record: Record,
    current: Option<Current>,
    /// Whether the proposer has accepted the proposal that this manager holds. This
    /// proves that all managers have accepted it.
    proven: bool,
    bugs: Bugs,
}

impl Proposal {
    /// Creates a proposal for these managers; `None` if the set is empty. The caller must use each
    /// `nonce` only once, so that two proposals with the same managers have different ids.
    pub fn new(cluster: &str, voters: BTreeSet<NodeId>, nonce: u128) -> Option<Self> {
        if voters.is_empty() {
            return None;
        }
        let mut hash = blake3::Hasher::new();
        hash.update(&(cluster.len() as u64).to_be_bytes());
        hash.update(cluster.as_bytes());
        for NodeId(id) in &voters {
            hash.update(&id.to_be_bytes());
        }
        hash.update(&nonce.to_be_bytes());
        let mut id = [0; 16];
        hash.finalize_xof().fill(&mut id);
        Some(Self {
            id: ClusterId(u128::from_be_bytes(id)),
            voters: voters.into_iter().collect(),
        })
    }

    /// Builds a proposal that another manager has sent. Returns `None` if `voters` is
    /// empty, is not in ascending order, or contains an id twice.
    pub fn received(id: ClusterId, voters: Vec<NodeId>) -> Option<Self> {
        let in_order = voters.is_sorted_by(|a, b| a < b) && !voters.is_empty();
        in_order.then_some(Self { id, voters })
    }

    /// The id of the cluster that the managers would create.
    pub fn id(&self) -> ClusterId {
        self.id
    }

    /// The managers that would create the cluster, in ascending order of their ids.
    pub fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// The manager with the lowest id.
    pub fn proposer(&self) -> NodeId {
        self.voters[0]
    }

    fn names(&self, id: NodeId) -> bool {
        self.voters.contains(&id)
    }
}

impl Record {
    /// The id of the proposal that this manager has accepted. `None` if there is no such
    /// proposal, or if this manager already belongs to a cluster.
    pub(crate) fn undecided(&self) -> Option<ClusterId> {
        let held = self.slot.as_ref().map(Proposal::id);
        held.filter(|_| self.member.is_none())
    }
}

impl Bootstrap {
    /// Creates the bootstrap state of the manager `id` from its stored `record`.
    pub fn new(id: NodeId, record: Record) -> Self {
        // The proposer accepts last. So if this manager is the proposer and holds
        // its proposal, all managers have accepted.
        let proposer = record.slot.as_ref().map(Proposal::proposer);
        Self {
            id,
            record,
            current: None,
            proven: proposer == Some(id),
            bugs: Bugs::default(),
        }
    }

    // --- getters ---

    /// The record that must be durable.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Whether this manager is *fresh*: it belongs to no cluster, and it holds no
    /// accepted proposal.
    pub fn is_fresh(&self) -> bool {
        self.record.slot.is_none() && self.record.member.is_none()
    }

    /// Whether this manager has made or accepted a proposal that is not decided yet.
    pub fn is_undecided(&self) -> bool {
        self.record.undecided().is_some() || self.current.is_some()
    }

    /// Returns the decision (`Created` or `Abandoned`) that this manager should write to the Raft
    /// log if it is the leader. Returns `None` if the manager has to wait, or holds no proposal.
    /// `late` is `true` if the time limit for accepting the proposal has passed.
    pub fn wish(&self, late: bool) -> Option<Decision> {
        self.record.slot.as_ref()?;
        if self.proven {
            Some(Decision::Created)
        } else {
            late.then_some(Decision::Abandoned)
        }
    }

    // --- commands ---

    /// Proposes that the managers in `proposal` create the cluster. This manager must have the
    /// lowest id, must not belong to a cluster, and must not hold a proposal. If one of these
    /// conditions is false, the call does nothing.
    pub fn propose(&mut self, proposal: Proposal) -> Vec<Output> {
        if !self.is_fresh() || proposal.proposer() != self.id {
            return Vec::new();
        }
        let mut outputs = self.send_to_others(&proposal, Message::Propose);
        self.current = Some(Current {
            proposal,
            accepted: BTreeSet::new(),
        });
        self.accept_last(&mut outputs);
        outputs
    }

    /// Drops the proposal for which this manager is collecting acceptances. A dropped proposal is
    /// never used again. Other managers that hold this proposal will ask about it, get a veto, and
    /// drop it too. If this manager has already accepted its own proposal, this call has no effect.
    pub fn abort(&mut self) {
        self.current = None;
    }

    /// Asks the other managers for the status of the proposal that this manager has accepted. Does
    /// nothing if there is no such proposal. The caller repeats this call every second.
    pub fn ask(&self) -> Vec<Output> {
        let Some(proposal) = &self.record.slot else {
            return Vec::new();
        };
        self.send_to_others(proposal, Message::Query)
    }

    /// Joins an existing cluster as a learner. Does nothing while this manager holds a proposal:
    /// the proposal must be decided first.
    pub fn join(&mut self, cluster: ClusterId) -> Vec<Output> {
        let held = self.record.slot.is_some() && !self.bugs.has(Bug::JoinsWhileHolding);
        if held || self.record.member.is_some() {
            return Vec::new();
        }
        self.current = None;
        self.record.member = Some(cluster);
        vec![Output::Write, Output::Serve(cluster)]
    }

    /// Creates `cluster` with this manager as its only member, during a recovery or a restore. The
    /// new cluster replaces this manager's previous cluster, if there is one. Does nothing while
    /// this manager holds a proposal: the proposal must be decided first.
    pub fn continue_as(&mut self, cluster: ClusterId) -> Vec<Output> {
        if self.record.undecided().is_some() {
            return Vec::new();
        }
        self.current = None;
        self.record.slot = None;
        self.proven = false;
        // This manager never takes part in its previous cluster again.
        let lost = self.record.member.replace(cluster);
        self.record.abandoned.extend(lost);
        vec![Output::Write, Output::Serve(cluster)]
    }

    // --- events ---

    /// Handles a message from another manager. `reachable` is `true` if the proposer is alive and
    /// the proposal matches this manager's settings.
    pub fn handle(
        &mut self,
        from: NodeId,
        proposal: &Proposal,
        message: Message,
        reachable: bool,
    ) -> Vec<Output> {
        let mut outputs = Vec::new();
        if !proposal.names(self.id) || !proposal.names(from) || from == self.id {
            return outputs;
        }
        match message {
            Message::Propose if from == proposal.proposer() => {
                if self.holds(proposal) || self.accept(proposal, &mut outputs) {
                    outputs.push(send(from, proposal, Message::Accepted));
                }
            }
            Message::Propose | Message::Pending => {}
            Message::Accepted => {
                self.handle_accepted(from, proposal);
                self.accept_last(&mut outputs);
            }
            Message::Query => {
                let answer = self.answer(proposal, reachable, &mut outputs);
                outputs.push(send(from, proposal, answer));
            }
            Message::Veto | Message::Decided(Decision::Abandoned) => {
                // Ignore `Veto` and `Abandoned` if this manager already belongs to a cluster,
                // because the decision `Created` is final. A manager that has left the cluster, for
                // example during a recovery, can still send these messages. If this manager dropped
                // the proposal now, it would lose its log and its vote.
                if self.holds(proposal) && self.record.member.is_none() {
                    self.give_up(&mut outputs);
                }
            }
            // Ignore this message. This manager learns the same decision from its own Raft
            // group, and the caller then calls `decided`.
            Message::Decided(Decision::Created) => {}
        }
        outputs
    }

    /// Handles the first decision that the Raft group has made about this manager's
    /// proposal.
    pub fn decided(&mut self, decision: Decision) -> Vec<Output> {
        let mut outputs = Vec::new();
        if decision == Decision::Abandoned {
            self.give_up(&mut outputs);
        } else if let Some(id) = self.record.undecided() {
            self.record.member = Some(id);
            outputs.extend([Output::Write, Output::Serve(id)]);
        }
        outputs
    }

    // --- helpers ---

    fn holds(&self, proposal: &Proposal) -> bool {
        self.record.slot.as_ref() == Some(proposal)
    }

    fn send_to_others(&self, proposal: &Proposal, message: Message) -> Vec<Output> {
        let others = proposal.voters.iter().filter(|to| **to != self.id);
        others.map(|to| send(*to, proposal, message)).collect()
    }

    /// Accepts another manager's proposal, if possible. Returns `true` if the proposal
    /// was accepted.
    fn accept(&mut self, proposal: &Proposal, outputs: &mut Vec<Output>) -> bool {
        let id = proposal.id;
        let refused = self.record.vetoed.contains(&id) || self.record.abandoned.contains(&id);
        if proposal.proposer() == self.id || !self.is_fresh() || refused {
            return false;
        }
        // This manager now holds another manager's proposal. So it stops collecting
        // acceptances for its own proposal.
        self.current = None;
        self.take(proposal.clone(), outputs);
        true
    }

    /// Accepts this manager's own proposal if all other managers have accepted it. Because the
    /// proposer accepts last, its acceptance proves that all managers have accepted.
    fn accept_last(&mut self, outputs: &mut Vec<Output>) {
        let Some(current) = &self.current else {
            return;
        };
        let all = current.proposal.voters.len() - 1;
        let enough = if self.bugs.has(Bug::MajorityBootstraps) {
            all.div_ceil(2)
        } else {
            all
        };
        if current.accepted.len() < enough {
            return;
        }
        if let Some(Current { proposal, .. }) = self.current.take() {
            self.take(proposal.clone(), outputs);
            self.proven = true;
            outputs.extend(self.send_to_others(&proposal, Message::Accepted));
        }
    }

    fn take(&mut self, proposal: Proposal, outputs: &mut Vec<Output>) {
        self.record.slot = Some(proposal.clone());
        self.proven = false;
        outputs.extend([Output::Write, Output::StartGroup(proposal)]);
    }

    fn handle_accepted(&mut self, from: NodeId, proposal: &Proposal) {
        if self.holds(proposal) && from == proposal.proposer() {
            self.proven = true;
        }
        if let Some(current) = &mut self.current
            && current.proposal == *proposal
        {
            current.accepted.insert(from);
        }
    }

    /// Returns the answer to another manager's query about the status of `proposal`.
    fn answer(
        &mut self,
        proposal: &Proposal,
        reachable: bool,
        outputs: &mut Vec<Output>,
    ) -> Message {
        let id = proposal.id;
        if self.record.member == Some(id) {
            return Message::Decided(Decision::Created);
        }
        if self.record.abandoned.contains(&id) {
            return Message::Decided(Decision::Abandoned);
        }
        if self.holds(proposal) {
            return Message::Accepted;
        }
        if proposal.proposer() == self.id {
            let collects = self.current.as_ref();
            let collects = collects.is_some_and(|current| current.proposal == *proposal);
            // This manager is the proposer. If it no longer collects acceptances, it has dropped
            // the proposal, so it answers with a veto. This veto does not have to be stored,
            // because a proposer never repeats a proposal.
            return if collects || self.bugs.has(Bug::NobodyVetoes) {
                Message::Pending
            } else {
                Message::Veto
            };
        }
        if reachable && self.accept(proposal, outputs) {
            outputs.push(send(proposal.proposer(), proposal, Message::Accepted));
            return Message::Accepted;
        }
        if self.bugs.has(Bug::NobodyVetoes) {
            return Message::Pending;
        }
        // Store the veto only if this manager belongs to no cluster. A member of a cluster
        // never accepts a proposal again, so it does not have to remember its vetoes.
        if self.record.member.is_none() && !self.record.vetoed.contains(&id) {
            if self.record.vetoed.len() >= VETOED_MAX {
                return Message::Pending;
            }
            self.record.vetoed.insert(id);
            outputs.push(Output::Write);
        }
        Message::Veto
    }

    fn give_up(&mut self, outputs: &mut Vec<Output>) {
        if let Some(proposal) = self.record.slot.take() {
            self.proven = false;
            self.record.abandoned.insert(proposal.id);
            outputs.extend([Output::Write, Output::DropGroup(proposal)]);
        }
    }
}

fn send(to: NodeId, proposal: &Proposal, message: Message) -> Output {
    Output::Send {
        to,
        proposal: proposal.clone(),
        message,
    }
}
