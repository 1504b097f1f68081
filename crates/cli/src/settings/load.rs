//! Load: decides which source of a setting is used.
//!
//! Flags have the highest priority, followed by the `DUI_*` variables, the settings file, and the
//! default. An empty variable counts as not set, because Docker Compose passes an unset variable as
//! an empty string.
//!
//! The source is stored together with the value, and `--print-config` shows both. The source also
//! matters for ports. If a default port is in use, the node is allowed to choose another port. If
//! the user has set the port, the node never chooses another one.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf, absolute};

use clap::builder::{PossibleValuesParser, ValueParser};
use dui::Config;
use dui::files::keys;
use dui_services::catalog::Definition;
use zeroize::Zeroizing;

use super::source::{Raw, Source};
use super::table::{Setting, Settings, TABLE};
use super::value::Shape;
use super::{file, home, unknown};
use crate::backup;

/// The settings that were given as flags. The parser of the command line has
/// already checked them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flags(BTreeMap<&'static str, String>, Way);

/// How a host gets into its cluster.
#[derive(Clone, Debug, Default)]
pub(crate) enum Way {
    #[default]
    Run,
    Init,
    /// With the file of the secrets, if there is one.
    Restore(Option<PathBuf>),
    Prepared(PathBuf),
    Join(Zeroizing<String>),
}

impl Flags {
    pub(crate) fn by(self, way: Way) -> Self {
        Self(self.0, way)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Adds a flag, unless the user has given it.
    pub(crate) fn or(mut self, name: &'static str, value: &str) -> Self {
        self.0.entry(name).or_insert_with(|| value.into());
        self
    }

    /// Adds a flag to `command` for each setting that appears in `typed`. `typed` contains the
    /// command-line arguments of the user.
    pub(crate) fn augment_with_typed(command: clap::Command, typed: &[OsString]) -> clap::Command {
        let typed = typed
            .iter()
            .filter_map(|text| text.to_str()?.strip_prefix("--"));
        let names: Vec<&str> = typed
            .map(|flag| flag.split_once('=').map_or(flag, |(name, _)| name))
            .collect();
        TABLE
            .iter()
            .filter(|setting| names.contains(&setting.name))
            .fold(command, |command, setting| command.arg(argument(setting)))
    }
}

impl clap::FromArgMatches for Flags {
    fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> Result<(), clap::Error> {
        for setting in TABLE {
            // `augment_with_typed` defines only the flags that the user typed. For any other flag,
            // `try_get_many` returns an error, which is ignored.
            let typed = matches.try_get_many::<String>(setting.name);
            if let Ok(Some(texts)) = typed {
                let texts: Vec<&str> = texts.map(String::as_str).collect();
                self.0.insert(setting.name, texts.join(","));
            }
        }
        Ok(())
    }
}

impl clap::Args for Flags {
    fn augment_args(command: clap::Command) -> clap::Command {
        TABLE
            .iter()
            .fold(command, |command, setting| command.arg(argument(setting)))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

fn argument(setting: &'static Setting) -> clap::Arg {
    let mut help = format!("{} [env: {}", setting.help, setting.variable());
    if !setting.default.is_empty() {
        help.push_str(&format!(", default: {}", setting.default));
    }
    help.push(']');
    let check = |text: &str| {
        // An empty list is valid. Any other empty value is rejected, because it probably comes from
        // an unset variable in a script.
        if text.is_empty() && setting.shape != Shape::List {
            return Err(format!(
                "expected {}: if you have no value, omit the flag",
                setting.expected
            ));
        }
        (setting.check)(text).map(|()| text.to_owned())
    };
    let parser = match setting.words {
        [] => ValueParser::new(check),
        words => PossibleValuesParser::new(words.iter().copied()).into(),
    };
    let argument = clap::Arg::new(setting.name)
        .long(setting.name)
        .help(help)
        .value_parser(parser)
        // clap need not list the possible values, because the help text already explains them.
        .hide_possible_values(true);
    match setting.shape {
        Shape::Switch => argument
            .num_args(0..=1)
            .require_equals(true)
            .value_name("true|false")
            .default_missing_value("true"),
        Shape::List => argument
            .value_name(setting.placeholder)
            .action(clap::ArgAction::Append),
        Shape::Text | Shape::Number | Shape::Size => argument.value_name(setting.placeholder),
    }
}

/// All settings, with their sources.
pub(crate) struct Loaded {
    pub(crate) settings: Settings,
    /// All of it that the node needs.
    pub(crate) config: Config,
    pub(super) raw: Raw,
    /// The cluster keys from `DUI_KEY`. `None` if the flag `--key-file` is set.
    pub(crate) key: Option<Zeroizing<String>>,
    /// The instances of services in the settings file and in `--consul-dir`.
    pub(crate) instances: Vec<Definition>,
    /// Variables that look like settings but are unknown, each with a remedy.
    pub(crate) unknown: Vec<(String, String)>,
    /// Why the data directory does not tell whether it has keys.
    pub(crate) disk_error: Option<String>,
    /// Warnings about paths that begin with `~`.
    pub(crate) tildes: Vec<String>,
}

impl Loaded {
    /// The variables that give another process the settings from these flags and variables.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (String, String)> {
        TABLE.iter().filter_map(|setting| {
            let (text, source) = self.raw.text(setting.name);
            let path = absolute(text)
                .ok()
                .filter(|_| matches!(setting.placeholder, "FILE" | "DIR"));
            let text = path.map_or_else(|| text.into(), |it| it.display().to_string());
            matches!(source, Source::Flag | Source::Environment(_))
                .then(|| (setting.variable(), text))
        })
    }

    /// The name, the placeholder and the text of each setting that has a value, from any source.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        let all = TABLE
            .iter()
            .map(|it| (it.name, it.placeholder, self.raw.text(it.name).0));
        all.filter(|it| !it.2.is_empty())
    }
}

/// Reads all settings from the flags, the environment of this process, and a file.
///
/// `cli` creates the clap definition of all commands. That definition lists the `DUI_*` variables
/// of the other commands. These variables must not be reported as unknown.
///
/// # Errors
/// The same as for [`load`].
pub(crate) fn load_for(
    flags: &Flags,
    config: Option<&Path>,
    cli: fn() -> clap::Command,
) -> Result<Loaded, Vec<String>> {
    let variable =
        |name: &str| std::env::var_os(name).map(|text| text.to_string_lossy().into_owned());
    let mut loaded = load(flags, &variable, config)?;
    let secrets = [&loaded.settings.key_file, &loaded.settings.tls_key];
    let is_enrolled = loaded.config.is_enrolled();
    if loaded.key.is_some()
        || is_enrolled != Ok(false)
        || secrets.iter().any(|it| it.value.is_some())
    {
        keys::guard();
    }
    loaded.disk_error = is_enrolled.err();
    loaded.unknown = unknown::variables(cli, std::env::vars_os());
    Ok(loaded)
}

/// Reads all settings.
///
/// # Errors
/// One message for each problem. The message says what is wrong, where it is, and what would be
/// right.
pub(crate) fn load(
    flags: &Flags,
    variable: &dyn Fn(&str) -> Option<String>,
    config: Option<&Path>,
) -> Result<Loaded, Vec<String>> {
    let variable = |name: &str| {
        variable(name).filter(|text| !text.is_empty() && !unknown::is_link(name, text))
    };
    let (mut lines, mut instances) = (BTreeMap::new(), Vec::new());
    if let Some(path) = config {
        let contents = file::read(path)?;
        instances = contents.instances;
        for line in contents.lines {
            let path = path.to_owned();
            let source = Source::File {
                path,
                line: line.line,
            };
            lines.insert(line.name, (line.text, source));
        }
    }
    let (mut winners, mut tildes) = (BTreeMap::new(), Vec::new());
    for setting in TABLE {
        let name = setting.name;
        let mut winner = if let Some(text) = flags.0.get(name) {
            (text.clone(), Source::Flag)
        } else if let Some(text) = variable(&setting.variable()) {
            (text, Source::Environment(setting.variable()))
        } else if let Some(line) = lines.remove(name) {
            line
        } else {
            (setting.default.to_owned(), Source::Default)
        };
        if matches!(setting.placeholder, "FILE" | "DIR") {
            let expanded = home::expand(&winner.0, variable("HOME").as_deref());
            let (path, warning) = expanded.map_err(|why| vec![format!("{name}: {why}")])?;
            winner.0 = path;
            tildes.extend(warning);
        }
        winners.insert(name, winner);
    }
    let raw = Raw(winners);
    let settings = Settings::parse(&raw)?;
    if let Some(dir) = &settings.consul_dir.value {
        super::consul_dir::read(dir, &mut instances)
            .map_err(|why| vec![format!("consul-dir: {why}")])?;
    }
    let key = match (&settings.key_file.source, variable("DUI_KEY")) {
        (Source::Flag, _) => None,
        (Source::Environment(_), Some(_)) => {
            return Err(vec![
                "DUI_KEY and DUI_KEY_FILE are both set: unset one of them".into(),
            ]);
        }
        (_, key) => key.map(Zeroizing::new),
    };
    let mut config = settings.config().instances(instances.clone());
    if let Some(key) = &key {
        config = config.key(key);
    }
    if let Some(script) = settings.backup_command.value.clone() {
        config = config.backup_command(script, backup::command::run);
    }
    config = match &flags.1 {
        Way::Run => config,
        Way::Init => config.init(),
        Way::Restore(secrets) => config.restoring(secrets.clone()),
        Way::Prepared(secrets) => config.prepared(secrets.clone()),
        Way::Join(token) => config.join_token(token),
    };
    config.check()?;
    Ok(Loaded {
        config,
        settings,
        raw,
        key,
        instances,
        unknown: Vec::new(),
        disk_error: None,
        tildes,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn with(
        flags: &[(&'static str, &str)],
        variables: &[(&str, &str)],
        file: &str,
    ) -> Result<Loaded, Vec<String>> {
        let flags = Flags(
            flags
                .iter()
                .map(|(name, text)| (*name, text.to_string()))
                .collect(),
            Way::Run,
        );
        let variables: BTreeMap<_, _> = variables.iter().copied().collect();
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("dui.toml");
        std::fs::write(&path, file).unwrap();
        load(
            &flags,
            &|name| variables.get(name).map(ToString::to_string),
            Some(&path),
        )
    }

    #[test]
    fn a_flag_beats_a_variable_beats_the_file_beats_the_default() {
        let file = "cluster = 'file'\n";
        let flags = [("cluster", "flag")];
        let variables = [("DUI_CLUSTER", "variable")];
        let cluster = |loaded: Result<Loaded, Vec<String>>| {
            let cluster = loaded.unwrap().settings.cluster;
            (cluster.value.to_string(), cluster.source)
        };
        assert_eq!(
            cluster(with(&flags, &variables, file)),
            ("flag".into(), Source::Flag)
        );
        assert_eq!(
            cluster(with(&[], &variables, file)),
            ("variable".into(), Source::Environment("DUI_CLUSTER".into()))
        );
        let (name, source) = cluster(with(&[], &[], file));
        assert_eq!(name, "file");
        assert!(matches!(source, Source::File { line: 1, .. }));
        assert_eq!(cluster(with(&[], &[], "")), ("dui".into(), Source::Default));
    }

    #[test]
    fn an_empty_variable_is_not_set() {
        let loaded = with(&[], &[("DUI_ROLE", "")], "").unwrap();
        assert_eq!(loaded.settings.role.source, Source::Default);
    }

    #[test]
    fn a_wrong_value_names_who_said_it() {
        let problems = with(&[], &[("DUI_CLIENT_PORT", "http")], "role = 'boss'")
            .err()
            .unwrap();
        assert_eq!(problems.len(), 2, "{problems:?}");
        assert!(
            problems[0].contains("dui.toml:1: role: expected manager or worker"),
            "{problems:?}"
        );
        assert!(
            problems[1].starts_with("DUI_CLIENT_PORT: expected a whole number"),
            "{problems:?}"
        );
    }

    #[test]
    fn an_api_is_open_or_has_tokens_and_never_both() {
        let tokens = ("DUI_TOKEN_FILE", "tokens");
        let both = with(&[("api-insecure", "true")], &[tokens], "");
        assert!(both.err().unwrap()[0].contains("--token-file"));
        let none = with(&[("metrics-token", "true")], &[], "");
        assert!(none.err().unwrap()[0].contains("--token-file"));
        assert!(with(&[("metrics-token", "true")], &[tokens], "").is_ok());
    }

    #[test]
    fn tls_needs_a_certificate_with_its_key_and_clients_need_a_list() {
        let (certificate, key) = (("tls-cert", "c"), ("tls-key", "k"));
        let (clients, tokens) = (("client-ca", "ca"), ("token-file", "t"));
        for (flags, valid) in [
            (&[certificate, key][..], true),
            (&[certificate], false),
            (&[key], false),
            (&[certificate, key, clients, tokens], true),
            (&[certificate, key, clients], false),
            (&[clients, tokens], false),
        ] {
            assert_eq!(with(flags, &[], "").is_ok(), valid, "{flags:?}");
        }
    }

    #[test]
    fn a_key_in_the_environment_yields_to_the_flag_and_not_to_the_file() {
        let key = keys::generate(None).unwrap().unwrap();
        let key = [("DUI_KEY", key.as_str())];
        assert!(with(&[("key-file", "k")], &key, "").unwrap().key.is_none());
        assert!(with(&[], &key, "key-file = 'k'").unwrap().key.is_some());
        let both = [("DUI_KEY", "secret"), ("DUI_KEY_FILE", "k")];
        assert!(with(&[], &both, "").is_err());
    }

    fn config(flags: &[(&'static str, &str)]) -> Config {
        with(flags, &[], "").unwrap().config
    }

    fn options(flags: &[(&'static str, &str)]) -> dui_node::Options {
        config(flags).options(Default::default()).unwrap()
    }

    #[test]
    fn the_defaults_are_those_of_an_embedded_node() {
        let defaults: Vec<_> = TABLE.iter().map(|it| (it.name, it.default)).collect();
        let shown = format!("{:?}", config(&defaults)).replace("asked: true", "asked: false");
        let shown = shown.replace(r#"chosen: {"bind", "cluster", "role"}"#, "chosen: {}");
        assert_eq!(shown, format!("{:?}", Config::new()));
    }

    #[test]
    fn join_adds_to_discovery_and_stands_alone_beside_none() {
        let (join, none) = (("join", "10.0.0.1"), ("discovery", "none"));
        assert_eq!(options(&[("join", "10.0.0.1,10.0.0.2")]).discovery.len(), 3);
        let address = "10.0.0.1:7781".parse().unwrap();
        assert_eq!(
            options(&[join, none]).discovery,
            [dui::Provider::Static(vec![address])]
        );
        assert_eq!(options(&[none]).discovery, []);
    }

    #[test]
    fn a_port_that_somebody_chose_is_remembered_as_such() {
        let planned = options(&[("peer-port", "7781")]);
        assert!(planned.peer_port.asked && !planned.discovery_port.asked);
    }

    #[test]
    fn the_port_for_clients_of_etcd_is_closed_unless_somebody_chose_it() {
        let port = |flags: &[_]| config(flags).tcp_ports().find(|(what, _)| *what == "etcd");
        assert_eq!(port(&[]), None);
        let (_, chosen) = port(&[("etcd-port", "2379")]).unwrap();
        assert!(chosen.number == 2379 && chosen.asked);
    }
}
