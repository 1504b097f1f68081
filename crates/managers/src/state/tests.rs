//! Tests: how records change the agreed state.

#![allow(clippy::unwrap_used)]

use prost::Message;

use super::*;

/// A time in the autumn of 2026.
const NOW_MS: u64 = 1_795_000_000_000;
/// The revision that the clock gives at that time.
const BY_CLOCK: u64 = (NOW_MS - EPOCH_MS) * 64;
const ANN: NodeId = NodeId(1);
const BO: NodeId = NodeId(2);

fn created() -> State {
    let mut state = State::default();
    state.apply(&Command::Decide {
        decision: Decision::Created,
        base: 0,
    });
    state
}

fn seen(id: NodeId) -> ViewMember {
    ViewMember {
        id,
        name: format!("node-{}", id.0),
        address: "127.0.0.1:7781".into(),
        manager: true,
    }
}

fn join(state: &mut State, ids: &[NodeId]) -> u64 {
    let joined = ids.iter().copied().map(seen).collect();
    let gone = Vec::new();
    state.apply(&Command::View { joined, gone }).revision
}

fn continued(state: State, me: NodeId, origin: ClusterId, above: u64, wall_ms: u64) -> State {
    let revision = state.raised(above, wall_ms).expect("there is room");
    state.continued_at(me, origin, revision, revision)
}

#[test]
fn the_first_decision_stands() {
    for (first, second) in [
        (Decision::Created, Decision::Abandoned),
        (Decision::Abandoned, Decision::Created),
    ] {
        let mut state = State::default();
        for decision in [first, second] {
            state.apply(&Command::Decide { decision, base: 7 });
        }
        assert_eq!(state.decision(), Some(first));
        assert_eq!(state.revision() > 7, first == Decision::Created);
    }
}

#[test]
fn an_abandoned_cluster_has_no_leader_and_no_view() {
    let mut state = State::default();
    state.apply(&Command::Decide {
        decision: Decision::Abandoned,
        base: 0,
    });
    state.apply(&Command::Elected {
        leader: ANN,
        term: 2,
        above: 0,
    });
    join(&mut state, &[ANN]);
    assert_eq!((state.election(), state.view()), (None, 0));
}

#[test]
fn every_election_has_a_token_above_all_before() {
    let mut state = created();
    let mut last = 0;
    for (leader, term) in [(ANN, 1), (BO, 2), (BO, 5), (ANN, 6)] {
        let elected = Command::Elected {
            leader,
            term,
            above: 0,
        };
        let token = state.apply(&elected).revision;
        assert!(token > last, "{token} after {last}");
        assert_eq!(
            state.election().map(|election| election.revision),
            Some(token)
        );
        last = token;
    }
    // If a restarted process leads in its old term, it writes another `Elected` record and gets a
    // higher fencing token.
    let again = Command::Elected {
        leader: ANN,
        term: 6,
        above: 0,
    };
    assert!(state.apply(&again).revision > last);
    // The leader knows that an earlier cluster reached revision 100. So the new revision must be
    // higher than 100.
    let above = Command::Elected {
        leader: ANN,
        term: 6,
        above: 100,
    };
    assert_eq!(state.apply(&above).revision, 101);
}

#[test]
fn a_cluster_that_continues_another_has_its_whole_state_and_higher_tokens() {
    let mut state = created();
    join(&mut state, &[ANN, BO]);
    for manager in [ANN, BO] {
        let demoted = true;
        state.apply(&Command::Demote { manager, demoted });
    }
    let elected = Command::Elected {
        leader: BO,
        term: 4,
        above: 0,
    };
    let before = state.apply(&elected).revision;
    let known = before + 100;
    for above in [0, known] {
        // The revision increases enough, even if the clock is wrong.
        for (wall_ms, least) in [(0, 1 + (1 << 30) + (1 << 16)), (NOW_MS, BY_CLOCK)] {
            let new = continued(state.clone(), ANN, ClusterId(7), above, wall_ms);
            assert_eq!(new.revision(), least);
        }
        let new = continued(state.clone(), ANN, ClusterId(7), above, NOW_MS);
        assert_eq!((new.election(), new.origins()), (None, &[ClusterId(7)][..]));
        assert_eq!(new.members(), state.members());
        assert_eq!(new.demoted().iter().collect::<Vec<_>>(), [&BO]);
    }
    let twice = continued(state, ANN, ClusterId(7), 0, NOW_MS);
    let twice = continued(twice, BO, ClusterId(8), 0, NOW_MS);
    assert_eq!(twice.origins(), [ClusterId(7), ClusterId(8)]);
}

#[test]
fn one_copy_that_is_used_twice_issues_no_token_again() {
    let backup = created();
    // Also test copies of clusters that were restored recently. The revision of such a copy
    // may be ahead of the clock.
    let again = |state: &State, wall_ms| continued(state.clone(), ANN, ClusterId(7), 0, wall_ms);
    let restored = again(&backup, NOW_MS - 60_000);
    let restored_twice = again(&restored, NOW_MS - 30_000);
    let bumped = backup
        .clone()
        .continued_at(ANN, ClusterId(7), 9, 2 * BY_CLOCK);
    for copy in [backup, restored, restored_twice, bumped] {
        let mut before = copy.revision();
        for later_ms in [0, 20, 1_000, 60_000, 86_400_000, 31_536_000_000] {
            let revision = copy.raised_since(NOW_MS, 0, NOW_MS + later_ms).unwrap();
            assert!(
                revision > before,
                "{revision} after {before} + {later_ms} ms"
            );
            assert!((BY_CLOCK..10_u64.pow(14)).contains(&revision));
            // Assume that this cluster uses 1,000 revisions before the same copy is
            // restored again.
            before = revision + 1_000;
        }
    }
}

#[test]
fn a_cluster_that_continues_another_begins_at_a_revision_that_every_node_can_decode() {
    const MAX: u64 = LEADER_NUMBER_MAX;
    let at = |revision| State {
        revision,
        ..created()
    };
    for (own, known, begins) in [
        (9, 1 << 61, (1 << 61) + RAISE),
        // Near the upper limit, the increase is half of the remaining range. So the revision still
        // increases, but stays within the limit.
        (MAX - RAISE, 0, MAX - RAISE / 2),
        (MAX - RAISE / 2, 9, MAX - RAISE / 4),
        (9, MAX - RAISE, MAX - RAISE / 2),
    ] {
        assert_eq!(at(own).raised(known, 0), Some(begins), "{own}, {known}");
        let new = at(own).continued(ANN, ClusterId(7), begins);
        assert_eq!(new.revision(), begins);
    }
    for (own, known) in [
        (MAX, 0),
        (MAX + RAISE, 0),
        (u64::MAX, 9),
        (9, MAX),
        (MAX - 9, 0),
    ] {
        assert_eq!(at(own).raised(known, 0), None, "{own}, {known}");
    }
}

/// If an in-memory cluster recovers without an operator, the new cluster normally uses the current
/// time in ms as its first revision. A higher value would be wrong: a cluster that is created later
/// also starts at its current time, and must have higher revisions.
#[test]
fn a_cluster_in_memory_that_continues_by_itself_stays_at_the_clock() {
    let at = |revision| State {
        revision,
        ..created()
    };
    let begins = |own: u64, known| at(own).raised_by_itself(known, NOW_MS);
    assert_eq!(begins(9, 99), Some(NOW_MS));
    assert_eq!(begins(NOW_MS - 1, 0), Some(NOW_MS));
    // If the revision is already higher than the current time in ms, the revision increases by
    // `room`. `room` is larger than the number of revisions that a manager can have missed.
    let room = RAISE_MIN + NOW_MS - EPOCH_MS;
    assert_eq!(begins(NOW_MS + RAISE, 9), Some(NOW_MS + RAISE + room));
    assert_eq!(begins(9, NOW_MS), Some(NOW_MS + room));
    let again = at(NOW_MS + RAISE).raised_by_itself(0, NOW_MS + 10);
    assert!(
        again > begins(NOW_MS + RAISE, 0).map(|first| first + 1),
        "of the same copy"
    );
    assert_eq!(begins(LEADER_NUMBER_MAX - 9, 0), None);
}

#[test]
fn a_view_contains_the_changes_and_nothing_else() {
    let mut state = created();
    join(&mut state, &[ANN]);
    let before = state.revision();
    assert_eq!(join(&mut state, &[ANN]), before, "nothing changed");
    join(&mut state, &[ANN, BO]);
    assert_eq!(state.view(), 2);
    let views = state.views_after(1).unwrap_or_default();
    assert_eq!(views.len(), 1);
    assert_eq!(views[0].joined, [seen(BO)]);
    let gone = [ANN, NodeId(9)].map(|id| Gone { id, left: false });
    state.apply(&Command::View {
        joined: Vec::new(),
        gone: gone.to_vec(),
    });
    assert_eq!(state.members().keys().copied().collect::<Vec<_>>(), [BO]);
    assert_eq!(state.views_after(2).unwrap_or_default()[0].gone, gone[..1]);
}

#[test]
fn views_that_are_no_longer_kept_are_reported_as_missing() {
    let mut state = created();
    for id in 1..=(VIEWS_MAX as u128 + 10) {
        join(&mut state, &[NodeId(id)]);
    }
    assert_eq!(state.views().count(), VIEWS_MAX);
    assert_eq!(state.views_after(5), None);
    let since = state.view() - 3;
    let numbers = |views: Vec<View>| views.iter().map(|view| view.number).collect::<Vec<_>>();
    assert_eq!(
        state.views_after(since).map(numbers),
        Some(vec![since + 1, since + 2, since + 3])
    );
}

fn kv(change: Option<dui_kv::Change>) -> Command {
    Command::Kv(dui_kv::Command { now_ms: 1, change })
}

#[test]
fn consistent_entries_are_part_of_the_state_and_have_their_own_revisions() {
    let mut state = created();
    let before = state.revision();
    let put = kv(Some(dui_kv::Change::Put(dui_kv::PutRequest {
        key: b"a".into(),
        ..dui_kv::PutRequest::default()
    })));
    assert_eq!(Command::decode(&put.encode()), Ok(Some(put.clone())));
    let outcome = state.apply(&put);
    assert_eq!((outcome.revision, state.revision()), (before, before));
    let written = outcome.kv.and_then(Result::ok);
    assert_eq!(written.map(|response| response.revision), Some(2));
    assert_eq!(State::decode(&state.encode()), Ok(state.clone()));

    let new = continued(state, ANN, ClusterId(7), 0, NOW_MS);
    let entries = new.kv();
    assert!(entries.revision() as u64 == BY_CLOCK);
    assert_eq!(entries.compacted(), entries.revision());
    assert_eq!(State::decode(&new.encode()), Ok(new.clone()));
}

#[test]
fn a_large_state_is_encoded_and_read_in_pieces() {
    let mut state = created();
    join(&mut state, &[ANN, BO]);
    for number in 0_u32..3_000 {
        state.apply(&kv(Some(dui_kv::Change::Put(dui_kv::PutRequest {
            key: number.to_be_bytes().into(),
            value: vec![7; 300],
            ..dui_kv::PutRequest::default()
        }))));
    }
    assert!(state.pieces().count() > 3);
    // The pieces together form one valid Protobuf message. So a version of dui that decodes
    // the whole state at once can also read them.
    let whole = state.encode();
    let message = format::proto::State::decode(&whole[..]).unwrap();
    assert!(message.encode_to_vec() == whole, "other bytes");
    for length in [100, 70_000, whole.len()] {
        let mut loading = Loading::default();
        for piece in whole.chunks(length) {
            loading.read(piece).unwrap();
        }
        assert!(loading.finish().unwrap() == state, "pieces of {length}");
    }
    assert!(State::decode(&whole[..whole.len() - 1]).is_err());
}

#[test]
fn a_field_without_an_end_takes_limited_memory() {
    let mut loading = Loading::default();
    // These bytes are the Protobuf key of the field for consistent entries, and a field
    // length of 1 TiB.
    loading.read(b"\xaa\x01\x80\x80\x80\x80\x80\x20").unwrap();
    let piece = vec![0; 1 << 20];
    assert!((0..100).any(|_| loading.read(&piece).is_err()));
}

#[test]
fn a_change_of_entries_from_a_later_version_is_refused() {
    let unknown = kv(None).encode();
    assert!(Command::decode(&unknown).is_err());
}
