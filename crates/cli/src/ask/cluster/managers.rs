//! Managers: `dui managers` shows the managers, or sets which of them may vote.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_client::{Client, LagList, Manager, ManagerList, MemberState, Part};
use tokio::time::{Instant, sleep};

use crate::args::{ManagersArgs, ManagersCommand, VoterArgs};
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};

/// How long `demote` waits for stand-bys to bring the voters back to three.
const REFILL_MAX: Duration = Duration::from_secs(2);

/// Lists the managers, or promotes or demotes one.
pub(crate) async fn managers(args: ManagersArgs) -> Result<(), Failure> {
    match args.command {
        Some(ManagersCommand::Promote(args)) => {
            let manager = client(&args.ask)?.promote(&args.node).await?;
            let what = match manager.part {
                Part::Leader | Part::Voter => "votes",
                _ => "will vote when another voter is needed: the number of voters must be odd",
            };
            return report(&args, &manager, what);
        }
        Some(ManagersCommand::Demote(args)) => {
            let client = client(&args.ask)?;
            let manager = client.demote(&args.node).await?;
            if manager.part != Part::Standby {
                let what = "still votes, and becomes a stand-by when another manager replaces it";
                return report(&args, &manager, what);
            }
            report(&args, &manager, "stands by")?;
            // The demotion is done, whether or not the list can be had.
            if let Some(line) = remaining(&client).await {
                stderr::write(Text::line(line).as_str());
            }
            return Ok(());
        }
        None => {}
    }
    let client = client(&args.ask)?;
    let list = client.managers().await?;
    let screen = Screen::stdout();
    if args.json {
        return Ok(screen.print(&Text::json(&list)?)?);
    }
    // A node of an older release does not know the lag. The other columns are still of use.
    let lags = client.lag().await.unwrap_or_default();
    let members = client.members(&[]).await.unwrap_or_default().into_iter();
    let zones = members
        .filter_map(|mut it| Some((it.id, it.tags.remove("zone")?)))
        .collect();
    Ok(screen.print(&table(&list, &lags, &zones, screen.layout()))?)
}

/// Says which managers still vote. A new leader votes alone until it has heard from the stand-bys,
/// so this waits a moment if there are enough of them.
async fn remaining(client: &Client) -> Option<String> {
    let by = Instant::now() + REFILL_MAX;
    let voters = loop {
        let mut managers = client.managers().await.ok()?.managers;
        let alive = managers.iter().filter(|it| it.state == MemberState::Alive);
        let can_refill = alive.count() > 3;
        managers.retain(|it| matches!(it.part, Part::Leader | Part::Voter));
        if managers.len() >= 3 || !can_refill || Instant::now() >= by {
            break managers;
        }
        sleep(REFILL_MAX / 20).await;
    };
    match &voters.iter().map(|it| it.name.as_str()).collect::<Vec<_>>()[..] {
        [] => None,
        [only] => Some(format!(
            "dui: only {only} votes now, so the cluster survives no failure. The number of voters \
             is odd: start another manager"
        )),
        names => Some(format!("dui: {} vote now", names.join(", "))),
    }
}

fn report(args: &VoterArgs, manager: &Manager, what: &str) -> Result<(), Failure> {
    let text = || Text::line(format!("{} {what}", manager.name));
    Screen::stdout().answer(args.json, manager, text)
}

fn table(
    list: &ManagerList,
    lags: &LagList,
    zones: &BTreeMap<String, String>,
    layout: Layout,
) -> Text {
    let has_zones = list.managers.iter().any(|it| zones.contains_key(&it.id));
    let mut heading = vec!["NAME", "ADDRESS", "STATE", "PART", "DISK", "MATCHED", "LAG"];
    heading.extend(has_zones.then_some("ZONE"));
    let mut table = Table::new(&heading);
    let number = |it: Option<u64>| it.map_or("-".into(), |it| it.to_string());
    for manager in &list.managers {
        let durable = match manager.durable {
            Some(true) => "yes",
            Some(false) => "no",
            None => "-",
        };
        let lag = lags.managers.iter().find(|it| it.id == manager.id);
        let mut row = vec![
            manager.name.as_str().into(),
            manager.address.as_str().into(),
            manager.state.as_str().into(),
            Cell::painted(manager.part.as_str(), paint(manager.part)),
            durable.into(),
            number(manager.matched).into(),
            number(lag.and_then(|it| it.lag)).into(),
        ];
        row.extend(has_zones.then(|| zones.get(&manager.id).map_or("-", String::as_str).into()));
        table.row(row);
    }
    let mut text = table.render(layout);
    if list.changing {
        text.push(Text::line(""));
        text.push(Text::line("the managers that vote are being changed"));
    }
    text
}

fn paint(part: Part) -> Paint {
    match part {
        Part::Leader => Paint::Bold,
        Part::Voter => Paint::Good,
        Part::Learner => Paint::Doubtful,
        _ => Paint::Dim,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::pipe;

    #[test]
    fn what_is_not_known_of_a_manager_is_a_dash() {
        let manager = |name: &str, part, durable, matched| Manager {
            id: "7f3a".repeat(8),
            name: name.into(),
            address: "127.0.0.1:7781".into(),
            state: MemberState::Alive,
            part,
            durable,
            matched,
        };
        let list = ManagerList {
            managers: vec![
                manager("ann", Part::Leader, Some(true), Some(40)),
                manager("bo", Part::Standby, None, None),
            ],
            cluster_id: None,
            changing: true,
        };
        assert_eq!(
            table(&list, &LagList::default(), &BTreeMap::new(), pipe(80)).as_str(),
            "NAME  ADDRESS         STATE  PART     DISK  MATCHED  LAG\n\
             ann   127.0.0.1:7781  alive  leader   yes   40       -\n\
             bo    127.0.0.1:7781  alive  standby  -     -        -\n\
             \n\
             the managers that vote are being changed\n"
        );
    }
}
