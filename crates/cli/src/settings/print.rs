//! Print: prints the current settings, and writes their documentation.

use dui_node::Location;
use dui_node::core::Keyring;

use super::load::Loaded;
use super::source::Source;
use super::table::{Setting, TABLE};
use super::value::{Shape, Value};

/// Formats the settings as a TOML settings file, with the source of each value in a comment. For
/// cluster keys, only the fingerprints are shown.
pub(crate) fn print(loaded: &Loaded, keys: &Keyring) -> String {
    let lines: Vec<(String, String)> = TABLE
        .iter()
        .map(|setting| {
            let (text, source) = loaded.raw.text(setting.name);
            (assignment(setting, text), source.to_string())
        })
        .collect();
    let width = lines.iter().map(|(line, _)| line.len()).max().unwrap_or(0);
    let mut page: String = lines
        .into_iter()
        .map(|(line, source)| format!("{line:width$}  # {source}\n"))
        .collect();
    let from = match (&loaded.key, &loaded.settings.key_file.source) {
        (Some(_), _) => Source::Environment("DUI_KEY".into()).to_string(),
        (None, source) => source.to_string(),
    };
    page.push_str(&format!(
        "# key fingerprints: {} ({from})\n",
        keys.describe()
    ));
    for instance in &loaded.instances {
        page.push_str(&format!("# the file has the instance {}\n", instance.id()));
    }
    for (variable, remedy) in &loaded.unknown {
        page.push_str(&format!("# {variable} is not a setting: {remedy}\n"));
    }
    page
}

/// The settings for a bug report, without the log level. A command can have a secret.
pub(crate) fn for_report(loaded: &Loaded) -> String {
    let line = |setting: &Setting| {
        let (text, source) = loaded.raw.text(setting.name);
        let is_private = setting.placeholder == "COMMAND" && !text.is_empty();
        format!(
            "{}  # {source}\n",
            assignment(setting, if is_private { "…" } else { text })
        )
    };
    TABLE
        .iter()
        .filter(|it| it.name != "log-level")
        .map(line)
        .collect()
}

/// Formats the addresses that the node would use if it started now. The result consists of TOML
/// comments.
pub(crate) fn print_location(found: &Result<Location, String>) -> String {
    let at = match found {
        Ok(at) => at,
        Err(problem) => return format!("# no address: {problem}\n"),
    };
    let mut page = format!(
        "# bound to {}, advertised as {} ({})\n",
        at.bind(),
        at.advertise(),
        at.reason(),
    );
    for skipped in at.skipped() {
        page.push_str(&format!("# passed over: {skipped}\n"));
    }
    page
}

/// A line `name = value`. If the setting has no value, the line is a comment.
fn assignment(setting: &Setting, text: &str) -> String {
    let name = setting.name;
    match setting.shape {
        _ if text.is_empty() => format!("# {name} ="),
        Shape::Number => format!("{name} = {text}"),
        Shape::Switch => format!("{name} = {}", bool::parse(text).unwrap_or_default()),
        Shape::Text | Shape::Size | Shape::List => format!("{name} = {}", quoted(text)),
    }
}

fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            c if c.is_control() => quoted.push_str(&format!("\\u{:04X}", c as u32)),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// The text of `docs/config.md`.
#[cfg(test)]
fn page() -> String {
    let mut page = String::from(
        "# Settings of `dui run`\n\n\
         You can pass each setting as a flag, as an environment variable, or as a key\n\
         in a TOML file. Set the path of this file with `--config FILE` or `DUI_CONFIG`.\n\
         A flag overrides a variable, a variable overrides the file, and the file\n\
         overrides the default. An empty variable is treated as not set. A flag with an\n\
         empty value is an error, unless the flag takes a list.\n\
         `dui run --print-config` prints the value and the source of each setting.\n\n\
         | flag, key | variable | value | default | meaning |\n|---|---|---|---|---|\n",
    );
    for setting in TABLE {
        let cell = |text: &str| text.replace('|', "\\|");
        let default = match setting.default {
            "" => "none".into(),
            text => format!("`{text}`"),
        };
        page.push_str(&format!(
            "| `--{}` | `{}` | {} | {default} | {} |\n",
            setting.name,
            setting.variable(),
            cell(setting.expected),
            cell(setting.help),
        ));
    }
    page.push_str(
        "\nIn the TOML file, write ports and other whole numbers as integers. Write\n\
         switches such as `insecure` as booleans. Write a list as an array of strings,\n\
         or as one string with commas. Write all other values, including sizes, as strings:\n\n\
         ```toml\ncluster = \"blue\"\nclient-port = 7777\n\
         join = [\"10.0.0.7\", \"10.0.0.8:7781\"]\nleave-timeout = \"8s\"\n```\n\n\
         If you cannot use a key file, put the cluster key itself in `DUI_KEY`. The node\n\
         never prints this key. It prints only the key's fingerprint.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::settings::{Flags, load};

    /// To regenerate `docs/config.md`, run `DUI_BLESS=1 cargo test -p dui-cli docs`.
    #[test]
    fn docs_config_is_what_the_table_says() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/config.md");
        if std::env::var_os("DUI_BLESS").is_some() {
            std::fs::write(path, page()).unwrap();
        }
        let written = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            written == page(),
            "docs/config.md is stale: DUI_BLESS=1 cargo test -p dui-cli docs_config"
        );
    }

    #[test]
    fn what_is_printed_is_a_file_that_asks_for_the_same() {
        let variable = |name: &str| match name {
            "DUI_CLUSTER" => Some("blue".into()),
            "DUI_DATA_DIR" => Some(r#"/tmp/a "b" \c"#.into()),
            "DUI_DISCOVERY" => Some("static:10.0.0.1,10.0.0.2".into()),
            _ => None,
        };
        let loaded = load(&Flags::default(), &variable, None).unwrap();
        let printed = print(&loaded, &Keyring::default());
        assert!(printed.contains("cluster = \"blue\""), "{printed}");
        assert!(printed.contains("# env DUI_CLUSTER"), "{printed}");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("dui.toml");
        std::fs::write(&path, &printed).unwrap();
        let again = load(&Flags::default(), &|_| None, Some(&path)).unwrap();
        let value = |loaded: &Loaded| format!("{:?}", loaded.settings.data_dir.value);
        assert_eq!(value(&again), value(&loaded));
        assert_eq!(
            again.settings.discovery.value,
            loaded.settings.discovery.value
        );
    }

    #[test]
    fn a_key_shows_by_its_fingerprint_only() {
        let secret = "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=";
        let variable = |name: &str| (name == "DUI_KEY").then(|| secret.to_owned());
        let loaded = load(&Flags::default(), &variable, None).unwrap();
        let keys = Keyring::parse(secret).unwrap();
        let printed = print(&loaded, &keys);
        assert!(!printed.contains(secret), "{printed}");
        assert!(printed.contains(&keys.describe()), "{printed}");
        assert!(printed.contains("env DUI_KEY"), "{printed}");
    }
}
