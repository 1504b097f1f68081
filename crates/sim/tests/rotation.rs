//! Rotation: tests that a running cluster can change its cluster key.

use dui_core::rotation::{KeyUse, MemberKeys, key_uses};
use dui_core::{Event, KeyError, KeyFingerprint, Keyring, MemberState, NodeId, Refusal};
use dui_sim::{Dice, Town, key, keys, ms, secs};

const NAMES: [&str; 5] = ["ann", "bo", "cy", "dee", "eve"];
const LAST_STEP: usize = 3;

/// Returns the keyring of a node after `steps` steps of the rotation from key 1 to key 2.
fn after(steps: usize) -> Keyring {
    let bytes: [&[u8]; LAST_STEP + 1] = [&[1], &[1, 2], &[2, 1], &[2]];
    keys(bytes[steps])
}

fn town(seed: u64) -> Town {
    let mut town = Town::new(seed);
    for name in NAMES {
        town.move_in_with(name, "town", after(0));
    }
    town.run(secs(5));
    assert_eq!(town.alive("ann"), NAMES);
    town
}

/// Whether the rules of key rotation allow `node` to take its next step. For each node, `steps`
/// contains the number of steps that the node has completed.
fn is_safe(steps: &[usize], node: usize) -> bool {
    let members = steps.iter().zip(1_u128..).map(|(steps, id)| MemberKeys {
        id: NodeId(id),
        keys: Some(after(*steps).fingerprints()),
    });
    let uses = key_uses(&members.collect::<Vec<_>>());
    let of = |key: KeyFingerprint| uses.iter().find(|it| it.key == key);
    match steps[node] {
        0 => true,
        1 => of(key(2).fingerprint()).is_some_and(KeyUse::may_be_first),
        2 => of(key(1).fingerprint()).is_some_and(KeyUse::may_be_removed),
        _ => false,
    }
}

/// Returns all `MemberSuspect` and `MemberFailed` events, each with the name of the node
/// that reported it.
fn doubts(town: &Town) -> Vec<(&str, &Event)> {
    let doubts_of = |name: &'static str| {
        let events = town
            .events(name)
            .iter()
            .map(move |(_, event)| (name, event));
        events
            .filter(|(_, event)| matches!(event, Event::MemberSuspect(_) | Event::MemberFailed(_)))
    };
    NAMES.into_iter().flat_map(doubts_of).collect()
}

#[test]
fn nodes_change_their_key_in_any_safe_order_and_doubt_no_member() {
    for seed in 1..=8 {
        let mut town = town(seed);
        let mut dice = Dice::new(seed);
        let mut steps = [0; NAMES.len()];
        while steps != [LAST_STEP; NAMES.len()] {
            let safe = (0..NAMES.len()).filter(|node| is_safe(&steps, *node));
            let safe: Vec<usize> = safe.collect();
            let node = *dice.pick(&safe).expect("there is always a safe step");
            steps[node] += 1;
            town.give_keys(NAMES[node], after(steps[node]));
            town.run(ms(dice.below(900)));
        }
        town.run(secs(10));
        assert_eq!(doubts(&town), [], "seed {seed}");
        // After the rotation, the neighbours of "cy" must have idle streams to "cy" again.
        // These streams close when "cy" is killed, so the crash is detected quickly.
        town.kill("cy");
        let failed = |town: &Town| town.belief("ann", "cy") == Some(MemberState::Failed);
        let took = town.until(secs(2), failed);
        assert!(
            took.is_some_and(|took| took < ms(200)),
            "{took:?}, seed {seed}"
        );
    }
}

#[test]
fn a_node_that_was_cut_off_meanwhile_is_told_the_remedy_and_comes_back_with_it() {
    let mut town = town(9);
    town.partition(&["eve"]).run(secs(30));
    let others = &NAMES[..4];
    for steps in 1..=LAST_STEP {
        for name in others {
            town.give_keys(name, after(steps)).run(ms(300));
        }
    }
    town.heal().run(secs(30));
    assert_eq!(town.alive("ann"), others);
    let new = key(2).fingerprint();
    let told = town.events("eve").iter().any(|(_, event)| match event {
        Event::Refused(refusal @ Refusal::OtherKey { theirs, .. }) => {
            *theirs == new && refusal.to_string().contains("dui doctor")
        }
        _ => false,
    });
    assert!(told, "{:?}", town.events("eve"));
    town.give_keys("eve", after(LAST_STEP));
    let back = town.until(secs(10), |town| {
        NAMES.iter().all(|name| town.alive(name) == NAMES)
    });
    assert!(back.is_some());
}

#[test]
fn a_running_node_cannot_begin_or_stop_to_encrypt() {
    let mut town = Town::new(10);
    town.move_in_with("ann", "town", key(1)).move_in("bo");
    for (name, other) in [("ann", Keyring::default()), ("bo", key(1))] {
        let before = town.peer(name).this().key;
        let refused = town.with(name, |peer, now| peer.replace_keys(now, other));
        assert_eq!(refused, Err(KeyError::Restart));
        assert_eq!(town.peer(name).this().key, before);
    }
}
