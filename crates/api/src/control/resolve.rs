//! Resolution: finds the member that a request refers to.
//!
//! A request identifies a member by its id, by its name, or by a prefix of its id. This module
//! tries the three forms in that order. So an id takes precedence over a name, and a name takes
//! precedence over an id prefix.
//!
//! Several members may have the same name. For example, suppose that a node without a data
//! directory is killed and started again. Then it is a new member, and the old member is still in
//! the list for a day. To choose between such members, each kind of request prefers some members,
//! such as the live ones. A name only needs to be unique among the preferred members.
//!
//! An id prefix must be unique among all members, not only among the preferred members. This rule
//! is stricter because a user can easily mistype a digit, and the removal of the wrong member
//! cannot be undone.

use std::fmt::Write;

use dui_client::Code;
use dui_node::core::{Member, MemberState, NodeId, Role};

use crate::app::App;
use crate::control::convert;
use crate::exchange::ask::ask;
use crate::exchange::refusal::Refusal;

/// The description of a parameter that identifies a member, for the OpenAPI document.
pub(crate) const NAMED: &str = "The id, the name or an id prefix of a member. A prefix needs at least 4 hexadecimal digits, and must match only one id";

/// The number of hexadecimal digits of an id.
const ID_DIGITS: usize = 32;
/// The minimum number of digits in an id prefix. A shorter string is probably a name.
const PREFIX_DIGITS_MIN: usize = 4;
/// An id is shown with at least this many digits. So a new member is very unlikely to have an id
/// with the same prefix.
const SHOWN_DIGITS_MIN: usize = 8;
/// How many members are listed in a refusal.
const LISTED_MAX: usize = 8;

/// Which member a request prefers if several members have the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preference {
    /// Members that are alive or suspected. Most requests prefer these.
    Live,
    /// Members that failed or left. They can be removed without `force`.
    Gone,
    /// Managers. A live manager is preferred over other managers, because it can lead and vote.
    Manager,
}

impl Preference {
    /// How much this member is preferred. Lower numbers are better.
    fn rank(self, member: &Member) -> u8 {
        let live = matches!(member.state, MemberState::Alive | MemberState::Suspect);
        match (self, member.role) {
            (Self::Live, _) => u8::from(!live),
            (Self::Gone, _) => u8::from(live),
            (Self::Manager, Role::Manager) => u8::from(!live),
            (Self::Manager, Role::Worker) => 2,
        }
    }
}

/// The member that a request refers to.
#[derive(Debug)]
pub(crate) struct Found {
    /// The member.
    pub(crate) member: Member,
    /// The other members with the same name, if the request has used a name.
    pub(crate) namesakes: Vec<Member>,
}

/// Finds the member with this id, name or id prefix.
pub(crate) async fn find(app: &App, text: &str, preference: Preference) -> Result<Found, Refusal> {
    pick(ask(app.handle().members()).await?, text, preference)
}

/// Finds the id of the member that `text` refers to. If `text` is a complete id, the
/// member need not be in the list.
pub(crate) async fn find_id(
    app: &App,
    text: &str,
    preference: Preference,
) -> Result<NodeId, Refusal> {
    match (find(app, text, preference).await, text.parse()) {
        (Ok(found), _) => Ok(found.member.id),
        (Err(refusal), Ok(id)) if refusal.problem().is(Code::UnknownMember) => Ok(id),
        (Err(refusal), _) => Err(refusal),
    }
}

fn pick(members: Vec<Member>, text: &str, preference: Preference) -> Result<Found, Refusal> {
    if text.is_empty() {
        let detail = "no member was given: give its name or its id";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    let by_id = text.parse::<NodeId>().ok();
    if let Some(member) = members.iter().find(|member| by_id == Some(member.id)) {
        return Ok(only(member));
    }
    let named = members.iter().filter(|member| member.name.as_str() == text);
    let mut named: Vec<&Member> = named.collect();
    named.sort_by_key(|member| (preference.rank(member), member.id));
    match &named[..] {
        [] => {}
        [one, next, ..] if preference.rank(one) == preference.rank(next) => {
            let what = format!("members are called '{text}'");
            return Err(ambiguous(&members, &named, &what, place));
        }
        [one, others @ ..] => {
            let namesakes = others.iter().copied().cloned().collect();
            let member = Member::clone(one);
            return Ok(Found { member, namesakes });
        }
    }
    let Some(prefix) = Prefix::of(text) else {
        return Err(unknown(text));
    };
    let fitting = members.iter().filter(|member| prefix.begins(member.id));
    let fitting: Vec<&Member> = fitting.collect();
    match &fitting[..] {
        [] => Err(unknown(text)),
        [one] => Ok(only(one)),
        _ => {
            let what = format!("ids begin with '{text}'");
            let describe = |member: &Member| format!("{}, {}", member.name, place(member));
            Err(ambiguous(&members, &fitting, &what, describe))
        }
    }
}

fn only(member: &Member) -> Found {
    Found {
        member: member.clone(),
        namesakes: Vec::new(),
    }
}

/// A prefix of an id, parsed from hexadecimal digits.
#[derive(Clone, Copy, Debug)]
struct Prefix {
    value: u128,
    digits: usize,
}

impl Prefix {
    fn of(text: &str) -> Option<Self> {
        let digits = text.len();
        let fits = (PREFIX_DIGITS_MIN..=ID_DIGITS).contains(&digits);
        // Check the digits separately, because `from_str_radix` would also accept a
        // leading `+`.
        let hex = text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let value = u128::from_str_radix(text, 16).ok()?;
        (fits && hex).then_some(Self { value, digits })
    }

    fn begins(self, id: NodeId) -> bool {
        id.0 >> (4 * (ID_DIGITS - self.digits)) == self.value
    }
}

/// The shortest prefix of the id that matches no other member. It has at least
/// [`SHOWN_DIGITS_MIN`] digits.
fn short_id(members: &[Member], id: NodeId) -> String {
    let mut text = id.to_string();
    let alone = |digits: &usize| {
        let begins = |other: NodeId| (other.0 ^ id.0) >> (4 * (ID_DIGITS - digits)) == 0;
        members.iter().all(|member| {
            let hides = member.name.as_str() == &text[..*digits];
            !hides && (member.id == id || !begins(member.id))
        })
    };
    // If no prefix is unique, use the whole id. A whole id always selects the member with this id,
    // even if another member's name is equal to the id.
    let digits = (SHOWN_DIGITS_MIN..ID_DIGITS).find(alone);
    text.truncate(digits.unwrap_or(ID_DIGITS));
    text
}

fn place(member: &Member) -> String {
    format!("{}, {}", member.address, convert::state(member.state))
}

/// Creates the refusal for a request that matches several members. The message lists
/// these members, and shows how they differ.
fn ambiguous(
    members: &[Member],
    fitting: &[&Member],
    what: &str,
    describe: impl Fn(&Member) -> String,
) -> Refusal {
    let mut detail = format!("{} {what}: ", fitting.len());
    for (place, member) in fitting.iter().take(LISTED_MAX).enumerate() {
        let comma = if place == 0 { "" } else { ", " };
        let id = short_id(members, member.id);
        let _ = write!(detail, "{comma}{id} ({})", describe(member));
    }
    if let Some(more @ 1..) = fitting.len().checked_sub(LISTED_MAX) {
        let _ = write!(detail, " and {more} more");
    }
    detail.push_str("; use one of these ids");
    let ids = fitting.iter().map(|member| member.id.to_string());
    Refusal::ambiguous(detail, ids.collect())
}

pub(crate) fn unknown(text: &str) -> Refusal {
    let shown: String = text.chars().take(64).collect();
    let hex = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let of_id = match text.len() {
        ..PREFIX_DIGITS_MIN if hex => {
            format!("and an id prefix needs at least {PREFIX_DIGITS_MIN} digits")
        }
        _ => "and no id has this prefix".into(),
    };
    let detail = format!(
        "no member has the name '{shown}', {of_id}: \"dui members\" lists all (GET /v1/members)"
    );
    Refusal::new(Code::UnknownMember, detail)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_node::core::{Incarnation, MessageCounter, RunId};

    use super::*;

    const EACH: [Preference; 3] = [Preference::Live, Preference::Gone, Preference::Manager];

    fn id(start: &str) -> NodeId {
        format!("{start:0<32}").parse().unwrap()
    }

    fn member(start: &str, name: &str, state: MemberState) -> Member {
        Member {
            id: id(start),
            run: RunId(1),
            name: name.parse().unwrap(),
            role: Role::Manager,
            address: "127.0.0.1:7781".parse().unwrap(),
            state,
            crashed: false,
            incarnation: Incarnation(1),
            messages: MessageCounter(0),
            version: "0.1.0".into(),
            rtt: None,
            since_ms: 0,
        }
    }

    fn alive(start: &str, name: &str) -> Member {
        member(start, name, MemberState::Alive)
    }

    fn failed(start: &str, name: &str) -> Member {
        member(start, name, MemberState::Failed)
    }

    /// The id of the member that `text` refers to.
    fn met(members: &[Member], text: &str, preference: Preference) -> NodeId {
        pick(members.to_vec(), text, preference).unwrap().member.id
    }

    fn refused(members: &[Member], text: &str, code: Code) -> String {
        for preference in EACH {
            let refusal = pick(members.to_vec(), text, preference).unwrap_err();
            assert!(refusal.problem().is(code), "{text}: {refusal:?}");
        }
        let refusal = pick(members.to_vec(), text, Preference::Live).unwrap_err();
        refusal.problem().detail.clone()
    }

    #[test]
    fn a_member_is_found_by_id_by_name_and_by_the_beginning_of_its_id() {
        let members = [alive("7f3a9c", "ann"), alive("7f3b", "bo")];
        let whole = id("7f3b").to_string();
        for preference in EACH {
            for text in [
                &*whole,
                &whole.to_uppercase(),
                "bo",
                "7f3b",
                "7F3B",
                "7f3b0",
            ] {
                assert_eq!(met(&members, text, preference), id("7f3b"), "{text}");
            }
            assert_eq!(met(&members, &whole[..31], preference), id("7f3b"));
            assert_eq!(met(&members, "ann", preference), id("7f3a9c"));
        }
    }

    #[test]
    fn what_names_nobody_is_refused_and_too_few_digits_say_so() {
        let members = [alive("7f3a9c", "ann")];
        let long = "7f3a9c".to_owned() + &"0".repeat(27);
        let huge = "a".repeat(100_000);
        for text in [
            "cy", "ANN", "ann ", "7f3b", "7f3g", "+7f3a", "0x7f3a", "7f3a-9c", &long, &huge, "ü7f3",
        ] {
            let said = refused(&members, text, Code::UnknownMember);
            assert!(said.contains("no id has this prefix"), "{said}");
            assert!(said.len() < 200, "{said}");
        }
        let said = refused(&members, "7f3", Code::UnknownMember);
        assert!(said.contains("4 digits"), "{said}");
        refused(&members, "", Code::BadParameter);
        refused(&[], "7f3a", Code::UnknownMember);
    }

    #[test]
    fn a_name_wins_over_the_beginning_of_an_id_and_an_id_over_a_name() {
        let whole = id("7f3a").to_string();
        let members = [
            alive("7f3a", "ann"),
            alive("01", "7f3a"),
            failed("02", &whole),
        ];
        for preference in EACH {
            assert_eq!(met(&members, "7f3a", preference), id("01"));
            assert_eq!(met(&members, "7f3a0", preference), id("7f3a"));
            assert_eq!(met(&members, &whole, preference), id("7f3a"));
        }
        // A name takes precedence over an id prefix, even if the member with that name
        // has failed.
        let members = [alive("7f3a", "ann"), failed("01", "7f3a")];
        assert_eq!(met(&members, "7f3a", Preference::Manager), id("01"));
        // Names are case-sensitive, but ids are not.
        let members = [alive("7f3a", "ann"), alive("01", "7F3A")];
        assert_eq!(met(&members, "7f3a", Preference::Live), id("7f3a"));
        assert_eq!(met(&members, "7F3A", Preference::Live), id("01"));
    }

    #[test]
    fn one_name_on_a_live_and_a_dead_member_means_whom_the_request_is_for() {
        let states = [
            (MemberState::Alive, MemberState::Failed),
            (MemberState::Alive, MemberState::Left),
            (MemberState::Suspect, MemberState::Failed),
            (MemberState::Suspect, MemberState::Left),
        ];
        for (live, gone) in states {
            let members = [member("01", "ann", gone), member("02", "ann", live)];
            assert_eq!(met(&members, "ann", Preference::Live), id("02"));
            assert_eq!(met(&members, "ann", Preference::Manager), id("02"));
            assert_eq!(met(&members, "ann", Preference::Gone), id("01"));
            let found = pick(members.to_vec(), "ann", Preference::Live).unwrap();
            assert_eq!(found.namesakes, [members[0].clone()]);
        }
        let alone = [alive("02", "ann"), failed("01", "bo")];
        assert_eq!(met(&alone, "ann", Preference::Gone), id("02"));
        assert_eq!(met(&alone, "bo", Preference::Manager), id("01"));
        let by_id = pick(alone.to_vec(), &id("02").to_string(), Preference::Live);
        assert_eq!(by_id.unwrap().namesakes, []);
    }

    #[test]
    fn a_request_for_managers_means_no_worker_of_that_name() {
        let mut members = [alive("01", "ann"), alive("02", "ann")];
        members[0].role = Role::Worker;
        assert_eq!(met(&members, "ann", Preference::Manager), id("02"));
        members[1].state = MemberState::Failed;
        assert_eq!(met(&members, "ann", Preference::Manager), id("02"));
        members[1].role = Role::Worker;
        let refusal = pick(members.to_vec(), "ann", Preference::Manager).unwrap_err();
        assert!(refusal.problem().is(Code::AmbiguousName));
    }

    #[test]
    fn a_name_that_stays_ambiguous_is_answered_with_ids_that_can_be_used() {
        let members = [
            alive("7f3a9c0d5e6b", "ann"),
            alive("7f3a9c0d5e6c", "ann"),
            failed("01", "ann"),
            alive("02", "7f3a9c0d5e6c"),
        ];
        let refusal = pick(members.to_vec(), "ann", Preference::Live).unwrap_err();
        let problem = refusal.problem();
        assert!(problem.is(Code::AmbiguousName));
        assert_eq!(
            problem.detail,
            "3 members are called 'ann': 7f3a9c0d5e6b (127.0.0.1:7781, alive), \
             7f3a9c0d5e6c0 (127.0.0.1:7781, alive), 01000000 (127.0.0.1:7781, failed); \
             use one of these ids"
        );
        let ids = ["7f3a9c0d5e6b", "7f3a9c0d5e6c", "01"].map(|start| id(start).to_string());
        assert_eq!(problem.ids, ids);
        for (shown, start) in [("7f3a9c0d5e6b", 0), ("7f3a9c0d5e6c0", 1), ("01000000", 2)] {
            assert_eq!(met(&members, shown, Preference::Gone), members[start].id);
        }
    }

    #[test]
    fn the_beginning_of_two_ids_means_neither_dead_or_alive() {
        let members = [alive("7f3a1", "ann"), failed("7f3a2", "bo")];
        let said = refused(&members, "7f3a", Code::AmbiguousName);
        assert_eq!(
            said,
            "2 ids begin with '7f3a': 7f3a1000 (ann, 127.0.0.1:7781, alive), \
             7f3a2000 (bo, 127.0.0.1:7781, failed); use one of these ids"
        );
    }

    #[test]
    fn a_refusal_lists_few_of_many() {
        let named = |number: u32| alive(&format!("{number:08x}"), "ann");
        let members: Vec<_> = (1..=1_000).map(named).collect();
        let said = refused(&members, "ann", Code::AmbiguousName);
        assert!(said.starts_with("1000 members are called 'ann': 00000001 ("));
        assert!(
            said.ends_with(" and 992 more; use one of these ids"),
            "{said}"
        );
        assert!(said.len() < 500, "{said}");
    }

    #[test]
    fn an_id_that_another_member_is_called_by_at_every_length_is_shown_whole() {
        let whole = id("7f3a9c0d").to_string();
        let mut members = vec![alive("7f3a9c0d", "ann")];
        for digits in SHOWN_DIGITS_MIN..=ID_DIGITS {
            members.push(alive(&format!("{digits:02}"), &whole[..digits]));
        }
        let shown = short_id(&members, members[0].id);
        assert_eq!(shown, whole);
        assert_eq!(met(&members, &shown, Preference::Live), members[0].id);
    }
}
