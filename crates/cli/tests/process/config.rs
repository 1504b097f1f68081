//! Config: tests that every error in the settings is reported before anything starts.

use crate::cluster::{dui, output, stderr, stdout};

#[test]
fn every_mistake_of_a_file_is_named_with_its_line_and_exit_78() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dui.toml");
    std::fs::write(&path, "cluster = 'blue'\nclient_prot = 7777\nrole = 1\n").unwrap();
    let run = output(dui().args(["run", "--config", path.to_str().unwrap()]));
    assert_eq!(run.status.code(), Some(78));
    let text = stderr(&run);
    assert!(
        text.contains("dui.toml:2: unknown key 'client_prot': did you mean 'client-port'?"),
        "{text}"
    );
    assert!(
        text.contains("dui.toml:3: role: expected a string"),
        "{text}"
    );
    assert_eq!(stdout(&run), "");
}

#[test]
fn a_file_that_is_not_there_is_named() {
    let run = output(dui().args(["run", "--config", "/nonexistent/dui.toml"]));
    assert_eq!(run.status.code(), Some(78));
    assert!(
        stderr(&run).contains("/nonexistent/dui.toml"),
        "{}",
        stderr(&run)
    );
}

#[test]
fn a_key_that_is_none_is_refused_without_being_shown() {
    let run = output(dui().arg("run").env("DUI_KEY", "hunter2"));
    assert_eq!(run.status.code(), Some(78));
    assert!(!stderr(&run).contains("hunter2"));
    assert!(
        stderr(&run).contains("dui keys generate"),
        "{}",
        stderr(&run)
    );
}

#[test]
fn a_node_with_its_address_from_a_variable_is_told_variables_for_the_missing_key() {
    // This address is reserved for documentation, so no machine has it.
    let run = output(dui().arg("run").env("DUI_BIND", "192.0.2.7"));
    assert_eq!(run.status.code(), Some(78));
    let text = stderr(&run);
    assert!(
        text.contains("-e DUI_KEY_FILE=FILE or -e DUI_INSECURE=true"),
        "{text}"
    );
}

#[test]
fn an_api_that_is_open_and_asks_for_tokens_is_a_mistake() {
    let run = output(dui().args(["run", "--api-insecure", "--token-file", "tokens"]));
    assert_eq!(run.status.code(), Some(78));
    let text = stderr(&run);
    assert!(text.contains("pass only one of the two"), "{text}");
}

#[test]
fn what_is_in_force_is_shown_with_where_it_came_from() {
    let run = output(
        dui()
            .args(["run", "--print-config", "--role", "worker"])
            .env("DUI_CLUSTER", "blue"),
    );
    assert!(run.status.success());
    let line = |start: &str| {
        let text = stdout(&run);
        let line = text
            .lines()
            .find(|line| line.starts_with(start))
            .map(str::to_owned);
        line.unwrap_or_else(|| panic!("no {start} in {text}"))
    };
    assert!(line("role = \"worker\"").ends_with("# flag"));
    assert!(line("cluster = \"blue\"").ends_with("# env DUI_CLUSTER"));
    assert!(line("client-port = 7777").ends_with("# default"));
}

#[test]
fn wrong_usage_is_exit_2_and_no_command_shows_the_help() {
    assert_eq!(
        output(dui().args(["run", "--role", "boss"])).status.code(),
        Some(2)
    );
    assert_eq!(output(dui().arg("dance")).status.code(), Some(2));
    let help = output(&mut dui());
    assert_eq!(help.status.code(), Some(2));
    assert!(stderr(&help).contains("Usage: dui"), "{}", stderr(&help));
}

#[test]
fn a_reader_that_goes_away_is_no_error() {
    let mut command = dui();
    let mut child = command
        .args(["completions", "bash"])
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let ended = child.wait_with_output().unwrap();
    assert_eq!(stderr(&ended), "");
    assert!(ended.status.success());
}

#[test]
fn a_variable_that_is_no_setting_is_named_with_the_one_that_was_meant() {
    let mut command = dui();
    command.args(["run", "--print-config"]);
    command
        .env("DUI_CLUSTR", "blue")
        .env("DUI_ADDR", "127.0.0.1:7777");
    let page = stdout(&output(&mut command));
    let named: Vec<&str> = page
        .lines()
        .filter(|line| line.contains("is not a setting"))
        .collect();
    assert_eq!(
        named,
        ["# DUI_CLUSTR is not a setting: did you mean DUI_CLUSTER?"]
    );
}

/// Prints the settings of a file, in the working directory `dir` and with the home `/home/ann`.
fn printed(dir: &std::path::Path, settings: &str) -> std::process::Output {
    std::fs::write(dir.join("dui.toml"), settings).unwrap();
    let mut run = dui();
    run.args(["run", "--config", "dui.toml", "--print-config"]);
    output(run.current_dir(dir).env("HOME", "/home/ann"))
}

#[test]
fn a_file_may_have_sizes_as_numbers_and_tags_with_commas() {
    let dir = tempfile::tempdir().unwrap();
    let settings = "quota-bytes = 8589934592\ntag = [\"dc=Paris, France\", \"a=1,b=2\"]";
    let text = stdout(&printed(dir.path(), settings));
    assert!(text.contains("quota-bytes = \"8589934592\""), "{text}");
    assert!(text.contains("dc=Paris, France,a=1,b=2"), "{text}");
    let refused = stderr(&printed(dir.path(), "tag = [\"dc=Paris\", \"France\"]"));
    assert!(
        refused.contains("KEY=VALUE") && refused.contains("'France'"),
        "{refused}"
    );
}

#[test]
fn a_tilde_is_the_home_directory_unless_a_directory_of_that_name_has_data() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = || {
        let text = stdout(&printed(dir.path(), "data-dir = \"~/dui\""));
        let line = text.lines().find(|line| line.starts_with("data-dir"));
        line.unwrap().split('"').nth(1).unwrap().to_owned()
    };
    std::fs::create_dir_all(dir.path().join("~/dui")).unwrap();
    assert_eq!(data_dir(), "/home/ann/dui");
    std::fs::write(dir.path().join("~/dui/state"), "").unwrap();
    assert_eq!(data_dir(), "~/dui");
}
