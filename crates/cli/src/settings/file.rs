//! File: reads settings from a TOML file. Every error message includes the line number.
//!
//! Apart from `[[service]]`, its keys are the names of the flags, without the leading dashes. This
//! module checks the TOML type of each value, and converts the value to a string in command-line
//! syntax. The module `value` parses this string.

use std::fs::File;
use std::path::Path;

use dui::files::access::unreadable;
use dui_services::catalog::Definition;
use toml::de::{DeTable, DeValue};

use super::service;
use super::table::Setting;
use super::unknown::nearest;
use super::value::Shape;

/// The maximum size of the settings file, in bytes. A file with all settings and comments is much
/// smaller.
const FILE_BYTES_MAX: u64 = 256 * 1024;

/// One setting in the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) name: &'static str,
    pub(super) text: String,
    /// The line number, counted from 1.
    pub(super) line: usize,
}

/// What the file has.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) lines: Vec<Line>,
    pub(super) instances: Vec<Definition>,
}

/// Reads the file at `path`.
///
/// # Errors
/// All errors in the file. Each error includes the path, the line and the remedy.
pub(super) fn read(path: &Path) -> Result<Contents, Vec<String>> {
    let text = contents(path).map_err(|problem| {
        vec![format!(
            "cannot read the settings in {}: {problem}",
            path.display()
        )]
    })?;
    parse(&text).map_err(|problems| {
        let place = path.display();
        problems
            .into_iter()
            .map(|(line, problem)| format!("{place}:{line}: {problem}"))
            .collect()
    })
}

fn contents(path: &Path) -> Result<String, String> {
    let text = File::open(path).and_then(|file| dui::files::text_file::read(file, FILE_BYTES_MAX));
    Ok(text.map_err(|error| unreadable(path, &error))?.to_string())
}

fn parse(text: &str) -> Result<Contents, Vec<(usize, String)>> {
    let line_at = |offset: usize| 1 + text[..offset].matches('\n').count();
    let table = DeTable::parse(text).map_err(|error| {
        let line = error.span().map_or(1, |span| line_at(span.start));
        let pasted = text.lines().nth(line - 1).and_then(pasted);
        vec![(line, pasted.unwrap_or_else(|| error.message().to_owned()))]
    })?;
    let (mut lines, mut instances, mut problems) = (Vec::new(), Vec::new(), Vec::new());
    for (key, value) in table.get_ref() {
        let line = line_at(key.span().start);
        if key.get_ref() == service::KEY {
            match service::instances(value) {
                Ok(all) => instances = all,
                Err((offset, why)) => problems.push((line_at(offset), format!("service: {why}"))),
            }
            continue;
        }
        let Some(setting) = Setting::find(key.get_ref()) else {
            problems.push((line, unknown(key.get_ref())));
            continue;
        };
        let name = setting.name;
        match text_of(setting, value.get_ref()) {
            Some(text) => lines.push(Line { name, text, line }),
            None => problems.push((
                line,
                format!(
                    "{name}: expected {}, got {}",
                    expected(setting),
                    seen(value.get_ref())
                ),
            )),
        }
    }
    if problems.is_empty() {
        Ok(Contents { lines, instances })
    } else {
        problems.sort();
        Err(problems)
    }
}

/// The cause, if a line has a character of a web page or a word processor where TOML takes none.
fn pasted(line: &str) -> Option<String> {
    let mut quote = None;
    let mut outside = line.chars().filter(|it| {
        match quote {
            Some(open) if open == *it => quote = None,
            None if matches!(it, '"' | '\'') => quote = Some(*it),
            _ => {}
        }
        quote.is_none()
    });
    let found = outside.find(|it| *it == '#' || !it.is_ascii())?;
    let (what, plain) = match found {
        '‘'..='„' => ("a typographic quote", "\""),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => ("an invisible character", "nothing"),
        '\u{a0}' | '\u{202f}' => ("a no-break space", "a plain space"),
        _ if found.is_whitespace() => ("a special space", "a plain space"),
        _ => return None,
    };
    let key = line.split('=').next().unwrap_or_default().trim();
    Some(format!(
        "{key}: the line has {what} (U+{:04X}): replace it with {plain}",
        u32::from(found)
    ))
}

/// Converts a TOML value to a string in command-line syntax. Returns `None` if the TOML type does
/// not match the setting.
fn text_of(setting: &Setting, value: &DeValue<'_>) -> Option<String> {
    match (setting.shape, value) {
        (Shape::Text | Shape::Size | Shape::List, DeValue::String(text)) => {
            Some(text.clone().into_owned())
        }
        (Shape::Number | Shape::Size, DeValue::Integer(number)) => {
            let number = i64::from_str_radix(number.as_str(), number.radix()).ok()?;
            Some(number.to_string())
        }
        (Shape::Text, DeValue::Float(it)) if setting.placeholder == "VERSION" => {
            Some(it.as_str().into())
        }
        (Shape::Switch, DeValue::Boolean(on)) => Some(on.to_string()),
        (Shape::List, DeValue::Array(items)) => {
            let items: Option<Vec<&str>> = items.iter().map(|i| i.get_ref().as_str()).collect();
            let items = items?;
            // Joined, a tag without its `=` would pass as the end of the tag before it.
            let bad = items
                .iter()
                .find(|it| setting.name == "tag" && (setting.check)(it).is_err());
            Some(bad.map_or_else(|| items.join(","), |bad| (*bad).into()))
        }
        _ => None,
    }
}

fn expected(setting: &Setting) -> String {
    match setting.shape {
        Shape::Text => format!("a string, {}", setting.expected),
        Shape::List => format!("a string or an array of strings, {}", setting.expected),
        Shape::Number | Shape::Size | Shape::Switch => setting.expected.into(),
    }
}

fn seen(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => format!("the string \"{text}\""),
        DeValue::Integer(number) => format!("the number {}", number.as_str()),
        DeValue::Boolean(on) => on.to_string(),
        DeValue::Array(_) => "an array with an item that is not a string".into(),
        other => format!("a value of type {}", other.type_str()),
    }
}

/// The error message for an unknown key in the settings file. It suggests a setting with a similar
/// name.
fn unknown(key: &str) -> String {
    match nearest(key) {
        Some(name) => format!("unknown key '{key}': did you mean '{name}'?"),
        None => format!("unknown key '{key}': \"dui run --print-config\" lists them all"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn problem(text: &str) -> (usize, String) {
        parse(text).unwrap_err().remove(0)
    }

    #[test]
    fn values_become_the_text_a_flag_would_have() {
        let lines = parse(
            "cluster = 'blue'\n\nclient-port = 0x1e61\ninsecure = true\njoin = ['10.0.0.1', '10.0.0.2']\n",
        )
        .unwrap().lines;
        let text = |name| lines.iter().find(|line| line.name == name).unwrap();
        assert_eq!(text("cluster").text, "blue");
        assert_eq!(
            (text("client-port").text.as_str(), text("client-port").line),
            ("7777", 3)
        );
        assert_eq!(text("insecure").text, "true");
        assert_eq!(text("join").text, "10.0.0.1,10.0.0.2");
    }

    #[test]
    fn an_unknown_key_is_answered_with_the_nearest_one() {
        let (line, text) = problem("role = 'worker'\nclient_prot = 1\n");
        assert_eq!(line, 2);
        assert_eq!(
            text,
            "unknown key 'client_prot': did you mean 'client-port'?"
        );
        assert!(problem("zzz = 1").1.contains("--print-config"));
    }

    #[test]
    fn a_wrong_type_is_named_with_line_expected_and_seen() {
        let (line, text) = problem("\nclient-port = '7777'\n");
        assert_eq!(line, 2);
        assert_eq!(
            text,
            "client-port: expected a whole number from 0 to 65535, got the string \"7777\""
        );
        assert!(problem("leave-timeout = 8").1.contains("8s"));
        assert!(problem("insecure = 'yes'").1.contains("true or false"));
        assert!(problem("join = [1]").1.contains("an array of strings"));
        assert!(problem("[cluster]\nname = 1").1.contains("table"));
    }

    #[test]
    fn every_mistake_is_reported_at_once_and_syntax_by_line() {
        assert_eq!(parse("a = 1\nrole = 2\nb = 3").unwrap_err().len(), 3);
        assert_eq!(problem("role = 'worker'\nrole = 'manager'").0, 2);
        assert_eq!(problem("role =").0, 1);
    }

    #[test]
    fn instances_are_read_and_a_wrong_one_is_named_by_its_line() {
        let web = "[[service]]\nname = 'web'\nport = 80\n[[service.checks]]\nttl = '5s'\n";
        let instances = parse(&format!("role = 'worker'\n{web}")).unwrap().instances;
        assert_eq!(
            (instances[0].id().as_str(), instances[0].checks.len()),
            ("web-80", 1)
        );
        for (more, why) in [
            (web, "has the id 'web-80' too"),
            ("[[service]]\nname = 'a/b'", "no name of a service"),
            (
                "[[service]]\nname = 'a'\nrole = 'worker'",
                "unknown field `role`",
            ),
        ] {
            let (line, text) = problem(&format!("{web}{more}"));
            assert!(line == 6 && text.contains(why), "{line}: {text}");
        }
        assert!(problem("[service]\nname = 'a'").1.contains("[[service]]"));
    }

    #[test]
    fn a_file_from_windows_is_read() {
        let lines = parse("\u{feff}cluster = 'blue'\r\nrole = 'worker'\r\n").unwrap();
        assert_eq!(lines.lines.len(), 2);
    }

    #[test]
    fn an_unreadable_file_is_named() {
        let problems = read(Path::new("/nonexistent/dui.toml")).unwrap_err();
        assert!(
            problems[0].contains("/nonexistent/dui.toml"),
            "{problems:?}"
        );
    }

    #[test]
    fn a_file_without_end_is_not_read_to_its_end() {
        let problems = read(Path::new("/dev/zero")).unwrap_err();
        assert!(
            problems[0].contains("/dev/zero") && problems[0].contains("256 KiB"),
            "{problems:?}"
        );
    }

    #[test]
    fn a_pasted_character_and_a_quoted_number_are_named_with_their_field() {
        for (text, said) in [
            ("name\u{a0}= \"ann\"", "name: the line has a no-break space"),
            ("name = \"é\"\u{a0}", "name: the line has a no-break space"),
            ("name = “ann”", "name: the line has a typographic quote"),
            (
                "[[service]]\nname = \"a\"\nport = \"80\"",
                "service: port: invalid type",
            ),
        ] {
            let problems = parse(text).unwrap_err();
            assert!(problems[0].1.starts_with(said), "{problems:?}");
        }
    }
}
