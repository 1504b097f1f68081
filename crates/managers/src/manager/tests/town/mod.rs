//! Town: a simulated cluster, in which managers start, crash, leave and are cut off in any order.
//!
//! There are four kinds of towns:
//!
//! - On loopback, no manager has a disk or uses `--expect`. A kernel lock decides which manager
//!   bootstraps. A failed node never comes back.
//! - Three managers have a disk each, and one disk may be lost. Their network loses
//!   and delays messages, and has partitions.
//! - Some managers have no disk, and some have a slow one.
//! - Managers and workers have an operator who makes copies: see [`copies`].
//!
//! Each node runs the real [`Manager`]. A Raft group is simulated by a single
//! object, which can change only while a majority is running. Each manager has a
//! copy of the group's state, and this copy may be stale.
//!
//! The simulation checks these rules. Two clusters must never have voters at the same time. Fencing
//! tokens must never decrease. Managers with a disk and managers without one must not bootstrap
//! together. When there are no more faults, all managers must belong to one cluster that has a
//! leader.

mod checks;
mod copies;
mod departures;
mod disks;
mod groups;
mod members;
mod news;
mod outputs;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::{LeaderNews, Member, MemberState, NodeId, Now, Role};

use super::super::{Facts, Followed, Input, Manager, Setup, Ticket, Written};
use crate::bugs::{Bug, Bugs};
use crate::election_timeout::ElectionTimeout;
use crate::ids::ClusterId;
use crate::join::Observed;
use crate::join::tests::member;
use crate::rpc::{Request, Response};
use crate::standing::Standing;
use crate::voters::Rules;
use copies::{Operator, is_worker};
use disks::is_ephemeral;
use groups::{Copy, Group};
use news::Claims;

/// The length of one step of the simulation.
const TICK: Duration = Duration::from_millis(20);
/// `WILD` is the number of steps with random events. After these steps, the cluster must
/// work again within `CALM` steps.
const WILD: usize = 1_500;
const CALM: usize = 5_000;
/// The maximum number of nodes that run at the same time.
const ALIVE_MAX: usize = 5;
const STARVED: Duration = Duration::from_secs(4);
const WALL_MS: u64 = 1_797_000_000_000;

/// How a simulation ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum End {
    /// All managers belong to one cluster, and all know its leader.
    Led,
    /// Most voters are lost permanently, but the remaining managers cannot be sure of the
    /// loss. The cluster waits for an operator.
    Lost,
}

/// A deliberate mistake in the simulation. Tests use it to prove that the checks detect the
/// mistake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mistake {
    /// The code of the managers has this bug.
    Rule(Bug),
    /// The kernel lock does not work, so several managers can recover the same cluster.
    EachContinues,
    /// A manager gets the lock for a recovery although it has missed a manager with a log.
    MissesManagers,
    /// A manager gets the bootstrap lock although another manager already belongs to a cluster.
    IgnoresMembers,
    /// The wall clocks always show zero.
    NoClock,
    /// Managers do not say whether they have a disk.
    HidesItsKind,
    /// Each manager derives its election timeout only from its own disk, and never raises
    /// the timeout.
    NeverWaitsLonger,
}

pub(super) struct Town {
    seed: u64,
    random: u64,
    now: Duration,
    calm: bool,
    /// Whether no process crashes, although messages are late.
    spared: bool,
    /// The managers that are leaving, and when each one stops waiting for a replacement.
    departures: BTreeMap<NodeId, Duration>,
    loopback: bool,
    /// Whether some managers have no disk, and some have a slow one.
    unlike: bool,
    /// Set in a town with copies.
    operator: Option<Operator>,
    mistake: Option<Mistake>,
    nodes: BTreeMap<NodeId, Node>,
    /// The nodes that are gone: their last state, and the contents of their disks.
    gone: BTreeMap<NodeId, (MemberState, Option<Disk>)>,
    born: u128,
    /// The number of disks that the simulation can still destroy.
    losses: usize,
    cuts: BTreeSet<(NodeId, NodeId)>,
    groups: BTreeMap<ClusterId, Group>,
    mail: Vec<Envelope>,
    /// The sender and the receiver of each request that has no answer yet.
    open: BTreeMap<Ticket, (NodeId, NodeId)>,
    tickets: Ticket,
    /// The latest response of any node.
    response: Option<Response>,
    /// The node that has the kernel's lock for the bootstrap.
    lock_holder: Option<NodeId>,
    /// For each cluster, the node that holds the kernel lock for the recovery of this cluster. The
    /// lock is released when the node exits.
    successors: BTreeMap<ClusterId, NodeId>,
    /// The newest fencing token.
    token: u64,
    story: Vec<String>,
    /// The first violation that a check has found.
    wrong: Option<String>,
}

struct Node {
    manager: Manager,
    began: Duration,
    knows: BTreeMap<NodeId, MemberState>,
    /// The members that are alive but unreachable. This node shows them as failed.
    silent: BTreeSet<NodeId>,
    /// Until this time, the node learns of no new member, no record and no news.
    starved_until: Duration,
    news: Option<LeaderNews>,
    claims: Claims,
    view: Option<(ClusterId, u64)>,
    /// The group that this manager runs.
    group: Option<Copy>,
    disk: Disk,
    /// The election timeout of this node.
    election_timeout: ElectionTimeout,
    campaigns: bool,
    shows_membership: bool,
}

impl Node {
    /// A member as this node sees it. A member in `silent` is never marked as crashed.
    fn member(&self, id: NodeId, state: MemberState) -> Member {
        let mut member = member(id, state);
        member.crashed &= !self.silent.contains(&id);
        if is_worker(id) {
            member.role = Role::Worker;
        }
        member
    }
}

/// The data that remains after a process has exited.
#[derive(Clone, Default)]
struct Disk {
    written: Written,
    /// The log of the manager's group.
    log: Option<Copy>,
    /// The cluster that a worker has followed.
    followed: Option<Vec<u8>>,
}

/// A message that arrives later, or is lost.
enum Mail {
    /// A request to another node.
    Request(Request),
    /// An input that a node receives later, such as the result of its own request.
    Input(Input),
    /// The node asks these managers to confirm this news.
    Witnesses(LeaderNews, Vec<NodeId>),
    /// A question for the receiver's standing.
    Question,
    /// The standing of the sender, or `None` after a timeout.
    Standing(Option<Standing>),
}

struct Envelope {
    from: NodeId,
    to: NodeId,
    mail: Mail,
}

impl Town {
    pub(super) fn on_loopback(seed: u64, mistake: Option<Mistake>) -> Self {
        Self::of(seed, true, mistake)
    }

    pub(super) fn of_three(seed: u64, mistake: Option<Mistake>) -> Self {
        Self::of(seed, false, mistake)
    }

    pub(super) fn of_unlike(seed: u64, mistake: Option<Mistake>) -> Self {
        Self {
            unlike: true,
            ..Self::of(seed, false, mistake)
        }
    }

    fn of(seed: u64, loopback: bool, mistake: Option<Mistake>) -> Self {
        Self {
            seed,
            random: seed,
            now: Duration::ZERO,
            calm: false,
            spared: false,
            departures: BTreeMap::new(),
            loopback,
            unlike: false,
            operator: None,
            mistake,
            nodes: BTreeMap::new(),
            gone: BTreeMap::new(),
            born: 0,
            losses: 1,
            cuts: BTreeSet::new(),
            groups: BTreeMap::new(),
            mail: Vec::new(),
            open: BTreeMap::new(),
            tickets: 0,
            response: None,
            lock_holder: None,
            successors: BTreeMap::new(),
            token: 0,
            story: Vec::new(),
            wrong: None,
        }
    }

    /// Runs the simulation: first with random events, then without them. Returns
    /// how it ends, or which check has failed.
    pub(super) fn live(mut self) -> Result<End, String> {
        for _ in 0..3 {
            self.start();
        }
        for _ in 0..WILD {
            self.happen();
            self.moment();
        }
        self.calm_down();
        for _ in 0..CALM {
            self.moment();
            self.heed();
            if self.wrong.is_some() || self.rest().is_some() {
                break;
            }
        }
        let end = self.rest();
        if end.is_none() {
            self.describe();
            self.complain("it does not come to rest");
        }
        self.wrong.map_or(Ok(end.unwrap_or(End::Lost)), Err)
    }

    // --- random events ---

    fn happen(&mut self) {
        match self.chance(400) {
            0..=5 => self.start(),
            6..=8 => self.kill(),
            9..=11 if self.loopback => self.leave(),
            12..=13 if !self.loopback => self.cut(),
            14..=18 => self.cuts.clear(),
            19..=22 => self.depose(),
            23..=24 if self.loopback => self.starve(),
            _ => {}
        }
    }

    /// Starts a new node, or restarts a node with its old disk.
    fn start(&mut self) {
        let with_disk = self.gone.iter().filter(|(_, (_, disk))| disk.is_some());
        let disks: Vec<NodeId> = with_disk.map(|(id, _)| *id).collect();
        let most = if self.loopback { ALIVE_MAX } else { 3 };
        let (id, disk) = if let Some(id) = self.pick(&disks) {
            let (_, disk) = self.gone.remove(&id).unwrap();
            (id, disk.unwrap())
        } else if self.nodes.len() < most {
            self.born += 1;
            // Choose a random id, so that the ids do not depend on the order in which the nodes
            // start.
            let high = self.chance(1_000) as u128 * 1_000;
            (self.equip(high + self.born), Disk::default())
        } else {
            return;
        };
        self.launch(id, disk);
    }

    fn launch(&mut self, id: NodeId, disk: Disk) {
        self.tell(format!("{} starts", id.0));
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&(self.chance(usize::MAX) as u64).to_be_bytes());
        let setup = Setup {
            me: id,
            cluster: "town".parse().unwrap(),
            manager: !is_worker(id),
            expect: (!self.loopback).then_some(3),
            loopback: self.loopback,
            ephemeral: is_ephemeral(id),
            rules: Rules::default(),
            seed,
        };
        let mut manager = Manager::new(setup, disk.written.clone());
        if let Some(Mistake::Rule(bug)) = self.mistake {
            manager.join.bugs = Bugs(Some(bug));
        }
        if let Some(bytes) = &disk.followed {
            manager.remember(Followed::decode(bytes).unwrap());
        }
        let node = Node {
            manager,
            began: self.now,
            silent: BTreeSet::new(),
            knows: BTreeMap::from([(id, MemberState::Alive)]),
            starved_until: Duration::ZERO,
            news: None,
            claims: Claims::default(),
            view: None,
            group: None,
            disk,
            election_timeout: ElectionTimeout::of(self.sync_of(id)),
            campaigns: true,
            shows_membership: false,
        };
        self.nodes.insert(id, node);
        self.give(id, Input::Begin);
    }

    fn kill(&mut self) {
        if let Some(id) = self.somebody() {
            self.crash(id);
        }
    }

    /// Crashes a process. This can happen at any moment, even between two outputs.
    fn crash(&mut self, id: NodeId) {
        if self.spared {
            return;
        }
        if self.unlike && is_ephemeral(id) {
            // If only some managers have a disk, never crash a manager that has no disk. Its votes
            // would be lost, and the cluster could not continue without an operator.
            return;
        }
        let lost = !self.loopback && self.losses > 0 && self.chance(8) == 0;
        self.losses -= usize::from(lost);
        self.end(id, MemberState::Failed, !is_ephemeral(id) && !lost);
    }

    fn starve(&mut self) {
        if let Some(id) = self.somebody() {
            self.tell(format!("{} starves", id.0));
            self.nodes.get_mut(&id).unwrap().starved_until = self.now + STARVED;
        }
    }

    fn is_starved(&self, id: NodeId) -> bool {
        !self.calm && self.now < self.nodes[&id].starved_until
    }

    fn end(&mut self, id: NodeId, how: MemberState, keeps_disk: bool) {
        self.tell(format!("{} is gone: {how:?}, disk {keeps_disk}", id.0));
        let Some(mut node) = self.nodes.remove(&id) else {
            return;
        };
        let open = self.open.extract_if(.., |_, (_, asked)| *asked == id);
        for (_, (asker, _)) in open.collect::<Vec<_>>() {
            self.later(asker, Input::Status(id, None));
        }
        node.disk.log = node.group.or(node.disk.log);
        // The node may start again before the next step would notice that it was gone.
        if self.operator.is_some() {
            for group in self.groups.values_mut() {
                group.leader.take_if(|leader| *leader == id);
            }
        }
        if is_worker(id) {
            node.disk.followed = node.manager.followed().map(|it| it.encode());
        }
        self.gone.insert(id, (how, keeps_disk.then_some(node.disk)));
        self.lock_holder = self.lock_holder.filter(|lock_holder| *lock_holder != id);
    }

    fn cut(&mut self) {
        if let (Some(a), Some(b)) = (self.somebody(), self.somebody())
            && a != b
        {
            self.cuts.extend([(a, b), (b, a)]);
        }
    }

    /// Removes the leader of every group, to cause new elections.
    fn depose(&mut self) {
        for group in self.groups.values_mut() {
            group.leader = None;
        }
    }

    fn calm_down(&mut self) {
        self.tell("nothing more happens".into());
        self.calm = true;
        self.cuts.clear();
        while !self.departures.is_empty() {
            self.moment();
        }
        while self.gone.values().any(|(_, disk)| disk.is_some()) || self.nodes.len() < 3 {
            self.start();
        }
    }

    // --- one step of the simulation ---

    fn moment(&mut self) {
        self.now += TICK;
        self.finish_departures();
        for id in self.ids() {
            self.see(id);
            self.chat(id);
            let due = self.nodes.get(&id).is_some_and(|node| {
                let at = node.manager.deadline();
                at.is_some_and(|at| node.began + at <= self.now)
            });
            if due && (self.calm || self.chance(3) > 0) {
                self.give(id, Input::Time);
            }
        }
        for _ in 0..self.mail.len() {
            let at = self.chance(self.mail.len());
            let letter = self.mail.swap_remove(at);
            if !self.calm && self.chance(4) == 0 {
                self.mail.push(letter);
            } else {
                self.deliver(letter);
            }
        }
        for cluster in self.groups.keys().copied().collect::<Vec<_>>() {
            self.elect(cluster);
            self.catch_up(cluster);
        }
        if self.operator.is_none() {
            self.check_that_there_is_one();
        }
    }

    fn deliver(&mut self, letter: Envelope) {
        let Envelope { from, to, mail } = letter;
        let reached = self.nodes.contains_key(&to) && !self.cuts.contains(&(from, to));
        match mail {
            Mail::Input(input) => self.give(to, input),
            Mail::Witnesses(claim, asked) => self.ask_witnesses(to, claim, &asked),
            Mail::Question => self.answer_question(from, to, reached),
            Mail::Standing(standing) => {
                if let Some(node) = self.nodes.get_mut(&to) {
                    node.manager.handle_standing(from, standing);
                }
            }
            Mail::Request(request) if reached => {
                self.tickets += 1;
                let ticket = self.tickets;
                self.open.insert(ticket, (from, to));
                let request = self.on_the_way(request);
                self.give(
                    to,
                    Input::Request {
                        from,
                        request,
                        ticket,
                    },
                );
            }
            // The request was lost, so it times out at the sender.
            Mail::Request(Request::Status) => self.give(from, Input::Status(to, None)),
            Mail::Request(_) => {}
        }
    }

    // --- what the managers know ---

    fn clock(&self, id: NodeId) -> Now {
        let began = self.nodes.get(&id).map_or(self.now, |node| node.began);
        let wall_ms = match self.mistake {
            Some(Mistake::NoClock) => 0,
            _ => WALL_MS + self.now.as_millis() as u64,
        };
        Now {
            mono: self.now - began,
            wall_ms,
        }
    }

    fn facts(&mut self, id: NodeId) -> Facts {
        let group = self.group_facts(id);
        let node = &self.nodes[&id];
        let knows = node.knows.iter();
        Facts {
            observed: Observed {
                members: knows.map(|(id, state)| node.member(*id, *state)).collect(),
                forgotten: self.forgotten(),
                news: node.news.clone(),
                unconfirmed: !node.claims.is_confirmed,
                claims: node.claims.all().cloned().collect(),
                ..Observed::default()
            },
            waiting: node.waiting(),
            group,
            view: node.view,
        }
    }

    // --- the trace of the simulation ---

    fn complain(&mut self, what: &str) {
        let place = match (self.loopback, self.unlike) {
            _ if self.operator.is_some() => "with copies",
            (true, _) => "on loopback",
            (_, true) => "of unlike ones",
            _ => "of three",
        };
        let story = self.story[self.story.len().saturating_sub(60)..].join("\n  ");
        let wrong = format!("seed {} {place}: {what}\n  {story}", self.seed);
        self.wrong.get_or_insert(wrong);
    }

    /// Adds the state of each node and group to the trace.
    fn describe(&mut self) {
        for id in self.ids() {
            let node = &self.nodes[&id];
            let (stage, record) = (node.manager.stage(), node.manager.record());
            let member = record.member.map(|cluster| cluster.to_string());
            let runs = self.runs_what(id).map(|cluster| cluster.to_string());
            let due = node.manager.deadline();
            let why = node.manager.why();
            self.tell(format!(
                "{}: {stage:?}, of {member:?}, runs {runs:?}, looks at {due:?}: {why}",
                id.0
            ));
        }
        let reported = self.groups.iter().map(|(cluster, group)| {
            let voters: Vec<u128> = group.voters.iter().map(|id| id.0).collect();
            let learners: Vec<u128> = group.learners.iter().map(|id| id.0).collect();
            let former: Vec<u128> = group.former.iter().flatten().map(|id| id.0).collect();
            format!(
                "{cluster}: {voters:?} vote, {former:?} voted, {learners:?} learn, {:?} leads",
                group.leader
            )
        });
        let reported: Vec<String> = reported.collect();
        reported
            .into_iter()
            .for_each(|reported| self.tell(reported));
    }

    fn tell(&mut self, what: String) {
        let at = self.now.as_millis();
        self.story.push(format!("{at} ms: {what}"));
    }

    fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    // --- random numbers ---

    /// Returns a random number below `of`. The generator is SplitMix64 (Steele et al., OOPSLA
    /// 2014).
    fn chance(&mut self, of: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % of.max(1)
    }

    fn pick(&mut self, of: &[NodeId]) -> Option<NodeId> {
        let at = self.chance(of.len());
        of.get(at).copied()
    }

    fn somebody(&mut self) -> Option<NodeId> {
        self.pick(&self.ids())
    }
}
