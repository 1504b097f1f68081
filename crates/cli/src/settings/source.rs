//! Source: where the value of a setting comes from (a flag, a variable, the file or the default).

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use super::value::Value;

/// A value, and the place from which it comes.
#[derive(Clone, Debug)]
pub(crate) struct Sourced<T> {
    pub(crate) value: T,
    pub(crate) source: Source,
}

/// The place from which a value comes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Flag,
    /// An environment variable with this name.
    Environment(String),
    File {
        path: PathBuf,
        line: usize,
    },
    Default,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag => f.write_str("flag"),
            Self::Environment(name) => write!(f, "env {name}"),
            Self::File { path, line } => write!(f, "file {}:{line}", path.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

impl<T> Sourced<T> {
    /// Whether the user has set this value.
    pub(crate) fn asked(&self) -> bool {
        self.source != Source::Default
    }
}

/// The values of all settings, as unparsed strings.
pub(super) struct Raw(pub(super) BTreeMap<&'static str, (String, Source)>);

impl Raw {
    /// Parses the value of the setting `name`. If the value is not valid, adds an error to
    /// `problems` and returns `None`.
    pub(super) fn parse<T: Value>(
        &self,
        name: &'static str,
        problems: &mut Vec<String>,
    ) -> Option<Sourced<T>> {
        let (text, source) = &self.0[name];
        match T::parse(text) {
            Ok(value) => Some(Sourced {
                value,
                source: source.clone(),
            }),
            Err(problem) => {
                problems.push(match source {
                    Source::Flag => format!("--{name}: {problem}"),
                    Source::Environment(variable) => format!("{variable}: {problem}"),
                    Source::File { path, line } => {
                        format!("{}:{line}: {name}: {problem}", path.display())
                    }
                    Source::Default => format!("the default of --{name}: {problem}"),
                });
                None
            }
        }
    }

    /// The unparsed value of a setting, and its source.
    pub(super) fn text(&self, name: &str) -> (&str, &Source) {
        let (text, source) = &self.0[name];
        (text, source)
    }
}
