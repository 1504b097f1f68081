//! Consul's directory: reads the services and checks that a Consul agent would load from it.

use std::fs::{File, read_dir};
use std::io;
use std::path::{Path, PathBuf};

use dui::files::text_file;
use dui_api::ConsulFiles;
use dui_services::catalog::Definition;

const FILE_BYTES_MAX: u64 = 4 << 20;
const INSTANCES_MAX: usize = 1_000;

/// Adds the definitions in `dir` to those of the settings file.
pub(super) fn read(dir: &Path, all: &mut Vec<Definition>) -> Result<(), String> {
    let at = |path: &Path, why: String| format!("{}: {why}", path.display());
    let mut files = ConsulFiles::default();
    for path in paths(dir).map_err(|error| at(dir, error.to_string()))? {
        add(&mut files, &path).map_err(|why| at(&path, why))?;
    }
    for it in files.finish().map_err(|why| at(dir, why))? {
        if all.len() == INSTANCES_MAX {
            return Err(at(
                dir,
                format!("a node has at most {INSTANCES_MAX} instances"),
            ));
        } else if all.iter().any(|other| other.id() == it.id()) {
            return Err(at(
                dir,
                format!("the settings file has the id '{}' too", it.id()),
            ));
        }
        all.push(it);
    }
    Ok(())
}

fn paths(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let all = read_dir(dir)?.map(|entry| Ok(entry?.path()));
    let mut all = all.collect::<io::Result<Vec<_>>>()?;
    all.retain(|it| is_read(it));
    all.sort();
    Ok(all)
}

pub(super) fn is_read(path: &Path) -> bool {
    // macOS puts a file `._NAME` beside each one that it copies.
    let is_hidden = path
        .file_name()
        .is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
    !is_hidden
        && path
            .extension()
            .is_some_and(|it| it == "json" || it == "hcl")
}

fn add(files: &mut ConsulFiles, path: &Path) -> Result<(), String> {
    let metadata = path.metadata().map_err(|error| error.to_string())?;
    if !metadata.file_type().is_file() {
        return Ok(());
    }
    let text = File::open(path).and_then(|file| text_file::read(file, FILE_BYTES_MAX));
    let text = text.map_err(|error| error.to_string())?;
    let is_hcl =
        path.extension().is_some_and(|it| it == "hcl") && !text.trim_start().starts_with('{');
    match text.lines().position(begins_definition) {
        _ if text.trim().is_empty() => Ok(()),
        _ if !is_hcl => files.add(&text),
        // Such a directory usually has the agent's own settings too.
        None => Ok(()),
        Some(at) => Err(format!(
            "line {} defines a service or a check in HCL, but dui reads only JSON: write the same fields into a .json file",
            at + 1
        )),
    }
}

fn begins_definition(line: &str) -> bool {
    let key = line.split(['=', '{']).next().unwrap_or_default();
    matches!(
        key.trim().trim_matches('"'),
        "service" | "services" | "check" | "checks"
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{Value, json};

    use super::*;

    fn of(files: &[(&str, &str)]) -> Result<Value, String> {
        let (dir, mut all) = (tempfile::tempdir().unwrap(), Vec::new());
        for (name, text) in files {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        read(dir.path(), &mut all).map(|()| json!(all))
    }

    #[test]
    fn the_files_of_an_agent_load_as_they_are() {
        let all = of(&[
            (
                "a.json",
                r#"{"check": {"name": "up", "service_id": "web", "ttl": "9s"}}"#,
            ),
            (
                "b.json",
                "\u{feff}{\"services\": [{\"name\": \"web\", \"token\": \"t\"}],\r\n\"server\": true}",
            ),
            (
                "c.json",
                r#"{"checks": [{"id": "disk", "args": ["a b", "it's"], "interval": "1m"}]}"#,
            ),
            (
                "consul.hcl",
                "data_dir = \"/opt\"\n# service {\nenable_script_checks = true\n",
            ),
            ("empty.json", "\n"),
            ("._a.json", "\0"),
            ("web.json.bak", "{"),
        ]);
        let disk = json!({"id": "disk", "command": r"exec 'a b' 'it'\''s'", "interval": "60s", "timeout": "30s"});
        let web = json!({"name": "web", "port": 0, "id": "web", "checks": [{"id": "up", "name": "up", "ttl": "9s"}]});
        assert_eq!(
            all,
            Ok(json!([web, {"name": "", "port": 0, "checks": [disk]}]))
        );
    }

    #[test]
    fn a_refusal_names_the_file_and_the_cause() {
        for (name, text, why) in [
            ("a.hcl", "\nservice {\n}", "a.hcl: line 2 defines"),
            ("a.json", "{\n,}", "a.json: key must be a string at line 2"),
            (
                "a.json",
                r#"{"service": [{"name": "a"}, {"name": "a"}]}"#,
                "defined twice",
            ),
            (
                "a.json",
                r#"{"check": {"name": "c", "service_id": "a", "ttl": "1s"}}"#,
                "no file defines",
            ),
        ] {
            let refusal = of(&[(name, text)]).unwrap_err();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
