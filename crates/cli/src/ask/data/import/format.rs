//! Format: chooses the reader of a map. A wrong one can succeed and cut values short, so this never guesses.

use std::path::Path;

use super::map::{Pairs, of_json, of_toml};
use super::yaml;
use crate::args::MapFormat;

const CONVERT: &str = "convert it to YAML, JSON or TOML";

/// The format that the name of the file states.
pub(super) fn named(path: &Path) -> Option<MapFormat> {
    match &*path.extension()?.to_str()?.to_ascii_lowercase() {
        "yaml" | "yml" => Some(MapFormat::Yaml),
        "json" | "jsonc" => Some(MapFormat::Json),
        "toml" => Some(MapFormat::Toml),
        _ => None,
    }
}

/// Why a file of this name is not read.
pub(super) fn refusal(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?.to_ascii_lowercase();
    let format = match name.rsplit_once('.')?.1 {
        _ if named(path).is_some() => return None,
        "properties" => "Java's .properties",
        end if end == "env" || name.starts_with(".env.") => {
            ".env files, whose quotes, # and $ mean something else to each program"
        }
        _ => return None,
    };
    Some(format!("dui does not read {format}: {CONVERT}"))
}

pub(super) fn read(
    path: &Path,
    given: Option<MapFormat>,
    text: &str,
    is_pipe: bool,
) -> Result<Pairs, String> {
    let is_object = is_object(text);
    let pairs = match given.or_else(|| named(path)) {
        Some(MapFormat::Yaml) => yaml::read(text),
        Some(MapFormat::Json) => of_json(text),
        Some(MapFormat::Toml) => of_toml(text),
        None if let Some(why) = refusal(path) => Err(why),
        None if is_object && !text.trim_start().starts_with('#') => of_json(text),
        None if is_pipe => of_pipe(text),
        None => Err(format!(
            "its name does not tell its format: pass --format yaml, json or toml, or {CONVERT}"
        )),
    }?;
    let has = |names: &[&str]| pairs.iter().any(|it| names.contains(&&*it.0));
    let is_export = has(&["key", "key_base64"])
        && has(&["value", "value_base64", "flags", "mod_revision"])
        || has(&["kvs/0/key", "header/cluster_id"]);
    match given.is_none() && is_object && is_export {
        true => Err("it looks like an export: remove its comments and last commas, or pass --format for a map".into()),
        false => Ok(pairs),
    }
}

/// Whether a brace comes first, after any comments.
fn is_object(mut text: &str) -> bool {
    loop {
        text = text.trim_start();
        let rest = match text.as_bytes() {
            [b'/', b'*', ..] => text.split_once("*/"),
            [b'/', b'/', ..] | [b'#', ..] => text.split_once(['\n', '\r']),
            _ => return text.starts_with('{'),
        };
        text = rest.map_or("", |it| it.1);
    }
}

/// A pipe has no name, and is YAML by default. But `.properties`, `.env` and TOML can be valid YAML too.
fn of_pipe(text: &str) -> Result<Pairs, String> {
    let pairs =
        yaml::read(text).map_err(|why| format!("as YAML: {why}; --format names another format"))?;
    let lines = || {
        let lines = text.split(['\n', '\r']);
        lines.filter(|it| !it.trim().is_empty() && !it.trim_start().starts_with('#'))
    };
    let indent = |line: &str| line.len() - line.trim_start().len();
    // No such format has a name without a value, and a block below it.
    let has_block = lines().zip(lines().skip(1)).any(|(line, next)| {
        let name = line.split(" #").next().unwrap_or(line).trim_end();
        name.ends_with(':') && (indent(next) > indent(line) || next.trim_start().starts_with("- "))
    });
    let differs = |it: &str| {
        it.contains(" #") || it.contains("\t#") || it.contains('\\') || it.starts_with([';', '!'])
    };
    match !has_block && (lines().any(differs) || pairs.iter().any(|it| it.0.contains('='))) {
        true => Err(r"it may be YAML, or a format in which #, = or \ mean something else: if it is YAML, pass --format yaml".into()),
        false => Ok(pairs),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn text(pairs: Result<Pairs, String>) -> String {
        let pairs = pairs.unwrap().into_iter().rev();
        Vec::from_iter(pairs.map(|(key, it)| format!("{key}={}", it.escape_ascii()))).join(" ")
    }

    #[test]
    fn values_stay_as_typed() {
        let yaml = "---\na: &a {on: no, v: 1.10}\nb:\n  <<: *a\n  v: 010\nc: [~, '1e3']\nd:\ne: |\n  x\n---\n";
        assert_eq!(
            text(yaml::read(yaml)),
            r"a/on=no a/v=1.10 b/on=no b/v=010 c/0=~ c/1=1e3 d= e=x\n"
        );
        let json = r#"{"a": {"v": 1.10, "n": 18446744073709551617}, "b": [null, "\u0041"]}"#;
        assert_eq!(
            text(of_json(json)),
            "a/n=18446744073709551617 a/v=1.10 b/0=null b/1=A"
        );
        let jsonc = "// a: b\n{\"a\": \"//x\", /* c */ \"b\": [1E3,],}";
        assert_eq!(text(of_json(jsonc)), "a=//x b/0=1E3");
        let toml = "a = 1_000 # c\r\n[b]\r\nv = 1.10\r\nt = 1979-05-27 07:32:00Z\r\nc = '#f00'\r\nm = \'\'\'\r\nx\r\ny\'\'\'\r\n[[l]]\r\nx.y = 0xff";
        assert_eq!(
            text(of_toml(toml)),
            r"a=1_000 b/c=#f00 b/m=x\ny b/t=1979-05-27 07:32:00Z b/v=1.10 l/0/x/y=0xff"
        );
    }

    #[test]
    fn a_bracket_may_close_below_its_name_and_no_text_moves() {
        let yaml =
            "s:\n  hosts: [\n    \"ann\",\n  bo\n  ]\n  t: |\n    [\n    ]\nm: {\na: [\n1\n]\n}\n";
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(
                text(yaml::read(&yaml.replace('\n', end))),
                r"m/a/0=1 s/hosts/0=ann s/hosts/1=bo s/t=[\n]\n"
            );
        }
    }

    #[test]
    fn only_a_name_or_a_sure_sign_decides_the_format() {
        let flat = "db.password: abc #1";
        for (name, source, result) in [
            ("app.properties", flat, Err("Java's .properties")),
            (".env", "A=1", Err(".env")),
            (".env.local", "A=1", Err(".env")),
            ("app.INI", "[a]", Err("--format")),
            ("settings", "a: 1", Err("--format")),
            ("-", flat, Err("--format yaml")),
            ("-", "title = \"a: b\"", Err("--format yaml")),
            ("-", " a: x,\\\n  y", Err("--format yaml")),
            ("-", "# c\r-X: 1\ra: #f00", Err("--format yaml")),
            (
                "-",
                "# c\n{\"kvs\": [{\"key\": \"YQ==\"}]}",
                Err("an export"),
            ),
            ("a.json", r#"{"key": "a", "value": "1",}"#, Err("an export")),
            ("-", "//host/: x", Ok("//host/=x")),
            ("-", "a:\n  b: 1 # c", Ok("a/b=1")),
            ("-", "// a: b\n{\"c\": 1}", Ok("c=1")),
            ("a.yml", flat, Ok("db.password=abc")),
            (".env.toml", "a = 1", Ok("a=1")),
            ("download", "{\"a\": 1}", Ok("a=1")),
        ] {
            let found = read(Path::new(name), None, source, name == "-");
            match result {
                Ok(pairs) => assert_eq!(text(found), pairs, "{name}"),
                Err(why) => assert!(found.unwrap_err().contains(why), "{name}"),
            }
        }
        let told = read(Path::new("-"), Some(MapFormat::Yaml), flat, true);
        assert_eq!(text(told), "db.password=abc");
    }

    #[test]
    fn what_would_lose_a_value_or_never_end_is_refused() {
        let aliases = |lines, each| {
            let line =
                |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(each));
            "a0: &a0 x\n".to_owned() + &String::from_iter((1..lines).map(line))
        };
        for (yaml, why) in [
            ("a: 1\na: 2", "twice, in line 2"),
            (
                "a: &a {x: 1}\nb:\n  <<: *a\n  <<: {x: 2}",
                "twice: write <<: [*one, *other], in line 4",
            ),
            ("a: 1\n---\nb: 2", "second document"),
            ("a: !vault x", "'vault'"),
            ("a: &a [*a]", "itself"),
            ("a: 1\n\0b: 2", "zero byte"),
            ("404 not found", "no map"),
            (&aliases(20, 9), "times its size"),
            (&aliases(50_000, 1), "levels"),
        ] {
            assert!(yaml::read(yaml).unwrap_err().contains(why), "{why}");
        }
        assert!(
            of_json(r#"{"a": {"b": 1, "b": 2}}"#)
                .unwrap_err()
                .contains("twice")
        );
        let deep = format!("{{\"a\":{}{}}}", "[".repeat(9_999), "]".repeat(9_999));
        assert!(of_json(&deep).unwrap_err().contains("nesting"));
        assert!(of_toml(&format!("{}a = 1", "a.".repeat(99_999))).is_err());
        assert!(of_toml("a = 1\na = 2").unwrap_err().contains("line 2"));
    }
}
