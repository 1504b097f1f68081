//! Hint: suggests environment variables as alternatives to the flags in an error message.
//!
//! A container usually gets its settings from environment variables. For example, dui's container
//! image sets `DUI_BIND`. So container users need the names of the variables, not only the names of
//! the flags.

use super::source::Source;
use super::table::{Setting, Settings, TABLE};
use super::value::Shape;

/// Returns a hint for users of `docker run`. For each flag in the message `problem`, the hint shows
/// the equivalent environment variable. Returns `None` if `problem` mentions no flag, or if this
/// process is not in a container. The process is assumed to be in a container if the bind address
/// comes from `DUI_BIND`, because dui's container image sets that variable.
pub(crate) fn as_variables(settings: &Settings, problem: &str) -> Option<String> {
    if !matches!(settings.bind.source, Source::Environment(_)) {
        return None;
    }
    let words = problem.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let flags: Vec<&str> = words.filter_map(|word| word.strip_prefix("--")).collect();
    let named = TABLE.iter().filter(|setting| flags.contains(&setting.name));
    let variables: Vec<String> = named.map(example).collect();
    (!variables.is_empty()).then(|| format!("in a container, pass {}", variables.join(" or ")))
}

fn example(setting: &Setting) -> String {
    let value = match setting.shape {
        Shape::Switch => "true",
        Shape::Text | Shape::Number | Shape::Size | Shape::List => setting.placeholder,
    };
    format!("-e {}={value}", setting.variable())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::settings::{Flags, load};

    fn settings(bind: Option<&str>) -> Settings {
        let variable = |name: &str| bind.filter(|_| name == "DUI_BIND").map(str::to_owned);
        load(&Flags::default(), &variable, None).unwrap().settings
    }

    #[test]
    fn a_container_is_told_the_variables_for_the_flags() {
        let problem = "no cluster key: give it one with --key-file, or pass --insecure";
        let hint = as_variables(&settings(Some("auto")), problem).unwrap();
        assert_eq!(
            hint,
            "in a container, pass -e DUI_KEY_FILE=FILE or -e DUI_INSECURE=true"
        );
        assert_eq!(as_variables(&settings(None), problem), None);
    }

    #[test]
    fn a_message_without_a_flag_of_a_node_needs_no_hint() {
        let here = settings(Some("auto"));
        for problem in [
            "port 7777 is taken",
            "run it with --yes",
            "the key-file is empty",
        ] {
            assert_eq!(as_variables(&here, problem), None, "{problem}");
        }
    }
}
