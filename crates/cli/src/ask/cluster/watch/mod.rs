//! Watch: `dui watch` shows events when they happen.

mod follow;
mod handlers;
mod known_entries;
mod present;
mod replay;
mod source;
mod told;

use dui_client::{
    ChangeKind, ConsistentChange, Instance, Member, SharedChange, UserEvent, View, WatchEvent,
};

use super::leader;
use super::views;
use crate::args::WatchArgs;
use crate::ask::common::client::reach;
use crate::ask::common::names::Names;
use crate::ask::common::phrases::{replayed, shown_payload};
use crate::ask::common::value::shown;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::service::place;
use crate::text::Text;
use crate::time::Clock;
use replay::Replay;
use source::{Source, filter};
use told::Seen;

/// Shows every change until the user stops `dui watch`. With `--exec`, runs a command for each
/// change instead.
pub(crate) async fn watch(args: WatchArgs) -> Result<(), Failure> {
    if let Some(command) = &args.handlers.exec {
        return handlers::run(command, &args).await;
    }
    let (members, screen) = (filter(&args).members, Screen::stdout());
    let (client, _) = reach(&args.ask, !args.no_follow).await?;
    let mut replay = Replay::new(&client, args.rev.is_some() || args.initial);
    let mut source = Source::open(client, &args).await?;
    let mut names = Names::default();
    while let Some(seen) = source.next().await? {
        let line = match &seen {
            _ if args.json => Text::json(&seen.json())?,
            Seen::Instance {
                change, instance, ..
            } => of_instance(*change, instance, &args.times.clock()),
            Seen::Event(told) => {
                learn(&mut names, &told.event);
                match &told.event {
                    // A `Reset` lists all members, which the user may not have asked for.
                    WatchEvent::Reset(_) if !members => Text::default(),
                    WatchEvent::ConsistentChanged(change) => {
                        let at = replay.time_of(&change.entry, &args.times.clock()).await;
                        Text::line(format!("{at}  {}", consistent_change(change)))
                    }
                    event => for_people(event, &names, &args.times.clock()),
                }
            }
        };
        screen.print(&line)?;
    }
    Ok(())
}

/// Records the names of the members in an event. The names are needed later, because a view
/// identifies failed and departed members by id, without their names.
fn learn(names: &mut Names, event: &WatchEvent) {
    match event {
        WatchEvent::Reset(list) => list
            .members
            .iter()
            .for_each(|each| names.learn_member(each)),
        WatchEvent::MemberAlive(member) => names.learn_member(member),
        WatchEvent::ViewChanged(view) => names.learn_view(view),
        _ => {}
    }
}

fn for_people(event: &WatchEvent, names: &Names, clock: &Clock) -> Text {
    let member = |what: &str, member: &Member| {
        let since = clock.show(&member.since);
        format!("{since}  {what:<9}  {}  {}", member.name, member.address)
    };
    // Events from the managers have no timestamp, so show the current time.
    let now = |what: &str| Text::line(format!("{}  {what}", clock.present()));
    match event {
        WatchEvent::Reset(list) => list
            .members
            .iter()
            .map(|each| Text::line(member(each.state.as_str(), each)))
            .collect(),
        WatchEvent::MemberAlive(who)
        | WatchEvent::MemberSuspect(who)
        | WatchEvent::MemberFailed(who)
        | WatchEvent::MemberLeft(who) => Text::line(member(who.state.as_str(), who)),
        WatchEvent::MemberForgotten(gone) => {
            let line = member("forgotten", &gone.member);
            Text::line(format!("{line} ({})", gone.reason))
        }
        WatchEvent::LeaderChanged(leader) => now(&leader::line(leader)),
        WatchEvent::ViewChanged(view) => {
            let change = views::change(view, names);
            let View {
                number, revision, ..
            } = view;
            now(&format!(
                "view       {number} (revision {revision})  {change}"
            ))
        }
        WatchEvent::UserEvent(event) => user_event(event, clock),
        WatchEvent::SharedChanged(change) => Text::line(shared_change(change, clock)),
        WatchEvent::Compacted(from) => now(&format!(
            "compacted  changes before revision {} are missing: read the entries again",
            from.revision
        )),
        WatchEvent::Leaving => Text::line("the watched node is leaving; it sends no more changes"),
        _ => Text::default(),
    }
}

/// Describes a change in one line.
fn shared_change(change: &SharedChange, clock: &Clock) -> String {
    let SharedChange { change, entry } = change;
    let (at, key) = (clock.show(&entry.at), &entry.key);
    match change {
        ChangeKind::Put => format!("{at}  put        {key}  {}", shown(&entry.value)),
        ChangeKind::Deleted => format!("{at}  deleted    {key}"),
        _ => format!("{at}  expired    {key}"),
    }
}

/// Describes a change in one line. The line shows the revision, but no timestamp.
fn consistent_change(change: &ConsistentChange) -> String {
    let ConsistentChange { change, entry } = change;
    let (revision, key) = (entry.revision, &entry.key);
    match change {
        ChangeKind::Put => format!(
            "put        {key}  {} (revision {revision})",
            shown(&entry.value)
        ),
        _ => format!("deleted    {key} (revision {revision})"),
    }
}

fn of_instance(change: ChangeKind, it: &Instance, clock: &Clock) -> Text {
    let (what, why) = match change {
        ChangeKind::Put => (it.status.as_str(), it.why.as_deref().unwrap_or_default()),
        _ => ("removed", ""),
    };
    let (now, place) = (clock.present(), place(&it.address, it.port));
    Text::line(format!("{now}  {what:<9}  {}  {place}  {}  {why}", it.name, it.node).trim_end())
}

fn user_event(event: &UserEvent, clock: &Clock) -> Text {
    let payload = shown_payload(&event.payload);
    let at = clock.show(&event.at);
    let line = format!("{at}  event      {}  {payload}", event.name);
    Text::line(format!("{}{}", line.trim_end(), replayed(event)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::told::Told;
    use super::*;
    use crate::time::tests::noon;

    fn bo() -> Member {
        serde_json::from_value(json!({
            "id": "b0", "name": "bo", "role": "worker", "address": "127.0.0.1:7782",
            "state": "failed", "incarnation": 7, "messages": 1, "version": "0.1.0",
            "tags": {}, "rtt_ms": null, "since": "2026-11-23T02:16:26.123Z"
        }))
        .unwrap()
    }

    #[test]
    fn a_change_is_one_line_for_people_and_one_object_for_programs() {
        let event = WatchEvent::MemberFailed(bo());
        assert_eq!(
            for_people(&event, &Names::default(), &noon()).as_str(),
            "02:16:26  failed     bo  127.0.0.1:7782\n"
        );
        let mut told = Told {
            id: Some("r-7".into()),
            event,
            replayed: false,
        };
        let object = told.json();
        assert_eq!(object["event"], "member_failed");
        assert_eq!(object["id"], "r-7");
        assert_eq!(object["data"]["name"], "bo");
        assert!(object.get("replayed").is_none());
        told.replayed = true;
        assert_eq!(told.json()["replayed"], true);
    }

    #[test]
    fn a_view_names_who_is_gone_as_far_as_the_watch_has_heard_of_it() {
        let mut names = Names::default();
        let bo = bo();
        learn(&mut names, &WatchEvent::MemberAlive(bo.clone()));
        let view = View {
            cluster_id: "c1".into(),
            number: 3,
            revision: 12,
            joined: Vec::new(),
            left: Vec::new(),
            failed: vec![bo.id],
        };
        let event = WatchEvent::ViewChanged(view);
        assert_eq!(
            for_people(&event, &names, &noon()).as_str(),
            "12:00:00  view       3 (revision 12)  -bo(failed)\n"
        );
    }
}
