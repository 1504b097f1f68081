//! Zones: where the voters and the leader are, and which instances a lookup prefers.

use crate::cluster::{Cluster, Node, eventually, stdout};
use crate::lookup::{http, resolves, succeeds};

/// The zones in which a manager has this part, sorted.
fn zones_of(node: &Node, parts: &[&str]) -> String {
    let table = stdout(&node.ask(&["managers"]));
    let rows = table
        .lines()
        .filter(|row| parts.iter().any(|it| row.contains(it)));
    rows.filter_map(|it| it.split_whitespace().last()).collect()
}

#[test]
fn nine_managers_that_start_zone_by_zone_survive_the_loss_of_the_first() {
    let (cluster, dir) = (Cluster::new("zones"), tempfile::tempdir().unwrap());
    let start = |zone| {
        [1, 2, 3].map(|number| {
            let name = format!("{zone}{number}");
            let data = format!("--data-dir={}", dir.path().join(&name).display());
            cluster.start(
                &name,
                &["--expect=3", "--zone", zone, "--leader-zone=c", &data],
            )
        })
    };
    let warns =
        |node: &Node| stdout(&node.ask(&["status", "--json"])).contains("the zone a has 3 of the");
    let a = start("a");
    eventually("the zone is named", || warns(&a[0]).then_some(()));
    let b = start("b");
    let voters = || zones_of(&b[0], &["leader", "voter"]);
    eventually("five vote", || (voters() == "aaabb").then_some(()));
    let _c = start("c");
    eventually("a vote moves", || {
        (voters() == "aabbc" && !warns(&b[0])).then_some(())
    });
    eventually("c leads", || {
        (zones_of(&b[0], &["leader"]) == "c").then_some(())
    });
    drop(a);
    eventually("a write succeeds", || {
        b[0].ask(&["put", "a", "1", "--consistent"])
            .status
            .success()
            .then_some(())
    });
}

#[test]
fn a_near_lookup_leaves_its_zone_only_if_nothing_is_healthy_there() {
    let cluster = Cluster::new("near");
    let [ann, bo] = ["ann", "bo"].map(|it| cluster.start(it, &["--zone", it, "--dns-port=0"]));
    succeeds(&ann, "service register web --port 1");
    succeeds(&bo, "service register web --port 2");
    succeeds(&bo, "service register db --port 3");
    resolves(&ann, "web.service.dui", &[1, 2]);
    resolves(&ann, "web.near.dui", &[1]);
    resolves(&ann, "db.near.dui", &[3]);
    let listed = http(&ann, "GET /v1/services?near", "").1;
    assert_eq!(
        ["web-1", "web-2", "db-3"].map(|it| listed.contains(it)),
        [true, false, true]
    );
    succeeds(&ann, "service maintenance web-1 --reason disk");
    resolves(&ann, "web.near.dui", &[2]);
}
