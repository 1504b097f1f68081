//! Unknown: reports unknown setting names, and suggests settings with similar names.
//!
//! An unknown key in the settings file is an error, because only dui uses that file. An unknown
//! `DUI_*` variable causes only a warning, because other programs also use the environment.

use std::ffi::OsString;

use super::table::TABLE;

/// The environment variables that contain secrets. They are not in the table of settings, because
/// `--print-config` prints all settings in that table.
const SECRETS: [&str; 4] = ["DUI_KEY", "DUI_USER", "DUI_TOKEN", "DUI_PASSWORD"];

/// The environment variables that `dui lock` and `dui elect` pass to the user's command.
const LOCK: [&str; 5] = [
    "DUI_SERVER_NAME",
    "DUI_LOCK",
    "DUI_SLOT",
    "DUI_INHERITED",
    "DUI_TOKEN_REVISION",
];

/// The name of the setting that is most similar to `written`. `None` if no name is similar enough.
pub(super) fn nearest(written: &str) -> Option<&'static str> {
    let written = written.to_lowercase().replace('_', "-");
    TABLE
        .iter()
        .map(|setting| (strsim::jaro_winkler(setting.name, &written), setting.name))
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .filter(|(likeness, _)| *likeness > 0.75)
        .map(|(_, name)| name)
}

/// Finds the `DUI_…` variables that are set but are unknown to all commands. Returns each variable
/// with a remedy. `cli` creates the definition of the whole command line.
pub(super) fn variables(
    cli: fn() -> clap::Command,
    all: impl IntoIterator<Item = (OsString, OsString)>,
) -> Vec<(String, String)> {
    let ours = all.into_iter().filter_map(|(name, value)| {
        let name = name.into_string().ok()?;
        let setting = || TABLE.iter().any(|setting| setting.variable() == name);
        let set_by_us = || SECRETS.iter().chain(&LOCK).any(|ours| *ours == name);
        let known = || set_by_us() || setting() || is_of_kubernetes(&name, &value);
        (name.starts_with("DUI_") && !known()).then_some(name)
    });
    let mut unknown: Vec<String> = ours.collect();
    if !unknown.is_empty() {
        // Build the command-line definition only if there are unknown variables. Building it takes
        // longer than the rest of this function.
        let mut cli = cli();
        cli.build();
        let read = variables_of(&cli);
        unknown.retain(|name| !read.contains(name));
    }
    unknown.sort();
    let remedy = |name: &String| match nearest(&name["DUI_".len()..]) {
        Some(setting) => {
            let meant = setting.to_uppercase().replace('-', "_");
            format!("did you mean DUI_{meant}?")
        }
        None => "\"dui run --help\" lists them all".into(),
    };
    let with_remedy = |name: String| (name.clone(), remedy(&name));
    unknown.into_iter().map(with_remedy).collect()
}

/// The environment variables that `command` and its subcommands declare for their arguments, such
/// as `DUI_ADDR`.
fn variables_of(command: &clap::Command) -> Vec<String> {
    let own = command.get_arguments().filter_map(clap::Arg::get_env);
    let own = own.map(|name| name.to_string_lossy().into_owned());
    let inner = command.get_subcommands().flat_map(variables_of);
    own.chain(inner).collect()
}

/// Whether Kubernetes has set this variable. Kubernetes sets several variables for each Service.
/// For example, it sets `DUI_SERVICE_HOST` for a Service with the name dui.
fn is_of_kubernetes(name: &str, value: &OsString) -> bool {
    let port = name.split_once("_PORT_").map(|(_, rest)| rest);
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || port.is_some_and(|port| port.starts_with(|c: char| c.is_ascii_digit()))
        || is_link(name, &value.to_string_lossy())
}

/// For a Service `dui-dns`, Kubernetes gives each pod `DUI_DNS_PORT=udp://10.96.0.7:8600`.
pub(super) fn is_link(name: &str, value: &str) -> bool {
    let protocol = value.split_once("://").map(|it| it.0);
    name.ends_with("_PORT") && matches!(protocol, Some("tcp" | "udp" | "sctp"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::Cli;

    fn unknown(names: &[(&str, &str)]) -> Vec<(String, String)> {
        variables(
            Cli::command,
            names
                .iter()
                .map(|(name, value)| (name.into(), value.into())),
        )
    }

    #[test]
    fn a_misspelt_variable_is_answered_with_the_nearest_one() {
        let found = unknown(&[("DUI_ZZZ", "1"), ("DUI_CLUSTR", "blue"), ("PATH", "/bin")]);
        let [(first, meant), (second, list)] = &found[..] else {
            panic!("{found:?}");
        };
        assert_eq!((first.as_str(), second.as_str()), ("DUI_CLUSTR", "DUI_ZZZ"));
        assert_eq!(meant, "did you mean DUI_CLUSTER?");
        assert!(list.contains("--help"), "{list}");
    }

    #[test]
    fn what_some_command_or_kubernetes_has_is_none_of_them() {
        let found = unknown(&[
            ("DUI_KEY", "secret"),
            ("DUI_TOKEN", "secret"),
            ("DUI_TOKEN_REVISION", "17"),
            ("DUI_TOKEN_FILE", "tokens"),
            ("DUI_CONFIG", "dui.toml"),
            ("DUI_ADDR", "127.0.0.1:7777"),
            ("DUI_HEALTH_ADDR", "127.0.0.1:8888"),
            ("DUI_CLIENT_PORT", "7777"),
            ("DUI_SERVICE_HOST", "10.0.0.1"),
            ("DUI_SERVICE_PORT_API", "7777"),
            ("DUI_PORT", "tcp://10.0.0.1:7777"),
            ("DUI_PORT_7777_TCP_ADDR", "10.0.0.1"),
        ]);
        assert_eq!(found, []);
    }
}
