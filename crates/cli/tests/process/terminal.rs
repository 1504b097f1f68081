//! Terminal: tests that the output is safe for a terminal, even if it contains hostile text from
//! other programs. Also tests that the output works with any terminal height.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::process::{Command, Stdio};

use nix::pty::{Winsize, openpty};
use serde_json::Value;

use crate::cluster::{Cluster, dui, output, stdout};
use crate::impostor::{HOSTILE, MEMBERS, impostor};

const ROWS: u16 = 10;

/// Runs the command on a terminal with [`ROWS`] lines. Returns everything that the command writes,
/// including stderr.
fn on_a_terminal(command: &mut Command) -> String {
    let size = Winsize {
        ws_row: ROWS,
        ws_col: 100,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    let ends = openpty(&size, None).unwrap();
    command.env("TERM", "xterm").env_remove("NO_COLOR");
    command
        .stdout(Stdio::from(ends.slave.try_clone().unwrap()))
        .stderr(Stdio::from(ends.slave));
    let mut child = command.spawn().unwrap();
    // Close this process's descriptors for the slave end of the terminal. Otherwise, the read below
    // would never return.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut seen = Vec::new();
    // Ignore the error. On Linux, the read fails with EIO after all other processes have closed the
    // terminal.
    let _ = File::from(ends.master).read_to_end(&mut seen);
    child.wait().unwrap();
    String::from_utf8(seen).unwrap()
}

/// Removes the control sequences that dui itself writes. These are colours, and
/// movements of the cursor.
fn without_our_own(seen: &str) -> String {
    let mut rest = seen.replace("\r\n", "\n");
    for own in ["0m", "1m", "2m", "31m", "32m", "33m", "J", "?7l", "?7h"] {
        rest = rest.replace(&format!("\x1b[{own}"), "");
    }
    for lines in 1..=ROWS {
        rest = rest.replace(&format!("\x1b[{lines}A\r"), "");
    }
    rest
}

fn acts_on_a_terminal(c: char) -> bool {
    let marks = [
        '\u{202e}', '\u{2066}', '\u{2028}', '\u{2029}', '\u{200b}', '\u{feff}',
    ];
    c != '\n' && (c.is_control() || marks.contains(&c))
}

/// The command lines to test. Each command prints text that it receives from a node.
const ASKING: &[&[&str]] = &[
    &["status"],
    &["status", "--cluster"],
    &["members"],
    &["members", "--watch"],
    &["leader"],
    &["leader", "--watch"],
    &["leader", "move", "bo"],
    &["views"],
    &["views", "--watch"],
    &["managers"],
    &["managers", "promote", "bo"],
    &["managers", "demote", "bo"],
    &["keys"],
    &["rights"],
    &["services"],
    &["service", "register", "web"],
    &["service", "deregister", "web"],
    &["service", "maintenance", "web"],
    &["service", "heartbeat", "web"],
    &["why", "bo"],
    &["timeline"],
    &["top"],
    &["endpoints"],
    &["watch", "--no-follow"],
    &["watch", "--no-follow", "--shared"],
    &["watch", "--no-follow", "--consistent"],
    &["event", "deploy"],
    &["events"],
    &["events", "--watch"],
    &["query", "load"],
    &["put", "key", "1"],
    &["get", "key"],
    &["get", "--prefix", "key"],
    &["delete", "key"],
    &["delete", "--prefix", "key"],
    &["list"],
    &["put", "key", "1", "--consistent"],
    &["get", "key", "--consistent"],
    &["get", "--prefix", "key", "--consistent"],
    &["delete", "key", "--consistent"],
    &["delete", "--prefix", "key", "--consistent"],
    &["list", "--consistent"],
    &["list", "--separator", "/"],
    &["list", "--consistent", "--contains", "a"],
    &["list", "--count"],
    &["history", "key"],
    &["history", "--prefix", "key"],
    &["revert", "key", "--to", "1", "--dry-run"],
    &["txn"],
    &["lease", "grant", "30s"],
    &["lease", "keep-alive", "2a", "--once"],
    &["lease", "revoke", "2a"],
    &["lease", "list"],
    &["lease", "show", "2a"],
    &["locks"],
    &["elections"],
    &["compact", "7"],
    &["export"],
    &["leave", "--wait"],
    &["forget", "bo"],
    &["expel", "bo"],
    &["invite"],
    &["invite", "list"],
    &["invite", "hosts"],
    &["invite", "revoke", "2a"],
    &["token", "list"],
    &["token", "revoke", "ci"],
    &["token", "create", "--role=read", "--name=ci"],
    &["recover", "--shared", "keep"],
    &["recover", "--quorum", "--yes"],
    &["recover", "--reset", "--yes"],
    &["recover", "--abandon-bootstrap"],
    &["restore", "/dev/null"],
    &["doctor"],
    // The fake server refuses the following requests. Its error message contains dangerous control
    // characters.
    &["why", "refused"],
    &["put", "refused", "1"],
    &["get", "refused"],
    &["event", "refused"],
    &["forget", "refused"],
    &["leader", "move", "refused"],
    &["lock", "refused"],
    &["elect", "refused"],
];

/// The commands that are not in the list `ASKING`. Most of them print no text that comes from a
/// node. `bench`, `health` and `import` print such text only in error messages. `backup` does not
/// write to a terminal.
const OTHERS: &[&str] = &[
    "init",
    "join",
    "bench",
    "context",
    "import",
    "migrate",
    "run",
    "up",
    "ui",
    "health",
    "backup",
    "sim",
    "token",
    "tls",
    "completions",
    "man",
];

#[test]
fn no_command_lets_a_terminal_act_on_what_others_wrote() {
    let address = impostor();
    for command in ASKING {
        let takes_json = !matches!(command[0], "leave" | "export" | "revert");
        for json in [false, true] {
            if json && !takes_json {
                continue;
            }
            let mut asked = dui();
            asked.args(*command).args(["--addr", &address]);
            if json {
                asked.arg("--json");
            }
            let seen = on_a_terminal(&mut asked);
            let what = format!("{command:?}, json: {json}: {seen:?}");
            let mut rest = without_our_own(&seen);
            if command.starts_with(&["get", "key"]) && !json {
                // `dui get` keeps the line breaks and tabs of a value, even on a terminal. So
                // remove them before the check.
                rest = rest.replace('\t', "").replace("\nFORGED", "");
            }
            assert!(!rest.contains(acts_on_a_terminal), "{what}");
            assert!(
                !rest.lines().any(|line| line.starts_with("FORGED")),
                "{what}"
            );
            assert!(
                !rest.contains("does not answer") && !rest.contains("but not like a dui"),
                "{what}"
            );
            // The command must print something.
            assert!(!rest.trim().is_empty(), "{what}");
        }
    }
}

#[test]
fn every_command_is_known_to_be_harmless() {
    let help = stdout(&output(dui().arg("help")));
    let commands = help.split("Options:\n").next().unwrap();
    let named = commands.lines().filter_map(|line| line.strip_prefix("  "));
    let named = named.filter(|line| !line.starts_with(' '));
    let named: BTreeSet<&str> = named.filter_map(|line| line.split(' ').next()).collect();
    let asked = ASKING.iter().map(|command| command[0]);
    let known: BTreeSet<&str> = asked.chain(OTHERS.iter().copied()).collect();
    assert_eq!(named, known);
}

#[test]
fn a_value_is_raw_in_a_pipe_and_readable_on_a_terminal() {
    let cluster = Cluster::new("raw");
    let ann = cluster.start("ann", &[]);
    let value = format!("a: 1\n\tb: {HOSTILE}");
    assert!(ann.ask(&["put", "config", &value]).status.success());
    assert_eq!(ann.ask(&["get", "config"]).stdout, value.as_bytes());
    let client = ann.field("client");
    let seen = on_a_terminal(dui().args(["get", "config", "--addr", &client]));
    let lines: Vec<&str> = seen.split("\r\n").collect();
    // On a terminal, line breaks and tabs are kept, but ESC is escaped.
    assert_eq!(lines[0], "a: 1");
    assert!(lines[1].starts_with("\tb: x\\u{1b}[2J"), "{seen:?}");
    let json = ann.ask(&["get", "config", "--json"]).stdout;
    let json: Value = serde_json::from_slice(&json).unwrap();
    assert_eq!(json["value"], value);
}

#[test]
fn a_table_is_whole_however_low_the_terminal_is_and_a_live_view_fits_it() {
    let address = impostor();
    let rows = |command: &[&str]| {
        let seen = on_a_terminal(dui().args(command).args(["--addr", &address]));
        without_our_own(&seen)
    };
    for command in ["members", "managers", "views", "events", "list"] {
        let seen = rows(&[command]);
        assert!(seen.lines().count() > MEMBERS, "{command}: {seen}");
        assert!(!seen.contains(" more"), "{command}: {seen}");
    }
    let live = rows(&["members", "--watch"]);
    let first: Vec<&str> = live.lines().take(usize::from(ROWS) - 1).collect();
    let shown = first.len() - 2;
    assert_eq!(
        first[first.len() - 1],
        format!("… {} more", MEMBERS - shown)
    );
}

#[test]
fn people_see_the_entries_of_nodes_on_request_and_a_pipe_gets_everything_whole() {
    let cluster = Cluster::new("hidden");
    let (ann, long) = (cluster.start("ann", &[]), "long ".repeat(50));
    for key in ["dui/mine", "mine"] {
        assert!(ann.ask(&["put", key, &long]).status.success());
    }
    let seen = |more: &[&str]| {
        on_a_terminal(
            dui()
                .args(["list", "--addr", &ann.field("client")])
                .args(more),
        )
    };
    for flags in [&["--limit", "1"][..], &["--keys-only"]] {
        let seen = seen(flags);
        assert!(
            seen.contains("mine") && !seen.contains("dui/") && !seen.contains(&long),
            "{seen}"
        );
    }
    let all = seen(&[]);
    assert!(
        all.contains("of dui's own") && !all.contains("dui/mine"),
        "{all}"
    );
    assert_eq!(seen(&["--count"]).trim(), "1");
    assert!(seen(&["dui/"]).contains("dui/mine") && seen(&["--json"]).contains("dui/mine"));
    let piped = stdout(&ann.ask(&["list"]));
    assert!(
        piped
            .lines()
            .any(|it| it.starts_with("dui/mine") && it.contains(&long)),
        "{piped}"
    );
}
