//! Managers' keys: which steps of an adoption or a rotation are safe.
//!
//! A member that does not answer might have any keys, so no step is safe that could cut it off.
//! The same answers tell the doctor which members refuse a manager.

use std::collections::BTreeMap;

use dui_client::{Finding, ManagersKeyList, ManagersKeyUse, MemberManagersKeys, MemberState, Role};
use dui_node::{Handle, core};

use crate::app::App;
use crate::control::convert;
use crate::exchange::ask::ask;
use crate::exchange::refusal::Refusal;
use crate::queries::live;

/// How many members one finding names.
const NAMES_MAX: usize = 5;

/// Asks the live members for their managers' keys. Returns `None` if this node has none.
pub(super) async fn survey(
    node: &Handle,
    members: &[core::Member],
) -> Result<Option<ManagersKeyList>, Refusal> {
    if node.managers_keys().is_empty() {
        return Ok(None);
    }
    let live = members
        .iter()
        .filter(|it| is_live(convert::state(it.state)));
    let told = ask(node.member_managers_keys(live.map(|it| it.id).collect())).await?;
    let told: BTreeMap<_, _> = told.iter().map(|it| (it.id, it)).collect();
    let members = members.iter().map(|member| {
        let told = told.get(&member.id);
        let keys = told.iter().flat_map(|told| &told.keys);
        MemberManagersKeys {
            id: member.id.to_string(),
            name: member.name.to_string(),
            role: convert::role(member.role == core::Role::Manager),
            state: convert::state(member.state),
            known: told.is_some(),
            signs: told.and_then(|told| told.signs).map(|key| key.to_string()),
            keys: keys.map(ToString::to_string).collect(),
            demands: told.is_some_and(|told| told.demands),
        }
    });
    Ok(Some(judge(members.collect())))
}

/// Finds the live members that demand a proof which a live manager cannot give. Such a member still
/// answers probes and queries, so nothing else shows the manager that it is refused.
pub(super) async fn findings(app: &App) -> Vec<Finding> {
    let members = live(app).await.unwrap_or_default();
    let ids = members.iter().map(|it| it.id).collect();
    let told = app.handle().member_managers_keys(ids).await;
    let told = told.unwrap_or_default();
    let told: BTreeMap<_, _> = told.iter().map(|it| (it.id, it)).collect();
    let answered = || {
        let members = members.iter();
        members.filter_map(|it| Some((it, *told.get(&it.id)?)))
    };
    let managers = answered().filter(|(it, _)| it.role == core::Role::Manager);
    let findings = managers.filter_map(|(manager, own)| {
        let refusing = answered()
            .filter(|(_, it)| it.demands && own.signs.is_none_or(|key| !it.keys.contains(&key)));
        let names: Vec<String> = refusing.map(|(it, _)| it.name.to_string()).collect();
        let mut subject = names.chunks(NAMES_MAX).next()?.join(", ");
        if names.len() > NAMES_MAX {
            subject += &format!(" and {} more", names.len() - NAMES_MAX);
        }
        let name = &manager.name;
        let lack = match own.signs {
            Some(key) => format!("signs with the key {key}, which is missing there"),
            None => "has no private half of that key".into(),
        };
        Some(Finding {
            code: "manager_refused".into(),
            subject,
            detail: format!(
                "the proof of the managers' key is demanded there, but the manager {name} {lack}"
            ),
            remedy: format!(
                "start {name} with the cluster's --managers-key-file. If the key has changed, give \
                 every node the current file; \"dui keys\" compares them"
            ),
        })
    });
    findings.collect()
}

fn judge(members: Vec<MemberManagersKeys>) -> ManagersKeyList {
    let live = || members.iter().filter(|member| is_live(member.state));
    let managers = || live().filter(|member| member.role == Role::Manager);
    let all_sign = managers().next().is_some() && managers().all(|it| it.signs.is_some());
    let mut keys: Vec<ManagersKeyUse> = Vec::new();
    for key in live().flat_map(|member| &member.keys) {
        if keys.iter().any(|known| known.key == *key) {
            continue;
        }
        let signing = managers().filter(|it| it.signs.as_ref() == Some(key));
        let signs_on: Vec<String> = signing.map(|it| it.id.clone()).collect();
        let missing = live().filter(|it| !it.keys.contains(key));
        let missing_on: Vec<String> = missing.map(|it| it.id.clone()).collect();
        keys.push(ManagersKeyUse {
            key: key.clone(),
            may_sign: missing_on.is_empty(),
            may_be_removed: all_sign && signs_on.is_empty(),
            signs_on,
            missing_on,
        });
    }
    ManagersKeyList {
        may_demand: all_sign && keys.iter().all(|key| key.may_sign || key.may_be_removed),
        demanded: live().all(|member| member.demands),
        keys,
        members,
    }
}

fn is_live(state: MemberState) -> bool {
    matches!(state, MemberState::Alive | MemberState::Suspect)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A manager signs with its first key.
    fn member(role: Role, keys: &[&str]) -> MemberManagersKeys {
        let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
        MemberManagersKeys {
            id: String::new(),
            name: String::new(),
            role,
            state: MemberState::Alive,
            known: !keys.is_empty(),
            signs: keys.first().filter(|_| role == Role::Manager).cloned(),
            keys,
            demands: false,
        }
    }

    #[test]
    fn a_demand_is_safe_once_every_live_member_can_verify_every_live_manager() {
        let may_demand = |manager, worker| {
            let ann = member(Role::Manager, &["a", "b"]);
            let (bo, will) = (member(Role::Manager, manager), member(Role::Worker, worker));
            judge(vec![ann, bo, will]).may_demand
        };
        assert!(may_demand(&["a"], &["a"]) && may_demand(&["b", "a"], &["a", "b"]));
        assert!(!may_demand(&[], &["a"]) && !may_demand(&["a"], &[]));
        assert!(!may_demand(&["b", "a"], &["a"]));
        assert!(!judge(vec![member(Role::Worker, &["a"])]).may_demand);
        let mut gone = member(Role::Manager, &[]);
        gone.state = MemberState::Left;
        assert!(judge(vec![member(Role::Manager, &["a"]), gone]).may_demand);
    }

    #[test]
    fn a_key_may_go_only_if_every_manager_is_known_to_sign_with_another() {
        let may_go = |other: &[&str]| {
            let managers = [&["new", "old"][..], other].map(|keys| member(Role::Manager, keys));
            judge(managers.into()).keys[1].may_be_removed
        };
        assert!(may_go(&["new", "old"]));
        assert!(!may_go(&["old", "new"]) && !may_go(&[]));
    }
}
