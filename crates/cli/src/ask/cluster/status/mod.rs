//! Status: `dui status` shows the most important data about a node and its cluster.

mod each_node;
mod summary;

use dui_client::{
    Code, DiskUse, HealthCondition, HealthReport, Leader, MemberCounts, MemberState, NodeStatus,
    Protection, ProviderInfo, ProviderState, StoreUse,
};
use dui_node::SPARE_BYTES;
use serde::Serialize;

use crate::args::StatusArgs;
use crate::ask::common::client::client;
use crate::ask::common::phrases::size;
use crate::failure::{FAILED, Failure};
use crate::screen::Screen;
use crate::table::{Cell, Record};
use crate::text::Paint;
use summary::HealthSummary;

/// A status with the health of the cluster, for `--json`.
#[derive(Serialize)]
struct WithHealth<'a, T> {
    #[serde(flatten)]
    status: &'a T,
    #[serde(flatten)]
    summary: &'a HealthSummary,
    conditions: &'a [HealthCondition],
    store: Option<StoreUse>,
    cluster_version: Option<u32>,
    backup_age_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    protection: Option<&'a Protection>,
}

impl<'a, T> WithHealth<'a, T> {
    fn new(status: &'a T, report: &'a HealthReport, summary: &'a HealthSummary) -> Self {
        Self {
            status,
            summary,
            conditions: &report.conditions,
            store: report.store,
            cluster_version: report.cluster_version,
            backup_age_ms: report.backup_age_ms,
            protection: None,
        }
    }
}

/// Shows the state of a node and of its cluster.
pub(crate) async fn status(args: StatusArgs) -> Result<u8, Failure> {
    let client = client(&args.ask)?;
    let screen = Screen::stdout();
    let report = match client.health_report().await {
        // An older node reports no conditions.
        Err(error) if error.is(Code::UnknownPath) => None,
        report => Some(report?),
    };
    let status = client.status().await?;
    let summary = HealthSummary::of(&status, report.as_ref());
    let report = report.unwrap_or_default();
    let code = if args.check && !summary.is_healthy() {
        FAILED
    } else {
        0
    };
    if args.cluster {
        let cluster = client.cluster().await?;
        screen.answer(
            args.json,
            &WithHealth::new(&cluster, &report, &summary),
            || {
                let mut text = each_node::picture(&cluster, screen.layout());
                let mut record = Record::default();
                let faults = report.conditions.iter().filter(|it| it.severity != "info");
                faults.for_each(|it| condition(&mut record, it));
                // Scripts count the rows.
                if args.check || screen.is_a_terminal() {
                    record.field("verdict", summary.cell());
                }
                text.push(record.render(screen.layout()));
                text
            },
        )?;
        return Ok(code);
    }

    let protection = match client.protection().await {
        Err(error) if error.is(Code::UnknownPath) => None,
        protection => Some(protection?),
    };
    let protection = protection.as_ref();
    let text = || {
        let mut record = fields(&status, &report, protection);
        record.field("verdict", summary.cell());
        record.render(screen.layout())
    };
    screen.answer(
        args.json,
        &WithHealth {
            protection,
            ..WithHealth::new(&status, &report, &summary)
        },
        text,
    )?;
    Ok(code)
}

fn fields(status: &NodeStatus, report: &HealthReport, protection: Option<&Protection>) -> Record {
    let mut record = Record::default();
    record.field("cluster", status.cluster.as_str());
    record.field("node", status.name.as_str());
    record.field("id", status.id.as_str());
    let place = format!("{}, {}", status.address, status.role);
    record.field("address", place);
    record.field("version", status.build.as_str());
    record.field("state", health(status));
    record.field("leader", leader(&status.leader));
    record.field("members", members(status.members));
    if let Some(it) = protection {
        record.field("survives", Cell::prose(survives(it)));
        record.field("dashboard", it.dashboard.as_str());
        record.field("security", Cell::prose(protected(it)));
    }
    let key = status.key.as_deref();
    let key = key.unwrap_or("none: packets are not encrypted");
    record.field("key", Cell::prose(key));
    let mut label = "discovery";
    for provider in &status.providers {
        record.field(label, found(provider));
        label = "";
    }
    let shared = status.shared;
    let (used, most) = (size(shared.bytes), size(shared.bytes_max));
    record.field("entries", format!("{} ({used} of {most})", shared.entries));
    if let (Some(store), Some(version)) = (report.store, report.cluster_version) {
        let (used, most) = (size(store.bytes), size(store.quota_bytes));
        record.field(
            "store",
            format!("{used} of {most}, cluster version {version}"),
        );
    }
    record.field("disk", disk(status.disk.as_ref()));
    if let Some(ms) = report.backup_age_ms {
        let age = jiff::SignedDuration::from_secs((ms / 1_000).cast_signed());
        record.field("backup", format!("{age:#} old"));
    }
    for found in &report.conditions {
        condition(&mut record, found);
    }
    record
}

fn survives(
    &Protection {
        voters, survives, ..
    }: &Protection,
) -> String {
    match survives {
        None if voters == 0 => "no failure: no manager votes yet".into(),
        None => format!("no failure: too few of {voters} voting managers are alive"),
        Some(0) if voters < 3 => "no failure of a manager: that needs three".into(),
        Some(0) => format!("no further failure among {voters} voting managers"),
        Some(1) => format!("1 failure among {voters} voting managers"),
        Some(count) => format!("{count} failures among {voters} voting managers"),
    }
}

fn protected(it: &Protection) -> String {
    let all = [
        ("cluster key", it.cluster_key),
        ("managers' key", it.managers_key),
        ("tokens", it.tokens),
        ("TLS", it.tls),
    ];
    let part = |(start, is_on): (&str, bool)| {
        let names: Vec<_> = all
            .iter()
            .filter(|it| it.1 == is_on)
            .map(|it| it.0)
            .collect();
        (!names.is_empty()).then(|| format!("{start} {}", names.join(", ")))
    };
    Vec::from_iter(
        [("on:", true), ("off:", false)]
            .into_iter()
            .filter_map(part),
    )
    .join("; ")
}

fn condition(record: &mut Record, found: &HealthCondition) {
    let text = format!("{} on {}: {}", found.name, found.node, found.cause);
    record.field(&found.severity, Cell::prose(text));
    record.field("", Cell::prose(format!("→ {}", found.remedy)));
}

fn health(status: &NodeStatus) -> Cell {
    let state = status.state;
    let (text, paint) = match (state, status.ready, status.awareness) {
        (MemberState::Alive, true, 0) => ("alive and ready".into(), Paint::Good),
        (MemberState::Alive, true, ill) => {
            let text = format!("alive and ready, but overloaded ({ill} of 8)");
            (text, Paint::Doubtful)
        }
        (MemberState::Alive, false, _) => ("alive, but not ready".into(), Paint::Doubtful),
        _ => (state.to_string(), Paint::Bad),
    };
    Cell::painted(text, paint)
}

fn leader(leader: &Leader) -> Cell {
    match (&leader.name, leader.revision) {
        (Some(name), Some(token)) => format!("{name}, fencing token {token}").into(),
        _ => {
            let why = leader.why.as_deref().unwrap_or_default();
            Cell::prose(format!("nobody ({}): {why}", leader.state))
        }
    }
}

fn members(counts: MemberCounts) -> Cell {
    let states = [
        (counts.alive, MemberState::Alive),
        (counts.suspect, MemberState::Suspect),
        (counts.failed, MemberState::Failed),
        (counts.left, MemberState::Left),
    ];
    let seen = states.iter().filter(|(count, _)| *count > 0);
    let seen: Vec<String> = seen
        .map(|(count, state)| format!("{count} {state}"))
        .collect();
    seen.join(", ").into()
}

fn found(provider: &ProviderInfo) -> Cell {
    let ProviderInfo {
        name, found, error, ..
    } = provider;
    Cell::prose(match provider.state {
        ProviderState::Failing => {
            let why = error.as_deref().unwrap_or_default();
            format!("{name} does not work: {why}")
        }
        ProviderState::Waiting => format!("{name}: no node has answered yet"),
        ProviderState::Working => format!("{name}: {found} found"),
    })
}

fn disk(disk: Option<&DiskUse>) -> Cell {
    match disk {
        Some(DiskUse {
            path,
            free_bytes: Some(free @ ..SPARE_BYTES),
        }) => {
            let text = format!("{path}, only {} free: writes can fail", size(*free));
            Cell::painted(text, Paint::Bad)
        }
        Some(DiskUse {
            path,
            free_bytes: Some(free),
        }) => format!("{path}, {} free", size(*free)).into(),
        Some(DiskUse { path, .. }) => {
            let text = format!("{path}, which hangs");
            Cell::painted(text, Paint::Bad)
        }
        None => Cell::prose("none: this node keeps everything in memory"),
    }
}

#[cfg(test)]
mod tests {
    use dui_client::{LeaderState, Role, SharedUse};

    use super::*;
    use crate::table::tests::pipe;

    fn of_ann() -> NodeStatus {
        let provider = |name: &str, state, error: Option<&str>| ProviderInfo {
            name: name.into(),
            detail: String::new(),
            state,
            error: error.map(Into::into),
            found: 2,
            heard: 9,
            last: None,
        };
        NodeStatus {
            id: "7f3a".repeat(8),
            name: "ann".into(),
            role: Role::Manager,
            address: "127.0.0.1:7781".into(),
            state: MemberState::Alive,
            ready: true,
            awareness: 0,
            build: "0.1.0 (3f2a9c0d5e6b)".into(),
            cluster: "dui".into(),
            leader: Leader {
                id: Some("b0".into()),
                name: Some("bo".into()),
                address: Some("127.0.0.1:7782".into()),
                term: Some(3),
                cluster_id: Some("c1".into()),
                revision: Some(9),
                state: LeaderState::Led,
                why: None,
            },
            members: MemberCounts {
                alive: 3,
                failed: 1,
                ..MemberCounts::default()
            },
            key: None,
            providers: vec![
                provider("multicast", ProviderState::Working, None),
                provider("broadcast", ProviderState::Failing, Some("no such network")),
            ],
            shared: SharedUse {
                entries: 12,
                bytes: 3_500,
                bytes_max: 256 << 20,
            },
            disk: Some(DiskUse {
                path: "/var/lib/dui".into(),
                free_bytes: Some(12 << 30),
            }),
        }
    }

    #[test]
    fn a_status_has_everything_for_a_first_look() {
        assert_eq!(
            fields(&of_ann(), &HealthReport::default(), None)
                .render(pipe(80))
                .as_str(),
            "cluster    dui\n\
             node       ann\n\
             id         7f3a7f3a7f3a7f3a7f3a7f3a7f3a7f3a\n\
             address    127.0.0.1:7781, manager\n\
             version    0.1.0 (3f2a9c0d5e6b)\n\
             state      alive and ready\n\
             leader     bo, fencing token 9\n\
             members    3 alive, 1 failed\n\
             key        none: packets are not encrypted\n\
             discovery  multicast: 2 found\n\
             \u{20}          broadcast does not work: no such network\n\
             entries    12 (3.4 KiB of 256.0 MiB)\n\
             disk       /var/lib/dui, 12.0 GiB free\n"
        );
    }

    #[test]
    fn a_status_warns_of_a_full_disk() {
        let mut status = of_ann();
        status
            .disk
            .iter_mut()
            .for_each(|it| it.free_bytes = Some(0));
        let text = fields(&status, &HealthReport::default(), None).render(pipe(80));
        let told = "/var/lib/dui, only 0 bytes free: writes can fail\n";
        assert!(text.as_str().ends_with(told), "{text:?}");
    }

    #[test]
    fn a_status_says_what_is_missing() {
        let mut status = of_ann();
        status.ready = false;
        status.leader.name = None;
        status.leader.state = LeaderState::Electing;
        status.leader.why = Some("two of three managers are gone".into());
        status.disk = None;
        let text = fields(&status, &HealthReport::default(), None).render(pipe(80));
        for told in [
            "alive, but not ready",
            "nobody (electing): two of three managers are gone",
            "keeps everything in memory",
        ] {
            assert!(text.as_str().contains(told), "{text:?}");
        }
    }
}
