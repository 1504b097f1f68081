//! Votes: tests that show why a candidate must identify each voter by its id, and not by its
//! address.
//!
//! Managers can restart with swapped addresses. A candidate then still sends its requests to the
//! old addresses. Suppose that the candidate identified each voter by its old address. Then the
//! candidate could count one vote twice, even its own vote. So one term could have two leaders. The
//! tests try every order of requests.

use std::collections::{BTreeSet, HashSet, VecDeque};

const MANAGERS: usize = 3;

/// One term: the vote of each manager, and the votes that each candidate has
/// counted.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Term {
    voted: [Option<usize>; MANAGERS],
    counted: [BTreeSet<usize>; MANAGERS],
}

/// Tries every order of events in one term. Manager `m` has the address `lives[m]`, but the other
/// managers still use `m` as its address. Returns whether any order elects two leaders.
fn two_lead(lives: [usize; MANAGERS], by_responder: bool) -> bool {
    let begin = Term {
        voted: [None; MANAGERS],
        counted: Default::default(),
    };
    let mut seen = HashSet::from([begin.clone()]);
    let mut queue = VecDeque::from([begin]);
    while let Some(term) = queue.pop_front() {
        let majority = |counted: &&BTreeSet<usize>| counted.len() > MANAGERS / 2;
        if term.counted.iter().filter(majority).count() > 1 {
            return true;
        }
        for candidate in 0..MANAGERS {
            let mut next = term.clone();
            // The manager becomes a candidate, and votes for itself.
            if next.voted[candidate].is_none() {
                next.voted[candidate] = Some(candidate);
                next.counted[candidate].insert(candidate);
                if seen.insert(next.clone()) {
                    queue.push_back(next);
                }
                continue;
            }
            if next.voted[candidate] != Some(candidate) {
                continue;
            }
            for asked in (0..MANAGERS).filter(|asked| *asked != candidate) {
                let mut next = term.clone();
                // The request goes to the address `asked`. The manager that now has this
                // address answers.
                let Some(responder) = lives.iter().position(|address| *address == asked) else {
                    continue;
                };
                if by_responder && responder != asked {
                    continue;
                }
                let vote = next.voted[responder].get_or_insert(candidate);
                if *vote == candidate {
                    next.counted[candidate].insert(asked);
                }
                if seen.insert(next.clone()) {
                    queue.push_back(next);
                }
            }
        }
    }
    false
}

const ALL: [[usize; MANAGERS]; 6] = [
    [0, 1, 2],
    [0, 2, 1],
    [1, 0, 2],
    [1, 2, 0],
    [2, 0, 1],
    [2, 1, 0],
];

#[test]
fn votes_counted_by_address_make_two_leaders_in_one_term() {
    let wrong: Vec<_> = ALL
        .iter()
        .filter(|lives| two_lead(**lives, false))
        .collect();
    println!("addresses swapped, votes counted by address: two leaders for {wrong:?}");
    assert!(wrong.contains(&&[1, 0, 2]), "{wrong:?}");
    assert!(!wrong.contains(&&[0, 1, 2]), "nothing was swapped");
}

#[test]
fn votes_counted_by_the_voters_id_make_one_leader() {
    assert!(!ALL.iter().any(|lives| two_lead(*lives, true)));
}
