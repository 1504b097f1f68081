//! Tidy: runs every check on the whole repository.

use std::fs;
use std::path::Path;

use xtask::tree::{self, File};
use xtask::{absence, circles, layers, links, poison, purity, ratchet, rust, sources};

const CORE: &str = "crates/core/src/";
/// Crates that must be pure. Their tests must be pure, too.
const PURE: &[&str] = &[
    CORE,
    "crates/catalog/src/",
    "crates/kv/src/",
    "crates/sim/src/",
];
/// Crates that must be pure, but whose tests are exempt. One of these tests reads a clock
/// to print its own duration.
const PURE_BUT_TESTS: &[&str] = &["crates/managers/src/", "crates/trust/src/"];
/// It runs on tokio, also in virtual time.
const LEADER: &str = "crates/leader/src/";
/// The main file of the `dui-sim` command. It is allowed to read a clock, because it prints how
/// long a run took.
const SIM_PROGRAM: &str = "crates/sim/src/main.rs";

#[test]
fn imports_point_down_only() {
    check(|file| {
        if file.path.ends_with("Cargo.toml") && file.path.contains('/') && !is_fuzz(file) {
            return layers::check_manifest(&file.path, &file.text);
        }
        match file.path.strip_prefix(CORE) {
            Some(path) if path.ends_with(".rs") => layers::check_core_source(path, &file.text),
            _ => Vec::new(),
        }
    });
}

#[test]
fn no_files_import_one_another_in_a_circle() {
    assert_none(&circles::check(&files(), ratchet::CIRCLES));
}

#[test]
fn no_modules_of_raft_import_one_another_in_a_circle() {
    assert_none(&circles::check_modules(&files(), "crates/raft/src/"));
}

#[test]
fn only_one_crate_uses_the_raft_library() {
    check(|file| {
        if file.path.ends_with(".rs") || file.path.ends_with("Cargo.toml") {
            layers::check_raft(&file.path, &file.text)
        } else {
            Vec::new()
        }
    });
}

#[test]
fn pure_crates_touch_no_clock_socket_thread_randomness_or_hash_order() {
    let tests = rust::Tests::of(&files());
    check(|file| {
        let within = |folders: &[&str]| folders.iter().any(|of| file.path.starts_with(of));
        if !file.path.ends_with(".rs") || file.path == SIM_PROGRAM {
            Vec::new()
        } else if within(PURE) {
            purity::check(&file.path, &file.text)
        } else if within(&[LEADER]) {
            purity::check_on_runtime(&file.path, &file.text)
        } else if within(PURE_BUT_TESTS) && !tests.contain(&file.path) {
            purity::check(&file.path, &rust::shipped(&file.text))
        } else {
            Vec::new()
        }
    });
}

#[test]
fn sources_have_a_header_a_bounded_length_and_nothing_unfinished() {
    check(|file| {
        if file.path.ends_with(".rs") {
            sources::check_rust(&file.path, &file.text)
        } else {
            sources::check_notes(&file.path, &file.text)
        }
    });
}

#[test]
fn an_error_of_a_disk_is_never_taken_for_an_absence() {
    check(|file| {
        let durable = absence::CRATES.iter().any(|of| file.path.starts_with(of));
        let test = file.path.ends_with("/tests.rs") || file.path.contains("/tests/");
        if durable && !test && file.path.ends_with(".rs") {
            absence::check(&file.path, &file.text)
        } else {
            Vec::new()
        }
    });
}

#[test]
fn locks_are_taken_in_one_way() {
    check(|file| match file.path.ends_with(".rs") {
        true => poison::check(&file.path, &file.text),
        false => Vec::new(),
    });
}

#[test]
fn links_in_documents_lead_somewhere() {
    let root = tree::root();
    check(|file| {
        if file.path.ends_with(".md") {
            links::check(&file.path, &file.text, |path| {
                text_or_folder(&root.join(path))
            })
        } else {
            Vec::new()
        }
    });
}

#[test]
fn the_ratchet_lists_only_files_that_exist() {
    for (path, _) in ratchet::LINES {
        assert!(
            tree::root().join(path).is_file(),
            "{path} is gone: take it off the list"
        );
    }
}

/// Runs a check on every file. Shows all complaints together.
fn check(complaints: impl Fn(&File) -> Vec<xtask::Complaint>) {
    assert_none(&files().iter().flat_map(complaints).collect::<Vec<_>>());
}

fn assert_none(complaints: &[xtask::Complaint]) {
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

fn files() -> Vec<File> {
    let files = tree::files(&tree::root()).expect("the repository can be read");
    assert!(
        files.iter().any(|file| file.path == "README.md"),
        "this is not the repository"
    );
    files
}

/// Whether the file belongs to the fuzz targets. They are exempt from the layer check: they have
/// their own workspace, and are allowed to import `dui-core` directly.
fn is_fuzz(file: &File) -> bool {
    file.path.starts_with("fuzz/")
}

fn text_or_folder(path: &Path) -> Option<String> {
    if path.is_dir() {
        return Some(String::new());
    }
    fs::read(path)
        .ok()
        .map(|bytes| String::from_utf8(bytes).unwrap_or_default())
}
