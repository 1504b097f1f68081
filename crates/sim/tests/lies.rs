//! Lies: tests that an attacker cannot damage the cluster with a single forged packet, even if the
//! packet has the id of a member.

#![allow(clippy::unwrap_used)]

use dui_core::wire::{Body, Packet, Rumor, RumorId, Subject};
use dui_core::{Event, LeaderNews, MessageCounter, NodeId, Refusal, RunId};
use dui_sim::{Town, ms, secs};

/// Genuine leader news.
fn news(revision: u64) -> LeaderNews {
    LeaderNews {
        cluster_id: 1,
        revision,
        leader: NodeId(7),
        term: 3,
        elected_at: 9,
        view: 5,
        voters: vec![NodeId(7), NodeId(8), NodeId(9)],
        ephemeral: false,
    }
}

fn clear(packet: &Packet) -> Vec<u8> {
    let mut bytes = vec![1, 0, 0, 0, 0];
    bytes.extend(packet.encode(&"town".parse().unwrap()));
    bytes
}

/// Sends a forged rumor to the node `to`. The packet has the id and the address of `by`.
fn whisper(town: &mut Town, to: &str, by: &str, counter: u64, body: Body) {
    let origin = town.id(by);
    let mut packet = Packet::new(origin);
    packet.rumors.push(Rumor {
        id: RumorId {
            origin,
            run: RunId(0x11a4),
            counter: MessageCounter(counter),
        },
        body,
    });
    let from = town.address(by);
    town.inject(to, from, &clear(&packet));
}

fn lie(town: &mut Town, to: &str, lie: &LeaderNews) {
    let counter = 1 + lie.revision % 65_536;
    whisper(town, to, "n4", counter, Body::Leader(lie.clone()));
}

fn names(town: &Town) -> Vec<String> {
    let hosts = town.world.hosts().iter();
    hosts.map(|host| host.name.clone()).collect()
}

fn all_hold(town: &Town, news: &LeaderNews) -> bool {
    let mut peers = town.world.hosts().iter().filter_map(|host| host.peer());
    peers.all(|peer| peer.leader_news() == Some(news))
}

fn was_ever_told(town: &Town, news: &LeaderNews) -> Option<String> {
    let tells = |name: &String| {
        let mut events = town.events(name).iter();
        events.any(|(_, event)| *event == Event::LeaderNews(news.clone()))
    };
    names(town).into_iter().find(tells)
}

/// Forged announcements of a leader. If a node accepted such an announcement, the node would later
/// reject the genuine announcement.
fn lies() -> Vec<LeaderNews> {
    let next = news(21);
    let stranger = LeaderNews {
        cluster_id: 99,
        leader: NodeId(666),
        voters: vec![NodeId(666)],
        ..next.clone()
    };
    vec![
        news(1 << 62),
        news(21 + (1 << 40)),
        LeaderNews {
            term: 1 << 61,
            ..next.clone()
        },
        LeaderNews {
            view: 1 << 61,
            ..next.clone()
        },
        LeaderNews {
            elected_at: 1 << 61,
            ..next
        },
        LeaderNews {
            revision: 1 << 41,
            ..stranger.clone()
        },
        LeaderNews {
            revision: 1 << 62,
            ..stranger.clone()
        },
        stranger,
    ]
}

#[test]
fn what_no_manager_confirms_nobody_believes_and_the_next_truth_reaches_all() {
    for (seed, lie_) in lies().iter().enumerate() {
        let mut town = Town::of_size(seed as u64, 12);
        town.tell_leader("n3", news(20)).run(secs(2));
        for name in names(&town) {
            lie(&mut town, &name, lie_);
        }
        town.run(secs(3));
        assert_eq!(was_ever_told(&town, lie_), None, "{lie_:?}");
        assert!(all_hold(&town, &news(20)), "{lie_:?}");
        town.tell_leader("n5", news(22)).run(ms(100));
        assert!(all_hold(&town, &news(22)), "{lie_:?}");
    }
}

#[test]
fn a_voter_takes_no_rumors_word_that_it_votes_no_more() {
    let mut town = Town::of_size(5, 6);
    let me = town.id("n2");
    let with_me = LeaderNews {
        voters: vec![NodeId(1), me, NodeId(u128::MAX)],
        ..news(20)
    };
    let without = LeaderNews {
        voters: vec![NodeId(1)],
        ..news(21)
    };
    town.tell_leader("n3", with_me.clone()).run(secs(1));
    town.partition(&["n2"]);
    lie(&mut town, "n2", &without);
    assert_eq!(town.leader_news("n2"), Some(&with_me));
    // Now a manager confirms the same leader news, so the nodes must accept the news as genuine.
    town.heal().tell_leader("n3", without.clone()).run(secs(6));
    assert_eq!(town.leader_news("n2"), Some(&without));
}

#[test]
fn a_cluster_that_was_recovered_and_one_that_began_anew_are_heard_of_within_a_second() {
    let recovered = LeaderNews {
        cluster_id: 2,
        ..news(20 + (1 << 40))
    };
    let anew = LeaderNews {
        cluster_id: 3,
        ..news(1_900_000_000_000)
    };
    for (seed, next) in [recovered, anew].into_iter().enumerate() {
        let mut town = Town::of_size(seed as u64, 30);
        town.tell_leader("n3", news(20)).run(secs(2));
        town.tell_leader("n5", next.clone());
        let took = town.until(secs(1), |town| all_hold(town, &next));
        assert!(took.is_some(), "{next:?}");
    }
}

#[test]
fn a_newcomer_that_hears_a_lie_first_holds_the_truth_soon() {
    for seed in 0..5 {
        let mut town = Town::of_size(seed, 8);
        town.tell_leader("n3", news(20)).run(secs(6));
        let lie_ = LeaderNews {
            cluster_id: 99,
            ..news(1 << 50)
        };
        town.move_in("late");
        lie(&mut town, "late", &lie_);
        let took = town.until(secs(4), |town| all_hold(town, &news(20)));
        assert!(
            took.is_some(),
            "{:?}, seed {seed}",
            town.leader_news("late")
        );
    }
}

#[test]
fn before_there_is_any_truth_a_lie_is_only_held_until_there_is_one() {
    let mut town = Town::of_size(4, 8);
    let lie_ = LeaderNews {
        cluster_id: 99,
        ..news(1 << 50)
    };
    for name in names(&town) {
        lie(&mut town, &name, &lie_);
    }
    town.run(secs(2));
    assert!(!town.peer("n3").leader_is_confirmed());
    town.tell_leader("n3", news(1 << 10));
    let took = town.until(secs(4), |town| all_hold(town, &news(1 << 10)));
    assert!(took.is_some());
    assert!(town.peer("n0").leader_is_confirmed());
}

#[test]
fn a_side_that_reaches_no_manager_keeps_what_it_has_until_it_does() {
    let mut town = Town::of_size(8, 9);
    town.tell_leader("n0", news(20)).run(secs(1));
    let recovered = LeaderNews {
        cluster_id: 2,
        ..news(1 << 41)
    };
    town.partition(&["n6", "n7", "n8"]).run(secs(20));
    town.tell_leader("n0", recovered.clone()).run(secs(1));
    lie(&mut town, "n7", &recovered);
    town.run(secs(2));
    assert_eq!(town.leader_news("n7"), Some(&news(20)), "hearsay");
    town.heal();
    let took = town.until(secs(8), |town| all_hold(town, &recovered));
    assert!(took.is_some());
}

#[test]
fn a_flood_of_lies_takes_no_room_and_keeps_no_truth_away() {
    let mut town = Town::of_size(9, 9);
    town.tell_leader("n0", news(20)).run(secs(1));
    let recovered = LeaderNews {
        cluster_id: 2,
        ..news(1 << 41)
    };
    for round in 0..100 {
        for name in ["n1", "n2", "n3", "n5"] {
            for more in 0..10 {
                lie(&mut town, name, &news((1 << 61) + 10 * round + more));
            }
        }
        if round == 50 {
            town.tell_leader("n0", recovered.clone());
        }
        town.run(ms(20));
        let peer = town.peer("n1");
        assert!(peer.leader_claims().count() <= 8 && peer.leader_denied().count() <= 16);
    }
    let took = town.until(secs(8), |town| all_hold(town, &recovered));
    assert!(took.is_some());
}

#[test]
fn a_rumor_in_anothers_name_with_a_counter_out_of_reach_silences_nobody() {
    let mut town = Town::of_size(10, 6);
    let (origin, run) = (town.id("n1"), town.peer("n1").record().info.run);
    // Forge three rumors that seem to come from "n1", each with a different message counter. The
    // first two counters are impossibly high, so nodes drop these two rumors. The third counter is
    // plausible, so "n1" must raise its own counter above this value.
    for counter in [u64::MAX, 1 << 62, 1 << 20] {
        let mut packet = Packet::new(town.id("n4"));
        let counter = MessageCounter(counter);
        let body = Body::Suspect(vec![Subject {
            id: NodeId(5),
            incarnation: dui_core::Incarnation(1),
        }]);
        let id = RumorId {
            origin,
            run,
            counter,
        };
        packet.rumors.push(Rumor { id, body });
        let from = town.address("n4");
        for name in names(&town) {
            town.inject(&name, from, &clear(&packet));
        }
    }
    town.run(ms(100));
    town.with("n1", |peer, now| peer.publish(now, "still", b"here"))
        .unwrap();
    // Wait only briefly, to check that the event arrives as a rumor. A reconciliation would need
    // several seconds to deliver the event.
    town.run(ms(100));
    for name in names(&town) {
        let events = town.peer(&name).events();
        assert!(events.iter().any(|event| event.name == "still"), "{name}");
    }
}

// --- when a forgotten node exits ---

fn has_ended(town: &Town, name: &str) -> bool {
    let mut events = town.events(name).iter();
    events.any(|(_, event)| matches!(event, Event::Fatal(_)))
}

fn goes_on(town: &Town, name: &str) -> bool {
    let mut events = town.events(name).iter();
    events.any(|(_, event)| matches!(event, Event::Refused(Refusal::NotForgotten { .. })))
}

#[test]
fn a_packet_that_says_that_a_node_is_forgotten_ends_nobody() {
    for seed in 0..10 {
        let mut town = Town::of_size(seed, 6);
        let victim = town.id("n1");
        let mut packet = Packet::new(town.id("n4"));
        packet.meeting.forgotten = Some(victim);
        let from = town.address("n4");
        for _ in 0..5 {
            town.inject("n1", from, &clear(&packet));
            town.run(ms(300));
        }
        // Now send the forged "you are forgotten" message as a rumor. The partition ensures
        // that the rumor reaches only the victim "n1".
        town.partition(&["n1"]);
        let incarnation = town.peer("n1").this().member.incarnation;
        let subject = Subject {
            id: victim,
            incarnation,
        };
        town.run(secs(15));
        whisper(&mut town, "n1", "n4", 7, Body::Forget(subject));
        town.run(secs(4)).heal().run(secs(20));
        assert!(!has_ended(&town, "n1"), "seed {seed}");
        assert!(goes_on(&town, "n1"), "seed {seed}");
        assert_eq!(town.alive("n2").len(), 6, "seed {seed}");
    }
}

#[test]
fn a_node_that_was_really_forgotten_ends_wherever_its_rumor_is() {
    for (seed, size) in [(1, 2), (2, 3), (3, 6), (4, 20), (5, 20)] {
        let mut town = Town::of_size(seed, size);
        town.lose_percent(if seed == 5 { 20 } else { 0 });
        let victim = town.id("n1");
        town.with("n0", |peer, now| peer.forget(now, victim, true))
            .unwrap();
        let ended = town.until(secs(8), |town| has_ended(town, "n1"));
        assert!(ended.is_some(), "seed {seed}");
    }
}

#[test]
fn a_node_that_was_forgotten_while_it_was_away_ends_when_it_is_back() {
    for size in [2, 5] {
        let mut town = Town::of_size(11, size);
        let victim = town.id("n1");
        town.kill("n1").run(secs(8));
        town.with("n0", |peer, now| peer.forget(now, victim, true))
            .unwrap();
        town.run(secs(2)).start("n1");
        let ended = town.until(secs(5), |town| has_ended(town, "n1"));
        assert!(ended.is_some(), "of {size}");
    }
}

#[test]
fn one_member_alone_that_says_it_is_not_believed_by_who_reaches_others() {
    let mut town = Town::of_size(12, 6);
    let victim = town.id("n1");
    for other in ["n2", "n3", "n4", "n5"] {
        town.cut("n0", other);
    }
    town.with("n0", |peer, now| peer.forget(now, victim, true))
        .unwrap();
    town.run(secs(7));
    assert!(!has_ended(&town, "n1") && goes_on(&town, "n1"));
    town.heal();
    let ended = town.until(secs(30), |town| has_ended(town, "n1"));
    assert!(ended.is_some(), "the others know as well now");
}
