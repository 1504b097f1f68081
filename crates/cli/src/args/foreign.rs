//! Foreign commands: maps commands of similar programs to the equivalent commands of dui.
//!
//! Users of Serf, Consul, etcd or Kubernetes may type the commands that they know from these
//! programs. The error message then suggests the equivalent dui command.

use clap::error::{ContextKind, ContextValue};

/// Commands that users know from similar programs. Each group of commands has a tip on what to use
/// in dui.
const COMMANDS: &[(&[&str], &str)] = &[
    (&["agent", "server", "start"], "\"dui run\" starts a node"),
    (&["monitor"], "\"dui watch\" shows what happens"),
    (&["info"], "\"dui status\" shows the state of a node"),
    (
        &["force-leave"],
        "\"dui forget\" removes a member, and its id can never come back",
    ),
    (
        &["keygen", "keyring"],
        "\"dui keys\" shows the cluster keys, and \"dui keys generate\" makes one",
    ),
    (&["tags"], "\"dui run --tag KEY=VALUE\" gives a node a tag"),
    (
        &["kv"],
        "\"dui put\", \"dui get\" and \"dui delete\" have the flag --consistent",
    ),
    (&["session"], "\"dui lease\" grants and renews leases"),
    (&["operator"], "\"dui managers\" shows which nodes vote"),
    (
        &["move-leader"],
        "\"dui leader move NODE\" makes another manager the leader",
    ),
    (&["snapshot"], "\"dui backup\" makes a backup"),
    (&["version"], "\"dui --version\" shows the version"),
];

/// Adds a tip to the error, if the user has typed a command of another program.
pub(super) fn explained(mut error: clap::Error) -> clap::Error {
    let tip = match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(typed)) => COMMANDS
            .iter()
            .find(|(commands, _)| commands.contains(&typed.as_str())),
        _ => None,
    };
    if let Some((_, tip)) = tip {
        // Remove clap's own suggestion. clap suggests a command with a similar spelling, but the
        // user does not mean that command.
        error.remove(ContextKind::SuggestedSubcommand);
        let tips = ContextValue::StyledStrs(vec![(*tip).into()]);
        error.insert(ContextKind::Suggested, tips);
    }
    error
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_command_of_another_program_is_answered_with_one_of_ours() {
        let ours = crate::args::command();
        for (commands, tip) in COMMANDS {
            for typed in *commands {
                let error = ours.clone().try_get_matches_from(["dui", *typed]);
                let error = explained(error.unwrap_err()).to_string();
                assert!(error.contains(*tip), "{error}");
            }
            for named in tip.split('"').skip(1).step_by(2) {
                let name = named.split(' ').nth(1).unwrap();
                let there = ours.find_subcommand(name).is_some();
                assert!(there || name == "--version", "{named}");
            }
        }
    }
}
