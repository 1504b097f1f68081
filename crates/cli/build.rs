//! Build: finds the commit that `dui --version` names.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const DIGITS: usize = 12;
/// The files of the repository that the binary is made from.
const SOURCES: [&str; 3] = ["..", "../../Cargo.toml", "../../Cargo.lock"];

fn main() {
    println!("cargo::rerun-if-env-changed=DUI_COMMIT");
    let given = env::var("DUI_COMMIT").ok().filter(|it| !it.is_empty());
    let commit = given.or_else(of_package).or_else(of_checkout);
    let suffix = commit.map(|it| format!(" ({it})")).unwrap_or_default();
    let version = env!("CARGO_PKG_VERSION");
    println!("cargo::rustc-env=BUILD_VERSION={version}{suffix}");
}

/// The commit that `cargo package` has recorded.
fn of_package() -> Option<String> {
    let info = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let hash = info.split_once("\"sha1\"")?.1.split('"').nth(1)?;
    name(hash, info.contains("\"dirty\": true"))
}

fn of_checkout() -> Option<String> {
    // Sources that were unpacked inside another repository must not get its commit.
    git(&["rev-parse", "--show-prefix"]).filter(|prefix| prefix == "crates/cli/")?;
    let heads = ["HEAD", "logs/HEAD", "refs/heads"]
        .into_iter()
        .filter_map(|file| git(&["rev-parse", "--git-path", file]));
    for path in heads.chain(SOURCES.map(String::from)) {
        // Cargo takes a missing file for a changed one, in every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    let changes = git(&[&["status", "--porcelain", "--"][..], &SOURCES].concat())?;
    name(&git(&["rev-parse", "HEAD"])?, !changes.is_empty())
}

/// A short hash, with a `+` if the sources differ from the commit.
fn name(hash: &str, is_changed: bool) -> Option<String> {
    let mark = if is_changed { "+" } else { "" };
    Some(format!("{}{mark}", hash.get(..DIGITS)?))
}

fn git(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git
        .arg("--no-optional-locks")
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
