//! Leader: `dui leader` shows the leader, or moves the leadership.

use dui_client::{Client, Leader, LeaderState, WatchEvent, WatchFilter};

use crate::args::{LeaderArgs, LeaderCommand, MoveArgs};
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Record};
use crate::text::{Paint, Text};

/// Shows the leader. With `--watch`, also shows each change of the leader. The exit code is 1 if
/// there is no leader.
pub(crate) async fn leader(args: LeaderArgs) -> Result<u8, Failure> {
    if let Some(LeaderCommand::Move(args)) = args.command {
        return hand_over(args).await;
    }
    let client = client(&args.ask)?;
    let mut screen = Screen::stdout();
    if args.watch {
        return follow(&client, args.json, &mut screen).await;
    }
    let leader = client.leader().await?;
    screen.print(&shown(&leader, args.json, &screen)?)?;
    Ok(u8::from(!leader.is_led()))
}

async fn follow(client: &Client, as_json: bool, screen: &mut Screen) -> Result<u8, Failure> {
    let filter = WatchFilter {
        leader: true,
        ..WatchFilter::default()
    };
    let mut watch = client.watch(&filter, None).await?;
    while let Some(watched) = watch.next().await {
        if let WatchEvent::LeaderChanged(leader) = watched?.event {
            let text = shown(&leader, as_json, screen)?;
            if as_json {
                screen.print(&text)?;
            } else {
                screen.draw(&text, &Text::default())?;
            }
        }
    }
    Ok(0)
}

async fn hand_over(args: MoveArgs) -> Result<u8, Failure> {
    let leader = client(&args.ask)?.move_leader(&args.node).await?;
    let screen = Screen::stdout();
    screen.print(&shown(&leader, args.json, &screen)?)?;
    Ok(0)
}

fn shown(leader: &Leader, as_json: bool, screen: &Screen) -> Result<Text, Failure> {
    if as_json {
        return Ok(Text::json(leader)?);
    }
    Ok(picture(leader, screen.layout()))
}

fn picture(leader: &Leader, layout: Layout) -> Text {
    let number = |number: Option<u64>| number.map(|it| it.to_string());
    let fields = [
        ("name", leader.name.clone()),
        ("id", leader.id.clone()),
        ("address", leader.address.clone()),
        ("term", number(leader.term)),
        ("revision", number(leader.revision)),
    ];
    let mut record = Record::default();
    for (label, text) in fields {
        if let Some(text) = text {
            record.field(label, text);
        }
    }
    let state = Cell::painted(leader.state.as_str(), paint(leader.state));
    record.field("state", state);
    if let Some(why) = &leader.why {
        record.field("why", Cell::prose(why));
    }
    record.render(layout)
}

fn paint(state: LeaderState) -> Paint {
    match state {
        LeaderState::Led => Paint::Good,
        LeaderState::Electing => Paint::Doubtful,
        _ => Paint::Bad,
    }
}

/// Describes a change of the leader in one line.
pub(super) fn line(leader: &Leader) -> String {
    let number = |number: Option<u64>| number.map_or_else(|| "-".into(), |it| it.to_string());
    let place = format!(
        "term {}, revision {}",
        number(leader.term),
        number(leader.revision)
    );
    match (&leader.name, &leader.address) {
        (Some(name), Some(address)) => format!("leader     {name}  {address}  ({place})"),
        _ => {
            let why = leader.why.as_deref().unwrap_or_default();
            format!("leader     nobody ({}): {why}", leader.state)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::pipe;

    fn led() -> Leader {
        Leader {
            id: Some("7f3a".repeat(8)),
            name: Some("ann".into()),
            address: Some("127.0.0.1:7781".into()),
            term: Some(3),
            cluster_id: Some("c1".repeat(16)),
            revision: Some(9),
            state: LeaderState::Led,
            why: None,
        }
    }

    fn unled() -> Leader {
        Leader {
            id: None,
            name: None,
            address: None,
            state: LeaderState::Electing,
            why: Some("too few of those who vote are alive: start them again".into()),
            ..led()
        }
    }

    #[test]
    fn a_leader_has_a_line_for_each_field() {
        let id = "7f3a".repeat(8);
        assert_eq!(
            picture(&led(), pipe(80)).as_str(),
            format!(
                "name      ann\nid        {id}\naddress   127.0.0.1:7781\n\
                 term      3\nrevision  9\nstate     led\n"
            )
        );
    }

    #[test]
    fn without_one_the_reason_follows_to_its_end() {
        assert_eq!(
            picture(&unled(), pipe(40)).as_str(),
            "term      3\nrevision  9\nstate     electing\n\
             why       too few of those who vote are\n\
             \u{20}         alive: start them again\n"
        );
    }

    #[test]
    fn a_change_is_one_line() {
        assert_eq!(
            line(&led()),
            "leader     ann  127.0.0.1:7781  (term 3, revision 9)"
        );
        assert_eq!(
            line(&unled()),
            "leader     nobody (electing): too few of those who vote are alive: start them again"
        );
    }
}
