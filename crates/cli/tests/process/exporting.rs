//! Exporting: tests that shared entries can be exported from one cluster as JSON lines,
//! and imported into another cluster.

use serde_json::{Value, json};

use crate::cluster::{Cluster, stderr, stdout};

#[test]
fn entries_of_one_cluster_are_those_of_another_after_an_import() {
    let (old, new) = (Cluster::new("old"), Cluster::new("new"));
    let (ann, bo) = (
        old.start("ann", &["--tag", "rack=a1"]),
        new.start("bo", &[]),
    );
    let value = "two\nlines \u{202e}";
    assert!(
        ann.ask(&["put", "a/text", value, "--content-type", "text/x"])
            .status
            .success()
    );
    assert!(
        ann.ask(&["put", "a/short", "1", "--ttl", "1h"])
            .status
            .success()
    );
    assert!(ann.ask(&["set", "b", "2"]).status.success());

    let exported = ann.ask(&["export"]).stdout;
    assert_eq!(exported.iter().filter(|byte| **byte == b'\n').count(), 3);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), exported).unwrap();
    let imported = bo.ask(&["import", file.path().to_str().unwrap()]);
    assert_eq!(
        stdout(&imported),
        "3 entries imported\n",
        "{}",
        stderr(&imported)
    );
    let entry = |key: &str| -> Value {
        serde_json::from_slice(&bo.ask(&["get", key, "--json"]).stdout).unwrap()
    };
    let text = entry("a/text");
    assert_eq!(
        (&text["value"], &text["content_type"]),
        (&value.into(), &"text/x".into())
    );
    assert!(entry("a/short")["ttl_ms"].as_u64() > Some(3_000_000));
    assert_eq!(stdout(&ann.ask(&["export", "b"])).lines().count(), 1);
}

#[test]
fn an_import_ends_at_a_broken_line_and_goes_on_there() {
    let cluster = Cluster::new("broken");
    let ann = cluster.start("ann", &[]);
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let lines = |second: &str| {
        format!(
            "{{\"key\":\"a\",\"value\":\"1\"}}\n\n{second}\n{{\"key\":\"c\",\"value\":\"3\"}}\n"
        )
    };
    std::fs::write(file.path(), lines("{\"key\":\"b\"")).unwrap();
    let broken = ann.ask(&["import", path]);
    let text = stderr(&broken);
    assert_eq!(broken.status.code(), Some(1));
    assert!(
        text.contains("line 3 of") && text.contains("--from 3"),
        "{text}"
    );
    assert_eq!(stdout(&ann.ask(&["get", "a"])), "1");
    assert_eq!(ann.ask(&["get", "c"]).status.code(), Some(1));

    std::fs::write(file.path(), lines("{\"key\":\"b\",\"value\":\"2\"}")).unwrap();
    let rest = ann.ask(&["import", path, "--from", "3"]);
    assert_eq!(stdout(&rest), "2 entries imported\n", "{}", stderr(&rest));

    // The import also stops at a line that a node would refuse.
    assert!(ann.ask(&["del", "c"]).status.success());
    for second in [
        json!({"key": "", "value": "2"}),
        json!({"key": "k".repeat(1_025), "value": "2"}),
        json!({"key": "b", "value": "v".repeat((1 << 20) + 1)}),
        json!({"key": "b", "value": "2", "content_type": "t".repeat(255)}),
        json!({"key": "b", "value": "2", "ttl_ms": 0}),
        json!({"key": "b", "value": "2", "ttl_ms": u64::MAX}),
    ] {
        std::fs::write(file.path(), lines(&second.to_string())).unwrap();
        let refused = stderr(&ann.ask(&["import", path]));
        assert!(refused.contains("--from 3"), "{refused}");
        assert_eq!(ann.ask(&["get", "c"]).status.code(), Some(1), "{refused}");
    }
}

#[test]
fn ten_thousand_entries_are_listed_exported_and_deleted() {
    let cluster = Cluster::new("many");
    let ann = cluster.start("ann", &["--tag", "rack=a1"]);
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines = (0..10_000).map(|number| format!("{{\"key\":\"d{number}\",\"value\":\"\"}}\n"));
    std::fs::write(file.path(), lines.collect::<String>()).unwrap();
    let path = file.path().to_str().unwrap();
    let imported = ann.ask(&["import", path]);
    assert!(imported.status.success(), "{}", stderr(&imported));
    for listing in [&["ls", "d"][..], &["get", "--prefix", "d"], &["export"]] {
        let text = stdout(&ann.ask(listing));
        let ours = text.lines().filter(|line| {
            let key = line.trim_start_matches("{\"key\":\"");
            key.starts_with('d') && !key.starts_with("dui/")
        });
        assert_eq!(ours.count(), 10_000, "{listing:?}");
    }
    let deleted = stdout(&ann.ask(&["delete", "--prefix", "d"]));
    // The entries that the node publishes about itself are not deleted.
    assert_eq!(deleted, "10000 entries deleted\n");
    let left = stdout(&ann.ask(&["list"]));
    assert!(left.contains("dui/tags/"), "{left}");
}
