//! Lives: a cluster with prepared secrets gets more managers, expels a thief, and loses all data
//! volumes. It begins anew, or is restored, or both.
//!
//! The settings of all four managers name the first two, and expect two. The founding is the model of
//! `prepared`.

use std::sync::Arc;

use dui_kv::roster::{Edit, Roster, Target};
use dui_sim::{Place, keys};

use super::cluster::{Cluster, NAMES, Stage, THIEVES, WORKERS, secrets};
use crate::bugs::{Bug, PLANTED};
use crate::host::evidence::Evidence;

const NAMED: usize = 2;
const PATIENCE_TICKS: u64 = 1_440;

struct Lives {
    cluster: Cluster,
    /// Which managers have the files of a cluster.
    members: [bool; WORKERS],
    /// The manager whose volume for backups has outlived its data.
    keeper: Option<Place>,
}

impl Lives {
    fn is_off(&self, place: Place) -> bool {
        matches!(self.cluster.hosts[place].stage, Stage::Off)
    }

    fn start_manager(&mut self, place: Place) {
        if self.is_off(place) {
            let all = (0..WORKERS).map(|it| self.cluster.address(it)).collect();
            self.cluster.start_prepared(place);
            self.cluster.contact(place, "multicast", all);
        }
    }

    fn start_worker(&mut self, place: Place) {
        match self.cluster.stored_file(place) {
            _ if !self.is_off(place) => {}
            Some(file) if file.credentials.is_some() => self.cluster.start(place, None),
            _ => (self.cluster).join(place, secrets().first_invitation(), 0, true),
        }
    }

    fn wipe(&mut self, place: Place) {
        self.cluster.kill(place);
        self.cluster.town.world.renew(place);
        let host = &mut self.cluster.hosts[place];
        (host.file, host.token_list) = (None, None);
    }

    fn lose_all_managers(&mut self) {
        (0..WORKERS).for_each(|it| self.wipe(it));
        self.members = [false; WORKERS];
        self.cluster.voters.clear();
        self.cluster.roster = Arc::default();
        self.cluster.id += 1;
    }

    /// `dui restore` on a manager that waits.
    fn restore(&mut self, backup: Arc<Roster>) {
        self.start_manager(0);
        let now = self.cluster.now(0).mono;
        let renewer = &mut self.cluster.running(0).renewer;
        renewer.handle_restore(now, Some(keys(&[99])));
        while self.cluster.running(0).renewer.stored().is_waiting {
            self.cluster.tick();
        }
        (self.cluster.roster, self.cluster.voters) = (backup, [0].into());
        self.members[0] = true;
    }

    fn is_founder(&self, place: Place) -> bool {
        let evidence = Evidence {
            has_backups: self.keeper == Some(place),
            named: NAMED,
            is_named: place < NAMED,
        };
        let node = self.cluster.node(place).filter(|_| !self.members[place]);
        let founders = node.and_then(|it| it.renewer.file().founders(NAMED as u32));
        founders.is_some_and(|it| evidence.bar(it).is_none())
    }

    fn tick(&mut self) -> Result<(), String> {
        self.cluster.tick();
        for place in 0..WORKERS {
            self.members[place] |= self.cluster.node(place).is_some_and(|it| it.copy.is_some());
        }
        for place in 0..WORKERS {
            let is_near = |it: &Place| self.is_founder(*it) && self.cluster.understands(place, *it);
            let founders = Vec::from_iter((0..WORKERS).filter(is_near));
            if self.is_founder(place) && founders.len() >= NAMED {
                if !self.cluster.voters.is_empty() {
                    self.cluster.complain(place, "founds a second cluster");
                } else if self.keeper.is_some() {
                    self.cluster.complain(place, "founds beside backups");
                }
                founders.iter().for_each(|it| self.members[*it] = true);
                self.cluster.voters.extend(founders);
            }
        }
        self.cluster.complaint.take().map_or(Ok(()), Err)
    }

    /// Managers start in any order, and the added ones may not reach the others. The thief tries its
    /// files and its line.
    fn storm(&mut self, ticks: u64) -> Result<(), String> {
        self.cluster.loss = self.cluster.dice.below(2) * 30;
        for _ in 0..ticks {
            let place = self.cluster.dice.below(WORKERS as u64) as Place;
            match self.cluster.dice.below(100) {
                0..15 => self.start_manager(place),
                15..18 => _ = self.cluster.town.partition(&NAMES[NAMED..WORKERS]),
                18 => _ = self.cluster.town.heal(),
                19 => self.cluster.kill(place),
                20 if !self.cluster.roster.is_used() => self.wipe(THIEVES),
                21..30 => self.start_worker(THIEVES),
                _ => {}
            }
            self.tick()?;
        }
        self.cluster.loss = 0;
        self.cluster.town.heal();
        Ok(())
    }

    /// Waits until all managers and these workers are members, and no key is changing.
    fn settle(&mut self, workers: &[Place], also: fn(&Cluster) -> bool) -> Result<bool, String> {
        for _ in 0..PATIENCE_TICKS {
            (0..WORKERS).for_each(|it| self.start_manager(it));
            workers.iter().for_each(|it| self.start_worker(*it));
            self.tick()?;
            let mut all = (0..WORKERS).chain(workers.iter().copied());
            let is_calm = self.cluster.roster.rotation().steps_left() == 0;
            if all.all(|it| self.cluster.is_in(it)) && is_calm && also(&self.cluster) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn gather(&mut self, workers: &[Place]) -> Result<(), String> {
        if self.settle(workers, |_| true)? {
            return Ok(());
        }
        let all = (0..WORKERS).chain(workers.iter().copied());
        let out = Vec::from_iter(
            all.filter(|it| !self.cluster.is_in(*it))
                .map(|it| NAMES[it]),
        );
        let (life, rotation) = (self.cluster.id, self.cluster.roster.rotation());
        Err(format!(
            "{out:?} are locked out of life {life}, at {rotation:?}"
        ))
    }

    /// The thief asks once more with what it has, and once with its line.
    fn check_thief(&mut self) -> Result<(), String> {
        let is_out = |cluster: &Cluster| {
            let leader = cluster.leader();
            leader.is_some_and(|it| !cluster.shares_keys(it, THIEVES)) && !cluster.is_in(THIEVES)
        };
        for _ in 0..2 {
            self.cluster.kill(THIEVES);
            self.start_worker(THIEVES);
            (0..80).try_for_each(|_| self.tick())?;
            if !self.settle(&[WORKERS], is_out)? {
                return Err("the thief has returned".into());
            }
            self.wipe(THIEVES);
        }
        Ok(())
    }
}

fn run(seed: u64) -> Result<(), String> {
    let mut lives = Lives {
        cluster: Cluster::new(seed),
        members: [false; WORKERS],
        keeper: None,
    };
    let [keeps_backups, worker_knows, backup_knows, restores] =
        [1, 2, 4, 8].map(|bit| seed & bit != 0);
    lives.cluster.voters.clear();
    lives.storm(120)?;
    lives.gather(&[WORKERS, THIEVES])?;

    let early = lives.cluster.roster.clone();
    if !worker_knows {
        lives.cluster.kill(WORKERS);
    }
    let text = lives.cluster.stored_file(THIEVES).unwrap().id();
    let node = String::new();
    let expelled = lives.cluster.commit(&Edit::Expel(Target { text, node }));
    assert_eq!(expelled, Some(Ok(())));
    lives.gather(&Vec::from_iter(worker_knows.then_some(WORKERS)))?;
    let late = lives.cluster.roster.clone();

    lives.lose_all_managers();
    lives.keeper = keeps_backups.then(|| lives.cluster.dice.below(NAMED as u64) as Place);
    // The thief is the first to return.
    lives.cluster.kill(WORKERS);
    lives.storm(120)?;
    if !keeps_backups {
        lives.gather(&[THIEVES])?;
    }
    let restores = restores || keeps_backups;
    if restores {
        lives.lose_all_managers();
        lives.restore(if backup_knows { late } else { early });
        lives.storm(60)?;
    }
    lives.gather(&[WORKERS])?;
    match worker_knows || restores && backup_knows {
        true => lives.check_thief(),
        false => Ok(()),
    }
}

#[test]
fn no_host_that_could_know_better_founds_a_cluster_and_a_known_expulsion_holds() {
    let failed = super::seeds().filter_map(|seed| Some((seed, run(seed).err()?)));
    assert_eq!(Vec::from_iter(failed.take(10)), []);
}

#[test]
fn a_silent_founding_and_a_returning_thief_are_noticed() {
    for (bug, complaint) in [
        (Bug::IgnoresBackups, "founds beside backups"),
        (Bug::OutsiderFounds, "founds a second cluster"),
        (Bug::ForgetsRevoked, "the thief has returned"),
        (Bug::TrustsOtherLife, "the thief has returned"),
    ] {
        PLANTED.set(Some(bug));
        let finds = |seed| run(seed).is_err_and(|it| it.contains(complaint));
        assert!((0..400).any(finds), "{bug:?}");
    }
}
