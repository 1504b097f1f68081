//! Completion: finds the words that a shell offers when the user presses Tab.
//!
//! `dui completions` prints a shell script, and this script starts the `dui` binary to get the
//! words. In this way, the words can include member names and entry keys from a running node. Other
//! users may have chosen these names and keys. So a word is not offered if it contains a character
//! that has a special meaning for a shell.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::io;
use std::time::Duration;

use clap::{Arg, Args, Command, FromArgMatches};
use clap_complete::engine::{ArgValueCandidates, ArgValueCompleter, CompletionCandidate};
use clap_complete::env::Shells;
use clap_complete::{CompleteEnv, Shell};
use dui_client::{Client, Error, ReadOptions};
use tokio::time::timeout;

use crate::args::{Ask, command};
use crate::{ask, context};

/// The environment variable that the completion script sets to ask `dui` for completions.
const VARIABLE: &str = "DUI_COMPLETE";
/// The timeout for fetching completions from a node.
const TIME_MAX: Duration = Duration::from_secs(1);
/// The flags that decide which node is used.
const ADDRESSES: &[&str] = &[
    "--addr",
    "--context",
    "--token-file",
    "--ca-file",
    "--client-cert",
    "--client-key",
];

/// Prints the completions and exits, if a shell started this process to get completions.
pub(crate) fn answer() {
    if std::env::var_os(VARIABLE).is_some() {
        let command = || with_words(command());
        CompleteEnv::with_factory(command).var(VARIABLE).complete();
    }
}

/// The script that makes a shell call this binary for completions.
pub(crate) fn script(shell: Shell) -> io::Result<Vec<u8>> {
    let shells = Shells::builtins();
    let known = shells.completer(&shell.to_string());
    let known = known
        .ok_or_else(|| io::Error::other(format!("there is no completion script for {shell}")))?;
    let mut script = Vec::new();
    known.write_registration(VARIABLE, "dui", "dui", "dui", &mut script)?;
    if shell == Shell::Zsh {
        // When the user presses Tab for the first time, zsh loads this script but does not call the
        // completion function. So the script must call that function.
        script.extend_from_slice(
            b"if [[ \"${funcstack[1]}\" == _dui ]]; then _clap_dynamic_completer_dui \"$@\"; fi\n",
        );
    }
    Ok(script)
}

/// Adds dynamic completions to the arguments of `command` and its subcommands. Member names, keys
/// and lease ids come from a node. Context names come from the contexts file.
fn with_words(command: Command) -> Command {
    let name = command.get_name().to_owned();
    let with_words_of = |arg: Arg| match (name.as_str(), arg.get_id().as_str()) {
        (_, "node") => arg.add(ArgValueCandidates::new(members)),
        (_, "key" | "prefix") | ("watch", "shared" | "consistent") => {
            arg.add(ArgValueCompleter::new(keys))
        }
        ("keep-alive" | "revoke" | "show", "id") => arg.add(ArgValueCandidates::new(leases)),
        (_, "context") | ("use" | "remove", "name") => arg.add(ArgValueCandidates::new(contexts)),
        _ => arg,
    };
    command.mut_args(with_words_of).mut_subcommands(with_words)
}

fn members() -> Vec<CompletionCandidate> {
    let members = asked(async |client| client.members(&[]).await);
    let members = members.unwrap_or_default().into_iter();
    members
        .filter(|member| is_harmless(&member.name))
        .map(|member| {
            CompletionCandidate::new(member.name).help(Some(member.state.as_str().into()))
        })
        .collect()
}

/// The entry keys that begin with `typed`. Each key is cut after the first slash that follows
/// `typed`.
fn keys(typed: &OsStr) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy();
    let is_consistent = std::env::args_os().any(|word| word == "--consistent" || word == "history");
    let keys = asked(async |client| keys_of(&client, &typed, is_consistent).await);
    let keys = keys.unwrap_or_default();
    let keys = keys.iter().map(|key| up_to_slash(key, &typed));
    let keys: BTreeSet<&str> = keys.filter(|key| is_harmless(key)).collect();
    keys.into_iter().map(CompletionCandidate::new).collect()
}

/// Reads the first page of keys that begin with `typed`. Reads consistent entries if
/// `is_consistent` is true, otherwise shared entries.
async fn keys_of(client: &Client, typed: &str, is_consistent: bool) -> Result<Vec<String>, Error> {
    if is_consistent {
        let stale = ReadOptions::default().stale();
        let page = client.list_consistent(typed, Some(1_000), None, &stale);
        let entries = page.await?.entries.into_iter();
        return Ok(entries.map(|entry| entry.key).collect());
    }
    let page = client.page(typed, Some(1_000), None).await?;
    Ok(page.entries.into_iter().map(|entry| entry.key).collect())
}

fn leases() -> Vec<CompletionCandidate> {
    let leases = asked(async |client| client.leases().await);
    let leases = leases.unwrap_or_default().into_iter();
    let leases = leases.filter(|id| is_harmless(id));
    leases.map(CompletionCandidate::new).collect()
}

fn contexts() -> Vec<CompletionCandidate> {
    let names = context::names().into_iter();
    let names = names.filter(|name| is_harmless(name));
    names.map(CompletionCandidate::new).collect()
}

/// Cuts `key` after the first slash that follows the prefix `typed`. For example, if `con` is
/// typed, `config/port` becomes `config/`.
fn up_to_slash<'a>(key: &'a str, typed: &str) -> &'a str {
    let rest = key.get(typed.len()..).unwrap_or_default();
    match rest.find('/') {
        Some(at) => &key[..=typed.len() + at],
        None => key,
    }
}

/// Whether this word is safe in a shell without quotes, and does not look like a flag.
fn is_harmless(word: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "._-/@%+,".contains(c);
    !word.is_empty() && !word.starts_with('-') && word.chars().all(plain)
}

/// Sends a request to the node that the command line selects. Returns `None` if the
/// request fails or times out.
fn asked<T>(request: impl AsyncFnOnce(Client) -> Result<T, Error>) -> Option<T> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().ok()?;
    runtime.block_on(async {
        let client = ask::client(&meant()?).ok()?;
        timeout(TIME_MAX, request(client)).await.ok()?.ok()
    })
}

/// Parses the words that were typed so far, and returns the flags that select a node. If there are
/// no such flags, the environment variables select the node.
fn meant() -> Option<Ask> {
    let words: Vec<OsString> = std::env::args_os().collect();
    let pairs = words.windows(2);
    let typed = pairs.filter(|pair| ADDRESSES.iter().any(|flag| pair[0] == *flag));
    let typed = std::iter::once(OsString::from("dui")).chain(typed.flatten().cloned());
    let matches = Ask::augment_args(Command::new("dui")).try_get_matches_from(typed);
    Ask::from_arg_matches(&matches.ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_offered_part_by_part() {
        assert_eq!(up_to_slash("config/web/port", "con"), "config/");
        assert_eq!(up_to_slash("config/web/port", "config/"), "config/web/");
        assert_eq!(up_to_slash("config/port", "config/"), "config/port");
        assert_eq!(up_to_slash("port", ""), "port");
    }

    #[test]
    fn a_shell_gets_no_word_that_it_would_act_on() {
        assert!(is_harmless("web-1.example") && is_harmless("config/a_b@c"));
        for bad in [
            "",
            "a b",
            "$(reboot)",
            "`reboot`",
            "a;b",
            "--force",
            "~",
            "a\n",
            "*",
            "a'",
        ] {
            assert!(!is_harmless(bad), "{bad}");
        }
    }
}
