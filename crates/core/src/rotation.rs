//! Rotation: decides which steps are safe when the cluster key is replaced.
//!
//! ```text
//! each node   old ── add ─▶ old, new ── swap ─▶ new, old ── remove ─▶ new
//! ```
//!
//! Each node has a list of keys. It encrypts with the first key, and can decrypt with any key in
//! the list. So two members can read each other's packets if each member has the other member's
//! first key. With the following two rules, all members can always read each other's packets. The
//! nodes can be updated in any order.
//!
//! - Move a key to the first place only if every member has it.
//! - Remove a key only if it is not the first key of any member.
//!
//! It is always safe to add a new key at the end of the list.

use crate::id::NodeId;
use crate::keyring::KeyFingerprint;

/// The keys of a member, by their fingerprints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberKeys {
    /// The id of the member.
    pub id: NodeId,
    /// The fingerprints of the member's keys, in the order of its keyring. It is `None`
    /// if the member's keys are not known.
    pub keys: Option<Vec<KeyFingerprint>>,
}

/// Two lists for one key: the members that encrypt with the key, and the members that lack the key.
/// If a member's keys are unknown, any rotation step might disconnect that member. So such a member
/// is in both lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyUse {
    /// The fingerprint of the key.
    pub key: KeyFingerprint,
    /// Members that encrypt with this key.
    pub first_on: Vec<NodeId>,
    /// Members that do not have this key.
    pub missing_on: Vec<NodeId>,
}

impl KeyUse {
    /// Whether it is safe to encrypt with this key: every member has the key.
    pub fn may_be_first(&self) -> bool {
        self.missing_on.is_empty()
    }

    /// Whether it is safe to remove this key: no member encrypts with the key.
    pub fn may_be_removed(&self) -> bool {
        self.first_on.is_empty()
    }
}

/// Returns one `KeyUse` for each key that any of these members has. The keys are in the
/// order in which they first occur in `members`.
pub fn key_uses(members: &[MemberKeys]) -> Vec<KeyUse> {
    let mut uses: Vec<KeyUse> = Vec::new();
    for key in members.iter().filter_map(|it| it.keys.as_ref()).flatten() {
        if uses.iter().any(|known| known.key == *key) {
            continue;
        }
        let those = |fits: fn(&[KeyFingerprint], &KeyFingerprint) -> bool| {
            let fitting = members.iter().filter(|member| {
                let keys = member.keys.as_deref();
                keys.is_none_or(|keys| fits(keys, key))
            });
            fitting.map(|member| member.id).collect()
        };
        uses.push(KeyUse {
            key: *key,
            first_on: those(|keys, key| keys.first() == Some(key)),
            missing_on: those(|keys, key| !keys.contains(key)),
        });
    }
    uses
}

/// Whether two nodes with these keys can read each other's packets.
pub fn have_contact(one: &[KeyFingerprint], other: &[KeyFingerprint]) -> bool {
    let reads = |ours: &[KeyFingerprint], theirs: &[KeyFingerprint]| match theirs.first() {
        Some(key) => ours.contains(key),
        None => ours.is_empty(),
    };
    reads(one, other) && reads(other, one)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const OLD: KeyFingerprint = KeyFingerprint([1; 4]);
    const NEW: KeyFingerprint = KeyFingerprint([2; 4]);
    const NODES: usize = 3;

    /// The keys of a node after this number of steps.
    fn after(steps: usize) -> Vec<KeyFingerprint> {
        match steps {
            0 => vec![OLD],
            1 => vec![OLD, NEW],
            2 => vec![NEW, OLD],
            _ => vec![NEW],
        }
    }

    fn members(steps: [usize; NODES]) -> Vec<MemberKeys> {
        let keys = steps.into_iter().map(after).zip(1_u128..);
        let member = |(keys, id)| MemberKeys {
            id: NodeId(id),
            keys: Some(keys),
        };
        keys.map(member).collect()
    }

    fn all_have_contact(steps: [usize; NODES]) -> bool {
        let keys = steps.map(after);
        keys.iter()
            .all(|one| keys.iter().all(|other| have_contact(one, other)))
    }

    fn is_safe(steps: [usize; NODES], node: usize) -> bool {
        let uses = key_uses(&members(steps));
        let of = |key: KeyFingerprint| uses.iter().find(|it| it.key == key);
        match steps[node] {
            0 => true,
            1 => of(NEW).is_some_and(KeyUse::may_be_first),
            _ => of(OLD).is_some_and(KeyUse::may_be_removed),
        }
    }

    /// Tries the steps of all nodes in every order.
    #[test]
    fn safe_steps_never_cost_contact_and_unsafe_ones_always_do() {
        let mut reached = BTreeSet::from([[0; NODES]]);
        let mut open = vec![[0; NODES]];
        while let Some(steps) = open.pop() {
            assert!(all_have_contact(steps), "{steps:?}");
            let mut goes_on = false;
            for node in (0..NODES).filter(|node| steps[*node] < 3) {
                let mut next = steps;
                next[node] += 1;
                if is_safe(steps, node) {
                    goes_on = true;
                    if reached.insert(next) {
                        open.push(next);
                    }
                } else {
                    assert!(!all_have_contact(next), "{steps:?} to {next:?}");
                }
            }
            assert!(goes_on || steps == [3; NODES], "{steps:?} is a dead end");
        }
        assert!(reached.contains(&[3; NODES]));
    }

    #[test]
    fn each_key_says_who_encrypts_with_it_and_who_lacks_it() {
        let uses = key_uses(&members([2, 1, 0]));
        let [new, old] = &uses[..] else {
            panic!("there are two keys: {uses:?}");
        };
        assert_eq!((new.key, old.key), (NEW, OLD));
        assert_eq!(new.first_on, [NodeId(1)]);
        assert_eq!(new.missing_on, [NodeId(3)]);
        assert_eq!(old.first_on, [NodeId(2), NodeId(3)]);
        assert_eq!(old.missing_on, []);
    }

    #[test]
    fn no_step_is_safe_while_the_keys_of_a_member_are_not_known() {
        let mut members = members([1, 1, 1]);
        members[1].keys = None;
        for of_key in key_uses(&members) {
            assert!(!of_key.may_be_first() && !of_key.may_be_removed());
        }
        assert_eq!(key_uses(&[]), []);
    }

    #[test]
    fn a_node_without_a_key_reads_only_others_without_one() {
        assert!(have_contact(&[], &[]));
        assert!(!have_contact(&[], &[OLD]) && !have_contact(&[OLD], &[]));
    }
}
