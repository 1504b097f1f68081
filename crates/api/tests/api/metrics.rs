//! Metrics: tests that `/metrics` has every metric that appears in the documentation, the dashboard
//! or the alerts. Also tests that the values are updated.

use std::collections::BTreeSet;

use dui_client::WriteOptions;

use crate::nodes::{TestNode, eventually};

const DOCS: &str = include_str!("../../testdata/metrics.md");
const USERS: [(&str, &str); 2] = [
    (
        "dashboard.json",
        include_str!("../../testdata/dashboard.json"),
    ),
    ("alerts.yaml", include_str!("../../testdata/alerts.yaml")),
];

/// Starts a manager with a data directory, and waits until it leads and has a view (an agreed
/// member list). Such a node reports all metrics.
async fn leader(dir: &tempfile::TempDir) -> TestNode {
    let ann = TestNode::start_with("ann", &[], |options| {
        options.data_dir = Some(dir.path().into());
    })
    .await;
    eventually("there is a view", async || {
        ann.metrics().await.contains("dui_view_number")
    })
    .await;
    ann
}

/// The value of a metric. `sample` contains its name and its labels.
fn value(page: &str, sample: &str) -> f64 {
    let mut lines = page.lines().filter_map(|line| line.rsplit_once(' '));
    let found = lines.find(|(name, _)| *name == sample);
    let (_, value) = found.unwrap_or_else(|| panic!("no {sample}: {page}"));
    value.parse().unwrap()
}

#[tokio::test]
async fn every_metric_is_documented_and_no_other_is_used() {
    let dir = tempfile::tempdir().unwrap();
    let ann = leader(&dir).await;
    ann.app.note_backups(std::time::SystemTime::now(), 0);
    let page = ann.metrics().await;
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let families: BTreeSet<_> = types.filter_map(|line| line.split_once(' ')).collect();
    // Parse the table rows in docs/metrics.md, such as `| dui_members | gauge | … |`.
    let documented = DOCS.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        let (kind, _) = rest.split_once(" |")?;
        ["counter", "gauge", "histogram", "summary"]
            .contains(&kind)
            .then_some((name, kind))
    });
    assert_eq!(documented.collect::<BTreeSet<_>>(), families);

    let names: BTreeSet<_> = families.into_iter().map(|(name, _)| name).collect();
    for (file, text) in USERS {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let used = words.filter(|word| word.starts_with("dui_") || word.starts_with("process_"));
        for word in used {
            let family = word.strip_suffix("_bucket").unwrap_or(word);
            assert!(names.contains(family), "{file} uses {word}");
        }
    }
}

#[tokio::test]
async fn requests_writes_and_syncs_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let ann = leader(&dir).await;
    let samples = [
        "dui_shared_writes_total",
        "dui_http_requests_total{code=\"2xx\"}",
        "dui_http_request_seconds_count{kind=\"write\"}",
        "dui_fsync_seconds_count{log=\"shared\"}",
    ];
    let before = ann.metrics().await;
    let options = WriteOptions::default();
    ann.client.put("a", "1", &options).await.unwrap();
    let after = ann.metrics().await;
    for sample in samples {
        assert!(value(&after, sample) > value(&before, sample), "{sample}");
    }
    assert!(value(&after, "dui_fsync_seconds_count{log=\"raft\"}") > 0.0);
    assert!(value(&after, "dui_leader_changes_total") > 0.0);
}

#[tokio::test]
async fn deprecated_names_have_the_values_of_their_successors() {
    let dir = tempfile::tempdir().unwrap();
    let ann = leader(&dir).await;
    let stranger = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    eventually("an empty packet is dropped", async || {
        stranger.send_to(&[], ann.node.peer_address()).unwrap();
        value(&ann.metrics().await, "dui_dropped_malformed_total") > 0.0
    })
    .await;

    let page = ann.metrics().await;
    let is_marked = |name: &str| page.contains(&format!("# HELP {name} Deprecated: use "));
    for reason in "malformed version key cluster replay unproven rate".split(' ') {
        let old = format!("dui_dropped_{reason}_total");
        let new = format!("dui_packets_dropped_total{{reason=\"{reason}\"}}");
        assert_eq!(value(&page, &old), value(&page, &new), "{old}");
        assert!(is_marked(&old), "{old}");
    }
    let count = value(&page, "dui_fsync_seconds_count{log=\"raft\"}");
    let sum = value(&page, "dui_fsync_seconds_sum{log=\"raft\"}");
    assert_eq!(value(&page, "dui_raft_fsyncs_total"), count);
    assert_eq!(value(&page, "dui_raft_fsync_seconds_count"), count);
    assert_eq!(value(&page, "dui_raft_fsync_seconds_sum"), sum);
    let p99 = value(&page, "dui_raft_fsync_seconds{quantile=\"0.99\"}");
    assert!(0.0 < p99 && p99 <= sum, "{p99} of {sum}");
    assert!(is_marked("dui_raft_fsyncs_total") && is_marked("dui_raft_fsync_seconds"));
}
