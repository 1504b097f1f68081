//! Members: `dui members` shows the members of the cluster, as one node sees them.

use std::time::Duration;

use dui_client::{Client, Member, MemberList, MemberState, WatchFilter};

use crate::args::{Format, MembersArgs};
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::glob;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};
use crate::time;

/// Lists the members. With `--watch`, lists them again after each change.
pub(crate) async fn members(args: MembersArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let mut screen = Screen::stdout();
    if !args.watch {
        return show(&client, &args, &mut screen).await;
    }
    let filter = WatchFilter {
        members: true,
        ..WatchFilter::default()
    };
    let mut watch = client.watch(&filter, None).await?;
    // The list shows elapsed times and round-trip times, which change without an event. So on a
    // terminal, redraw the list every second.
    let refresh = Duration::from_secs(if screen.terminal { 1 } else { 86_400 });
    loop {
        let change = tokio::time::timeout(refresh, watch.next()).await;
        match change {
            Ok(None) => return Ok(()),
            Ok(Some(Err(error))) => return Err(error.into()),
            Ok(Some(Ok(_))) | Err(_) => show(&client, &args, &mut screen).await?,
        }
    }
}

async fn show(client: &Client, args: &MembersArgs, screen: &mut Screen) -> Result<(), Failure> {
    let mut members = client.members(&args.state).await?;
    members.retain(|member| is_wanted(args, member));
    let format = args.format();
    match format {
        Format::Json => screen.print(&Text::json(&MemberList { members })?)?,
        Format::Jsonl => {
            let lines = members.iter().map(Text::json);
            screen.print(&lines.collect::<Result<_, _>>()?)?;
        }
        Format::Name => {
            let names = members.iter().map(|member| Text::line(&member.name));
            screen.print(&names.collect())?;
        }
        Format::Table | Format::Wide => {
            let marks = Marks {
                asked: Some(client.this().await?.member.id),
                leader: client.leader().await?.id,
                wide: format == Format::Wide,
            };
            if args.watch {
                let table = table(&members, &marks, screen.layout_of_picture());
                screen.draw(&table, &Text::default())?;
            } else {
                screen.print(&table(&members, &marks, screen.layout()))?;
            }
        }
    }
    Ok(())
}

fn is_wanted(args: &MembersArgs, member: &Member) -> bool {
    let has = |(key, value): &(String, String)| member.tags.get(key) == Some(value);
    let pattern = args.name.as_deref();
    args.role.is_none_or(|role| member.role == role)
        && args.tag.iter().all(has)
        && pattern.is_none_or(|pattern| glob::fits(pattern, &member.name))
}

/// Options that add marks and columns to a table of members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Marks {
    /// The id of the node that sent the member list. The table shows `*` after the name of this
    /// node.
    pub(crate) asked: Option<String>,
    /// The id of the leader. The table shows `leader` as the role of this member.
    pub(crate) leader: Option<String>,
    /// Whether to show ids, versions and all tags.
    pub(crate) wide: bool,
}

/// The members as a table for people.
pub(crate) fn table(members: &[Member], marks: &Marks, layout: Layout) -> Text {
    let mut heading = vec!["NAME", "ROLE", "ADDRESS", "STATE", "RTT", "SINCE"];
    if marks.wide {
        heading.extend(["ID", "VERSION"]);
    }
    let tagged = marks.wide || members.iter().any(|member| !member.tags.is_empty());
    if tagged {
        heading.push("TAGS");
    }
    let mut table = Table::new(&heading);
    for member in members {
        let is = |marked: &Option<String>| marked.as_ref() == Some(&member.id);
        let asked = if is(&marks.asked) { " *" } else { "" };
        let role = if is(&marks.leader) {
            Cell::painted("leader", Paint::Bold)
        } else {
            member.role.as_str().into()
        };
        let mut row = vec![
            format!("{}{asked}", member.name).into(),
            role,
            member.address.as_str().into(),
            Cell::painted(member.state.as_str(), paint(member.state)),
            member.rtt_ms.map_or_else(|| "-".into(), rtt).into(),
            time::age(&member.since)
                .map_or_else(|| "-".into(), time::short)
                .into(),
        ];
        if marks.wide {
            row.extend([member.id.as_str().into(), member.version.as_str().into()]);
        }
        if tagged {
            let tags = tags(member);
            row.push(if marks.wide {
                tags.into()
            } else {
                Cell::value(tags)
            });
        }
        table.row(row);
    }
    table.render(layout)
}

/// The tags in the form that `dui run --tag` accepts.
fn tags(member: &Member) -> String {
    let pairs = member.tags.iter();
    let pairs: Vec<String> = pairs.map(|(key, value)| format!("{key}={value}")).collect();
    pairs.join(",")
}

fn paint(state: MemberState) -> Paint {
    match state {
        MemberState::Alive => Paint::Good,
        MemberState::Suspect => Paint::Doubtful,
        MemberState::Failed => Paint::Bad,
        _ => Paint::Dim,
    }
}

/// A round-trip time with two significant digits, such as `0.21ms`, `3.4ms` or
/// `120ms`.
fn rtt(ms: f64) -> String {
    match ms {
        ms if ms < 1.0 => format!("{ms:.2}ms"),
        ms if ms < 10.0 => format!("{ms:.1}ms"),
        ms => format!("{ms:.0}ms"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dui_client::Role;

    use super::*;
    use crate::table::tests::pipe;

    fn member(name: &str, address: &str) -> Member {
        Member {
            id: "7f3a".repeat(8),
            name: name.into(),
            role: Role::Manager,
            address: address.into(),
            state: MemberState::Suspect,
            incarnation: u64::MAX,
            messages: u64::MAX,
            version: "0.1.0".into(),
            tags: BTreeMap::new(),
            rtt_ms: Some(1234.5),
            since: "2000-01-01T00:00:00.000Z".into(),
        }
    }

    #[test]
    fn names_and_addresses_are_whole_however_long_they_are() {
        let (name, v6) = (
            "n".repeat(63),
            "[2001:db8:1234:5678:9abc:def0:1234:5678]:65535",
        );
        let text = table(&[member(&name, v6)], &Marks::default(), pipe(80));
        let text = text.as_str();
        assert!(text.contains(&name) && text.contains(v6), "{text}");
        assert!(
            text.contains("suspect") && text.contains("1234ms"),
            "{text}"
        );
    }

    #[test]
    fn ten_thousand_members_have_a_line_each() {
        let names = (0..10_000).map(|number| format!("n{number}"));
        let members: Vec<Member> = names.map(|name| member(&name, "10.0.0.7:7781")).collect();
        let text = table(&members, &Marks::default(), pipe(80));
        assert_eq!(text.as_str().lines().count(), 1 + members.len());
        assert!(text.as_str().contains("\nn9999 "));
    }

    #[test]
    fn tags_have_a_column_where_somebody_has_any() {
        let mut ann = member("ann", "127.0.0.1:7781");
        let bo = member("bo", "127.0.0.1:7782");
        assert!(
            !table(&[ann.clone(), bo.clone()], &Marks::default(), pipe(80))
                .as_str()
                .contains("TAGS")
        );
        for (key, value) in [("rack", "a1"), ("zone", "b")] {
            ann.tags.insert(key.into(), value.into());
        }
        let text = table(&[ann.clone(), bo], &Marks::default(), pipe(100));
        let text = text.as_str();
        assert!(
            text.contains("TAGS") && text.contains("rack=a1,zone=b"),
            "{text}"
        );
        ann.tags.insert("x".into(), "y".repeat(1_024));
        for line in table(&[ann], &Marks::default(), pipe(80)).as_str().lines() {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }

    #[test]
    fn states_are_coloured_only_where_colour_is_wanted() {
        let members = [member("ann", "127.0.0.1:7781")];
        let coloured = Layout {
            colour: true,
            ..pipe(80)
        };
        let text = table(&members, &Marks::default(), coloured);
        assert!(text.as_str().contains("\x1b[33msuspect\x1b[0m"));
        assert!(
            !table(&members, &Marks::default(), pipe(80))
                .as_str()
                .contains('\x1b')
        );
    }

    #[test]
    fn the_asked_node_and_the_leader_are_marked() {
        let marks = Marks {
            asked: Some("a1".into()),
            leader: Some("b0".into()),
            wide: true,
        };
        let with_id = |name: &str, id: &str| Member {
            id: id.into(),
            ..member(name, "127.0.0.1:7781")
        };
        let text = table(
            &[with_id("ann", "a1"), with_id("bo", "b0")],
            &marks,
            pipe(80),
        );
        let lines: Vec<&str> = text.as_str().lines().collect();
        assert!(lines[0].contains("ID  VERSION  TAGS"), "{text:?}");
        assert!(lines[1].starts_with("ann *  manager  127."), "{text:?}");
        assert!(lines[2].starts_with("bo     leader   127."), "{text:?}");
    }
}
