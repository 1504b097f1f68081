//! Nodes: what the state of its node does to an instance.

use dui_core::{Event, ForgetReason, MemberState};
use serde_json::json;

use crate::site::Site;

fn site(names: &[&str]) -> Site {
    let mut site = Site::of(names);
    (1..names.len()).for_each(|at| site.register(at, json!({"name": "web", "id": "web"})));
    site
}

#[test]
fn the_catalog_tells_that_an_entry_has_arrived_before_its_owner() {
    let mut site = site(&["ann", "bo"]);
    let bo = site.members.pop().unwrap();
    site.restart(0, false);
    assert!(!site.agents[0].catalog().knows_all_owners());
    assert!(site.healthy("web").is_empty());
    site.tell(&Event::MemberAlive(bo));
    assert!(site.agents[0].catalog().knows_all_owners());
    assert_eq!(site.healthy("web"), ["web@bo"]);
}

#[test]
fn a_node_that_is_down_serves_only_as_the_last_resort_and_only_for_30_seconds() {
    let mut site = site(&["ann", "bo", "cy"]);
    site.set_state(1, MemberState::Suspect);
    assert_eq!(site.why("web"), ["its node is suspect", ""]);
    assert_eq!(site.healthy("web"), ["web@cy"]);
    site.set_state(2, MemberState::Suspect);
    assert_eq!(site.healthy("web"), ["web@bo", "web@cy"]);
    site.set_state(1, MemberState::Failed);
    assert_eq!(site.healthy("web"), ["web@cy"]);
    site.set_state(2, MemberState::Alive);
    assert_eq!(site.why("web"), ["its node has failed", ""]);
    site.pass(10_000);
    site.set_state(2, MemberState::Left);
    assert_eq!(site.healthy("web"), ["web@bo", "web@cy"]);
    site.pass(20_000);
    assert_eq!(site.healthy("web"), ["web@cy"]);
    site.pass(10_000);
    assert_eq!(site.why("web"), ["its node has failed"]);
    site.set_state(2, MemberState::Alive);
    assert_eq!(site.healthy("web"), ["web@cy"]);
}

#[test]
fn a_node_that_an_operator_has_forgotten_gets_no_grace() {
    for state in [MemberState::Alive, MemberState::Failed] {
        let mut site = site(&["ann", "bo"]);
        site.set_state(1, state);
        let (member, reason) = (site.members[1].clone(), ForgetReason::Operator);
        site.tell(&Event::MemberForgotten { member, reason });
        assert!(site.why("web").is_empty());
    }
}

#[test]
fn a_node_that_its_successor_has_replaced_keeps_its_grace() {
    let mut site = site(&["ann", "bo"]);
    let (member, reason) = (site.members[1].clone(), ForgetReason::Superseded);
    site.tell(&Event::MemberForgotten { member, reason });
    assert_eq!(
        site.why("web"),
        ["its node has left, but no other instance is healthy"]
    );
    site.pass(30_000);
    assert_eq!(
        (
            site.why("web").len(),
            site.agents[0].catalog().nodes().count()
        ),
        (0, 1)
    );
}

#[test]
fn what_a_successor_has_registered_and_removed_does_not_come_back_with_its_former_id() {
    let mut site = Site::of(&["ann", "bo", "new-bo"]);
    site.register(1, json!({"name": "web"}));
    site.set_state(1, MemberState::Left);
    site.members[2].address = site.members[1].address;
    site.set_state(2, MemberState::Alive);
    assert_eq!(site.healthy("web"), ["web-0@bo"]);
    site.register(2, json!({"name": "web"}));
    site.agents[2].owner.deregister("web-0").unwrap();
    site.pass(0);
    assert!(site.why("web").is_empty());
    site.set_state(1, MemberState::Alive);
    assert_eq!(site.healthy("web"), ["web-0@bo"]);
}

#[test]
fn namesakes_are_told_apart_while_several_are_up() {
    let mut site = site(&["ann", "bo", "Bo"]);
    assert_eq!(site.healthy("web"), ["web@bo-02000000", "web@Bo-03000000"]);
    site.set_state(1, MemberState::Failed);
    assert_eq!(site.healthy("web"), ["web@Bo"]);
}

#[test]
fn the_version_of_a_service_changes_only_with_it_and_its_nodes() {
    let mut site = site(&["ann", "bo"]);
    let version = |site: &Site| site.agents[0].catalog().version_of("Web");
    let first = version(&site);
    site.register(1, json!({"name": "db"}));
    site.set_state(0, MemberState::Failed);
    assert_eq!(version(&site), first);
    site.set_state(1, MemberState::Failed);
    let second = version(&site);
    site.pass(30_000);
    assert!(first != second && second != version(&site));
}
