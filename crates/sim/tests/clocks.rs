//! Clocks: a wrong clock must not damage shared entries or user events, nor keep a node out for good.

#![allow(clippy::unwrap_used)]

mod future;
mod shelf;
mod thief;

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::wire::{Body, EntryNews, MemberInfo, Packet, Rumor, RumorId};
use dui_core::{
    Acks, Entry, Event, Incarnation, Input, MessageCounter, NodeId, Output, PublishError, Refusal,
    Role, RunId, Timestamp, UserEvent, Version, Write,
};
use dui_sim::{EPOCH_MS, Town, ms, secs};
use shelf::{get, key, put, read, shared};

const HOUR_MS: i64 = 3_600_000;
const DAY: Duration = Duration::from_secs(86_400);

fn put_for(town: &mut Town, name: &str, on: &str, ttl: Duration) {
    let key = key(name);
    town.with(on, |peer, now| {
        let write = Write::Put {
            key: &key,
            value: b"v",
            content_type: None,
            ttl: Some(ttl),
        };
        peer.write(now, write, Acks::Here).unwrap();
    });
}

fn clear(packet: &Packet) -> Vec<u8> {
    let mut bytes = vec![1, 0, 0, 0, 0];
    bytes.extend(packet.encode(&"town".parse().unwrap()));
    bytes
}

/// Sends an unencrypted packet with the source address `from`. If the receiver requires a cookie,
/// adds the cookie to the packet.
fn say(town: &mut Town, to: &str, from: SocketAddr, packet: &Packet) {
    let mut packet = packet.clone();
    packet.echo = cookie(town, to, from, packet.from);
    town.inject(to, from, &clear(&packet));
}

/// Returns the cookie that the node `of` requires for the address `from`. A sender sends this
/// cookie back to prove that it has this address. Returns `None` if the node has already verified
/// this address.
fn cookie(town: &mut Town, of: &str, from: SocketAddr, id: NodeId) -> Option<u64> {
    let asks = clear(&Packet::new(id));
    let bytes = &asks[..];
    let answers = town.with(of, |peer, now| {
        peer.handle(now, Input::Datagram { from, bytes });
        std::iter::from_fn(|| peer.poll_output()).collect::<Vec<_>>()
    });
    answers.iter().find_map(|answer| match answer {
        Output::Send { to, bytes } if *to == from => {
            let answer = Packet::decode(&bytes[5..], &"town".parse().unwrap());
            answer.unwrap().challenge
        }
        _ => None,
    })
}

fn stranger(n: u128) -> (NodeId, SocketAddr) {
    let address = SocketAddr::from(([10, 66, 0, n as u8], 7781));
    (NodeId(u128::MAX - n), address)
}

fn rumor(origin: NodeId, counter: u64, body: Body) -> Rumor {
    let id = RumorId {
        origin,
        run: RunId(1),
        counter: MessageCounter(counter),
    };
    Rumor { id, body }
}

fn alive(id: NodeId, address: SocketAddr) -> Body {
    Body::Alive(MemberInfo {
        id,
        run: RunId(1),
        incarnation: Incarnation(1),
        name: format!("sybil-{:x}", id.0 as u8).parse().unwrap(),
        role: Role::Manager,
        address,
        version: "0.1.0".into(),
        cookie: 0,
        messages: MessageCounter(1),
    })
}

fn user_events(town: &Town, on: &str) -> Vec<(String, bool)> {
    let told = town.events(on).iter();
    told.filter_map(|(_, event)| match event {
        Event::User(event) => Some((event.name.clone(), event.replayed)),
        _ => None,
    })
    .collect()
}

fn named_by(town: &Town, on: &str, whom: NodeId) -> usize {
    let told = town.events(on).iter();
    told.filter(|(_, event)| {
        matches!(event, Event::Refused(Refusal::TimestampAhead { origin, .. }) if *origin == whom)
    })
    .count()
}

// --- which clocks a node trusts ---

/// Unknown nodes, which have never answered a probe, send a wrong time to the members. The unknown
/// nodes send the time in three ways: in an otherwise empty packet, in an ack, and with an `Alive`
/// rumor. They also send the time with the forged ids of real members.
#[test]
fn the_clocks_of_strangers_do_not_count() {
    for (seed, told_ms) in [
        (1, 7),
        (2, EPOCH_MS - 86_400_000),
        (3, EPOCH_MS + 864_000_000),
    ] {
        let mut town = Town::of(seed, ["ann", "bo", "cy"]);
        town.run(secs(2));
        put_for(&mut town, "kept", "bo", DAY);
        town.run(secs(1));
        let members = [town.id("bo"), town.id("cy")];
        for n in 0..12 {
            let (id, from) = stranger(n);
            for id in [id, members[n as usize % 2]] {
                let mut packet = Packet::new(id);
                packet.probe.clock = Some(told_ms);
                packet.probe.ack = (n % 3 == 1).then_some(8 * n as u32);
                if n % 3 == 2 && !members.contains(&id) {
                    packet.rumors.push(rumor(id, 1, alive(id, from)));
                }
                for to in ["ann", "bo", "cy"] {
                    say(&mut town, to, from, &packet);
                }
            }
        }
        // One of the unknown nodes also sends an entry whose timestamp is the wrong time `told_ms`.
        let (id, from) = stranger(0);
        let version = Version {
            timestamp: Timestamp::from_ms(told_ms),
            origin: id,
        };
        let entry = Entry::value_of("forged", version, b"x", None, None);
        let news = EntryNews {
            entries: vec![entry],
            large: vec![],
            confirm: false,
        };
        let mut packet = Packet::new(id);
        packet.rumors.push(rumor(id, 2, Body::Entries(news)));
        say(&mut town, "ann", from, &packet);
        put(&mut town, "still", "ann", "written");
        town.with("ann", |peer, now| peer.publish(now, "still", b""))
            .unwrap();
        let ahead = shared(&town, "ann").clock_ahead;
        assert!(ahead.is_none_or(|ahead| ahead < secs(1)), "{ahead:?}");
        town.run(secs(20));
        for name in ["ann", "bo", "cy"] {
            assert_eq!(get(&mut town, "kept", name).as_deref(), Some("v"), "{name}");
            assert_eq!(get(&mut town, "still", name).as_deref(), Some("written"));
        }
    }
}

#[test]
fn the_clock_of_a_member_that_failed_does_not_count() {
    let mut town = Town::of(4, ["ann", "bo", "cy", "dee"]);
    for behind in ["bo", "cy", "dee"] {
        town.set_clock_ahead(behind, -HOUR_MS);
    }
    town.run(secs(60));
    let ahead = |town: &Town| shared(town, "ann").clock_ahead.unwrap_or_default();
    assert!(ahead(&town) > secs(3_590), "{:?}", ahead(&town));
    for gone in ["bo", "cy", "dee"] {
        town.kill(gone);
    }
    town.run(secs(30));
    assert_eq!(ahead(&town), Duration::ZERO);
    put(&mut town, "colour", "ann", "blue");
}

// --- wrong clocks and the ttl ---

#[test]
fn a_clock_that_jumps_back_and_forth_takes_no_entry_away() {
    for (seed, names) in [
        (5, &["ann"][..]),
        (6, &["ann", "bo"]),
        (7, &["ann", "bo", "cy"]),
    ] {
        let mut town = Town::new(seed);
        for name in names {
            town.move_in(name);
        }
        town.run(secs(5));
        put_for(&mut town, "day", "ann", DAY);
        put_for(&mut town, "minute", "ann", secs(200));
        town.run(secs(1));
        for ahead in [
            48 * HOUR_MS,
            0,
            700 * HOUR_MS,
            -48 * HOUR_MS,
            1_000 * HOUR_MS,
            30_000,
        ] {
            town.set_clock_ahead("ann", ahead);
            // The node's clock has jumped, and the node has not handled any input yet. Even in this
            // state, a read must find the entry.
            assert_eq!(read(&town, "ann", "day").as_deref(), Some("v"), "{ahead}");
            town.run(secs(10));
            for name in names {
                let is = get(&mut town, "day", name);
                assert_eq!(is.as_deref(), Some("v"), "{seed} {name} {ahead}");
                let is = get(&mut town, "minute", name);
                assert_eq!(is.as_deref(), Some("v"), "{seed} {name} {ahead}");
            }
        }
        // The entry "minute" must still expire after its ttl, in spite of the clock jumps.
        town.run(secs(200));
        for name in names {
            assert_eq!(get(&mut town, "minute", name), None, "{seed} {name}");
            assert_eq!(get(&mut town, "day", name).as_deref(), Some("v"));
        }
    }
}

/// Simulates nodes that all run on one host, so that they share the same wrong clock. The median of
/// all clocks is then wrong too, and cannot reveal the error.
#[test]
fn clocks_that_jump_together_take_no_entry_away() {
    let mut town = Town::of(8, ["ann", "bo", "cy"]);
    town.run(secs(20));
    put_for(&mut town, "day", "ann", DAY);
    put_for(&mut town, "minute", "bo", secs(60));
    town.run(secs(1));
    for name in ["ann", "bo", "cy"] {
        town.set_clock_ahead(name, 48 * HOUR_MS);
    }
    town.run(secs(40));
    put_for(&mut town, "after", "cy", secs(30));
    town.run(secs(10));
    for (name, key) in [("ann", "minute"), ("bo", "day"), ("cy", "after")] {
        assert_eq!(get(&mut town, key, name).as_deref(), Some("v"), "{name}");
    }
    town.run(secs(30));
    for name in ["ann", "bo", "cy"] {
        assert_eq!(get(&mut town, "minute", name), None, "{name}");
        assert_eq!(get(&mut town, "after", name), None, "{name}");
        assert_eq!(get(&mut town, "day", name).as_deref(), Some("v"), "{name}");
    }
}

#[test]
fn a_restart_while_the_clock_is_ahead_takes_no_entry_away() {
    // The test kills "ann" either after 1 s or after 30 s. After 1 s, "ann" has not yet saved its
    // current time to disk. After 30 s, it has saved the time.
    for (seed, before, names) in [
        (9, secs(1), &["ann", "bo", "cy"][..]),
        (10, secs(30), &["ann", "bo", "cy"]),
        (11, secs(30), &["ann"]),
        (12, secs(30), &["ann", "bo"]),
    ] {
        let mut town = Town::new(seed);
        for name in names {
            town.move_in(name);
        }
        town.run(before);
        put_for(&mut town, "hours", "ann", DAY / 4);
        town.run(secs(1));
        // If the clock is more than a day ahead (480 hours here), the other nodes refuse
        // the new incarnation of "ann".
        for ahead in [20 * HOUR_MS, 0, 480 * HOUR_MS, 23 * HOUR_MS] {
            town.kill("ann").set_clock_ahead("ann", ahead).start("ann");
            for _ in 0..30 {
                let is = get(&mut town, "hours", "ann");
                assert_eq!(is.as_deref(), Some("v"), "{seed} {ahead}");
                town.run(secs(3));
            }
        }
        for name in names {
            let is = get(&mut town, "hours", name);
            assert_eq!(is.as_deref(), Some("v"), "{seed} {name}");
        }
    }
}

#[test]
fn a_newcomer_whose_clock_is_ahead_takes_in_what_has_not_run_out() {
    let mut town = Town::of(13, ["ann", "bo"]);
    town.run(secs(2));
    put_for(&mut town, "hours", "ann", DAY / 4);
    town.run(secs(1));
    // Set the clock of "cy" ahead by less than a day. With a larger offset, the other nodes would
    // refuse the incarnation of "cy".
    town.reserve("cy", "town", dui_core::Keyring::default());
    town.set_clock_ahead("cy", 20 * HOUR_MS).start("cy");
    let met = town.until(secs(5), |town| read(town, "cy", "hours").is_some());
    assert!(met.is_some());
    town.run(secs(100));
    assert_eq!(get(&mut town, "hours", "cy").as_deref(), Some("v"));
}

#[test]
fn what_ran_out_while_its_node_was_down_is_gone_when_it_is_back() {
    let mut town = Town::of(14, ["ann"]);
    town.run(secs(30));
    put_for(&mut town, "short", "ann", secs(20));
    put_for(&mut town, "long", "ann", secs(100));
    town.run(secs(1));
    town.kill("ann").run(secs(30)).start("ann");
    assert_eq!(get(&mut town, "short", "ann"), None);
    assert_eq!(get(&mut town, "long", "ann").as_deref(), Some("v"));
    town.run(secs(80));
    assert_eq!(get(&mut town, "long", "ann"), None);
}

// --- events from a clock that is ahead ---

#[test]
fn a_node_whose_clock_is_ahead_publishes_nothing() {
    for (seed, names) in [(15, &["ann", "bo", "cy"][..]), (16, &["bo", "cy"])] {
        let mut town = Town::new(seed);
        for name in names {
            town.move_in(name);
        }
        town.set_clock_ahead("cy", HOUR_MS).run(secs(2));
        let refused = town.with("cy", |peer, now| peer.publish(now, "deploy", b""));
        let Err(PublishError::ClockAhead { ahead, max }) = refused else {
            panic!("{seed}: {refused:?}");
        };
        assert!(ahead > secs(3_590) && max == secs(60), "{ahead:?} {max:?}");
        town.set_clock_ahead("cy", 0);
        town.with("cy", |peer, now| peer.publish(now, "deploy", b""))
            .unwrap();
        town.run(secs(1));
        for name in names {
            assert_eq!(user_events(&town, name), [("deploy".into(), false)]);
        }
    }
}

#[test]
fn an_event_from_the_future_names_its_node_and_is_told_once_the_clock_is_right() {
    let mut town = Town::new(17);
    town.move_in("cy");
    town.set_clock_ahead("cy", HOUR_MS).run(secs(2));
    town.with("cy", |peer, now| peer.publish(now, "alone", b""))
        .unwrap();
    town.move_in("ann").move_in("bo").run(secs(30));
    let cy = town.id("cy");
    for name in ["ann", "bo"] {
        assert_eq!(town.peer(name).events(), [], "{name}");
        assert_eq!(named_by(&town, name, cy), 1, "{name}: once a minute");
    }
    // The other nodes have rejected the event from "cy", so this event must not advance their
    // clocks. A new event from "ann" must have the correct time.
    let event = town
        .with("ann", |peer, now| peer.publish(now, "deploy", b""))
        .unwrap();
    let off = event
        .timestamp
        .ms()
        .abs_diff(town.with("bo", |_, now| now.wall_ms));
    assert!(off < 100, "{off}");
    town.set_clock_ahead("cy", 0).run(secs(20));
    let names = |town: &Town, on: &str| -> Vec<String> {
        let events = town.peer(on).events();
        events.into_iter().map(|event| event.name).collect()
    };
    for name in ["ann", "bo", "cy"] {
        assert_eq!(names(&town, name), ["deploy", "alone"], "{name}");
    }
}

#[test]
fn a_forged_event_from_the_future_is_not_taken_in() {
    let mut town = Town::of(18, ["ann", "bo"]);
    town.run(secs(20));
    let (id, from) = stranger(1);
    let wall_ms = town.with("ann", |_, now| now.wall_ms);
    for ahead_ms in [61_000, 3_600_000, 1 << 40] {
        let event = UserEvent {
            timestamp: Timestamp::from_ms(wall_ms + ahead_ms),
            origin: id,
            name: "deploy".into(),
            payload: vec![],
            replayed: false,
        };
        let mut packet = Packet::new(id);
        packet.rumors.push(rumor(id, ahead_ms, Body::Event(event)));
        say(&mut town, "ann", from, &packet);
    }
    assert_eq!(town.peer("ann").events(), []);
    assert!(named_by(&town, "ann", id) > 0);
}

// --- events from before a start ---

#[test]
fn what_was_published_before_a_node_started_is_told_as_replayed() {
    for seed in 20..30 {
        let mut town = Town::of(seed, ["ann", "bo", "cy"]);
        // One clock is ahead and another clock is behind, but both offsets stay within the allowed
        // limit.
        let skews = [(20_000, -20_000), (-25_000, 25_000), (0, 0)];
        let (ann, cy) = skews[seed as usize % 3];
        town.set_clock_ahead("ann", ann).set_clock_ahead("cy", cy);
        town.run(secs(5));
        town.with("ann", |peer, now| peer.publish(now, "before", b""))
            .unwrap();
        town.run(secs(2));
        town.with("cy", |peer, now| peer.publish(now, "own", b""))
            .unwrap();
        // "cy" reports an event, restarts, and then receives the same event again.
        town.run(secs(2)).kill("cy").run(secs(2));
        town.with("bo", |peer, now| peer.publish(now, "meanwhile", b""))
            .unwrap();
        town.run(secs(3));
        let before = user_events(&town, "cy");
        assert_eq!(before.len(), 2, "{seed}: {before:?}");
        town.start("cy").run(secs(10));
        town.with("ann", |peer, now| peer.publish(now, "after", b""))
            .unwrap();
        town.run(secs(1));
        let told = user_events(&town, "cy"); // since the last start
        let replayed = |name: &str| told.iter().find(|(told, _)| told == name).map(|it| it.1);
        for (name, is) in [
            ("before", true),
            ("own", true),
            ("meanwhile", true),
            ("after", false),
        ] {
            assert_eq!(replayed(name), Some(is), "{seed}: {name}");
        }
        assert_eq!(told.len(), 4, "{seed}: {told:?}");
        let listed = town.peer("cy").events();
        for event in listed {
            assert_eq!(Some(event.replayed), replayed(&event.name), "{seed}");
        }
        // "ann" and "bo" did not restart. So none of their events is marked as `replayed`.
        let others = [("ann", 4), ("bo", 4)];
        for (name, count) in others {
            let told = user_events(&town, name);
            assert_eq!(told.len(), count, "{seed} {name}: {told:?}");
            assert!(told.iter().all(|(_, replayed)| !replayed), "{seed} {name}");
        }
    }
}

#[test]
fn an_event_that_a_cut_kept_away_is_news() {
    let mut town = Town::of(31, ["ann", "bo", "cy", "dee"]);
    town.run(secs(5)).partition(&["cy", "dee"]).run(secs(20));
    town.with("ann", |peer, now| peer.publish(now, "there", b""))
        .unwrap();
    town.run(secs(20)).heal().run(secs(20));
    for name in ["cy", "dee"] {
        assert_eq!(user_events(&town, name), [("there".into(), false)]);
    }
}

#[test]
fn a_node_that_starts_again_at_once_does_not_take_a_rumor_for_news() {
    for seed in 40..60 {
        let mut town = Town::of(seed, ["ann", "bo", "cy"]);
        town.run(secs(3));
        town.with("ann", |peer, now| peer.publish(now, "deploy", b""))
            .unwrap();
        town.run(ms(100));
        assert_eq!(user_events(&town, "cy"), [("deploy".into(), false)]);
        town.kill("cy").start("cy").run(secs(5));
        let told = user_events(&town, "cy"); // since the last start
        assert_eq!(told, [("deploy".into(), true)], "{seed}");
    }
}
