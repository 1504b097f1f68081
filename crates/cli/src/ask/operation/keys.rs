//! Keys: `dui keys` shows which cluster keys the members have, and which step of a key rotation is
//! safe now.
//!
//! Key rotation takes three steps: add the new key on all nodes, make it the first key on
//! all nodes, and remove the old key from all nodes. The command cannot know which key is
//! the new one. So it shows for each key which step is safe, and the operator decides.

use dui_client::{KeyList, KeyUse, MemberKeys, MemberState};

use super::managers_keys::{self, names};
use crate::args::Ask;
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::Text;

/// Shows the fingerprints of the keys that each member has.
pub(crate) async fn keys(ask: &Ask, json: bool) -> Result<(), Failure> {
    let client = client(ask)?;
    let all = client.all_keys().await?;
    let is_enrolled = !json && client.protection().await.is_ok_and(|it| it.ca.is_some());
    let screen = Screen::stdout();
    screen.answer(json, &all, || {
        let (members, keys) = (all.members.clone(), all.keys.clone());
        let list = KeyList { members, keys };
        if is_enrolled {
            let note =
                Text::line("this cluster keeps its keys itself, and \"dui expel\" changes them");
            return [table(&list, screen.layout()), note].into_iter().collect();
        }
        let mut text = page(&list, screen.layout());
        if let Some(list) = &all.managers {
            text.push(Text::line(""));
            text.push(managers_keys::page(list, screen.layout()));
        }
        text
    })
}

fn table(list: &KeyList, layout: Layout) -> Text {
    let mut table = Table::new(&["NAME", "STATE", "KEYS"]);
    for member in &list.members {
        let keys: String = match &member.keys {
            Some(keys) if keys.is_empty() => "none".into(),
            Some(keys) => keys.join(", "),
            None => "-".into(),
        };
        table.row(vec![
            member.name.as_str().into(),
            member.state.as_str().into(),
            Cell::prose(keys),
        ]);
    }
    let mut text = table.render(layout);
    text.push(Text::line(""));
    text
}

fn page(list: &KeyList, layout: Layout) -> Text {
    let mut text = table(list, layout);
    for line in advice(list) {
        text.push(Text::line(line));
    }
    text
}

/// Returns lines of advice: which rotation step is safe now, and which is not safe yet.
fn advice(list: &KeyList) -> Vec<String> {
    let unknown = list.members.iter().filter(|member| is_live(member));
    let unknown = unknown.filter(|member| member.keys.is_none());
    let unknown: Vec<&str> = unknown.map(|member| member.name.as_str()).collect();
    if !unknown.is_empty() {
        return vec![format!(
            "no step is safe yet: the keys of {} are not known (these members have just started, \
             or run an older version)",
            names(&unknown)
        )];
    }
    let mut lines: Vec<String> = match &list.keys[..] {
        [] => vec!["this cluster does not encrypt: see --key-file in \"dui run --help\"".into()],
        [key] => vec![format!(
            "{} is the only key: to change it, add a new key as the last line of every key file",
            key.key
        )],
        keys => keys.iter().map(|key| about(list, key)).collect(),
    };
    lines.extend(
        list.members
            .iter()
            .filter_map(|member| missed(list, member)),
    );
    lines
}

fn is_live(member: &MemberKeys) -> bool {
    matches!(member.state, MemberState::Alive | MemberState::Suspect)
}

/// Describes which step of a key rotation is safe for the key `of`. Used only if the cluster has
/// several keys.
fn about(list: &KeyList, of: &KeyUse) -> String {
    let named = |ids: &[String]| {
        let members = list.members.iter();
        let members = members.filter(|member| ids.contains(&member.id));
        names(
            &members
                .map(|member| member.name.as_str())
                .collect::<Vec<_>>(),
        )
    };
    let (key, first, missing) = (&of.key, named(&of.first_on), named(&of.missing_on));
    let live = list.members.iter().filter(|member| is_live(member)).count();
    match (of.may_be_first, of.may_be_removed) {
        (true, true) => format!(
            "{key} is on every member and encrypts on none: if it is the new key, put it first everywhere; if it is the old key, remove it everywhere"
        ),
        (true, false) if of.first_on.len() == live => {
            format!("{key} encrypts on every member: do not remove it")
        }
        (true, false) => format!(
            "{key} encrypts on {first}: do not remove it yet; the others can put it first, too"
        ),
        (false, true) => format!(
            "{key} is missing on {missing}: if it is the new key, add it there before any member puts it first; if it is the old key, remove it everywhere"
        ),
        (false, false) => format!(
            "{key} encrypts on {first} and is missing on {missing}, so these members have lost \
             contact: add the key where it is missing now"
        ),
    }
}

/// Returns advice about a member that has failed or left. Returns `None` if the member can rejoin
/// with its current keys, both now and after the next step of the key rotation.
fn missed(list: &KeyList, member: &MemberKeys) -> Option<String> {
    if is_live(member) || list.keys.is_empty() {
        return None;
    }
    let away = format!("{} is away ({})", member.name, member.state.as_str());
    let Some(keys) = &member.keys else {
        return Some(format!(
            "{away}, and its keys are not known: give it the current key file before it comes back"
        ));
    };
    let lacks = |key: &&KeyUse| !key.first_on.is_empty() && !keys.contains(&key.key);
    if let Some(KeyUse { key, .. }) = list.keys.iter().find(lacks) {
        return Some(format!(
            "{away} and lacks {key}: give it the new key file before it comes back"
        ));
    }
    let first = keys.first()?;
    let of_first = list.keys.iter().find(|of| of.key == *first);
    let stays = of_first.is_some_and(|of| !of.may_be_removed && of.missing_on.is_empty());
    (!stays).then(|| {
        format!(
            "{away} and encrypts with {first}: if you remove that key, give it the new key file \
             before it comes back"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::pipe;

    fn texts(all: &[&str]) -> Vec<String> {
        all.iter().map(ToString::to_string).collect()
    }

    fn member(name: &str, keys: &[&str]) -> MemberKeys {
        MemberKeys {
            id: name.into(),
            name: name.into(),
            state: MemberState::Alive,
            keys: Some(texts(keys)),
        }
    }

    fn key_use(key: &str, first_on: &[&str], missing_on: &[&str]) -> KeyUse {
        KeyUse {
            key: key.into(),
            first_on: texts(first_on),
            missing_on: texts(missing_on),
            may_be_first: missing_on.is_empty(),
            may_be_removed: first_on.is_empty(),
        }
    }

    #[test]
    fn a_new_key_that_one_member_lacks_must_not_be_first_yet() {
        let list = KeyList {
            members: vec![
                member("ann", &["41aa07c2", "9f2c11d0"]),
                member("bo", &["41aa07c2"]),
            ],
            keys: vec![
                key_use("41aa07c2", &["ann", "bo"], &[]),
                key_use("9f2c11d0", &[], &["bo"]),
            ],
        };
        assert_eq!(
            page(&list, pipe(80)).as_str(),
            "NAME  STATE  KEYS\n\
             ann   alive  41aa07c2, 9f2c11d0\n\
             bo    alive  41aa07c2\n\
             \n\
             41aa07c2 encrypts on every member: do not remove it\n\
             9f2c11d0 is missing on bo: if it is the new key, add it there before any member \
             puts it first; if it is the old key, remove it everywhere\n"
        );
    }

    #[test]
    fn each_state_of_a_change_has_its_advice() {
        let members = || {
            vec![
                member("ann", &["old", "new"]),
                member("bo", &["old", "new"]),
            ]
        };
        for (keys, told) in [
            (vec![], "does not encrypt"),
            (vec![key_use("old", &["ann", "bo"], &[])], "add a new key"),
            (
                vec![
                    key_use("old", &["ann", "bo"], &[]),
                    key_use("new", &[], &[]),
                ],
                "new is on every member and encrypts on none",
            ),
            (
                vec![key_use("old", &["bo"], &[]), key_use("new", &["ann"], &[])],
                "old encrypts on bo: do not remove it yet",
            ),
            (
                vec![
                    key_use("old", &["bo"], &[]),
                    key_use("new", &["ann"], &["bo"]),
                ],
                "new encrypts on ann and is missing on bo",
            ),
        ] {
            let list = KeyList {
                members: members(),
                keys,
            };
            let lines = advice(&list).join("\n");
            assert!(lines.contains(told), "{lines}");
        }
    }

    #[test]
    fn a_member_that_is_away_or_silent_is_named() {
        let mut list = KeyList {
            members: vec![member("ann", &["new"]), member("cy", &["old"])],
            keys: vec![key_use("new", &["ann"], &[])],
        };
        list.members[1].state = MemberState::Failed;
        let lines = advice(&list).join("\n");
        assert!(
            lines.contains("cy is away (failed) and lacks new"),
            "{lines}"
        );
        // The member Cy has failed. Cy has the new key, but still encrypts with the old key. So the
        // other members must not remove the old key yet.
        list.members[1].keys = Some(texts(&["old", "new"]));
        list.keys.push(key_use("old", &[], &[]));
        let lines = advice(&list).join("\n");
        assert!(
            lines.contains("cy is away (failed) and encrypts with old"),
            "{lines}"
        );
        list.members[1].keys = Some(texts(&["new", "old"]));
        assert!(!advice(&list).join("\n").contains("cy"));
        list.members[1].keys = None;
        let lines = advice(&list).join("\n");
        assert!(lines.contains("cy is away (failed), and its keys are not known"));
        list.members[0].keys = None;
        let lines = advice(&list);
        assert!(lines.len() == 1 && lines[0].contains("the keys of ann are not known"));
    }

    #[test]
    fn many_names_are_cut() {
        assert_eq!(
            names(&["a", "b", "c", "d", "e", "f", "g"]),
            "a, b, c, d, e and 2 more"
        );
    }
}
