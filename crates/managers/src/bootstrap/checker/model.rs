//! Model: a simplified model of managers that bootstrap a cluster. For each state, the
//! model lists all events that can happen next.
//!
//! Each manager runs the real [`Bootstrap`]. Messages can arrive in any order, more than once, or
//! never. Managers can crash. A crashed manager restarts with the record on its disk. If this
//! record is lost, the manager restarts with a new id. Each manager can see any subset of the other
//! managers.
//!
//! The model does not simulate Raft. If a majority of a proposal's voters has accepted the
//! proposal, the model decides the proposal in a single step. This decision is final.
//!
//! A manager can query another manager about a proposal. The query and its answer are one step,
//! too, and the answer can be lost. The model does not delay answers: an answer that decides a
//! proposal stays true, so a delay changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use dui_core::NodeId;

use crate::bootstrap::{Bootstrap, Decision, Message, Output, Proposal, Record};
use crate::bugs::{Bug, Bugs};
use crate::ids::ClusterId;

/// A rule that the checker removes, to show that the rule is necessary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Without {
    Nothing,
    /// Injects this bug into `Bootstrap`. The bug disables one rule.
    Rule(Bug),
    /// Lets a manager abandon an accepted proposal on its own. The protocol forbids this.
    Holding,
    /// Skips the disk sync, so a manager loses its latest record in a crash.
    Syncing,
}

/// The limits of the search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// How many managers bootstrap a cluster.
    n: usize,
    /// `alive` is the number of managers at the start. `ids` is the largest number of
    /// node ids in one run.
    alive: usize,
    ids: usize,
    /// The maximum number of proposals.
    proposals: usize,
    /// `crashes` is the largest number of crashes that leave the data directory intact. `losses` is
    /// the largest number of crashes that destroy the data directory.
    crashes: usize,
    losses: usize,
}

impl Bounds {
    /// Bounds for `alive` managers, without faults.
    pub(super) const fn of(n: usize, alive: usize, proposals: usize) -> Self {
        Self {
            n,
            alive,
            ids: alive,
            proposals,
            crashes: 0,
            losses: 0,
        }
    }

    pub(super) const fn crashes(self, crashes: usize) -> Self {
        Self { crashes, ..self }
    }

    pub(super) const fn losses(self, losses: usize) -> Self {
        let ids = self.alive + losses;
        Self {
            losses,
            ids,
            ..self
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Manager {
    bootstrap: Bootstrap,
    /// The record that survives a crash.
    durable: Record,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct State {
    /// The managers, indexed by id. An item is `None` if the manager has not started yet, or if it
    /// has lost its data directory.
    managers: Vec<Option<Manager>>,
    born: usize,
    /// Every message that may still arrive: sender, receiver, proposal, message.
    /// Each can arrive any number of times.
    messages: BTreeSet<(usize, usize, usize, Message)>,
    proposals: Vec<Proposal>,
    /// The decision on each decided proposal.
    pub(super) decided: BTreeMap<usize, Decision>,
    crashes: usize,
    losses: usize,
}

/// One event. A trace lists these events.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Propose(usize, Vec<usize>),
    Abort(usize),
    Receive {
        from: usize,
        to: usize,
        proposal: usize,
        message: Message,
    },
    Ask {
        from: usize,
        of: usize,
        reachable: bool,
        lost: bool,
    },
    Decide(usize, Decision),
    Apply(usize),
    Join(usize, usize),
    ReleaseLock(usize),
    Sync(usize),
    Crash(usize),
    Lose(usize),
}

impl Step {
    /// Whether this event counts as a fault. A new proposal also counts as a fault. The checker
    /// requires that all open proposals can be decided without any further fault.
    pub(super) fn is_fault(&self) -> bool {
        matches!(self, Step::Crash(_) | Step::Lose(_) | Step::Propose(..))
    }
}

impl State {
    pub(super) fn begin(bounds: Bounds, without: Without) -> Self {
        let mut managers = vec![None; bounds.ids];
        for (id, manager) in managers.iter_mut().enumerate().take(bounds.alive) {
            *manager = Some(Manager::start(id, Record::default(), without));
        }
        Self {
            managers,
            born: bounds.alive,
            messages: BTreeSet::new(),
            proposals: Vec::new(),
            decided: BTreeMap::new(),
            crashes: bounds.crashes,
            losses: bounds.losses,
        }
    }

    fn alive(&self) -> impl Iterator<Item = (usize, &Manager)> {
        let all = self.managers.iter().enumerate();
        all.filter_map(|(id, manager)| Some((id, manager.as_ref()?)))
    }

    fn holders<'a>(&'a self, proposal: &'a Proposal) -> impl Iterator<Item = &'a Manager> {
        let held = move |manager: &&Manager| manager.bootstrap.holds(proposal);
        self.alive().map(|(_, manager)| manager).filter(held)
    }

    /// All events that are possible next.
    pub(super) fn steps(&self, bounds: Bounds, without: Without) -> Vec<Step> {
        let mut steps = Vec::new();
        for (id, manager) in self.alive() {
            let bootstrap = &manager.bootstrap;
            if bootstrap.current.is_some() {
                steps.push(Step::Abort(id));
            } else if bootstrap.is_fresh() && self.proposals.len() < bounds.proposals {
                // The proposer can choose any managers with a higher id than the proposer's id,
                // even managers that no longer exist.
                let others: Vec<usize> = (id + 1..self.born).collect();
                let sets = subsets(&others, bounds.n - 1).into_iter();
                steps.extend(sets.map(|set| Step::Propose(id, set)));
            }
            if let Some(proposal) = &bootstrap.record.slot {
                if self.decided.contains_key(&self.number(proposal))
                    && bootstrap.record.member.is_none()
                {
                    steps.push(Step::Apply(id));
                }
                if bootstrap.record.member.is_none() {
                    steps.extend(self.questions(id, proposal));
                }
                if without == Without::Holding && proposal.proposer() != node(id) {
                    steps.push(Step::ReleaseLock(id));
                }
            }
            if bootstrap.record.member.is_none() {
                let formed = self
                    .alive()
                    .filter_map(|(_, other)| other.bootstrap.record.member);
                let formed: BTreeSet<ClusterId> = formed.collect();
                let numbers = formed.into_iter().map(|cluster| self.number_of(cluster));
                steps.extend(numbers.map(|proposal| Step::Join(id, proposal)));
            }
            if manager.durable != bootstrap.record {
                steps.push(Step::Sync(id));
            }
            if self.crashes > 0 {
                steps.push(Step::Crash(id));
            }
            if self.losses > 0 && self.born < bounds.ids {
                steps.push(Step::Lose(id));
            }
        }
        for (from, to, proposal, message) in &self.messages {
            if self.managers[*to].is_some() {
                steps.push(Step::Receive {
                    from: *from,
                    to: *to,
                    proposal: *proposal,
                    message: *message,
                });
            }
        }
        for (number, proposal) in self.proposals.iter().enumerate() {
            let most = self.holders(proposal).count() > bounds.n / 2;
            if most && !self.decided.contains_key(&number) {
                let leaders = self.holders(proposal);
                let wishes = leaders.filter_map(|leader| leader.bootstrap.wish(true));
                let wishes: BTreeSet<Decision> = wishes.collect();
                steps.extend(wishes.into_iter().map(|wish| Step::Decide(number, wish)));
            }
        }
        steps
    }

    fn questions(&self, from: usize, proposal: &Proposal) -> Vec<Step> {
        let up = self.managers[index(proposal.proposer())].is_some();
        let others = proposal.voters.iter().map(|id| index(*id));
        let others = others.filter(|of| *of != from && self.managers[*of].is_some());
        others
            .flat_map(|of| {
                [
                    (of, false, false),
                    (of, false, true),
                    (of, true, false),
                    (of, true, true),
                ]
            })
            .filter(|(_, reachable, _)| up || !reachable)
            .map(|(of, reachable, lost)| Step::Ask {
                from,
                of,
                reachable,
                lost,
            })
            .collect()
    }

    /// The state after a step.
    pub(super) fn after(&self, step: &Step, without: Without) -> Self {
        let mut next = self.clone();
        match step {
            Step::Propose(id, others) => {
                let voters = others.iter().chain([id]).map(|id| node(*id)).collect();
                let nonce = self.proposals.len() as u128;
                let proposal = Proposal::new("town", voters, nonce).expect("a proposal has voters");
                next.proposals.push(proposal.clone());
                next.with(*id, without, |bootstrap| bootstrap.propose(proposal));
            }
            Step::Abort(id) => next.with(*id, without, |bootstrap| {
                bootstrap.abort();
                Vec::new()
            }),
            Step::Receive {
                from,
                to,
                proposal,
                message,
            } => {
                let proposal = &self.proposals[*proposal];
                next.with(*to, without, |bootstrap| {
                    bootstrap.handle(node(*from), proposal, *message, true)
                });
            }
            Step::Ask {
                from,
                of,
                reachable,
                lost,
            } => next.ask(*from, *of, *reachable, *lost, without),
            Step::Decide(proposal, decision) => {
                next.decided.insert(*proposal, *decision);
            }
            Step::Apply(id) => {
                let slot = self
                    .record(*id)
                    .slot
                    .as_ref()
                    .expect("the manager holds the decided proposal");
                let decision = self.decided[&self.number(slot)];
                next.with(*id, without, |bootstrap| bootstrap.decided(decision));
            }
            Step::Join(id, proposal) => {
                let cluster = self.proposals[*proposal].id;
                next.with(*id, without, |bootstrap| bootstrap.join(cluster));
            }
            Step::ReleaseLock(id) => {
                let manager = next.managers[*id].as_mut().expect("the manager is alive");
                manager.bootstrap.record.slot = None;
                manager.durable = manager.bootstrap.record.clone();
            }
            Step::Sync(id) => {
                let manager = next.managers[*id].as_mut().expect("the manager is alive");
                manager.durable = manager.bootstrap.record.clone();
            }
            Step::Crash(id) => {
                next.crashes -= 1;
                let manager = next.managers[*id].as_mut().expect("the manager is alive");
                *manager = Manager::start(*id, manager.durable.clone(), without);
            }
            Step::Lose(id) => {
                next.losses -= 1;
                next.managers[*id] = None;
                let fresh = Manager::start(next.born, Record::default(), without);
                next.managers[next.born] = Some(fresh);
                next.born += 1;
            }
        }
        next
    }

    /// Runs `action` on the manager `id`, and then writes the records and sends the messages that
    /// result.
    fn with(
        &mut self,
        id: usize,
        without: Without,
        action: impl FnOnce(&mut Bootstrap) -> Vec<Output>,
    ) {
        let manager = self.managers[id].as_mut().expect("the manager is alive");
        for output in action(&mut manager.bootstrap) {
            match output {
                Output::Write if without == Without::Syncing => {}
                Output::Write => manager.durable = manager.bootstrap.record.clone(),
                Output::Send {
                    to,
                    proposal,
                    // Store only `Propose` and `Accepted` for later delivery. The model never
                    // delays a query or its answer.
                    message: message @ (Message::Propose | Message::Accepted),
                } => {
                    let made = self.proposals.iter().position(|made| *made == proposal);
                    let number = made.expect("the proposal was made");
                    self.messages.insert((id, index(to), number, message));
                }
                Output::Send { .. }
                | Output::StartGroup(_)
                | Output::DropGroup(_)
                | Output::Serve(_) => {}
            }
        }
    }

    fn ask(&mut self, from: usize, of: usize, reachable: bool, lost: bool, without: Without) {
        let proposal = self
            .record(from)
            .slot
            .clone()
            .expect("a manager asks about the proposal that it holds");
        let mut answer = None;
        self.with(of, without, |bootstrap| {
            let mut outputs = bootstrap.handle(node(from), &proposal, Message::Query, reachable);
            if let Some(Output::Send { message, .. }) = outputs.pop() {
                answer = Some(message);
            }
            outputs
        });
        if let Some(message) = answer.filter(|_| !lost) {
            self.with(from, without, |bootstrap| {
                bootstrap.handle(node(of), &proposal, message, reachable)
            });
        }
    }

    fn number(&self, proposal: &Proposal) -> usize {
        self.number_of(proposal.id)
    }

    fn number_of(&self, cluster: ClusterId) -> usize {
        let made = self.proposals.iter();
        let mut made = made.enumerate().filter(|(_, made)| made.id == cluster);
        made.next().expect("every cluster was proposed").0
    }

    fn record(&self, id: usize) -> &Record {
        let manager = self.managers[id].as_ref();
        &manager.expect("the manager is alive").bootstrap.record
    }

    // --- what must be true ---

    pub(super) fn wrong(&self) -> Option<String> {
        let created = |number: usize| self.decided.get(&number) == Some(&Decision::Created);
        if (0..self.proposals.len())
            .filter(|number| created(*number))
            .count()
            > 1
        {
            return Some("two clusters were created".into());
        }
        for (id, manager) in self.alive() {
            let Record { slot, member, .. } = &manager.bootstrap.record;
            let slot = slot.as_ref().map(Proposal::id);
            if member.is_some() && slot.is_some() && slot != *member {
                return Some(format!("{} is in a cluster and bound to another", name(id)));
            }
            if member.is_some_and(|cluster| !created(self.number_of(cluster))) {
                return Some(format!("{} is in a cluster that was not created", name(id)));
            }
        }
        None
    }

    /// Whether the state is *settled*: no manager is waiting for the decision on a proposal.
    pub(super) fn is_settled(&self) -> bool {
        let waits = |manager: &Manager| {
            manager.bootstrap.record.slot.is_some() && manager.bootstrap.record.member.is_none()
        };
        !self.alive().any(|(_, manager)| waits(manager))
    }

    /// Whether a manager has accepted a proposal, and at least half of the proposal's voters are
    /// permanently lost. Only an operator can resolve this situation.
    pub(super) fn is_beyond_help(&self, bounds: Bounds) -> bool {
        self.alive().any(|(_, manager)| {
            let slot = manager.bootstrap.record.slot.as_ref();
            slot.is_some_and(|proposal| {
                let there = |id: &&NodeId| self.managers[index(**id)].is_some();
                proposal.voters.iter().filter(there).count() <= bounds.n / 2
            })
        })
    }
}

impl Manager {
    fn start(id: usize, durable: Record, without: Without) -> Self {
        let mut bootstrap = Bootstrap::new(node(id), durable.clone());
        if let Without::Rule(mistake) = without {
            bootstrap.bugs = Bugs(Some(mistake));
        }
        Self { bootstrap, durable }
    }
}

fn subsets(of: &[usize], size: usize) -> Vec<Vec<usize>> {
    match (size, of) {
        (0, _) => vec![Vec::new()],
        (_, []) => Vec::new(),
        (_, [first, rest @ ..]) => {
            let with = subsets(rest, size - 1).into_iter();
            let with = with.map(|set| [&[*first][..], &set[..]].concat());
            with.chain(subsets(rest, size)).collect()
        }
    }
}

fn node(id: usize) -> NodeId {
    NodeId(id as u128)
}

fn index(NodeId(id): NodeId) -> usize {
    id as usize
}

fn name(id: usize) -> char {
    char::from(b'A' + id as u8)
}
