//! Why: `dui why` shows the history of a member, and the reason for its state.

use dui_client::{Why, WhyEntry};

use crate::args::WhyArgs;
use crate::ask::common::client::client;
use crate::ask::common::names::Names;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};
use crate::time::Clock;

/// Shows why a member is in its state.
pub(crate) async fn why(args: WhyArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let why = client.why(&args.node).await?;
    let screen = Screen::stdout();
    if args.json {
        return Ok(screen.print(&Text::json(&why)?)?);
    }
    let names = Names::of_members(&client).await?;
    let text = story(&why, &names, &args.times.clock(), screen.layout());
    Ok(screen.print(&text)?)
}

fn story(why: &Why, names: &Names, clock: &Clock, layout: Layout) -> Text {
    let member = &why.member;
    let heading = format!(
        "{} is {} since {} (incarnation {}, {})",
        member.name,
        member.state,
        clock.show(&member.since),
        member.incarnation,
        member.address
    );
    let judge = match why.awareness {
        0 => "seen by a node that is healthy itself".to_owned(),
        ill => format!("seen by a node that is overloaded itself ({ill} of 8), so it waits longer"),
    };
    let by = |entry: &WhyEntry| match &entry.by {
        None => "this node".to_owned(),
        Some(id) => names.of(id).to_owned(),
    };
    let mut table = Table::new(&["AT", "WHAT", "BY", "DETAIL"]);
    for entry in &why.story {
        table.row(vec![
            clock.show(&entry.at).into(),
            entry.what.as_str().into(),
            by(entry).into(),
            Cell::prose(&entry.detail),
        ]);
    }
    let mut text = Text::painted([(heading.as_str(), Paint::Bold)], layout.colour);
    text.push(Text::line(judge));
    text.push(Text::line(""));
    text.push(table.render(layout));
    text.push(namesakes(why, layout));
    text
}

/// Lists the other members that have the same name. The list shows their ids, so that the user can
/// select one of them in the next command.
fn namesakes(why: &Why, layout: Layout) -> Text {
    if why.namesakes.is_empty() {
        return Text::default();
    }
    let mut table = Table::new(&["ID", "STATE", "ADDRESS"]);
    for member in &why.namesakes {
        table.row(vec![
            member.id.as_str().into(),
            member.state.as_str().into(),
            member.address.as_str().into(),
        ]);
    }
    let name = &why.member.name;
    let mut text = Text::line("");
    text.push(Text::line(format!(
        "other members have the name {name}, too; ask for one of them by its id:"
    )));
    text.push(table.render(layout));
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_client::Member;
    use serde_json::json;

    use super::*;
    use crate::table::tests::pipe;
    use crate::time::tests::noon;

    fn why_bo() -> Why {
        serde_json::from_value(json!({
            "member": {"id": "b0", "name": "bo", "role": "worker", "address": "127.0.0.1:7782",
                "state": "failed", "incarnation": 7, "messages": 1, "version": "0.1.0",
                "tags": {}, "rtt_ms": null, "since": "2026-11-23T02:16:26.123Z"},
            "awareness": 2,
            "story": [
                {"at": "2026-11-23T02:16:25.000Z", "what": "accused", "by": "a1", "detail": "no ack"},
                {"at": "2026-11-23T02:16:26.000Z", "what": "failed", "by": null, "detail": ""}
            ]
        }))
        .unwrap()
    }

    #[test]
    fn a_story_names_accusers_and_the_judges_own_health() {
        let mut names = Names::default();
        names.learn_member(&Member {
            id: "a1".into(),
            name: "ann".into(),
            ..why_bo().member
        });
        let text = story(&why_bo(), &names, &noon(), pipe(80));
        assert_eq!(
            text.as_str(),
            "bo is failed since 02:16:26 (incarnation 7, 127.0.0.1:7782)\n\
             seen by a node that is overloaded itself (2 of 8), so it waits longer\n\n\
             AT        WHAT     BY         DETAIL\n\
             02:16:25  accused  ann        no ack\n\
             02:16:26  failed   this node\n"
        );
    }

    #[test]
    fn a_story_ends_with_the_others_of_that_name_and_their_whole_ids() {
        let mut why = why_bo();
        why.namesakes = vec![Member {
            id: "7f3a".repeat(8),
            address: "[2001:db8:1234:5678:9abc:def0:1234:5678]:65535".into(),
            ..why.member.clone()
        }];
        let text = story(&why, &Names::default(), &noon(), pipe(80));
        let text = text.as_str();
        let end = "\nother members have the name bo, too; ask for one of them by its id:\n\
             ID                                STATE   ADDRESS\n\
             7f3a7f3a7f3a7f3a7f3a7f3a7f3a7f3a  failed  [2001:db8:1234:5678:9abc:def0:1234:5678]:65535\n";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn a_long_reason_is_told_to_its_end() {
        let mut why = why_bo();
        why.story[1].detail = "refused this node and every witness that was asked".into();
        let text = story(&why, &Names::default(), &noon(), pipe(60));
        let text = text.as_str();
        assert!(
            text.ends_with(
                "02:16:26  failed   this node  refused this node and every\n\
                 \u{20}                             witness that was asked\n"
            ),
            "{text}"
        );
    }
}
