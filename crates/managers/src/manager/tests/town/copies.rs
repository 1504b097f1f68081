//! Copies: an operator rehearses restores, puts old volumes back, loses all managers and demotes
//! voters, between crashes and partitions. Clients write through all nodes meanwhile.
//!
//! The checks:
//!
//! - No write is acknowledged by a cluster that the operator did not choose, while the chosen one
//!   has a majority. A node is excused if it cannot have known better: it has never met both
//!   clusters, nor has the copy, and it could not reach a majority of its own voters.
//! - A new manager does not join a copy that has met its origin.
//! - No manager discards its log, because the operator asks none to.
//! - Revisions rise, also after old volumes, if a worker has news that they lack.
//! - No leader reports old volumes because of the news that clones of the managers leave behind.
//!   The clones themselves stop in the core of a node, which another simulator plays.
//! - In the end, every node serves. While a copy runs, every node reports it.

use std::collections::{BTreeMap, BTreeSet};

use dui_core::{MemberState, NodeId};
use dui_kv::{Change, PutRequest};

use super::super::super::{Input, Order};
use super::groups::Group;
use super::{CALM, Disk, End, Mistake, Town, WALL_MS, WILD};
use crate::backup::Backup;
use crate::ids::ClusterId;
use crate::join::is_manager_here;
use crate::state::Command;
use crate::version::ClusterVersion;

const MANAGERS: usize = 4;
/// The ids of workers begin here.
const WORKERS: u128 = 1 << 40;
/// The number of quiet steps in which two clusters get to know each other.
const MEETING: usize = 400;

pub(super) fn is_worker(id: NodeId) -> bool {
    id.0 >= WORKERS
}

/// What the operator knows and wants.
#[derive(Default)]
pub(super) struct Operator {
    chosen: Option<ClusterId>,
    backup: Option<Backup>,
    /// The group of the chosen cluster and the disks of its managers, at an earlier time.
    volumes: Option<(Group, BTreeMap<NodeId, Disk>)>,
    /// The manager of a drill, and whether it is plugged in.
    spare: Option<(NodeId, bool)>,
    forgotten: BTreeSet<NodeId>,
    /// The processes, by id and start, that must know that the drill is only a copy.
    informed: BTreeSet<(NodeId, u128)>,
    /// The nodes that may follow the drill.
    excused: BTreeSet<NodeId>,
    /// The latest revision that the chosen cluster has acknowledged.
    revision: i64,
}

impl Town {
    pub(crate) fn with_copies(seed: u64, mistake: Option<Mistake>) -> Self {
        Self {
            operator: Some(Operator::default()),
            losses: 0,
            calm: true,
            ..Self::of(seed, false, mistake)
        }
    }

    /// Runs the simulation. Returns which check has failed, if one has.
    pub(crate) fn live_with_copies(mut self) -> Result<End, String> {
        for _ in 0..3 {
            self.start();
        }
        self.run_until(|town| town.rest().is_some());
        let chosen = self.runs_what(self.ids()[0]).unwrap();
        self.operator().chosen = Some(chosen);
        let state = &mut self.groups.get_mut(&chosen).unwrap().state;
        state.raise_version(ClusterVersion::NEWEST);
        self.hire(MANAGERS - 3);
        self.launch(NodeId(WORKERS), Disk::default());
        self.settle();
        self.back_up();
        for _ in 0..WILD {
            if self.wrong.is_some() {
                break;
            }
            self.calm = false;
            self.act();
            self.step_with_client();
        }
        self.end_drill();
        self.settle();
        self.wrong.map_or(Ok(End::Led), Err)
    }

    // --- what other parts of the town ask ---

    pub(super) fn is_chosen(&self, cluster: ClusterId) -> bool {
        let chosen = self.operator.as_ref().and_then(|it| it.chosen);
        chosen.is_none_or(|chosen| chosen == cluster)
    }

    pub(super) fn is_unplugged(&self, one: NodeId, other: NodeId) -> bool {
        let spare = self.operator.as_ref().and_then(|it| it.spare);
        one != other && [one, other].iter().any(|id| spare == Some((*id, false)))
    }

    pub(super) fn forgotten(&self) -> BTreeSet<NodeId> {
        let operator = self.operator.as_ref();
        operator.map(|it| it.forgotten.clone()).unwrap_or_default()
    }

    /// Judges a node at the moment when it begins to follow a cluster.
    pub(super) fn note_choice(&mut self, id: NodeId, cluster: ClusterId) {
        let Some(operator) = &self.operator else {
            return;
        };
        let node = &self.nodes[&id];
        let home = node.manager.followed.as_ref();
        if home.is_some_and(|home| home.cluster_id == cluster.0) {
            return;
        }
        let is_informed = |id: NodeId| {
            self.nodes.contains_key(&id) && operator.informed.contains(&self.memory_of(id))
        };
        let answers = |voter: &&NodeId| {
            let state = node.knows.get(voter);
            state.is_some_and(|state| is_manager_here(&node.member(**voter, *state)))
                && self.nodes.contains_key(voter)
        };
        let has_majority =
            home.is_some_and(|it| it.voters.iter().filter(answers).count() > it.voters.len() / 2);
        let knows = is_informed(id) || operator.spare.is_some_and(|(id, _)| is_informed(id));
        match self.is_chosen(cluster) || knows || has_majority {
            true => self.operator().excused.remove(&id),
            false => self.operator().excused.insert(id),
        };
    }

    /// Names what a running node remembers. Only a worker's disk keeps that across a restart.
    fn memory_of(&self, id: NodeId) -> (NodeId, u128) {
        let began = self.nodes[&id].began.as_millis();
        (id, if is_worker(id) { 0 } else { began })
    }

    // --- the operator ---

    fn operator(&mut self) -> &mut Operator {
        self.operator.as_mut().unwrap()
    }

    fn chosen(&self) -> ClusterId {
        self.operator.as_ref().unwrap().chosen.unwrap()
    }

    fn act(&mut self) {
        let spare = self.operator().spare;
        match self.chance(1_000) {
            0..=19 => self.restart_one(),
            20..=31 => self.kill(),
            32..=33 => self.stop_managers(true),
            34..=43 => self.cut(),
            44..=51 => self.heal(),
            52..=55 => self.depose(),
            56..=58 => self.back_up(),
            59..=60 => self.demote(),
            61..=65 => match spare {
                None => self.begin_drill(),
                Some((id, false)) => self.plug_in(id),
                Some((id, true)) => self.meet(id),
            },
            66..=67 => self.end_drill(),
            68..=71 if spare.is_none() => self.copy_or_rewind_volumes(),
            72 if spare.is_none() => self.lose_all(),
            73 if spare.is_none() => self.hear_of_clones(),
            _ => {}
        }
    }

    fn new_manager(&mut self) -> NodeId {
        self.born += 1;
        let high = self.chance(1_000) as u128 * 1_000;
        self.equip(high + self.born)
    }

    fn hire(&mut self, count: usize) {
        for _ in 0..count {
            let id = self.new_manager();
            self.launch(id, Disk::default());
        }
    }

    /// Starts a node that has a disk, or else replaces the worker that has none.
    fn restart_one(&mut self) {
        let stopped = self.stopped();
        let is_missing = !self.ids().iter().any(|id| id.0 > WORKERS);
        if let Some(id) = self
            .pick(&stopped)
            .filter(|_| !is_missing || self.chance(2) == 0)
        {
            let (_, disk) = self.gone.remove(&id).unwrap();
            self.launch(id, disk.unwrap());
        } else if is_missing {
            self.born += 1;
            self.launch(NodeId(WORKERS + 2 * self.born + 1), Disk::default());
        }
        self.isolate_spare();
    }

    fn stopped(&self) -> Vec<NodeId> {
        let with_disk = self.gone.iter().filter(|(_, (_, disk))| disk.is_some());
        with_disk.map(|(id, _)| *id).collect()
    }

    fn stop_managers(&mut self, keep_disks: bool) {
        let spare = self.operator().spare.map(|(id, _)| id);
        for id in self.ids() {
            if !is_worker(id) && Some(id) != spare {
                self.end(id, MemberState::Failed, keep_disks);
            }
        }
    }

    fn heal(&mut self) {
        self.cuts.clear();
        self.isolate_spare();
    }

    fn isolate_spare(&mut self) {
        if let Some((spare, false)) = self.operator().spare {
            let others = self.ids().into_iter().filter(|id| *id != spare);
            self.cuts
                .extend(others.flat_map(|id| [(id, spare), (spare, id)]));
        }
    }

    fn back_up(&mut self) {
        let cluster = self.chosen();
        self.operator().backup = Some(Backup {
            name: "town".parse().unwrap(),
            cluster,
            made_ms: WALL_MS + self.now.as_millis() as u64,
            state: self.groups[&cluster].state.clone(),
        });
    }

    /// Starts a new manager, and restores the backup on it.
    fn restore(&mut self, id: NodeId) -> ClusterId {
        let was_spared = std::mem::replace(&mut self.spared, true);
        self.launch(id, Disk::default());
        let backup = Box::new(self.operator().backup.clone().unwrap());
        self.give(id, Input::Order(Order::Restore(backup), 0));
        self.spared = was_spared;
        self.runs_what(id).unwrap()
    }

    /// Lets the stand-by take the place of a voter, which was perhaps the stand-by before.
    fn demote(&mut self) {
        let cluster = self.chosen();
        let voters: Vec<NodeId> = self.groups[&cluster].voters.iter().copied().collect();
        let may = voters.len() > 1 && self.works(cluster);
        if let Some(manager) = self.pick(&voters).filter(|_| may) {
            self.tell(format!("{} is demoted", manager.0));
            let state = &mut self.groups.get_mut(&cluster).unwrap().state;
            for manager in state.demoted().clone() {
                state.apply(&Command::Demote {
                    manager,
                    demoted: false,
                });
            }
            state.apply(&Command::Demote {
                manager,
                demoted: true,
            });
        }
    }

    fn begin_drill(&mut self) {
        self.tell("a drill begins".into());
        let id = self.new_manager();
        self.operator().spare = Some((id, false));
        self.isolate_spare();
        self.restore(id);
    }

    fn plug_in(&mut self, spare: NodeId) {
        self.tell("the drill is plugged in".into());
        self.operator().spare = Some((spare, true));
        self.cuts
            .retain(|(one, other)| ![one, other].contains(&&spare));
    }

    /// Gives both clusters a quiet time. Afterwards, every node must report the other one.
    fn meet(&mut self, spare: NodeId) {
        self.tell("both clusters run for a while".into());
        self.calm_all();
        for _ in 0..MEETING {
            self.step_with_client();
        }
        let voters = self.groups[&self.chosen()].voters.clone();
        let began = |id: &NodeId| self.nodes[id].began;
        let earlier = voters
            .iter()
            .filter(|id| began(id) + super::TICK * 10 < began(&spare));
        let copy = self.runs_what(spare).map(|id| &self.groups[&id].state);
        let is_junior = earlier.count() > voters.len() / 2
            && copy.is_some_and(|it| it.origins().contains(&self.chosen()));
        for id in self.ids() {
            let node = &self.nodes[&id];
            let process = self.memory_of(id);
            if node.manager.rivalry().is_none() {
                self.describe();
                self.complain(&format!("{} does not report the two clusters", id.0));
            }
            if id != spare || is_junior {
                self.operator().informed.insert(process);
            }
        }
        if is_junior {
            self.try_new_manager();
        }
    }

    /// A manager starts beside both clusters, and is removed again before it can vote.
    fn try_new_manager(&mut self) {
        let id = self.new_manager();
        self.launch(id, Disk::default());
        let cluster = (0..MEETING).find_map(|_| {
            self.moment();
            self.nodes[&id].manager.record().member
        });
        if cluster.is_some_and(|cluster| cluster != self.chosen()) {
            self.complain(&format!("{} joins the copy", id.0));
        }
        self.dismiss(id);
    }

    fn dismiss(&mut self, id: NodeId) {
        self.end(id, MemberState::Failed, false);
        self.gone.insert(id, (MemberState::Failed, None));
        self.operator().forgotten.insert(id);
    }

    /// Follows the remedy of the condition.
    fn end_drill(&mut self) {
        if let Some((spare, _)) = self.operator().spare.take() {
            self.tell("the drill ends".into());
            self.dismiss(spare);
            self.operator().informed.clear();
            self.settle();
        }
    }

    fn copy_or_rewind_volumes(&mut self) {
        self.settle();
        let cluster = self.chosen();
        self.stop_managers(true);
        if let Some((mut group, disks)) = self.operator().volumes.take() {
            self.tell("all volumes go back".into());
            let mut told = self.nodes.values().filter_map(|node| node.news.as_ref());
            if told.all(|news| news.revision <= group.state.revision()) {
                (self.operator().revision, self.token) = (0, 0);
            }
            group.leader = None;
            self.groups.insert(cluster, group);
            let disks = disks.into_iter();
            self.gone
                .extend(disks.map(|(id, disk)| (id, (MemberState::Failed, Some(disk)))));
        } else {
            self.tell("the volumes are copied".into());
            let disks = self
                .gone
                .iter()
                .filter_map(|(id, (_, disk))| Some((*id, disk.clone()?)));
            self.operator().volumes = Some((self.groups[&cluster].clone(), disks.collect()));
        }
        // No answer to a process that has ended may reach the next one.
        self.mail
            .retain(|letter| is_worker(letter.to) || is_worker(letter.from));
        self.settle();
    }

    /// Clones have made decisions of their own, and a worker has heard that before they stopped.
    fn hear_of_clones(&mut self) {
        self.settle();
        for _ in 0..2 * MEETING {
            self.step_with_client();
        }
        self.tell("news of clones arrives".into());
        let reports = |town: &Self| {
            let nodes = town.nodes.values();
            nodes
                .filter_map(|it| it.manager.rewind().map(String::from))
                .collect::<Vec<_>>()
        };
        let before = reports(self);
        let worker = self.nodes.get_mut(&NodeId(WORKERS)).unwrap();
        worker.news.as_mut().unwrap().revision += 3;
        self.settle();
        if reports(self) != before {
            self.complain("a leader takes clones for old volumes");
        }
    }

    /// The workers must follow the restored cluster by themselves.
    fn lose_all(&mut self) {
        self.settle();
        self.tell("all managers are lost".into());
        self.stop_managers(false);
        // The revisions of a restore come from the clock, and allow a second for each raise.
        for _ in 0..MEETING {
            self.moment();
        }
        let id = self.new_manager();
        self.operator().chosen = Some(self.restore(id));
        self.operator().volumes = None;
        self.hire(MANAGERS - 1);
        self.settle();
    }

    fn calm_all(&mut self) {
        self.calm = true;
        self.heal();
        for _ in 0..=self.stopped().len() {
            self.restart_one();
        }
    }

    /// Ends all faults, and waits until every node serves.
    fn settle(&mut self) {
        self.calm_all();
        for _ in 0..CALM {
            self.step_with_client();
            let chosen = self.chosen();
            let group = &self.groups[&chosen];
            let is_told = |node: &super::Node| {
                let news = node.news.as_ref().filter(|_| node.claims.is_confirmed);
                news.is_some_and(|news| news.revision == group.state.revision())
            };
            let is_known = self.nodes.iter().all(|(id, node)| {
                is_told(node) && (is_worker(*id) || node.manager.record().member == Some(chosen))
            });
            let is_whole =
                group.voters.len() == 3 && group.state.members().len() == self.nodes.len();
            let mut ids = self.ids().into_iter();
            if self.wrong.is_some()
                || is_known && is_whole && ids.all(|id| self.server_of(id) == Some(chosen))
            {
                return;
            }
        }
        self.describe();
        self.complain("a node does not serve");
    }

    // --- the clients ---

    fn step_with_client(&mut self) {
        self.moment();
        let Some(id) = self.somebody().filter(|_| self.chance(4) == 0) else {
            return;
        };
        let Some(cluster) = self.server_of(id) else {
            return;
        };
        let state = &mut self.groups.get_mut(&cluster).unwrap().state;
        let put = PutRequest {
            key: b"k".into(),
            ..PutRequest::default()
        };
        let (now_ms, change) = (0, Some(Change::Put(put)));
        state.apply(&Command::Kv(dui_kv::Command { now_ms, change }));
        let (revision, chosen) = (state.kv().revision(), self.chosen());
        let has_majority = self.groups[&chosen]
            .raft()
            .can_decide(|id| self.runs(chosen, id));
        let operator = self.operator();
        let is_excused =
            operator.excused.contains(&id) || operator.spare.is_some_and(|it| it.0 == id);
        if cluster == chosen && revision <= std::mem::replace(&mut operator.revision, revision) {
            self.complain("a revision has gone back");
        } else if cluster != chosen && has_majority && !is_excused {
            self.complain(&format!("a write through {} goes to a copy", id.0));
        }
    }

    /// The cluster that would acknowledge a write through this node now.
    fn server_of(&mut self, id: NodeId) -> Option<ClusterId> {
        let mut route_of = |id: NodeId| {
            let facts = self.nodes.contains_key(&id).then(|| self.facts(id))?;
            self.nodes[&id].manager.route(&facts)
        };
        let leader = route_of(id)?.leader?;
        let route = route_of(leader)?;
        let leads = route.leads && self.nodes[&leader].manager.serves(route.term);
        let commits =
            self.groups[&route.cluster].leader == Some(leader) && self.works(route.cluster);
        (leads && commits && !self.cuts.contains(&(id, leader))).then_some(route.cluster)
    }
}
