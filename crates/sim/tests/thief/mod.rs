//! Thief: plays a node that has only a worker's files, and checks what harm it has done.
//!
//! The thief has the cluster key, so it can send any packet in any node's name. It has also seen
//! every signature that the managers have sent.

#![allow(clippy::unwrap_used, unreachable_pub, dead_code)]

use dui_core::managers_key::Signature;
use dui_core::wire::{
    Body, MemberInfo, MemberRecord, Packet, Proof, Purpose, Rumor, RumorId, Signed, Subject,
};
use dui_core::{
    EndOfStream, Event, Incarnation, Input, LeaderNews, ManagersKeys, MemberState, MessageCounter,
    NodeId, Role, RunId, StreamId,
};
use dui_sim::{Dice, Town, key, ms, secs};

pub const MANAGERS: [&str; 3] = ["ann", "bo", "cy"];
pub const HONEST: [&str; 6] = ["ann", "bo", "cy", "will", "xia", "yan"];
const LIES: u64 = 12;

/// The file of a manager. Each byte stands for one key.
pub fn private(seeds: &[u8]) -> ManagersKeys {
    let line = |seed: &u8| ManagersKeys::private_line(&[*seed; 32]).to_string();
    ManagersKeys::parse(&seeds.iter().map(line).collect::<String>()).unwrap()
}

/// Starts a node with the half of `keys` that fits its role.
pub fn move_in(town: &mut Town, name: &str, role: Role, keys: &ManagersKeys) {
    town.reserve(name, "town", key(7));
    let place = town.place(name);
    let host = town.world.host_mut(place);
    (host.role, host.managers_keys) = (role, half(role, keys));
    town.start(name);
}

pub fn half(role: Role, keys: &ManagersKeys) -> ManagersKeys {
    match role {
        Role::Worker if !keys.is_empty() => ManagersKeys::parse(&keys.public_text()).unwrap(),
        _ => keys.clone(),
    }
}

/// Starts the honest nodes and the worker "thief". Ann leads.
pub fn found(town: &mut Town, keys: &ManagersKeys) {
    for name in HONEST.into_iter().chain(["thief"]) {
        let role = match MANAGERS.contains(&name) {
            true => Role::Manager,
            false => Role::Worker,
        };
        move_in(town, name, role, keys);
    }
    town.run(secs(3));
    let news = news(town);
    town.tell_leader("ann", news).run(secs(3));
}

/// The true leader news.
pub fn news(town: &Town) -> LeaderNews {
    let mut voters = MANAGERS.map(|name| town.id(name)).to_vec();
    voters.sort_unstable();
    LeaderNews {
        cluster_id: 1,
        revision: 20,
        leader: town.id("ann"),
        term: 3,
        elected_at: 9,
        view: 5,
        voters,
        ephemeral: true,
    }
}

/// The signature with which the managers have sent `signed`.
pub fn recorded(signed: Signed<'_>) -> Signature {
    let statement = signed.statement(&"town".parse().unwrap());
    private(&[1]).sign(statement).unwrap()
}

/// Sends `packet` on a new stream, and closes it. Each statement is offered with `signature`.
pub fn send(town: &mut Town, to: &str, packet: &Packet, signature: Option<Signature>) {
    let cluster = "town".parse().unwrap();
    let mut bytes = packet.encode(&cluster);
    for (signed, signature) in Signed::all_in(packet).zip(signature.into_iter().cycle()) {
        Proof::new(signed.statement(&cluster), signature).append_to(&mut bytes);
    }
    let (stream, from) = (StreamId(u64::MAX), town.address("thief"));
    town.with(to, |peer, now| {
        let (bytes, how) = (&bytes[..], EndOfStream::Closed);
        peer.handle(now, Input::StreamAccepted { stream, from });
        peer.handle(now, Input::StreamFrame { stream, bytes });
        peer.handle(now, Input::StreamEnded { stream, how });
    });
}

/// Tells every kind of lie several times, to random nodes and about random managers.
pub fn lie(town: &mut Town, seed: u64) {
    let mut dice = Dice::new(seed);
    for counter in 0..10 * LIES {
        let mut pick = |count: usize| dice.wide() as usize % count;
        let (to, victim) = (HONEST[pick(HONEST.len())], MANAGERS[pick(MANAGERS.len())]);
        if harm(town).is_some() {
            return;
        }
        let record = town.peer(victim).record().info;
        let signature = (pick(2) == 0).then(|| recorded(Signed::Member(&record)));
        let ahead = [0, 1, 23 * 3_600_000][pick(3)];
        let packet = forge(town, record, ahead, counter);
        send(town, to, &packet, signature);
        town.run(ms(pick(400) as u64));
    }
    town.run(secs(10));
}

fn forge(town: &Town, victim: MemberInfo, ahead: u64, counter: u64) -> Packet {
    let (id, run) = (victim.id, RunId(0x7e1f + u128::from(counter)));
    let incarnation = Incarnation(victim.incarnation.0 + ahead);
    let subject = Subject { id, incarnation };
    let moved = |role| MemberInfo {
        run,
        role,
        incarnation,
        address: ([203, 0, 113, 9], 7_781).into(),
        ..victim.clone()
    };
    let usurped = LeaderNews {
        revision: 21 + counter,
        leader: town.id("thief"),
        ..news(town)
    };
    let mut packet = Packet::new(town.id("thief"));
    let mut say = |body| {
        let (origin, counter) = (id, MessageCounter(2));
        let id = RumorId {
            origin,
            run,
            counter,
        };
        packet.rumors.push(Rumor { id, body });
    };
    match counter % LIES {
        0 => say(Body::Left(subject)),
        1 => say(Body::Forget(subject)),
        2 => say(Body::Leader(usurped)),
        3 => say(Body::Alive(moved(Role::Manager))),
        4 => say(Body::Alive(moved(Role::Worker))),
        5 => say(Body::Failed(vec![subject])),
        6 => say(Body::Crashed(vec![subject])),
        7 => packet.leader = Some(usurped),
        8 => packet.members.forgotten_ids.push(id),
        9 => packet.meeting.forgotten = Some(id),
        10 => packet.members.records.push(MemberRecord {
            info: moved(Role::Worker),
            state: MemberState::Left,
        }),
        _ => (packet.from, packet.stream) = (id, Some(Purpose::Ring)),
    }
    packet
}

/// The checker. All managers run, so an honest node may at most have suspected one of them.
pub fn harm(town: &Town) -> Option<String> {
    let manager = |id: NodeId| MANAGERS.into_iter().find(|name| town.id(name) == id);
    let is_harm = |event: &Event| match event {
        Event::MemberAlive(member) => match manager(member.id) {
            Some(name) => (member.role, member.address) != (Role::Manager, town.address(name)),
            None => member.role == Role::Manager,
        },
        Event::MemberFailed(member)
        | Event::MemberLeft(member)
        | Event::MemberForgotten { member, .. } => manager(member.id).is_some(),
        Event::LeaderNews(told) | Event::LeaderClaimed(told) => *told != news(town),
        event => matches!(event, Event::Fatal(_)),
    };
    HONEST.into_iter().find_map(|name| {
        let (at, event) = town.events(name).iter().find(|(_, event)| is_harm(event))?;
        Some(format!("{name} at {at:?}: {event:?}"))
    })
}
