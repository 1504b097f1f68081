//! Brief: `-h` of the commands that take all settings shows only the first ones that users need.

use clap::{Arg, Command};

/// The id of an argument, the commands that show it, and its short help.
const SHOWN: &[(&str, &[&str], &str)] = &[
    ("token", &["join"], "The token of \"dui invite\""),
    ("name", &["run", "init", "join"], "Name of this node"),
    ("role", &["run"], "manager (the default) or worker"),
    ("cluster", &["run", "init"], "Name of the cluster"),
    (
        "bind",
        &["run", "init", "join"],
        "Address to listen on: an IP, a subnet or auto",
    ),
    ("join", &["run", "doctor"], "Address of another node"),
    (
        "data-dir",
        &["run", "init", "join"],
        "Keeps the node's data across restarts",
    ),
    (
        "expect",
        &["run"],
        "Number of managers that create the cluster",
    ),
    ("key-file", &["run", "doctor"], "File with the cluster key"),
    ("config", &["run", "doctor"], "TOML file with settings"),
    ("prepare", &["init"], "Only writes secrets for all hosts"),
    ("restore", &["init"], "Begins with this backup"),
    (
        "secrets",
        &["init"],
        "The file of --prepare, or of \"dui backup --secrets\"",
    ),
    ("systemd", &["init", "join"], "Runs the node as dui.service"),
    ("addr", &["doctor"], "Address of the node"),
    ("context", &["doctor"], "Asks a node of this context"),
    ("json", &["doctor"], "Prints JSON"),
];

pub(super) fn shortened(command: Command) -> Command {
    let name = command.get_name();
    let shown = Vec::from_iter(SHOWN.iter().filter(|(_, of, _)| of.contains(&name)));
    if shown.is_empty() {
        return command;
    }
    command.mut_args(|argument: Arg| {
        let long = argument.get_long_help().or(argument.get_help()).cloned();
        let argument = argument.long_help(long.unwrap_or_default());
        match shown.iter().find(|(id, ..)| argument.get_id() == *id) {
            Some((.., short)) => argument.help(*short),
            None => argument.hide_short_help(true),
        }
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_short_help_fits_on_a_screen_and_the_long_one_has_everything() {
        let mut all = crate::args::command().term_width(80);
        all.build();
        for name in ["run", "init", "join", "doctor"] {
            let command = all.find_subcommand_mut(name).expect(name);
            let short = command.render_help().to_string();
            assert!(
                short.lines().count() <= 24 && short.contains("--help"),
                "{short}"
            );
            assert!(
                command
                    .render_long_help()
                    .to_string()
                    .contains("DUI_TOMBSTONE_LIFE")
            );
        }
    }
}
