//! Help: groups the commands, and adds examples, environment variables and exit codes.
//!
//! The manual pages have the same content.

use clap::Command;

use super::brief;

/// The groups of commands in the help, with their titles.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "Run nodes",
        &["run", "init", "join", "up", "leave", "health", "sim"],
    ),
    (
        "See the cluster",
        &[
            "status",
            "ui",
            "members",
            "leader",
            "managers",
            "endpoints",
            "views",
            "timeline",
            "top",
            "why",
            "watch",
        ],
    ),
    (
        "Share entries, events and queries",
        &[
            "put", "get", "delete", "list", "export", "import", "event", "events", "query",
        ],
    ),
    ("Find services", &["service", "services"]),
    (
        "Do something in one place at a time",
        &["lock", "elect", "locks", "elections"],
    ),
    (
        "Work with consistent entries (see also put --consistent)",
        &["txn", "history", "revert", "lease", "migrate", "compact"],
    ),
    (
        "Operate the cluster",
        &[
            "doctor", "bench", "keys", "forget", "expel", "recover", "backup", "restore",
        ],
    ),
    (
        "Set up programs and hosts",
        &[
            "invite",
            "context",
            "token",
            "rights",
            "tls",
            "completions",
            "man",
        ],
    ),
];

/// Examples for each command.
const EXAMPLES: &[(&str, &[&str])] = &[
    (
        "run",
        &[
            "dui run",
            "dui run --bind auto --key-file cluster.key",
            "dui run --bind auto --key-file cluster.key --data-dir /var/lib/dui --expect 3",
        ],
    ),
    (
        "service",
        &[
            "dui service run web --port 8080 -- python3 -m http.server 8080",
            "dui service register db --port 5432 --tag primary --tcp",
            "dui service maintenance db-5432 --reason upgrade",
            "dui service deregister db-5432",
        ],
    ),
    (
        "services",
        &["dui services", "dui services web --healthy --watch"],
    ),
    (
        "init",
        &[
            "dui init",
            "dui init --systemd",
            "dui init --prepare secrets --join m1,m2,m3",
            "dui init --restore dui.backup --secrets dui.secrets",
        ],
    ),
    (
        "join",
        &[
            "dui join dui1.TOKEN",
            "dui join --join-token-file invitation --systemd",
        ],
    ),
    (
        "invite",
        &[
            "dui invite",
            "dui invite --role manager --ttl 1h --uses 2",
            "dui invite list",
        ],
    ),
    ("expel", &["dui expel web-7"]),
    ("up", &["dui up --nodes 5"]),
    ("leave", &["dui leave --wait"]),
    ("health", &["dui health", "dui health --ready"]),
    ("sim", &["dui sim --nodes 1000 --loss 5 --kill 3"]),
    (
        "status",
        &["dui status", "dui status --cluster", "dui status --check"],
    ),
    (
        "members",
        &[
            "dui members -o wide",
            "dui members -o name --role worker --tag rack=a1",
        ],
    ),
    ("leader", &["dui leader", "dui leader move ann"]),
    ("managers", &["dui managers", "dui managers demote ann"]),
    ("views", &["dui views --watch"]),
    ("why", &["dui why ann"]),
    ("timeline", &["dui timeline"]),
    ("ui", &["dui ui", "dui ui --context prod --no-open"]),
    ("top", &["dui top", "dui top --json"]),
    (
        "endpoints",
        &["dui endpoints", "dui endpoints --role manager"],
    ),
    (
        "watch",
        &[
            "dui watch --members",
            "dui watch --shared config/ --json",
            "dui watch --consistent jobs/",
            "dui watch --consistent app/ --service web --initial --window 1s --exec ./render",
            "dui watch --event deploy --exec ./deploy.sh",
        ],
    ),
    (
        "put",
        &[
            "dui put config/port 8080",
            "dui put config/site --file site.json --content-type application/json",
            "dui put jobs/7 ann --ttl 30s --ack 2",
            "dui put jobs/7 ann --consistent --if-absent",
        ],
    ),
    (
        "get",
        &[
            "dui get config/port",
            "dui get --prefix config/",
            "dui get jobs/7 --consistent",
        ],
    ),
    (
        "delete",
        &["dui delete config/port", "dui delete --prefix config/"],
    ),
    (
        "list",
        &[
            "dui list config/",
            "dui list --separator /",
            "dui list --consistent --contains port",
            "dui list jobs/ --count",
        ],
    ),
    (
        "history",
        &["dui history jobs/7", "dui history --prefix jobs/"],
    ),
    ("revert", &["dui revert jobs/ --to 10m --dry-run"]),
    (
        "export",
        &["dui export >entries.jsonl", "dui export config/"],
    ),
    ("import", &["dui import entries.jsonl"]),
    ("txn", &["dui txn take.txt", "dui txn <take.txt"]),
    (
        "lease",
        &[
            "dui lease grant 30s",
            "dui lease keep-alive 694d81417acd4754",
            "dui lease show 694d81417acd4754",
        ],
    ),
    (
        "lock",
        &[
            "dui lock nightly -- ./backup.sh --all",
            "dui lock nightly --cooldown 1h -- ./backup.sh",
            "dui lock downloads --slots 3 -- ./download.sh",
        ],
    ),
    (
        "elect",
        &["dui elect database --value 10.0.0.7:5432 -- ./serve.sh"],
    ),
    ("locks", &["dui locks", "dui locks nightly"]),
    ("elections", &["dui elections"]),
    ("migrate", &["dui migrate etcd http://10.0.0.7:2379"]),
    ("compact", &["dui compact 9000"]),
    ("event", &["dui event deploy v2"]),
    ("events", &["dui events", "dui events deploy --watch"]),
    ("query", &["dui query load", "dui query load --tag rack=a1"]),
    ("doctor", &["dui doctor"]),
    ("bench", &["dui bench", "dui bench --rate 1000 --mix put=1"]),
    (
        "keys",
        &[
            "dui keys",
            "dui keys generate --out cluster.key",
            "dui keys generate --managers --out managers.key",
            "dui keys public managers.key --out managers.pub",
        ],
    ),
    ("forget", &["dui forget ann"]),
    (
        "recover",
        &["dui recover --quorum", "dui recover --shared keep"],
    ),
    ("backup", &["dui backup managers.backup"]),
    ("restore", &["dui restore managers.backup"]),
    (
        "context",
        &[
            "dui context add prod --addr a.example:7777,b.example:7777",
            "dui context use prod",
        ],
    ),
    (
        "token",
        &[
            "dui token create --role write --name shop --prefix shop/",
            "dui token revoke shop",
            "dui token generate --role read --name grafana --out grafana.token",
            "dui token generate --role write --name shop --prefix shop/",
        ],
    ),
    ("rights", &["dui rights --token-file shop.token"]),
    (
        "tls",
        &["dui tls ca", "dui tls self-signed --name dui.example"],
    ),
    (
        "completions",
        &["dui completions bash >~/.local/share/bash-completion/completions/dui"],
    ),
    ("man", &["dui man | man -l -", "dui man --dir man"]),
];

const ENVIRONMENT: &[(&str, &str)] = &[
    ("DUI_ADDR", "Nodes to ask, comma-separated (--addr)"),
    ("DUI_CONTEXT", "Context to use (--context)"),
    ("DUI_TOKEN_FILE", "File with the token (--token-file)"),
    ("DUI_TOKEN", "The token itself"),
    (
        "DUI_CA_FILE",
        "CA certificate for https:// addresses (--ca-file)",
    ),
    ("DUI_HEALTH_ADDR", "Node that \"dui health\" asks"),
    ("NO_COLOR", "If it is set, output has no colour"),
    ("TZ", "Time zone of the times that commands show"),
    ("DUI_…", "Each setting of a node: see \"dui run --help\""),
];

const EXIT_STATUS: &[(&str, &str)] = &[
    ("0", "Success, or the answer is yes"),
    (
        "1",
        "Failure: a node refused, or the requested item does not exist",
    ),
    ("2", "The command line is wrong"),
    ("3", "No node answers"),
    ("78", "The configuration is wrong"),
];

/// Adds the command groups, examples, environment variables and exit codes to the definition of the
/// command line.
pub(super) fn explained(command: Command) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (*styles.get_header(), *styles.get_literal());
    let titled = |title: &str, lines: &str| format!("{header}{title}:{header:#}\n{lines}");
    let row = |name: &str, meaning: &str| format!("  {literal}{name:<15}{literal:#}  {meaning}\n");
    let rows = |rows: &[(&str, &str)]| -> String {
        let rows = rows.iter();
        rows.map(|(name, meaning)| row(name, meaning)).collect()
    };
    let described = |name: &&str| {
        let about = command.find_subcommand(name)?.get_about()?;
        Some(row(name, &about.to_string()))
    };
    let group = |(title, names): &(&str, &[&str])| {
        let rows: String = names.iter().filter_map(described).collect();
        titled(title, &rows) + "\n"
    };
    let groups: String = GROUPS.iter().map(group).collect();
    let options = titled("Options", "{options}{after-help}");
    let template =
        format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}{options}");
    let notes = [
        titled("Environment", &rows(ENVIRONMENT)),
        titled("Exit status", &rows(EXIT_STATUS)),
    ];
    let with_examples = |command: Command| {
        let name = command.get_name();
        let found = EXAMPLES.iter().find(|(of, _)| *of == name);
        let Some((_, examples)) = found else {
            return command;
        };
        let lines: String = examples.iter().map(|line| format!("  {line}\n")).collect();
        command.after_help(titled("Examples", &lines))
    };
    command
        .help_template(template)
        .after_help("\"dui COMMAND --help\" has examples.")
        .after_long_help(notes.join("\n"))
        .mut_subcommands(with_examples)
        .mut_subcommands(brief::shortened)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_command_is_in_one_group_and_every_line_fits_80_columns() {
        let mut command = crate::args::command().term_width(80);
        let grouped: Vec<&str> = GROUPS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .collect();
        let names: BTreeSet<&str> = command.get_subcommands().map(Command::get_name).collect();
        assert_eq!(grouped.len(), names.len());
        assert_eq!(grouped.into_iter().collect::<BTreeSet<_>>(), names);
        let help = command.render_long_help().to_string();
        for line in help.lines() {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }

    #[test]
    fn every_command_has_examples_that_are_valid() {
        for name in GROUPS.iter().flat_map(|(_, names)| *names) {
            assert!(EXAMPLES.iter().any(|(of, _)| of == name), "{name}");
        }
        for example in EXAMPLES.iter().flat_map(|(_, examples)| *examples) {
            let typed = example
                .split(' ')
                .take_while(|word| !word.starts_with(['>', '|']));
            let parsed = crate::args::command().try_get_matches_from(typed);
            assert!(parsed.is_ok(), "{example}: {}", parsed.unwrap_err());
        }
    }
}
