//! Last copy: tests the recovery of a cluster by a single manager. Before the manager stops its
//! Raft group, it must check again that the majority is lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{MemberState, NodeId, Now};

use super::super::{Done, Facts, GroupFacts, Input, Lock, Manager, Output, Setup, Written};
use crate::bootstrap::Decision;
use crate::election_timeout::Elections;
use crate::ids::ClusterId;
use crate::join::tests::{member, raft_status};
use crate::state::{Command, State};
use crate::status::{FullCopy, LogEnd, StoreMetrics};
use crate::voters::Rules;

const ME: NodeId = NodeId(1);
const OTHER: NodeId = NodeId(2);
const CLUSTER: ClusterId = ClusterId(7);

/// The facts of a group of two voters. The other voter has the state `other`.
fn facts(state: &State, other: MemberState) -> Facts {
    let mut raft = raft_status(&BTreeSet::from([ME, OTHER]));
    raft.ephemeral = raft.voters.clone();
    let mut facts = Facts::default();
    facts.observed.members = vec![member(OTHER, other)];
    facts.group = Some(GroupFacts {
        cluster: CLUSTER,
        log: LogEnd::default(),
        elections: Elections {
            timeout: Duration::ZERO,
            reported: Duration::ZERO,
            outpaced: false,
            needed: Duration::ZERO,
        },
        store: StoreMetrics::default(),
        raft,
        state: Arc::new(state.clone()),
        news: None,
    });
    facts
}

#[test]
fn a_manager_keeps_its_group_if_the_majority_is_back_after_the_data_was_read() {
    let now = Now {
        mono: Duration::ZERO,
        wall_ms: 1_797_000_000_000,
    };
    let mut state = State::default();
    let (decision, base) = (Decision::Created, 0);
    state.apply(&Command::Decide { decision, base });
    for other in [MemberState::Left, MemberState::Alive] {
        let setup = Setup {
            me: ME,
            cluster: "town".parse().unwrap(),
            manager: true,
            expect: None,
            loopback: true,
            ephemeral: true,
            rules: Rules::default(),
            seed: [0; 32],
        };
        let mut manager = Manager::new(setup, Written::default());
        let locked = Done::Lock(Lock::Successor(CLUSTER), Ok(true));
        manager.handle(now, facts(&state, MemberState::Left), Input::Done(locked));
        assert!(matches!(manager.poll_output(), Some(Output::ReadAll)));

        let (facts, state) = (facts(&state, other), state.clone());
        let read = Done::Read(Ok(Box::new(FullCopy { state, unknown: 0 })));
        manager.handle(now, facts, Input::Done(read));
        let gives_up = matches!(manager.poll_output(), Some(Output::ReleaseLock));
        assert_eq!(gives_up, other == MemberState::Alive);
    }
}
