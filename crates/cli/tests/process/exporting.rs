//! Exporting: tests that entries can be exported from one cluster as JSON lines,
//! and imported into another cluster.

use serde_json::{Value, json};

use crate::cluster::{Cluster, stderr, stdout};
use crate::consistent::{done, piped, start, txn};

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
fn the_exports_of_etcd_and_consul_are_imported_however_they_are_saved() {
    let cluster = Cluster::new("foreign-export");
    let ann = start(&cluster, "ann");
    let etcd = json!({"header": {"revision": 3}, "count": 2, "kvs": [
        {"key": "YQ==", "mod_revision": 2, "value": "ODA="}, {"key": "Yg==", "mod_revision": 3},
    ]});
    let consul = json!([
        {"key": "a", "flags": 0, "value": "ODA="}, {"key": "b", "flags": 0, "value": ""},
    ]);
    let wide = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files: [Vec<u8>; 3] = [
        etcd.to_string().into(),
        wide(format!("\u{feff}{etcd:#}")),
        format!("\u{feff}{consul:#}").into(),
    ];
    for (file, is_consuls) in files.into_iter().zip([false, false, true]) {
        for kind in [&[][..], &["--consistent"]] {
            let imported = piped(&ann, &[&["import", "-"], kind].concat(), &file);
            let warning = "dui: warning: Consul's clients see only consistent entries: import with --consistent for them\n";
            assert_eq!(
                stderr(&imported),
                if is_consuls && kind.is_empty() {
                    warning
                } else {
                    ""
                }
            );
            assert_eq!(
                done(&ann, &[&["export"], kind].concat()),
                "{\"key\":\"a\",\"value\":\"80\"}\n{\"key\":\"b\",\"value\":\"\"}\n"
            );
            done(&ann, &[&["delete", "a"], kind].concat());
        }
    }
    let line = br#"{"key":"t","value":"80","ttl":"60s","colour":"red"}"#;
    let warned = stderr(&piped(&ann, &["import", "-"], line));
    assert_eq!(warned, "dui: warning: these fields are ignored: 'colour'\n");
    let entry: Value = serde_json::from_str(&done(&ann, &["export", "t"])).unwrap();
    assert!((1..=60_000).contains(&entry["ttl_ms"].as_u64().unwrap()));
}

#[test]
fn consistent_entries_keep_their_bytes_and_their_leases() {
    let (old, new) = (Cluster::new("old-agreed"), Cluster::new("new-agreed"));
    let (ann, bo) = (start(&old, "ann"), start(&new, "bo"));
    let lease: Value =
        serde_json::from_str(&done(&ann, &["lease", "grant", "1h", "--json"])).unwrap();
    let id = lease["id"].as_str().unwrap();
    let puts = format!("\nput \"\\xff\" \"\\xfe\"\nput l1 1 --lease={id}\nput l2 2 --lease={id}\n");
    assert!(txn(&ann, &puts).status.success());
    // Each key is written twice, and there are more keys than one transaction holds.
    let lines = (0..600).map(|n| format!("{{\"key\":\"k{}\",\"value\":\"{n}\"}}\n", n.max(4) / 2));
    let import = ["import", "-", "--consistent"];
    let imported = piped(&ann, &import, lines.collect::<String>().as_bytes());
    assert_eq!(stdout(&imported), "600 entries imported\n");
    assert_eq!(done(&ann, &["get", "k299", "--consistent"]), "599");

    let exported = done(&ann, &["export", "--consistent"]);
    assert!(exported.ends_with("{\"key_base64\":\"/w==\",\"value_base64\":\"/g==\"}\n"));
    let entries = |text: &str| -> Vec<Value> {
        let entries = text.lines().map(|line| serde_json::from_str(line).unwrap());
        let steady = entries.map(|mut entry: Value| {
            entry["ttl_ms"] = (entry["ttl_ms"].as_u64() > Some(3_000_000)).into();
            entry
        });
        steady.collect()
    };
    let leased = json!({"key": "l1", "value": "1", "lease": id, "ttl_ms": true});
    assert!(entries(&exported).contains(&leased), "{exported}");
    for _ in 0..2 {
        let imported = piped(&bo, &import, exported.as_bytes());
        assert_eq!(stdout(&imported), "301 entries imported\n");
        let copy = done(&bo, &["export", "--consistent"]);
        assert_eq!(entries(&copy), entries(&exported));
    }
    let refused = stderr(&piped(&bo, &["import", "-"], exported.as_bytes()));
    assert!(refused.contains("use --consistent"), "{refused}");

    piped(&bo, &import, br#"{"key":"t","value":"","ttl":"1h"}"#);
    let entry = &entries(&done(&bo, &["export", "t", "--consistent"]))[0];
    assert_eq!(entry["ttl_ms"], true);
}

#[test]
fn what_is_too_large_is_told_with_its_size_and_the_limit() {
    let cluster = Cluster::new("too-large");
    let ann = start(&cluster, "ann");
    let line = |bytes| format!("{{\"key\":\"a\",\"value\":\"{}\"}}", "v".repeat(bytes));
    let key = "k".repeat(70_000);
    for (arguments, input, size, limit) in [
        (
            &["put", "a", "--file", "-"][..],
            "v".repeat(2_000_000),
            "2000000",
            "1048576",
        ),
        (&["put", &key, "1"], String::new(), "70000", "1024"),
        (&["import", "-"], line(2_000_000), "2000000", "1048576"),
        (&["import", "-"], line(9_000_000), "9000022", "8388608"),
        (
            &["import", "-", "--consistent"],
            line(1_600_000),
            "1600001",
            "1.5 MiB",
        ),
    ] {
        let refused = piped(&ann, arguments, input.as_bytes());
        let told = stderr(&refused);
        assert_eq!(refused.status.code(), Some(1), "{told}");
        assert!(told.contains(size) && told.contains(limit), "{told}");
    }
    piped(&ann, &["put", "a", "--file", "-"], b"\xff\xfea\0\r\n");
    assert_eq!(ann.ask(&["get", "a"]).stdout, b"\xff\xfea\0\r\n");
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
