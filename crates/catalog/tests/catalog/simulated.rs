//! Simulated: agents on the real gossip, with partitions, restarts and forged entries. Afterwards,
//! every catalog must be equal to what the owners hold.

use std::collections::BTreeMap;

use dui_catalog::{Agent, ENTRY_LIFE, Instance, Origin, PREFIX, Saved, Status};
use dui_core::{Acks, EntryKey, Event, MemberState, Mono, NodeId, Write};
use dui_sim::{Dice, Town, ms, secs};
use serde_json::json;

use crate::site::definition;

const NAMES: [&str; 5] = ["ann", "bo", "cy", "di", "ed"];
const FORGED: &[u8] = b"forged";

/// A fault of the driver, which the check must find.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    /// An owner does not notice that another node has written its entry.
    Unrepaired,
    /// An owner does not delete the entry of an instance that is gone.
    Undeleted,
    /// A node does not notice that a member has failed.
    MissedFailure,
    /// A node takes a suspect member for one that has long been down.
    SuspectIsGone,
}

struct Run {
    town: Town,
    dice: Dice,
    /// The agents of the nodes that run, each with the time from which on events are new to it.
    agents: BTreeMap<&'static str, (Agent, Mono)>,
    saved: BTreeMap<&'static str, Saved>,
    mistake: Option<Mistake>,
}

impl Run {
    fn new(seed: u64, mistake: Option<Mistake>) -> Self {
        let mut run = Self {
            town: Town::of(seed, NAMES),
            dice: Dice::new(seed),
            agents: BTreeMap::new(),
            saved: BTreeMap::new(),
            mistake,
        };
        NAMES.into_iter().for_each(|name| run.start_agent(name));
        run
    }

    fn start_agent(&mut self, name: &'static str) {
        let mut agent = Agent::new(self.town.id(name));
        let saved = self.saved.remove(name).unwrap_or_default();
        self.town.with(name, |peer, now| {
            agent.load(
                now,
                &peer.members(),
                &peer.list(now, PREFIX, None, usize::MAX),
            );
            agent.restore(now.mono, saved, false);
        });
        self.agents.insert(name, (agent, self.town.now()));
    }

    /// Does what `dui-services` does on a real node.
    fn pass(&mut self, steps: u64) {
        for _ in 0..steps {
            self.town.run(ms(100));
            for (name, (agent, seen)) in &mut self.agents {
                let own = format!("{PREFIX}{}", self.town.id(name));
                let since = std::mem::replace(seen, self.town.now());
                let new = self
                    .town
                    .events(name)
                    .iter()
                    .filter(|it| it.0 >= since)
                    .map(|it| match (self.mistake, it.1.clone()) {
                        (Some(Mistake::SuspectIsGone), Event::MemberSuspect(mut member)) => {
                            (member.state, member.since_ms) = (MemberState::Failed, 0);
                            Event::MemberFailed(member)
                        }
                        (_, event) => event,
                    });
                let is_missed = |event: &Event| match (self.mistake, event) {
                    (Some(Mistake::Unrepaired), Event::SharedChanged { entry, .. }) => {
                        entry.value() == FORGED && entry.key().starts_with(&own)
                    }
                    (Some(Mistake::MissedFailure), Event::MemberFailed(_)) => true,
                    _ => false,
                };
                let events: Vec<Event> = new
                    .filter(|it| Agent::wants(it) && !is_missed(it))
                    .collect();
                self.town.with(name, |peer, now| {
                    events
                        .iter()
                        .for_each(|event| agent.handle_event(now, event));
                    agent.tick(now.mono);
                    for it in agent.take_writes() {
                        let (key, ttl) = (&it.key, Some(ENTRY_LIFE));
                        let write = match &it.value {
                            Some(value) => Write::Put {
                                key,
                                value,
                                content_type: None,
                                ttl,
                            },
                            None if self.mistake == Some(Mistake::Undeleted) => continue,
                            None => Write::Delete { key },
                        };
                        if peer.write_all(now, [(write, Acks::Here)])[0].is_err() {
                            agent.check_again(key);
                        }
                    }
                });
            }
        }
    }

    fn fault(&mut self) {
        let [name, other] = [(); 2].map(|()| *self.dice.pick(&NAMES).unwrap());
        match self.dice.below(8) {
            0 => _ = self.town.partition(&[name, other]),
            1 => _ = self.town.heal().lose_percent(self.dice.below(20) as u32),
            2 => {
                _ = self
                    .town
                    .set_clock_ahead(name, self.dice.below(20_000) as i64 - 10_000)
            }
            3 if self.agents.contains_key(name) => {
                let key = format!("{PREFIX}{}/{}", self.town.id(other), self.dice.below(3));
                let key = EntryKey::new(&key).unwrap();
                _ = self.town.with(name, |peer, now| {
                    peer.write(now, Write::put(&key, FORGED), Acks::Here)
                });
            }
            _ => match self.agents.remove(name) {
                Some((agent, _)) => {
                    self.town.kill(name).run(ms(1));
                    // Some nodes lose their registrations, or all of their disk.
                    match self.dice.below(5) {
                        0 => self.town.world.renew(self.town.place(name)),
                        1 => {}
                        _ => _ = self.saved.insert(name, agent.owner.saved()),
                    }
                }
                None => self.restart(name),
            },
        }
    }

    fn restart(&mut self, name: &'static str) {
        self.town.start(name);
        self.start_agent(name);
    }

    fn change(&mut self) {
        let name = *self.dice.pick(&NAMES).unwrap();
        let Some((agent, _)) = self.agents.get_mut(name) else {
            return;
        };
        let now = self.town.with(name, |_, now| now.mono);
        let (id, service) = (
            format!("i{}", self.dice.below(4)),
            *self.dice.pick(&["web", "db"]).unwrap(),
        );
        let status = *self
            .dice
            .pick(&[Status::Passing, Status::Warning, Status::Critical])
            .unwrap();
        match self.dice.below(6) {
            0 => _ = agent.owner.deregister(&id),
            1 => {
                _ = agent
                    .owner
                    .set_maintenance(&id, self.dice.chance(500_000).then_some("why"))
            }
            2 | 3 => {
                _ = agent
                    .owner
                    .heartbeat(now, &format!("service:{id}"), status, "note")
            }
            _ => {
                let json = json!({"name": service, "id": id, "port": self.dice.below(3), "checks": [{"ttl": "1h"}]});
                agent
                    .owner
                    .register(now, definition(json), Origin::Client)
                    .unwrap();
            }
        }
    }

    /// The first node whose catalog differs from the lists of the nodes that run.
    fn wrong_node(&self) -> Option<&str> {
        type All = BTreeMap<(NodeId, String), Instance>;
        let held = self.agents.iter().flat_map(|(name, (agent, _))| {
            agent
                .owner
                .instances()
                .map(|it| ((self.town.id(name), it.id.clone()), it))
        });
        let held: All = held.collect();
        let differs = |agent: &Agent| {
            let catalog = agent.catalog();
            let listed = catalog
                .names()
                .flat_map(|name| catalog.look_up(name, |_| true));
            let listed: Vec<_> = listed.filter(|it| it.node_counts).collect();
            let keyed = listed
                .iter()
                .map(|it| ((it.node.id, it.instance.id.clone()), (*it.instance).clone()));
            listed.len() != held.len() || keyed.collect::<All>() != held
        };
        self.agents
            .iter()
            .find(|(_, (agent, _))| differs(agent))
            .map(|(name, _)| *name)
    }
}

/// The node that is wrong at the end, if there is one.
fn run(seed: u64, mistake: Option<Mistake>) -> Option<String> {
    let mut run = Run::new(seed, mistake);
    for _ in 0..30 {
        (0..8).for_each(|_| run.change());
        let steps = run.dice.below(30);
        run.pass(steps);
        run.fault();
    }
    run.town.heal().lose_percent(0);
    // One node stays as it is, so it may be down for good.
    for name in &NAMES[1..] {
        if !run.agents.contains_key(name) {
            run.restart(name);
        }
    }
    // The longest hold time, and a grace.
    run.pass(secs(100).as_millis() as u64 / 100);
    run.wrong_node().map(Into::into)
}

#[test]
fn after_any_faults_all_catalogs_are_equal_to_what_the_owners_hold() {
    let seeds = std::env::var("DUI_CATALOG_SEEDS").map_or(40, |it| it.parse().unwrap());
    for seed in 0..seeds {
        assert_eq!(run(seed, None), None, "seed {seed}");
    }
}

/// Each node has a service of its own, and an instance of `web`. One after the other is paused.
/// Returns whether a service was ever empty, and whether `web` ever lacked an instance.
fn with_loss_and_pauses(seed: u64, mistake: Option<Mistake>) -> (bool, bool) {
    let mut run = Run::new(seed, mistake);
    for (name, (agent, _)) in &mut run.agents {
        for it in [*name, "web"] {
            let it = definition(json!({"name": it}));
            agent
                .owner
                .register(Mono::ZERO, it, Origin::Client)
                .unwrap();
        }
    }
    run.pass(100);
    run.town.lose_percent(5);
    let (mut was_empty, mut was_short) = (false, false);
    for name in NAMES {
        run.town.stop(name);
        for step in 0..100 {
            if step == 30 {
                run.town.resume(name);
            }
            run.pass(1);
            for (agent, _) in run.agents.values() {
                let healthy = |name| {
                    agent
                        .catalog()
                        .look_up(name, |_| true)
                        .iter()
                        .filter(|it| it.is_healthy())
                        .count()
                };
                was_empty |= NAMES
                    .into_iter()
                    .chain(["web"])
                    .any(|name| healthy(name) == 0);
                was_short |= healthy("web") < NAMES.len();
            }
        }
    }
    (was_empty, was_short)
}

#[test]
fn with_lost_packets_and_pauses_suspects_are_left_out_but_no_service_becomes_empty() {
    for seed in 0..10 {
        assert_eq!(
            with_loss_and_pauses(seed, None),
            (false, true),
            "seed {seed}"
        );
    }
}

#[test]
fn each_mistake_is_found() {
    assert!(with_loss_and_pauses(0, Some(Mistake::SuspectIsGone)).0);
    for mistake in [
        Mistake::Unrepaired,
        Mistake::Undeleted,
        Mistake::MissedFailure,
    ] {
        assert!(
            (0..40).any(|seed| run(seed, Some(mistake)).is_some()),
            "{mistake:?}"
        );
    }
}
