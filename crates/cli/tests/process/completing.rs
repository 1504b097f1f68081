//! Completing: tests that shell completion offers names and keys from a running node.

use crate::cluster::{Cluster, dui, eventually, output, stdout};
use crate::impostor::impostor;

/// The words that bash would offer for the last of `words`.
fn offered(address: &str, words: &[&str]) -> Vec<String> {
    let mut command = dui();
    command
        .env("DUI_COMPLETE", "bash")
        .env("DUI_ADDR", address)
        .env("_CLAP_COMPLETE_INDEX", words.len().to_string())
        .env("_CLAP_IFS", "\n")
        .args(["--", "dui"])
        .args(words);
    let offered = stdout(&output(&mut command));
    offered.lines().map(Into::into).collect()
}

#[test]
fn names_of_members_and_keys_of_entries_are_offered() {
    let cluster = Cluster::new("completing");
    let ann = cluster.start("ann", &[]);
    assert!(ann.ask(&["put", "config/port", "8080"]).status.success());
    eventually("ann writes a consistent entry", || {
        let put = ann.ask(&["put", "jobs/7", "ann", "--consistent"]);
        put.status.success().then_some(())
    });
    let address = ann.field("client");
    for (words, word) in [
        (&["why", "a"][..], "ann"),
        (&["leader", "move", ""], "ann"),
        (&["get", "con"], "config/"),
        (&["get", "config/"], "config/port"),
        (&["get", "--consistent", "job"], "jobs/"),
        (&["members", "--role", ""], "worker"),
        (&["sta"], "status"),
    ] {
        let offered = offered(&address, words);
        assert!(
            offered.iter().any(|it| it == word),
            "{words:?}: {offered:?}"
        );
    }
}

#[test]
fn a_shell_gets_no_text_that_it_would_act_on() {
    let address = impostor();
    for words in [&["why", ""][..], &["get", ""]] {
        let offered = offered(&address, words);
        assert!(
            offered.iter().all(|word| word.starts_with('-')),
            "{offered:?}"
        );
    }
}

#[test]
fn every_shell_has_a_script() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = stdout(&output(dui().args(["completions", shell])));
        assert!(script.contains("DUI_COMPLETE"), "{shell}: {script}");
    }
}
