//! Words: rewrites error messages of the HTTP API for users of the command line.
//!
//! The error messages of a node mention paths and parameters of the HTTP API. Users of
//! the command line know only flags and commands.

/// Pairs of a phrase from the API and its replacement for the command line.
const WORDS: &[(&str, &str)] = &[
    (" (GET /v1/members)", ""),
    (" (force=true)", ""),
    (" (rename=true)", ""),
    ("or use force if", "or use --force if"),
    (
        ", or combine operations in a transaction, or for shared entries in POST /v1/batch",
        "",
    ),
    (
        " in the header \"Authorization: Bearer TOKEN\": for a dui command, pass the token's file with ",
        ": pass the token's file with ",
    ),
    (
        "the Host header must be an IP address or localhost, so that no web page can control this node through its own domain name: address the node by IP",
        "this node has no tokens, so it refuses host names to block attacks from web pages: use \
         its IP address",
    ),
    (
        "; reads with stale=true need no leader",
        "; reads with --stale need no leader",
    ),
    ("GET /v1/consistent", "\"dui list --consistent\""),
    ("GET /v1/leases", "\"dui lease list\""),
    ("POST /v1/leases", "\"dui lease grant\""),
    ("GET /v1/leader", "\"dui leader\""),
    ("GET /v1/managers", "\"dui managers\""),
    ("GET /v1/members", "\"dui members\""),
    ("GET /v1/shared", "\"dui list\""),
];

/// Rewrites an error message of a node: replaces API paths and parameters with the equivalent
/// commands and flags.
pub(crate) fn of_commands(reason: &str) -> String {
    let known = WORDS.iter();
    known.fold(reason.into(), |text: String, (api, ours)| {
        text.replace(api, ours)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use super::*;

    /// Returns the text of all files below `path`. If a line ends with a backslash, the next line
    /// is joined to it, as in a Rust string literal.
    fn sources(path: &Path) -> String {
        if let Ok(entries) = std::fs::read_dir(path) {
            return entries
                .map(|entry| sources(&entry.unwrap().path()))
                .collect();
        }
        let text = String::from_utf8_lossy(&std::fs::read(path).unwrap()).replace("\\\"", "\"");
        text.split("\\\n").map(str::trim_start).collect()
    }

    #[test]
    fn a_node_still_uses_each_phrase() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let names = ["api", "node", "core", "managers"];
        let code = names.map(|name| sources(&crates.join(name).join("src")));
        for (phrase, _) in WORDS {
            assert!(code.iter().any(|code| code.contains(phrase)), "{phrase}");
        }
    }

    #[test]
    fn a_reason_names_commands_and_flags() {
        for (reason, ours) in [
            (
                "bo is a worker; GET /v1/managers lists them",
                "bo is a worker; \"dui managers\" lists them",
            ),
            (
                "stop it first, or use --force (force=true)",
                "stop it first, or use --force",
            ),
            (
                "\"dui members\" lists all (GET /v1/members)",
                "\"dui members\" lists all",
            ),
            ("nobody leads", "nobody leads"),
        ] {
            assert_eq!(of_commands(reason), ours);
        }
    }
}
