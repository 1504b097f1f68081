//! Tests of how the reports of several nodes become one.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::health::CONDITIONS;

fn health(conditions: Vec<Condition>) -> Health {
    Health {
        ready: true,
        conditions,
        store: None,
        cluster_version: None,
        backup_age: None,
        replaced: Vec::new(),
    }
}

fn warning(name: &str, node: &str) -> Condition {
    Condition {
        name: name.into(),
        node: node.into(),
        ..Kind::DiskSlow.of(Severity::Warning, "why")
    }
}

/// The names that pass the test, of all that we know and one of a later release.
fn names(test: impl Fn(&str) -> bool) -> String {
    let all = CONDITIONS.iter().copied().chain(["of_a_later_release"]);
    Vec::from_iter(all.filter(|it| test(it))).join(" ")
}

#[test]
fn what_all_voters_report_alike_is_shown_once() {
    let is_shown_once = |name: &str| {
        let mut own = health(vec![warning(name, "ann")]);
        merge(&mut own, health(vec![warning(name, "bo")]));
        own.conditions.len() == 1
    };
    assert_eq!(
        names(is_shown_once),
        "no_leader no_quorum voter_down nospace store_nearly_full shared_full two_clusters \
         few_voters sessions_nearly_full token_nearly_full"
    );
}

#[test]
fn a_finding_is_left_out_only_if_it_says_nothing_new() {
    let count = |name: &str, node| {
        let mut own = health(vec![warning(name, "ann")]);
        add_findings(&mut own, vec![warning(name, node)], false);
        own.conditions.len()
    };
    assert_eq!(names(|it| count(it, "bo") == 1), "shared_full two_clusters");
    assert_eq!(names(|it| count(it, "ann") == 2), "voter_unreachable");
}

#[test]
fn only_links_and_clocks_need_two_nodes_to_be_seen() {
    assert_eq!(
        names(|it| warning(it, "ann").scope() == Scope::Pair),
        "clocks_apart link_broken link_narrow"
    );
}

const PUBLIC: &str = "a token uses 90 % of its quota";
const WHOLE: &str = "a token uses 90 % of its quota; top: the token shop; top: batch";
/// As 0.4.0 writes it.
const REPORT: &str = concat!(
    r#"{"leads":true,"health":{"ready":true,"conditions":[{"name":"token_nearly_full","node":"","#,
    r#""severity":"warning","unready":false,"cause":"a token uses 90 % of its quota","#,
    r#""remedy":"wait","lasted":{"secs":0,"nanos":0}}],"store":null,"cluster_version":null,"#,
    r#""backup_age":null},"matched":[],"#,
    r#""causes":["a token uses 90 % of its quota; top: the token shop; top: batch"],"#,
    r#""findings":[],"wall_ms":null}"#,
);

#[test]
fn a_report_has_the_private_part_where_older_nodes_expect_it() {
    let found = Kind::TokenNearlyFull
        .of(Severity::Warning, PUBLIC)
        .advising("wait");
    let found = found.blaming(Some("the token shop; top: batch".into()));
    let report = Report::new(true, health(vec![found]));
    assert_eq!(serde_json::to_string(&report).unwrap(), REPORT);
}

#[test]
fn the_private_part_of_another_node_stays_private() {
    let other_words = "shop uses too much";
    for (report, for_admin) in [
        (REPORT.to_owned(), WHOLE),
        (REPORT.replace(WHOLE, other_words), other_words),
        // Releases before 0.4.0 name no clients.
        (
            REPORT.replace(&format!(r#""causes":["{WHOLE}"],"#), ""),
            PUBLIC,
        ),
    ] {
        let report: Report = serde_json::from_str(&report).unwrap();
        let mut own = health(Vec::new());
        merge(&mut own, report.whole_health());
        add_findings(&mut own, Vec::new(), true);
        assert_eq!(own.conditions[0].cause, for_admin);
        assert_eq!(own.anonymous().conditions[0].cause, PUBLIC);
    }
}
