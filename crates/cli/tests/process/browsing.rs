//! Browsing: the commands that list keys, versions, a lease, the timeline and client URLs.

use serde_json::Value;

use crate::cluster::{Cluster, stderr};
use crate::consistent::{done, start};

#[test]
fn keys_are_listed_by_folder_searched_and_counted() {
    let cluster = Cluster::new("folders");
    let ann = start(&cluster, "ann");
    for kind in [&[][..], &["--consistent"]] {
        let run = |words: &str| done(&ann, &[&Vec::from_iter(words.split(' ')), kind].concat());
        for key in ["k/a/1", "k/a/2", "k/B", "k/c"] {
            run(&format!("put {key} x"));
        }
        assert_eq!(run("list k/ --separator /"), "k/B\nk/a/\nk/c\n");
        assert_eq!(
            run("list k/ --separator / --limit 2 --json"),
            "{\"key\":\"k/B\"}\n{\"prefix\":\"k/a/\"}\n"
        );
        assert_eq!(run("list k/a --keys-only"), "k/a/1\nk/a/2\n");
        assert_eq!(run("list k/ --contains b"), "k/B\n");
        assert_eq!(run("list k/ --count"), "4\n");
        assert_eq!(run("list k/a --count --json"), "{\"count\":2}\n");
    }
    let past = ann.ask(&["list", "--consistent", "--count", "--rev", "2"]);
    assert_eq!(past.status.code(), Some(2));
}

#[test]
fn a_key_has_a_history_and_a_lease_has_keys() {
    let cluster = Cluster::new("history");
    let ann = start(&cluster, "ann");
    let granted = done(&ann, &["lease", "grant", "1h"]);
    let id = granted.split(' ').next().unwrap();
    for value in ["one", "two", "three"] {
        done(&ann, &["put", "job", value, "--consistent", "--lease", id]);
    }
    let lines = done(&ann, &["history", "job", "--limit", "2", "--json"]);
    let versions = lines.lines().map(|it| serde_json::from_str(it).unwrap());
    let versions: Vec<Value> = versions.collect();
    assert!(versions.iter().map(|it| &it["value"]).eq(["three", "two"]));
    done(&ann, &["compact", &versions[1]["revision"].to_string()]);
    let rest = ann.ask(&["history", "job"]);
    assert!(rest.status.success() && stderr(&rest).contains("compacted"));
    assert_eq!(ann.ask(&["history", "none"]).status.code(), Some(1));

    let shown = done(&ann, &["lease", "show", id]);
    assert!(shown.contains("1h") && shown.ends_with("job\n"), "{shown}");
}

#[test]
fn a_node_tells_its_dashboard_its_url_its_timeline_and_its_lag() {
    let cluster = Cluster::new("lookups");
    let ann = start(&cluster, "ann");
    let url = format!("http://{}", ann.field("client"));
    assert_eq!(ann.field("dashboard"), format!("{url}/ui/"));
    let endpoints = done(&ann, &["endpoints", "ann"]);
    assert_eq!(endpoints, format!("NAME  URL\nann   {url}\n"));
    let timeline = done(&ann, &["timeline"]);
    assert!(timeline.contains("leader  ann     term "), "{timeline}");
    let managers = done(&ann, &["managers"]);
    assert!(
        managers.contains("LAG\n") && managers.ends_with(" 0\n"),
        "{managers}"
    );
}
