//! Managers' keys: the part of `dui keys` that shows how far an adoption or a rotation has come.

use dui_client::{ManagersKeyList, ManagersKeyUse, MemberManagersKeys, MemberState, Role};

use crate::table::{Cell, Layout, Table};
use crate::text::Text;

/// The maximum number of member names that one sentence of advice lists.
const NAMES_MAX: usize = 5;

pub(super) fn page(list: &ManagersKeyList, layout: Layout) -> Text {
    let mut table = Table::new(&["NAME", "ROLE", "PROOF", "SIGNS", "MANAGERS' KEYS"]);
    for member in &list.members {
        let (proof, keys) = match member {
            _ if !member.known => ("-", "-".into()),
            _ if member.keys.is_empty() => ("-", "none".into()),
            _ if member.demands => ("demanded", member.keys.join(", ")),
            _ => ("optional", member.keys.join(", ")),
        };
        table.row(vec![
            member.name.as_str().into(),
            member.role.as_str().into(),
            proof.into(),
            member.signs.as_deref().unwrap_or("-").into(),
            Cell::prose(keys),
        ]);
    }
    let mut text = table.render(layout);
    text.push(Text::line(""));
    for line in advice(list) {
        text.push(Text::line(line));
    }
    text
}

fn advice(list: &ManagersKeyList) -> Vec<String> {
    let is_live =
        |it: &MemberManagersKeys| matches!(it.state, MemberState::Alive | MemberState::Suspect);
    let live = |fits: fn(&MemberManagersKeys) -> bool| who(list, |it| is_live(it) && fits(it));
    let first = if let Some(names) = live(|it| !it.known) {
        format!("no step is safe yet: no answer from {names} (too slow, or an older version)")
    } else if let Some(names) = live(|it| it.keys.is_empty()) {
        format!("do not demand the proof yet: restart {names} with --managers-key-file")
    } else if let Some(names) = live(|it| it.role == Role::Manager && it.signs.is_none()) {
        format!("do not demand the proof yet: give {names} the private half")
    } else if list.demanded {
        "every member demands the proof".into()
    } else if list.may_demand {
        let names = live(|it| !it.demands).unwrap_or_default();
        format!("it is safe to demand the proof: delete the line \"proof optional\" on {names}")
    } else {
        "do not demand the proof yet: some members cannot verify a manager, or none is alive".into()
    };
    let mut lines = vec![first];
    if list.keys.len() > 1 {
        lines.extend(list.keys.iter().map(|key| about(list, key)));
    }
    let changes = !list.demanded || list.keys.len() > 1;
    if let Some(names) = who(list, |it| changes && !is_live(it)) {
        lines.push(format!(
            "away: {names}; a member needs the current file before it comes back"
        ));
    }
    lines
}

/// Which step of a rotation is safe for the key `of`.
fn about(list: &ManagersKeyList, of: &ManagersKeyUse) -> String {
    let key = &of.key;
    let signing = who(list, |it| of.signs_on.contains(&it.id));
    match (signing, who(list, |it| of.missing_on.contains(&it.id))) {
        (Some(signing), None) => format!("{key} signs on {signing}: do not remove it"),
        (Some(signing), Some(missing)) => {
            format!("{key} signs on {signing} and is missing on {missing}: add it there now")
        }
        (None, _) if !of.may_be_removed => {
            format!("{key} may sign on a manager: do not remove it yet")
        }
        (None, None) => format!(
            "{key} is on every member and signs on none: if it is the new key, put it first on the managers; if it is the old key, remove it everywhere"
        ),
        (None, Some(missing)) => format!(
            "{key} is missing on {missing}: if it is the new key, add it there before any manager puts it first; if it is the old key, remove it everywhere"
        ),
    }
}

/// The names of the members that fit. `None` if there is none.
fn who(list: &ManagersKeyList, fits: impl Fn(&MemberManagersKeys) -> bool) -> Option<String> {
    let fitting = list.members.iter().filter(|it| fits(it));
    let all: Vec<&str> = fitting.map(|it| it.name.as_str()).collect();
    (!all.is_empty()).then(|| names(&all))
}

pub(super) fn names(all: &[&str]) -> String {
    let shown = &all[..all.len().min(NAMES_MAX)];
    match all.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
