//! Site: agents whose writes reach all others at once.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_catalog::{Agent, Definition, Origin, Refused, Serial};
use dui_core::{Change, Entry, Event, Member, MemberState, NodeId, Now, Version};
use dui_sim::Town;
use serde_json::Value;

pub(crate) struct Site {
    pub(crate) agents: Vec<Agent>,
    pub(crate) members: Vec<Member>,
    pub(crate) now: Now,
    /// The key of each write so far.
    pub(crate) writes: Vec<String>,
    entries: BTreeMap<String, Entry>,
    version: Version,
}

pub(crate) fn definition(json: Value) -> Definition {
    serde_json::from_value(json).unwrap()
}

impl Site {
    /// The node at position N has the address 10.0.0.N.
    pub(crate) fn of(names: &[&str]) -> Self {
        let mut town = Town::of(1, ["any"]);
        let (model, now) = town.with("any", |peer, now| (peer.members().remove(0), now));
        let key = dui_core::EntryKey::new("any").unwrap();
        let write = dui_core::Write::put(&key, b"");
        let version = town
            .with("any", |peer, now| {
                peer.write(now, write, dui_core::Acks::Here)
            })
            .unwrap()
            .version;
        let members = names.iter().zip(0..).map(|(name, at)| Member {
            id: NodeId((u128::from(at) + 1) << 120),
            name: name.parse().unwrap(),
            address: ([10, 0, 0, at], 7781).into(),
            ..model.clone()
        });
        let members: Vec<Member> = members.collect();
        let mut agents: Vec<Agent> = members.iter().map(|it| Agent::new(it.id)).collect();
        agents.iter_mut().for_each(|it| it.load(now, &members, &[]));
        let mut site = Self {
            agents,
            members,
            now,
            writes: Vec::new(),
            entries: BTreeMap::new(),
            version,
        };
        site.pass(0);
        site
    }

    pub(crate) fn register(&mut self, at: usize, json: Value) {
        self.register_as(at, json, Origin::Client).unwrap();
    }

    pub(crate) fn register_as(
        &mut self,
        at: usize,
        json: Value,
        origin: Origin,
    ) -> Result<Serial, Refused> {
        let serial = self.agents[at]
            .owner
            .register(self.now.mono, definition(json), origin);
        self.pass(0);
        serial
    }

    /// Lets time pass, and spreads the writes.
    pub(crate) fn pass(&mut self, ms: u64) {
        self.now.mono += Duration::from_millis(ms);
        self.now.wall_ms += ms;
        for at in 0..self.agents.len() {
            self.agents[at].tick(self.now.mono);
            for write in self.agents[at].take_writes() {
                let change = write
                    .value
                    .as_ref()
                    .map_or(Change::Deleted, |_| Change::Put);
                let entry = Entry::value_of(
                    write.key.as_str(),
                    self.version,
                    &write.value.unwrap_or_default(),
                    None,
                    None,
                );
                self.writes.push(write.key.to_string());
                self.entries.insert(write.key.to_string(), entry.clone());
                self.tell(&Event::SharedChanged { change, entry });
            }
        }
    }

    pub(crate) fn restart(&mut self, at: usize, has_rebooted: bool) {
        let mut agent = Agent::new(self.members[at].id);
        agent.load(
            self.now,
            &self.members,
            &Vec::from_iter(self.entries.values().cloned()),
        );
        agent.restore(self.now.mono, self.agents[at].owner.saved(), has_rebooted);
        self.agents[at] = agent;
    }

    pub(crate) fn set_state(&mut self, at: usize, state: MemberState) {
        let member = &mut self.members[at];
        (member.state, member.since_ms) = (state, self.now.wall_ms);
        let event = Event::MemberFailed(member.clone());
        self.tell(&event);
    }

    pub(crate) fn tell(&mut self, event: &Event) {
        self.agents
            .iter_mut()
            .for_each(|it| it.handle_event(self.now, event));
    }

    /// `ID@NODE` of the healthy instances, as the first node sees them.
    pub(crate) fn healthy(&self, name: &str) -> Vec<String> {
        let all = self.agents[0].catalog().look_up(name, |_| true);
        let healthy = all.iter().filter(|it| it.is_healthy());
        healthy
            .map(|it| format!("{}@{}", it.instance.id, it.node.label))
            .collect()
    }

    pub(crate) fn why(&self, name: &str) -> Vec<String> {
        let all = self.agents[0].catalog().look_up(name, |_| true);
        all.iter().map(|it| it.why().unwrap_or_default()).collect()
    }
}
