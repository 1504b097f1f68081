//! Owner: what becomes of the instances of one node.

use std::collections::BTreeSet;

use dui_catalog::{Origin, Refused, Status};
use serde_json::json;

use crate::site::{Site, definition};

fn beat(site: &mut Site, status: Status, note: &str) {
    let now = site.now.mono;
    site.agents[1]
        .owner
        .heartbeat(now, "service:web-80", status, note)
        .unwrap();
    site.pass(0);
}

#[test]
fn heartbeats_write_nothing_and_their_end_takes_the_instance_out_and_then_away() {
    let mut site = Site::of(&["ann", "bo"]);
    site.register(
        1,
        json!({"name": "web", "port": 80, "checks": [{"ttl": "2s", "deregister_after": "1m"}]}),
    );
    assert_eq!(site.why("web"), ["ttl check: it has no result yet"]);
    for count in 0..1_000 {
        beat(&mut site, Status::Passing, &format!("beat {count}"));
        site.pass(1_999);
    }
    assert_eq!(
        (site.healthy("WEB"), site.writes.len()),
        (vec!["web-80@bo".into()], 2)
    );
    site.pass(1);
    assert_eq!(site.why("web"), ["ttl check: no heartbeat came in time"]);
    site.pass(59_999);
    assert_eq!(site.why("web").len(), 1);
    site.pass(1);
    assert_eq!(site.agents[0].catalog().names().count(), 0);
}

#[test]
fn a_second_registration_keeps_status_and_maintenance_and_an_equal_one_changes_nothing() {
    let mut site = Site::of(&["ann", "bo"]);
    let web =
        |tag: &str| json!({"name": "web", "port": 80, "tags": [tag], "checks": [{"ttl": "1m"}]});
    site.register(1, web("a"));
    beat(&mut site, Status::Warning, "slow");
    site.agents[1]
        .owner
        .set_maintenance("web-80", Some("disk"))
        .unwrap();
    site.register(1, web("b"));
    let before = (site.writes.len(), site.agents[1].owner.edition());
    site.register(1, web("b"));
    assert_eq!((site.writes.len(), site.agents[1].owner.edition()), before);
    assert_eq!(site.why("web"), ["maintenance: disk"]);
    site.agents[1]
        .owner
        .set_maintenance("web-80", None)
        .unwrap();
    site.pass(0);
    assert_eq!(
        (site.why("web"), site.healthy("web").len()),
        (vec!["ttl check: slow".into()], 1)
    );
}

#[test]
fn instances_that_come_and_go_reuse_their_keys() {
    let mut site = Site::of(&["ann"]);
    for port in 1..500 {
        site.register(0, json!({"name": "web", "port": port}));
        _ = site.agents[0]
            .owner
            .deregister(&format!("web-{}", port - 1));
    }
    assert_eq!(BTreeSet::from_iter(&site.writes).len(), 2);
}

#[test]
fn a_client_can_neither_replace_nor_remove_what_is_held_or_configured() {
    let mut site = Site::of(&["ann"]);
    let command = json!({"name": "db", "checks": [{"command": "true"}]});
    assert!(matches!(
        site.register_as(0, command.clone(), Origin::Holder),
        Err(Refused::Invalid(_))
    ));
    let first = site
        .register_as(0, json!({"name": "web"}), Origin::Holder)
        .unwrap();
    assert_eq!(
        site.agents[0]
            .owner
            .configure(site.now.mono, vec![definition(command)]),
        []
    );
    for (name, refusal) in [("web", Refused::Held), ("db", Refused::Configured)] {
        assert_eq!(
            site.register_as(0, json!({"name": name}), Origin::Client),
            Err(refusal.clone())
        );
        assert_eq!(
            site.agents[0].owner.deregister(&format!("{name}-0")),
            Err(refusal)
        );
    }
    site.agents[0].owner.release("web-0", first);
    site.register(0, json!({"name": "web"}));
    site.agents[0].owner.release("web-0", first);
    site.agents[0].owner.configure(site.now.mono, Vec::new());
    assert_eq!(
        Vec::from_iter(site.agents[0].owner.instances().map(|it| it.name)),
        ["web"]
    );
}

#[test]
fn equal_holds_share_an_instance_until_the_last_one_lets_go() {
    let mut site = Site::of(&["ann"]);
    let web = json!({"name": "web", "tags": ["a"]});
    let holds = [(); 2].map(|()| site.register_as(0, web.clone(), Origin::Holder).unwrap());
    let other = site.register_as(0, json!({"name": "web"}), Origin::Holder);
    assert_eq!(other, Err(Refused::Held));
    assert_eq!(site.register_as(0, web, Origin::Client), Err(Refused::Held));
    for (hold, left) in holds.into_iter().zip([1, 0]) {
        site.agents[0].owner.release("web-0", hold);
        assert_eq!(site.agents[0].owner.instances().count(), left);
    }
}

#[test]
fn a_holder_that_is_alone_joins_no_other_and_lets_none_join() {
    let mut site = Site::of(&["ann"]);
    let web = json!({"name": "web"});
    let alone = |site: &mut Site| {
        let definition = serde_json::from_value(web.clone()).unwrap();
        site.agents[0]
            .owner
            .hold_alone(Default::default(), definition)
    };
    let shared = site.register_as(0, web.clone(), Origin::Holder).unwrap();
    assert_eq!(alone(&mut site), Err(Refused::Held));
    site.agents[0].owner.release("web-0", shared);
    alone(&mut site).unwrap();
    let joining = site.register_as(0, web, Origin::Holder);
    assert_eq!(joining, Err(Refused::Held));
}

#[test]
fn a_full_node_refuses_more_and_keeps_what_it_has() {
    let mut site = Site::of(&["ann", "bo"]);
    let checked =
        |port: u16| json!({"name": "db", "port": port, "checks": vec![json!({"tcp": ""}); 8]});
    (1..=1_000).for_each(|port| site.register(0, json!({"name": "web", "port": port})));
    (1..=125).for_each(|port| site.register(1, checked(port)));
    assert_eq!(
        site.register_as(0, json!({"name": "web"}), Origin::Client),
        Err(Refused::Full)
    );
    assert_eq!(
        site.register_as(1, checked(126), Origin::Client),
        Err(Refused::Full)
    );
    site.register(0, json!({"name": "web", "port": 1, "tags": ["again"]}));
    site.register(1, checked(1));
    assert_eq!(
        (site.healthy("web").len(), site.why("db").len()),
        (1_000, 125)
    );
    let thief = json!({"name": "a", "checks": [{"ttl": "1s", "id": "service:db-1:1"}]});
    assert!(matches!(
        site.register_as(1, thief, Origin::Client),
        Err(Refused::Invalid(_))
    ));
}

#[test]
fn a_restart_keeps_the_status_for_a_while_and_a_reboot_does_not() {
    for (has_rebooted, kept) in [(false, 1), (true, 0)] {
        let mut site = Site::of(&["ann", "bo"]);
        site.register_as(1, json!({"name": "db"}), Origin::Holder)
            .unwrap();
        site.register(
            1,
            json!({"name": "web", "port": 80, "checks": [{"ttl": "6s"}]}),
        );
        beat(&mut site, Status::Passing, "");
        site.pass(5_999);
        site.restart(1, has_rebooted);
        for (ms, expected) in [(4_999, [kept, kept]), (1, [0, kept]), (1_000, [0, 0])] {
            site.pass(ms);
            assert_eq!(["db", "web"].map(|name| site.healthy(name).len()), expected);
        }
        assert_eq!((site.why("db").len(), site.why("web").len()), (0, 1));
    }
}

#[test]
fn until_its_holder_is_back_an_instance_is_only_the_last_resort() {
    let mut site = Site::of(&["ann", "bo"]);
    (0..2).for_each(|at| _ = site.register_as(at, json!({"name": "db"}), Origin::Holder));
    site.restart(1, false);
    site.pass(0);
    assert_eq!(site.healthy("db"), ["db-0@ann"]);
    site.register_as(1, json!({"name": "db"}), Origin::Holder)
        .unwrap();
    site.pass(60_000);
    assert_eq!(site.healthy("db"), ["db-0@ann", "db-0@bo"]);
}

#[test]
fn holders_count_again_together_and_wait_a_second_for_one_that_stays_away() {
    for (last, pause_ms, expected) in [(Some(3), 0, 3), (None, 1, 2)] {
        let mut site = Site::of(&["ann", "bo"]);
        let hold = |site: &mut Site, port: u16| {
            site.register_as(1, json!({"name": "db", "port": port}), Origin::Holder)
                .unwrap();
        };
        (1..=3).for_each(|port| hold(&mut site, port));
        site.restart(1, false);
        site.pass(999);
        for port in 1..=2 {
            hold(&mut site, port);
            assert_eq!(site.healthy("db").len(), 3, "all are still the last resort");
        }
        assert!(site.agents[1].owner.is_gathering());
        assert_eq!(site.agents[1].deadline(), site.now.mono + dui_sim::ms(1));
        last.inspect(|port| hold(&mut site, *port));
        site.pass(pause_ms);
        assert!(!site.agents[1].owner.is_gathering());
        assert_eq!(site.healthy("db").len(), expected);
        assert_eq!(site.why("db")[..2], ["", ""]);
    }
}

#[test]
fn a_registration_renews_the_timers_and_an_equal_one_lets_the_checks_run_on() {
    let mut site = Site::of(&["ann", "bo"]);
    let web = |ttl| json!({"name": "web", "port": 80, "checks": [{"ttl": ttl, "deregister_after": "3s"}]});
    site.register(1, web("1h"));
    site.agents[1].owner.take_redefined();
    site.pass(2_999);
    site.register(1, web("1h"));
    assert!(!site.agents[1].owner.has_redefined());
    site.pass(2_999);
    beat(&mut site, Status::Passing, "");
    site.register(1, web("1s"));
    site.pass(1_000);
    assert_eq!(site.why("web"), ["ttl check: no heartbeat came in time"]);
}

#[test]
fn an_entry_is_renewed_long_before_it_expires() {
    let mut site = Site::of(&["ann"]);
    site.register(0, json!({"name": "web"}));
    (0..24).for_each(|_| site.pass(3_600_000));
    assert_eq!(site.writes.len(), 4);
}
