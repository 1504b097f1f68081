//! Absence: code must not treat a disk error as a missing file.
//!
//! `path.is_dir()` returns false if a directory does not exist. It also returns false after a disk
//! error. If a node confuses these two cases, it might ignore state that it has stored on disk,
//! such as a vote. The crate `dui-disk` has functions that return the error: `is_there`,
//! `is_directory` and `read_whole`. `metadata.file_type().is_dir()` is allowed, too, because
//! `metadata` was already read without an error.

use crate::Complaint;
use crate::lexer::split;

/// Crates that read or write durable state.
pub const CRATES: &[&str] = &[
    "crates/disk/src/",
    "crates/raft/src/",
    "crates/node/src/",
    "crates/api/src/",
    "crates/dui/src/",
    "crates/cli/src/",
];

/// The function calls that return `false` on every error.
const BANNED: &[&str] = &[
    ".is_dir()",
    ".is_file()",
    ".is_symlink()",
    ".exists()",
    "Path::is_dir",
    "Path::is_file",
    "Path::is_symlink",
    "Path::exists",
];
/// The function calls that return I/O errors to the caller. The caller must not discard these
/// errors.
const LOOKS: &[&str] = &["try_exists(", "metadata("];
/// Code patterns that discard an error.
const DROPS: &[&str] = &[
    ".is_ok",
    ".is_err()",
    ".ok()",
    ".unwrap_or",
    ".map_or",
    "if let Ok(",
    "matches!(",
];
/// The call that returns the file type from metadata. Directly after this call, the calls in
/// [`BANNED`] are allowed.
const OF_KIND: &str = ".file_type()";

/// Checks one source file of a crate that has durable state. The tests in the file are ignored.
pub fn check(path: &str, source: &str) -> Vec<Complaint> {
    let code = split(source).code;
    let code = code.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
    let line_of = |at: usize| code[..at].matches('\n').count() + 1;
    let mut complaints = Vec::new();
    for banned in BANNED {
        let found = code.match_indices(banned);
        for (at, _) in found.filter(|(at, _)| !code[..*at].trim_end().ends_with(OF_KIND)) {
            complaints.push(format!(
                "{path}:{}: `{banned}` takes every error for an absence: ask dui-disk's `is_there` \
                 or `is_directory`, or the `file_type()` of metadata",
                line_of(at)
            ));
        }
    }
    for look in LOOKS {
        for (at, _) in code.match_indices(look) {
            let start = code[..at].rfind([';', '{', '}']).map_or(0, |at| at + 1);
            let end = code[at..].find([';', '{']).map_or(code.len(), |to| at + to);
            let statement = &code[start..end];
            if DROPS.iter().any(|drop| statement.contains(drop)) {
                complaints.push(format!(
                    "{path}:{}: the error of `{look}…)` is dropped: only `NotFound` is an absence",
                    line_of(at)
                ));
            }
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_take_an_error_for_an_absence_is_refused() {
        for bad in [
            "if !group_dir(dir, group).is_dir() {}",
            "dir.join(NAME).exists()",
            "let there = path\n    .is_file();",
            "names.iter().filter(|path| path.is_symlink())",
            "paths.filter(Path::exists)",
            "path.try_exists().unwrap_or(false)",
            "path.try_exists().unwrap_or_default()",
            "path.try_exists().is_ok_and(|there| there)",
            "let it = path\n    .try_exists()\n    .ok();",
            "if let Ok(true) = path.try_exists() {}",
            "matches!(path.try_exists(), Ok(true))",
            "if fs::metadata(&file).is_ok_and(|found| found.file_type().is_file()) {}",
            "fs::symlink_metadata(&file).is_err()",
            "let mode = path.metadata().ok().map(|found| found.permissions());",
        ] {
            let source = format!("fn f() {{\n{bad}\n}}");
            assert!(!check("x.rs", &source).is_empty(), "{bad}");
        }
    }

    #[test]
    fn what_keeps_the_error_is_free_and_so_are_tests_and_comments() {
        for good in [
            "let found = fs::metadata(path)?; if found.file_type().is_dir() {}",
            "let there = path.try_exists()?;",
            "match fs::metadata(path) { Ok(_) => {} Err(error) => return Err(error) }",
            "file.metadata().map_err(failed)?.dev()",
            "// path.exists() lies",
            "}\n#[cfg(test)]\nmod tests {\n fn f() { assert!(path.exists()); }",
        ] {
            let source = format!("fn f() {{\n{good}\n}}");
            assert_eq!(check("x.rs", &source), Vec::<String>::new(), "{good}");
        }
    }
}
