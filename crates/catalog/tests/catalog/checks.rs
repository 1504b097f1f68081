//! Checks: no instance is lost or healthy by accident.

use dui_catalog::{Check, Status};
use dui_sim::Dice;
use serde_json::{Value, json};

use crate::site::{Site, definition};

fn run(site: &mut Site, at: usize, passes: bool) {
    let (owner, now) = (&mut site.agents[at].owner, site.now.mono);
    let status = [Status::Critical, Status::Passing][usize::from(passes)];
    if let Some(serial) = owner.get("web").map(|it| it.serial) {
        owner.report(now, "service:web", serial, status, "refused");
    }
    site.pass(0);
}

fn check(json: Value) -> Check {
    serde_json::from_value(json).unwrap()
}

fn web(check: Value) -> Value {
    json!({"name": "web", "id": "web", "port": 80, "checks": [check]})
}

#[test]
fn an_instance_whose_runs_pass_stays_and_keeps_its_service_from_being_empty() {
    let (mut removals, mut resorts) = (0, 0);
    for seed in 0..100 {
        let (mut site, mut dice) = (Site::of(&["ann", "bo", "cy"]), Dice::new(seed));
        let interval_ms = *dice.pick(&[500, 1_000, 10_000, 90_000]).unwrap();
        let interval = format!("{interval_ms}ms");
        let check = json!({"tcp": "", "interval": interval, "deregister_after": "1m", "failures_before_critical": dice.below(3)});
        (1..3).for_each(|at| site.register(at, web(check.clone())));
        // Some instances share a database, so they fail together.
        let (failures, is_shared) = (dice.below(1_000_000) as u32, dice.chance(500_000));
        let (mut failing_ms, mut passes) = ([None::<u64>; 3], true);
        for step in 0..400 {
            for (at, failing_ms) in failing_ms.iter_mut().enumerate().skip(1) {
                if at == 1 || !is_shared {
                    passes = !dice.chance(failures);
                }
                if site.agents[at].owner.get("web").is_none() {
                    continue;
                }
                run(&mut site, at, passes);
                *failing_ms = (!passes).then(|| failing_ms.map_or(0, |ms| ms + interval_ms));
                if site.agents[at].owner.get("web").is_none() {
                    assert!(*failing_ms >= Some(60_000), "seed {seed}, step {step}");
                    (removals, *failing_ms) = (removals + 1, Some(0));
                }
            }
            let owners = || {
                site.agents
                    .iter()
                    .filter(|it| it.owner.get("web").is_some())
                    .count()
            };
            let before = owners();
            site.pass(interval_ms - 1);
            let any_passes = failing_ms[1..].contains(&None);
            assert!(
                !any_passes || !site.healthy("web").is_empty(),
                "seed {seed}, step {step}"
            );
            assert_eq!(site.why("web").len(), before, "only a failed run removes");
            resorts += site
                .why("web")
                .iter()
                .filter(|it| it.ends_with("last resort"))
                .count();
            site.pass(1);
        }
    }
    assert!(removals > 10 && resorts > 100, "{removals}, {resorts}");
}

#[test]
fn an_instance_that_is_held_back_serves_only_while_no_other_does_and_only_while_it_lives() {
    let mut site = Site::of(&["ann", "bo"]);
    site.register(1, web(json!({"tcp": ""})));
    for _ in 0..9 {
        run(&mut site, 1, true);
        site.pass(60_000);
        run(&mut site, 1, false);
    }
    run(&mut site, 1, true);
    let held = "it is held back after repeated failures of a tcp check";
    assert_eq!(site.why("web"), [format!("{held}, but is the last resort")]);
    site.register(0, json!({"name": "web"}));
    assert_eq!(
        (site.healthy("web"), &*site.why("web")[1]),
        (vec!["web-0@ann".into()], held)
    );
    site.restart(1, false);
    site.pass(0);
    assert_eq!(site.why("web")[1], held);
    site.agents[0].owner.deregister("web-0").unwrap();
    run(&mut site, 1, false);
    site.pass(5_000);
    assert_eq!(
        (site.healthy("web").len(), site.why("web")),
        (0, vec!["tcp check: refused".into()])
    );
}

#[test]
fn a_check_that_was_added_outlives_a_registration_and_a_restart() {
    let mut site = Site::of(&["ann", "bo"]);
    let (now, passing) = (site.now.mono, json!({"ttl": "1h", "status": "passing"}));
    site.register(1, web(passing));
    let owner = &mut site.agents[1].owner;
    owner
        .add_check(
            now,
            Some("web"),
            check(json!({"id": "sealed", "ttl": "1h", "notes": "new"})),
        )
        .unwrap();
    let tagged = definition(json!({"name": "web", "id": "web", "tags": ["standby"]}));
    owner.register_keeping_checks(now, tagged).unwrap();
    site.pass(0);
    let before = site.agents[1].owner.instance("web");
    let for_older = &json!(site.agents[1].owner.saved())["instances"]["0"]["definition"];
    assert_eq!(
        for_older["checks"][1],
        json!({"id": "sealed", "ttl": "3600s"})
    );
    site.restart(1, false);
    site.pass(1);
    assert_eq!(
        (
            site.agents[1].owner.instance("web"),
            site.healthy("web").len()
        ),
        (before, 0)
    );
    site.agents[1].owner.remove_check(now, "sealed").unwrap();
    site.agents[1]
        .owner
        .heartbeat(now, "service:web", Status::Warning, "slow")
        .unwrap();
    site.pass(0);
    assert_eq!(site.why("web"), ["ttl check: slow"]);
}

#[test]
fn a_check_of_a_node_counts_for_all_of_its_instances_and_each_change_is_news() {
    let mut site = Site::of(&["ann", "bo"]);
    let (now, bo) = (site.now.mono, site.members[1].id);
    let disk = check(json!({"id": "disk", "ttl": "2s", "status": "passing"}));
    site.agents[1].owner.add_check(now, None, disk).unwrap();
    site.register(1, json!({"name": "web"}));
    assert_eq!(
        site.agents[0].catalog().names().collect::<Vec<_>>(),
        ["web"]
    );
    site.pass(2_000);
    assert_eq!(
        site.why("web"),
        ["ttl check of its node: no heartbeat came in time"]
    );
    assert_eq!(
        (
            site.agents[0].catalog().checks_of(bo).count(),
            site.why("").len()
        ),
        (1, 0)
    );
    site.agents[1].owner.remove_check(now, "disk").unwrap();
    site.pass(0);
    site.agents[1].owner.deregister("web-0").unwrap();
    site.pass(0);
    for agent in &mut site.agents {
        let news = agent.take_news().into_iter();
        let news = news
            .map(|(_, it)| format!("{} {}", it.id, it.status.map_or("removed", Status::as_str)));
        let expected = [
            "disk critical",
            "web-0 critical",
            "disk removed",
            "web-0 passing",
            "web-0 removed",
        ];
        assert_eq!(news.collect::<Vec<_>>(), expected);
    }
}
