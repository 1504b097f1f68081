//! Layers: a crate or module must import only from lower layers.
//!
//! The crate `dui-core` must not use sockets or clocks, so it must not import the crates that do
//! I/O. Its modules `membership`, `gossip` and `discovery` must not import one another, so that
//! each module can be read alone.

use std::collections::BTreeMap;

use crate::Complaint;
use crate::lexer::{lines_with, split};

/// For each crate, the crates of this workspace that it is allowed to depend on. The rule also
/// applies to the dependencies of its tests.
const CRATES: &[(&str, &[&str])] = &[
    ("dui-core", &[]),
    ("dui-client", &[]),
    ("dui-linearizability", &[]),
    ("dui-disk", &[]),
    ("dui-kv", &[]),
    ("dui-flow", &["dui-core", "dui-kv"]),
    ("dui-managers", &["dui-core", "dui-kv"]),
    ("dui-trust", &["dui-core", "dui-kv", "dui-sim"]),
    (
        "dui-raft",
        &["dui-core", "dui-kv", "dui-managers", "dui-disk"],
    ),
    (
        "dui-leader",
        &["dui-core", "dui-flow", "dui-kv", "dui-managers", "dui-raft"],
    ),
    (
        "dui-node",
        &[
            "dui-core",
            "dui-kv",
            "dui-managers",
            "dui-raft",
            "dui-disk",
            "dui-flow",
            "dui-leader",
            "dui-trust",
        ],
    ),
    ("dui-sim", &["dui-core", "dui-kv", "dui-managers"]),
    (
        "dui-groups",
        &[
            "dui-core",
            "dui-disk",
            "dui-flow",
            "dui-kv",
            "dui-leader",
            "dui-linearizability",
            "dui-managers",
            "dui-raft",
            "dui-sim",
        ],
    ),
    ("dui-catalog", &["dui-core", "dui-sim"]),
    ("dui-services", &["dui-catalog", "dui-node"]),
    ("dui-etcd", &["dui-node", "dui-kv"]),
    (
        "dui-api",
        &[
            "dui-etcd",
            "dui-services",
            "dui-node",
            "dui-client",
            "dui-kv",
            "dui-trust",
        ],
    ),
    (
        "dui",
        &[
            "dui-api",
            "dui-services",
            "dui-node",
            "dui-client",
            "dui-trust",
        ],
    ),
    (
        "dui-cli",
        &[
            "dui",
            "dui-api",
            "dui-etcd",
            "dui-services",
            "dui-node",
            "dui-client",
            "dui-sim",
            "dui-trust",
        ],
    ),
    ("xtask", &[]),
];

/// Crates that are allowed to use the Raft library.
const RAFT: &[&str] = &["crates/raft/"];

/// The modules of `dui-core` that must not use membership, gossip, discovery or entries.
const FOUNDATION: &[&str] = &[
    "types",
    "tuning",
    "bugs",
    "clock",
    "id",
    "mutex",
    "rate",
    "wire",
    "seal",
    "keyring",
    "managers_key",
    "rotation",
    "reconcile",
    "entry",
    "diagnosis",
];
/// These modules of `dui-core` are allowed to use the modules in `FOUNDATION`. They must not use
/// one another.
const MIDDLE: &[&str] = &["membership", "gossip", "discovery", "entries"];
/// The module of `dui-core` that is allowed to use all other modules.
const TOP: &str = "peer";

/// Checks the Cargo.toml of one crate.
pub fn check_manifest(path: &str, manifest: &str) -> Vec<Complaint> {
    let manifest: toml::Table = match manifest.parse() {
        Ok(manifest) => manifest,
        Err(error) => return vec![format!("{path}:1: not TOML: {error}")],
    };
    let name = manifest
        .get("package")
        .and_then(|package| package.get("name"))
        .and_then(|name| name.as_str())
        .unwrap_or("(no name)");
    let allowed: BTreeMap<_, _> = CRATES.iter().copied().collect();
    let Some(allowed) = allowed.get(name) else {
        return vec![format!(
            "{path}:1: crate {name} has no layer: add it to CRATES in xtask/src/layers.rs"
        )];
    };
    ["dependencies", "dev-dependencies", "build-dependencies"]
        .iter()
        .filter_map(|section| manifest.get(*section)?.as_table())
        .flat_map(|table| table.keys())
        .filter(|dependency| CRATES.iter().any(|(ours, _)| ours == dependency))
        .filter(|dependency| !allowed.contains(&dependency.as_str()))
        .map(|dependency| {
            format!("{path}:1: {name} must not depend on {dependency}: imports point down only")
        })
        .collect()
}

/// Checks that a file does not use the Raft library. The file is a source file, or the Cargo.toml
/// of a crate. The folders in `RAFT` are exempt. The Cargo.toml of the workspace is exempt too,
/// because it specifies the version of the library.
pub fn check_raft(path: &str, text: &str) -> Vec<Complaint> {
    if RAFT.iter().any(|folder| path.starts_with(folder)) || path == "Cargo.toml" {
        return Vec::new();
    }
    let code = match path.ends_with(".rs") {
        true => split(text).code,
        false => without_toml_comments(text),
    };
    lines_with(&code, "openraft")
        .map(|line| format!("{path}:{line}: only crates/raft may use openraft: ask it instead"))
        .collect()
}

fn without_toml_comments(text: &str) -> String {
    let code = |line: &str| line.split('#').next().unwrap_or("").to_owned();
    text.lines().map(code).collect::<Vec<_>>().join("\n")
}

/// Checks one source file of `dui-core`. `path` is relative to `crates/core/src`.
pub fn check_core_source(path: &str, source: &str) -> Vec<Complaint> {
    let modules = module_path(path);
    let Some(own) = modules.first() else {
        return Vec::new(); // lib.rs may import every module
    };
    if *own != TOP && !FOUNDATION.contains(own) && !MIDDLE.contains(own) {
        return vec![format!(
            "crates/core/src/{path}:1: module {own} has no layer: add it in xtask/src/layers.rs"
        )];
    }
    let code = split(source).code;
    let mut complaints = Vec::new();
    for (line, target) in imports(&code, modules.len()) {
        if !may_import(own, &target) {
            complaints.push(format!(
                "crates/core/src/{path}:{line}: {own} must not import {target}: imports point down only"
            ));
        }
    }
    complaints
}

/// Converts a file path to a module path. `membership/probe.rs` becomes
/// `["membership", "probe"]`, and `lib.rs` becomes `[]`.
pub(crate) fn module_path(path: &str) -> Vec<&str> {
    path.trim_end_matches(".rs")
        .split('/')
        .filter(|part| !matches!(*part, "mod" | "lib"))
        .collect()
}

fn may_import(own: &str, target: &str) -> bool {
    let known = target == TOP || FOUNDATION.contains(&target) || MIDDLE.contains(&target);
    if !known || own == TOP || own == target {
        return true;
    }
    FOUNDATION.contains(&target)
}

/// Returns the top-level modules that `code` imports, each with its line number. An import
/// starts with `crate::`, or with enough `super::` to reach the crate root. `depth` is the
/// nesting depth of the module that contains `code`.
pub(crate) fn imports(code: &str, depth: usize) -> Vec<(usize, String)> {
    let up = "super::".repeat(depth);
    let mut found = Vec::new();
    for prefix in ["crate::", up.as_str()] {
        for (at, _) in code.match_indices(prefix) {
            let line = code[..at].matches('\n').count() + 1;
            let mut rest = &code[at + prefix.len()..];
            while let Some(further) = rest.strip_prefix("super::") {
                rest = further;
            }
            found.extend(first_names(rest).into_iter().map(|name| (line, name)));
        }
    }
    found
}

/// Returns the first segment of a path. For a group in braces, returns the first segment of
/// each path in the group.
fn first_names(path: &str) -> Vec<String> {
    let word = |text: &str| -> String {
        let text = text.trim_start();
        text.chars()
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect()
    };
    let Some(group) = path.strip_prefix('{') else {
        return vec![word(path)];
    };
    let (mut depth, mut start, mut names) = (0, 0, Vec::new());
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' if depth == 0 => {
                names.push(word(&group[start..at]));
                start = at + 1;
            }
            '}' => {
                names.push(word(&group[start..at]));
                break;
            }
            _ => {}
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_that_depends_on_the_node_is_refused() {
        let bad =
            "[package]\nname = \"dui-core\"\n[dev-dependencies]\ndui-node = \"1\"\nbytes = \"1\"";
        assert_eq!(check_manifest("crates/core/Cargo.toml", bad).len(), 1);
        let good = "[package]\nname = \"dui-node\"\n[dependencies]\ndui-core = \"1\"";
        assert!(check_manifest("crates/node/Cargo.toml", good).is_empty());
        let up = "[package]\nname = \"dui-managers\"\n[dependencies]\ndui-raft = \"1\"";
        assert_eq!(check_manifest("crates/managers/Cargo.toml", up).len(), 1);
    }

    #[test]
    fn a_crate_without_a_layer_is_refused() {
        let new = "[package]\nname = \"dui-extra\"";
        assert!(check_manifest("crates/extra/Cargo.toml", new)[0].contains("no layer"));
    }

    #[test]
    fn only_one_crate_may_use_the_raft_library() {
        let manifest = "[dependencies]\nopenraft.workspace = true";
        let source = "fn f() { openraft::Raft::new() }";
        assert_eq!(check_raft("crates/node/Cargo.toml", manifest).len(), 1);
        assert_eq!(check_raft("crates/node/src/lib.rs", source).len(), 1);
        assert!(check_raft("crates/raft/Cargo.toml", manifest).is_empty());
        assert!(check_raft("crates/raft/src/lib.rs", source).is_empty());
        let fine = "// openraft logs this\nlet filter = \"openraft=off\";";
        assert!(check_raft("crates/cli/src/log.rs", fine).is_empty());
        assert!(check_raft("crates/cli/Cargo.toml", "# openraft needs it").is_empty());
    }

    #[test]
    fn the_three_in_the_middle_never_import_one_another() {
        for bad in [
            "use crate::gossip::Rumor;",
            "use crate::{\n    clock::Now,\n    gossip::{Ring, Rumor},\n};",
            "fn f() { crate::peer::Peer::new() }",
            "use super::super::gossip::Rumor;",
        ] {
            let complaints = check_core_source("membership/probe.rs", bad);
            assert_eq!(complaints.len(), 1, "{bad}: {complaints:?}");
        }
        let good =
            "use crate::{clock, wire::Ping, NodeId};\nuse super::suspicion; // crate::gossip";
        assert!(check_core_source("membership/probe.rs", good).is_empty());
        assert!(check_core_source("peer/mod.rs", "use crate::gossip::Rumor;").is_empty());
    }

    #[test]
    fn the_foundation_imports_nothing_above_it() {
        assert_eq!(
            check_core_source("seal.rs", "use crate::membership::Member;").len(),
            1
        );
        assert!(check_core_source("seal.rs", "use crate::keyring::Key;").is_empty());
        assert!(check_core_source("extra.rs", "")[0].contains("no layer"));
    }
}
