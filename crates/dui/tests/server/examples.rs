//! Examples: tests that the example programs work.

use std::process::Command;

/// Runs an example, and returns what it has printed.
fn run(example: &str) -> String {
    // This test binary is in Cargo's directory `deps`. The examples are in the sibling directory
    // `examples`.
    let exe = std::env::current_exe().unwrap();
    let target = exe.parent().and_then(|deps| deps.parent()).unwrap();
    let output = Command::new(target.join("examples").join(example))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    said.into()
}

#[test]
fn a_worker_uses_the_service_without_an_api() {
    assert_eq!(
        run("service"),
        "the color is now red\ntoken 3 paints: true\nthe primary is 10.0.0.7:5432\n"
    );
}

#[test]
fn two_nodes_find_each_other_and_part_politely() {
    let said = run("two_nodes");
    assert!(
        said.contains("bo is alive") && said.contains("bo left"),
        "{said}"
    );
}

#[test]
fn entries_are_written_watched_and_listed() {
    let said = run("entries");
    for line in [
        "wrote config/limit",
        "batch: status 201",
        "3 entries under config/",
        "config/colour is Deleted",
        "config/blob has 2 bytes",
    ] {
        assert!(said.contains(line), "{line}: {said}");
    }
}
