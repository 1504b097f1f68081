//! Stories: cases that take too long or too many hosts for a random trial.

use std::sync::Arc;
use std::time::Duration;

use dui_core::{Mono, Now};
use dui_kv::roster::{Edit, Host, Roster, Standing, TokenList, Visit, World};

use super::cluster::{issuer, secrets};
use crate::host::renewer::{self, Facts, Problem};
use crate::host::round::{Manager, Reply};
use crate::host::{HostFile, Renewer};
use crate::rollout::{Output, Rollout};

const DAY_MS: u64 = 86_400_000;

fn after(roster: &Arc<Roster>, edit: &Edit) -> Arc<Roster> {
    let world = World {
        now_ms: 0,
        is_live: &|_| false,
        forgotten: &[],
    };
    let patch = roster.decide(edit, &world).unwrap();
    patch.map_or(roster.clone(), |it| roster.patched(it).unwrap().into())
}

fn visit(number: u64) -> Edit {
    let host = Host {
        id: format!("host-{number}"),
        joined_ms: number,
        ..Host::default()
    };
    let standing = Standing {
        host: host.clone(),
        ..Standing::default()
    };
    Edit::Visit(Box::new(Visit {
        host,
        standing: Some(standing),
        ..Visit::default()
    }))
}

#[test]
fn autoscaling_leaves_the_rows_of_a_thousand_workers() {
    let (mut rollout, mut roster) = (Rollout::new(true), Arc::default());
    // Ten workers come and go each minute, for five hours.
    for minute in 0..300 {
        let now = Duration::from_mins(minute);
        for number in minute * 10..minute * 10 + 10 {
            roster = after(&roster, &visit(number));
        }
        rollout.handle_facts(now, &roster, Vec::new());
        loop {
            match rollout.poll(now) {
                Output::Edit(edit) => roster = after(&roster, &edit),
                Output::WakeAt(_) => break,
                _ => {}
            }
        }
    }
    let mut left = Vec::from_iter(roster.hosts().map(|it| it.joined_ms));
    left.sort_unstable();
    assert_eq!(left, Vec::from_iter(2_000..3_000));
    assert!(
        after(&roster, &visit(0)).standing("host-0").is_some(),
        "its seal lets it in"
    );

    // A new leader cannot know how long a worker has been away.
    let mut next = Rollout::new(true);
    next.handle_facts(Mono::from_hours(9), &after(&roster, &visit(0)), Vec::new());
    assert!((0..9).all(|_| !matches!(next.poll(Mono::from_hours(9)), Output::Edit(_))));
}

#[test]
fn many_lines_with_addresses_push_no_name_out() {
    let mut file = HostFile::default();
    file.remember(
        &["https://10.0.0.1:443".into()],
        &["dui.example".into(), "fd00::7".into()],
        7777,
    );
    assert_eq!(
        file.addresses,
        [
            "https://10.0.0.1:443",
            "https://dui.example:443",
            "https://[fd00::7]:443"
        ]
    );
    for number in 0..50 {
        file.remember(&[format!("https://10.0.1.{number}:443")], &[], 7777);
    }
    assert_eq!(file.addresses.len(), 9);
    assert_eq!(file.addresses[0], "https://10.0.1.49:443");
    assert_eq!(file.addresses[8], "https://dui.example:443");
}

/// A manager with this clock answers the host. Returns when the new certificate was made, if one is used.
fn answer(renewer: &mut Renewer, now: Now, managers_wall_ms: u64) -> Option<u64> {
    renewer.handle_facts(now.mono, Facts::default());
    let mut served = None;
    loop {
        match renewer.poll(now) {
            renewer::Output::Ask(ask) => {
                let standing = renewer.file().credentials.clone().unwrap().standing;
                let mut new = issuer(secrets())
                    .issue(standing, Vec::new(), managers_wall_ms)
                    .unwrap();
                new.token_list = Some(TokenList::default());
                let (round, manager, result) = (ask.round, ask.manager, Ok(new));
                renewer.handle_reply(
                    now,
                    Reply {
                        round,
                        manager,
                        result,
                    },
                );
            }
            renewer::Output::UseCertificate(it) => served = Some(it.made_ms),
            renewer::Output::WakeAt(_) => return served,
            _ => {}
        }
    }
}

fn founded(wall_ms: u64) -> HostFile {
    let (mut file, issuer) = (HostFile::default(), issuer(secrets()));
    file.found(
        &issuer,
        Standing::default(),
        Host::default(),
        Vec::new(),
        wall_ms,
    )
    .unwrap();
    file
}

#[test]
fn a_host_keeps_its_certificate_only_if_the_wrong_clock_is_the_managers() {
    let at = |hours: u64| Now {
        mono: Mono::from_hours(hours),
        wall_ms: 100 * DAY_MS + hours * 3_600_000,
    };
    let file = HostFile {
        is_listed: true,
        ..founded(100 * DAY_MS)
    };
    let started = || Renewer::new(Mono::ZERO, file.clone(), Vec::new(), 0);
    assert_eq!(
        answer(&mut started(), at(0), 140 * DAY_MS),
        Some(140 * DAY_MS),
        "it was off for 40 days"
    );
    assert_eq!(answer(&mut started(), at(0), 10 * DAY_MS), None);

    let mut running = started();
    assert_eq!(
        answer(&mut running, at(0), 100 * DAY_MS),
        Some(100 * DAY_MS)
    );
    assert_eq!(answer(&mut running, at(1), 140 * DAY_MS), None);
    assert!(matches!(
        running.problem(at(2).mono),
        Some(Problem::ClocksDiffer { .. })
    ));
}

#[test]
fn a_restore_asks_no_manager_of_the_cluster_that_still_runs() {
    let mut file = HostFile {
        restores: true,
        ..founded(0)
    };
    file.remember(&[], &["dui.example".into()], 7777);
    let mut renewer = Renewer::new(Mono::ZERO, file, Vec::new(), 0);
    renewer.handle_facts(Mono::ZERO, Facts::default());
    let asked = (0..9).filter_map(|seconds| {
        match renewer.poll(Now {
            mono: Mono::from_secs(seconds),
            wall_ms: 0,
        }) {
            renewer::Output::Ask(ask) => Some(ask.manager),
            _ => None,
        }
    });
    assert_eq!(Vec::from_iter(asked), [Manager::Own]);
}
