//! Expulsion: a cluster changes its key by itself, under loss, partitions and crashes.
//!
//! The peers, the roster, the rotation and the renewal are those of a node. Raft is a list of
//! rosters: a manager leads while it understands a majority, and the others copy from it.

use std::time::Duration;

use dui_core::{Keyring, MemberState};
use dui_kv::roster::{Edit, Host, Renewal, Roster, Sight, Standing, Target, Visit, World, keys_at};
use dui_sim::{Dice, Town, keys, secs};

const NAMES: [&str; 8] = ["m0", "m1", "m2", "w3", "w4", "w5", "thief", "crook"];
const MANAGERS: usize = 3;
const HONEST: usize = 6;
const TICK: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// A node asks only when it is told of a step.
    WaitsForNews,
    /// A manager answers only while it has a leader.
    NeedsLeader,
    /// A manager without a leader gives a worker its own step.
    TrustsSeal,
    /// The leader does not wait for slow hosts.
    Hurries,
}

struct Node {
    standing: Standing,
    /// What a crash leaves.
    stored: Standing,
    renewal: Renewal,
    started: Duration,
    announced: u64,
    /// A manager has none after a start, until it has heard a leader.
    copy: Option<Roster>,
}

struct Trial {
    town: Town,
    dice: Dice,
    bug: Option<Bug>,
    roster: Roster,
    nodes: Vec<Node>,
    /// The leader, and since when it has seen the present step.
    term: Option<(usize, Duration)>,
    /// How many of a hundred requests get no answer.
    loss: u64,
}

fn keyring(step: u64) -> Keyring {
    keys(&Vec::from_iter(
        keys_at(step).into_iter().map(|it| it as u8 + 1),
    ))
}

fn after(roster: &Roster, edit: &Edit) -> Option<Roster> {
    let patch = roster
        .decide(
            edit,
            &World {
                now_ms: 0,
                is_live: &|_| true,
            },
        )
        .ok()?;
    patch.map_or(Some(roster.clone()), |it| roster.patched(it))
}

fn visit(standing: &Standing) -> Edit {
    Edit::Visit(Box::new(Visit {
        authority: "ours".into(),
        host: standing.host.clone(),
        standing: Some(standing.clone()),
        ..Visit::default()
    }))
}

impl Trial {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        let (mut town, mut dice, mut roster) =
            (Town::new(seed), Dice::new(seed), Roster::default());
        let node = |(index, name): (usize, &str)| {
            town.move_in_with(name, "town", keyring(0));
            let host = Host {
                id: name.into(),
                name: name.into(),
                is_manager: index < MANAGERS,
                ..Host::default()
            };
            let standing = Standing {
                host,
                ..Standing::default()
            };
            roster = after(&roster, &visit(&standing)).expect("it has a seal");
            Node {
                stored: standing.clone(),
                standing,
                renewal: Renewal::new(dice.draw()),
                started: Duration::ZERO,
                announced: 0,
                copy: None,
            }
        };
        let nodes = NAMES.into_iter().enumerate().map(node).collect();
        town.run(secs(5));
        Self {
            town,
            dice,
            bug,
            roster,
            nodes,
            term: None,
            loss: 0,
        }
    }

    fn runs(&self, node: usize) -> bool {
        self.town.resident(NAMES[node]).runs()
    }

    fn reaches(&self, one: usize, other: usize) -> bool {
        let [from, to] = [one, other].map(|it| self.town.place(NAMES[it]));
        self.runs(one)
            && self.runs(other)
            && (one == other || self.town.world.network.passes(from, to))
    }

    fn shares_keys(&self, one: usize, other: usize) -> bool {
        let [ours, theirs] = [one, other].map(|it| keys_at(self.nodes[it].standing.step));
        ours.contains(&theirs[0]) && theirs.contains(&ours[0])
    }

    fn understands(&self, one: usize, other: usize) -> bool {
        self.reaches(one, other) && self.shares_keys(one, other)
    }

    fn believes_in(&self, viewer: usize, other: usize) -> bool {
        matches!(
            self.town.belief(NAMES[viewer], NAMES[other]),
            Some(MemberState::Alive | MemberState::Suspect)
        )
    }

    fn follows(&self, node: usize) -> bool {
        self.term.is_some_and(|(leader, _)| {
            self.understands(node, leader) && self.believes_in(node, leader)
        })
    }

    fn gets_through(&mut self) -> bool {
        self.dice.below(100) >= self.loss
    }

    fn tick(&mut self) {
        self.town.run(TICK);
        let now = self.town.now();
        let has_majority = |it: &usize| {
            (0..MANAGERS)
                .filter(|other| self.understands(*it, *other))
                .count()
                > 1
        };
        let next = (0..MANAGERS).find(has_majority).map(|it| (it, now));
        self.term = self.term.filter(|it| has_majority(&it.0)).or(next);
        for node in 0..NAMES.len() {
            if self.runs(node) {
                self.keep(node);
            }
        }
        let (Some((leader, began)), rotation) = (self.term, self.roster.rotation()) else {
            return;
        };
        let lags = |it: &usize| {
            self.believes_in(leader, *it) && self.nodes[*it].stored.step < rotation.step
        };
        let behind = (0..HONEST)
            .filter(lags)
            .filter(|_| self.bug != Some(Bug::Hurries))
            .count();
        if rotation.is_due(now - began, behind) {
            self.roster =
                after(&self.roster, &Edit::Advance(rotation.step)).expect("it is never refused");
            self.term = Some((leader, now));
        }
    }

    fn keep(&mut self, index: usize) {
        let is_told = self.follows(index) && self.gets_through();
        let is_led = self.term.is_some_and(|it| self.believes_in(index, it.0))
            || self.bug == Some(Bug::WaitsForNews);
        let hears_manager =
            index >= MANAGERS && (0..MANAGERS).any(|it| self.believes_in(index, it));
        let node = &mut self.nodes[index];
        node.stored = node.standing.clone();
        if is_told {
            (node.announced, node.copy) = (self.roster.rotation().step, Some(self.roster.clone()));
        }
        let sight = Sight {
            now: self.town.now() - node.started,
            cluster: is_led.then_some(1),
            announced: node.announced,
            step: node.standing.step,
            has_moved: false,
            hears_manager,
            life: secs(86_400),
        };
        // A thief asks all the time.
        if !node.renewal.is_due(&sight) && index < HONEST {
            return;
        }
        let grants: Vec<_> = (0..MANAGERS)
            .filter_map(|at| self.knock(index, at))
            .collect();
        let best = grants
            .into_iter()
            .max_by_key(|(standing, is_confirmed)| (*is_confirmed, standing.step));
        let node = &mut self.nodes[index];
        node.renewal
            .asked(&sight, best.as_ref().is_some_and(|it| it.1));
        if let Some((standing, _)) = best.filter(|it| it.0.step > node.standing.step) {
            self.town.give_keys(NAMES[index], keyring(standing.step));
            node.standing = standing;
        }
    }

    fn knock(&mut self, node: usize, at: usize) -> Option<(Standing, bool)> {
        (self.reaches(node, at) && self.gets_through()).then_some(())?;
        let (sealed, manager) = (self.nodes[node].standing.clone(), &self.nodes[at]);
        if self.follows(at) {
            self.roster = after(&self.roster, &visit(&sealed))?;
            return Some((self.roster.standing(NAMES[node])?, true));
        }
        let of_copy = match &manager.copy {
            Some(copy) => after(copy, &visit(&sealed))?.standing(NAMES[node]),
            None => None,
        };
        let step = manager.stored.step;
        match self.bug {
            Some(Bug::NeedsLeader) => None,
            Some(Bug::TrustsSeal) => Some((Standing { step, ..sealed }, false)),
            _ => Some((sealed.unconfirmed(of_copy, step)?, false)),
        }
    }

    fn expel(&mut self, name: &str) {
        let target = Target {
            text: name.into(),
            node: String::new(),
        };
        self.roster = after(&self.roster, &Edit::Expel(target)).expect("it has joined");
    }

    fn restart(&mut self, index: usize) {
        let (node, place) = (&mut self.nodes[index], self.town.place(NAMES[index]));
        (node.standing, node.copy) = (node.stored.clone(), None);
        (node.renewal, node.started) = (Renewal::new(self.dice.draw()), self.town.now());
        self.town.world.host_mut(place).keys = keyring(node.standing.step);
        self.town.start(NAMES[index]);
    }

    fn disturb(&mut self) {
        let node = self.dice.below(HONEST as u64) as usize;
        match self.dice.below(120) {
            0..3 if self.runs(node) => _ = self.town.kill(NAMES[node]),
            0..9 if !self.runs(node) => self.restart(node),
            9 => _ = self.town.partition(&NAMES[node..node + 2]),
            10 => _ = self.town.partition(&[NAMES[node]]),
            11 => _ = self.town.heal(),
            12 => {
                self.loss = self.dice.below(40);
                self.town.lose_percent(self.loss as u32);
            }
            _ => {}
        }
    }
}

/// One manager never returns, so the other two need each other.
fn stormy(seed: u64, bug: Option<Bug>) -> Result<(), &'static str> {
    let mut trial = Trial::new(seed, bug);
    let moments = [20 + trial.dice.below(100), 20 + trial.dice.below(100)];
    for tick in 0..240 {
        trial.disturb();
        for (name, _) in NAMES[HONEST..]
            .iter()
            .zip(moments)
            .filter(|it| it.1 == tick)
        {
            trial.expel(name);
        }
        trial.tick();
    }
    let lost = trial.dice.below(MANAGERS as u64) as usize;
    let honest = Vec::from_iter((0..HONEST).filter(|it| *it != lost));
    trial.town.heal().lose_percent(0);
    trial.loss = 0;
    for node in 0..HONEST {
        match trial.runs(node) {
            true if node == lost => _ = trial.town.kill(NAMES[lost]),
            false if node != lost => trial.restart(node),
            _ => {}
        }
    }
    let names = Vec::from_iter(honest.iter().map(|it| NAMES[*it]));
    for _ in 0..1_200 {
        trial.tick();
        let goal = trial.roster.rotation().goal;
        if trial.nodes[HONEST..]
            .iter()
            .any(|it| keys_at(it.standing.step).contains(&keys_at(goal)[0]))
        {
            return Err("a thief has the new key");
        } else if honest
            .iter()
            .all(|it| trial.nodes[*it].stored.step == goal && trial.town.alive(NAMES[*it]) == names)
        {
            return Ok(());
        }
    }
    Err("an honest node is locked out")
}

/// Half of all requests fail, but no node does.
fn slow(seed: u64, bug: Option<Bug>) -> Result<(), &'static str> {
    let mut trial = Trial::new(seed, bug);
    trial.loss = 50;
    trial.expel("thief");
    while trial.roster.rotation().steps_left() > 0 {
        trial.tick();
        if !(0..HONEST).all(|one| (0..one).all(|other| trial.shares_keys(one, other))) {
            return Err("two live nodes have lost contact");
        }
    }
    Ok(())
}

#[test]
fn thieves_lose_the_key_and_no_honest_node_is_locked_out() {
    let seeds = std::env::var("SEEDS").map_or(60, |it| it.parse().expect("a number"));
    // With seed 503, a node stays behind with both keys.
    for seed in (0..seeds).chain([503]) {
        assert_eq!(
            stormy(seed, None).and(slow(seed, None)),
            Ok(()),
            "seed {seed}"
        );
    }
}

#[test]
fn each_planted_bug_is_found() {
    for (bug, complaint) in [
        (Bug::WaitsForNews, "an honest node is locked out"),
        (Bug::NeedsLeader, "an honest node is locked out"),
        (Bug::TrustsSeal, "a thief has the new key"),
        (Bug::Hurries, "two live nodes have lost contact"),
    ] {
        let is_found =
            |seed| slow(seed, Some(bug)).and_then(|()| stormy(seed, Some(bug))) == Err(complaint);
        assert!((0..60).any(is_found), "{bug:?}");
    }
}
