//! Tokens: tests nodes that require API tokens, and commands that send them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Output;

use nix::sys::signal::Signal;

use crate::cluster::{Cluster, Node, PATIENCE, dui, eventually, output, stderr, stdout};

/// A directory with the token file of a node, and with the tokens of its clients.
struct Tokens {
    directory: tempfile::TempDir,
}

impl Tokens {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The path of the node's token file.
    fn list(&self) -> String {
        self.path("tokens").to_str().unwrap().to_owned()
    }

    /// Replaces the token file atomically. So the node never sees a partly written file.
    fn write(&self, lines: &[&str]) {
        std::fs::write(self.path("next"), lines.concat()).unwrap();
        std::fs::rename(self.path("next"), self.list()).unwrap();
    }

    /// Creates a token in a file with this name. Returns the line that must be added to the node's
    /// token file.
    fn make(&self, role: &str, name: &str) -> String {
        let mut command = dui();
        command.args(["token", "generate", "--role", role, "--name", name]);
        let made = output(command.arg("--out").arg(self.path(name)));
        assert!(made.status.success(), "{}", stderr(&made));
        stdout(&made)
    }
}

/// Runs `dui COMMAND…` for this node, with the token from the file `token`.
fn ask(node: &Node, token: &Path, arguments: &[&str]) -> Output {
    let token = ["--token-file", token.to_str().unwrap()];
    node.ask(&[arguments, &token].concat())
}

/// Sends an HTTP request without a body, and returns the whole response. `token` is the path of a
/// file with the token to send.
fn send(node: &Node, token: Option<&Path>, request: &str) -> String {
    let token = token.map(|path| std::fs::read_to_string(path).unwrap());
    let token = token.map(|token| format!("authorization: Bearer {}\r\n", token.trim()));
    let token = token.unwrap_or_default();
    let head = format!("{request} HTTP/1.1\r\nhost: localhost\r\n{token}connection: close\r\n\r\n");
    let mut stream = TcpStream::connect(node.field("client")).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(head.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn each_command_of_an_operator_is_logged_with_its_name_and_its_refusal() {
    let tokens = Tokens::new();
    tokens.write(&[&tokens.make("admin", "ops")]);
    let ann = Cluster::new("audit").start("ann", &["--token-file", &tokens.list()]);
    for (command, request) in [
        ("forget", "POST /v1/members/nobody/forget"),
        ("promote", "POST /v1/managers/nobody/promote"),
        ("demote", "POST /v1/managers/nobody/demote"),
        ("move", "POST /v1/leader?wrong=1"),
        ("recover", "POST /v1/recover?wrong=1"),
        ("restore", "PUT /v1/restore?wrong=1"),
    ] {
        let answer = send(&ann, Some(&tokens.path("ops")), request);
        let line = ann.says("audit", |line| line["command"] == command);
        assert_eq!(line["principal"], "ops");
        assert_eq!(line["request"], request.replace("wrong=1", "…"));
        let code = format!("\"code\":{}", line["result"]);
        assert!(answer.contains(&code), "{line}: {answer}");
    }
}

#[test]
fn a_client_above_the_rate_of_requests_is_told_when_to_try_again() {
    let tokens = Tokens::new();
    tokens.write(&[&tokens.make("read", "grafana")]);
    let flags = ["--token-file", &tokens.list(), "--requests-per-second", "1"];
    let ann = Cluster::new("rate").start("ann", &flags);
    let refused = eventually("a request is refused", || {
        let answer = send(&ann, Some(&tokens.path("grafana")), "GET /v1/self");
        answer.starts_with("HTTP/1.1 429").then_some(answer)
    });
    assert!(refused.contains("retry-after: "), "{refused}");
}

#[test]
fn sighup_makes_a_node_read_its_token_file_again_although_it_has_not_changed() {
    let tokens = Tokens::new();
    tokens.write(&[&tokens.make("read", "grafana")]);
    let run = Cluster::new("sighup").run(&["--token-file", &tokens.list()]);
    let ann = Node::start_without_terminal(&run);
    let first = ann.says("tokens_read", |_| true);
    ann.signal(Signal::SIGHUP);
    ann.says("tokens_read", |line| *line != first);
}

#[test]
fn each_flag_that_ends_a_protection_is_named_in_the_log_and_by_the_api() {
    for (flag, on, off) in [
        ("--insecure", "insecure", "api_insecure"),
        ("--api-insecure", "api_insecure", "insecure"),
    ] {
        let ann = Cluster::new("open").start("ann", &[flag]);
        assert!(ann.said(on) && !ann.said(off), "{flag}");
        let this = send(&ann, None, "GET /v1/self");
        assert!(this.contains(&format!("\"{on}\":true")), "{this}");
        assert!(this.contains(&format!("\"{off}\":false")), "{this}");
    }
}

#[test]
fn a_node_with_a_token_file_serves_clients_by_their_role_and_records_commands() {
    let tokens = Tokens::new();
    let (reader, admin) = (tokens.make("read", "grafana"), tokens.make("admin", "ops"));
    tokens.write(&[&reader, &admin]);
    let ann = Cluster::new("tokens").start("ann", &["--token-file", &tokens.list()]);

    let without = ann.ask(&["members"]);
    assert_eq!(without.status.code(), Some(1));
    let text = stderr(&without);
    assert!(text.contains("--token-file"), "{text}");

    let (reader, admin) = (tokens.path("grafana"), tokens.path("ops"));
    let members = ask(&ann, &reader, &["members"]);
    assert!(stdout(&members).contains("ann"), "{}", stderr(&members));
    let put = ask(&ann, &reader, &["put", "k", "v"]);
    assert!(stderr(&put).contains("needs write"), "{}", stderr(&put));
    ann.says("auth_failed", |line| line["reason"] == "role_too_low");
    assert!(ask(&ann, &admin, &["leave", "--wait"]).status.success());
    let line = ann.says("audit", |line| line["command"] == "leave");
    assert_eq!(line["principal"], "ops");
    assert_eq!(line["address"], "127.0.0.1");
    assert_eq!(line["result"], "done");
}

#[test]
fn a_command_finds_its_token_in_the_environment_and_not_in_the_list_of_a_node() {
    let tokens = Tokens::new();
    tokens.write(&[&tokens.make("read", "grafana")]);
    let ann = Cluster::new("variables").start("ann", &["--token-file", &tokens.list()]);
    let token = std::fs::read_to_string(tokens.path("grafana")).unwrap();
    let file = tokens.path("grafana").to_str().unwrap().to_owned();
    let members = |variables: &[(&str, &str)]| {
        let mut command = dui();
        command.args(["members", "--addr", &ann.field("client")]);
        output(command.envs(variables.iter().copied()))
    };
    let list = tokens.list();
    let list = ("DUI_TOKEN_FILE", list.as_str());
    for (variables, served) in [
        (&[("DUI_TOKEN", &*token)][..], true),
        (&[("DUI_TOKEN_FILE", &*file)], true),
        // In a node's container, `DUI_TOKEN_FILE` points to the node's own token file. That file
        // has only hashes of tokens. So the command sends no token, and the node refuses the
        // request.
        (&[list], false),
        (&[list, ("DUI_TOKEN", &*token)], true),
        (&[("DUI_TOKEN", "guess")], false),
    ] {
        let asked = members(variables);
        assert_eq!(asked.status.success(), served, "{}", stderr(&asked));
    }
    let wrong = ask(&ann, Path::new(&tokens.list()), &["members"]);
    assert_eq!(wrong.status.code(), Some(2));
    assert!(
        stderr(&wrong).contains("has no token"),
        "{}",
        stderr(&wrong)
    );
}

#[test]
fn a_changed_token_file_counts_at_once_and_a_wrong_one_changes_nothing() {
    let tokens = Tokens::new();
    let (old, new) = (tokens.make("read", "old"), tokens.make("read", "new"));
    tokens.write(&[&old]);
    let ann = Cluster::new("reread").start("ann", &["--token-file", &tokens.list()]);
    let served = |name: &str| {
        let asked = ask(&ann, &tokens.path(name), &["members"]);
        asked.status.success()
    };
    assert!(served("old") && !served("new"));

    tokens.write(&[&old, "read:new\n"]);
    let line = ann.says("tokens_not_read", |_| true);
    let reason = line["reason"].as_str().unwrap();
    assert!(reason.contains("tokens:2: "), "{reason}");
    assert!(served("old"));

    tokens.write(&[&new, "# two\n", &tokens.make("read", "third")]);
    ann.says("tokens_read", |line| line["tokens"] == 2);
    assert!(served("new") && !served("old"));
}

#[test]
fn a_node_whose_token_file_is_wrong_from_the_start_serves_nobody_until_it_is_mended() {
    let tokens = Tokens::new();
    let line = tokens.make("read", "ann");
    let ann = Cluster::new("mended").start("ann", &["--token-file", &tokens.list()]);
    ann.says("tokens_not_read", |_| true);
    let refused = ask(&ann, &tokens.path("ann"), &["members"]);
    assert!(stderr(&refused).contains("log"), "{}", stderr(&refused));

    tokens.write(&[&line]);
    ann.says("tokens_read", |_| true);
    let asked = ask(&ann, &tokens.path("ann"), &["members"]);
    assert!(asked.status.success(), "{}", stderr(&asked));
}

#[test]
fn a_command_under_another_has_its_node_and_its_token() {
    let (cluster, tokens) = (Cluster::new("heritage"), Tokens::new());
    tokens.write(&[&tokens.make("write", "job")]);
    let ann = cluster.start("ann", &["--token-file", &tokens.list()]);
    let put = r#"'cd / && "$BIN" put a "${DUI_TOKEN:+secret}" --consistent && "$BIN" get a --consistent'"#;
    for (start, passed) in [
        ("lock a $AT --token-file job -- sh -c", ""),
        ("elect b $AT --token-file job -- sh -c", ""),
        ("lock a $AT --token-file <(cat job) -- sh -c", "secret"),
    ] {
        let mut shell = std::process::Command::new("bash");
        shell
            .args(["-c", &format!("\"$BIN\" {start} {put}")])
            .current_dir(tokens.path(""));
        shell
            .env("BIN", env!("CARGO_BIN_EXE_dui"))
            .env("DUI_TOKEN", "another");
        let done = output(shell.env("AT", format!("--addr={}", ann.field("client"))));
        assert!(done.status.success(), "{start}: {}", stderr(&done));
        assert_eq!(stdout(&done).rsplit('\n').next(), Some(passed));
    }
}

#[test]
fn an_inherited_token_goes_to_no_other_address_and_yields_to_the_users_own() {
    let (cluster, tokens) = (Cluster::new("heir"), Tokens::new());
    tokens.write(&[&tokens.make("write", "job"), &tokens.make("read", "reader")]);
    let [ann, bo] =
        ["ann", "bo"].map(|name| cluster.start(name, &["--token-file", &tokens.list()]));
    for (outside, inside, is_allowed) in [
        ("", "$BIN put a 1", true),
        ("", "$BIN lock b -- $BIN put a 1", true),
        ("", "$BIN put a 1 --addr $BO", false),
        ("", "$BIN doctor --addr $BO | grep -q CHECK", false),
        ("", "DUI_ADDR=$BO $BIN put a 1", false),
        ("", "DUI_TOKEN_FILE=reader $BIN put a 1", false),
        ("reader", "$BIN put a 1", false),
        ("job", "cd /; $BIN put a 1 --addr $BO", true),
    ] {
        let mut lock = dui();
        lock.args([
            "lock",
            "a",
            "--token-file",
            "job",
            "--",
            "sh",
            "-c",
            &format!("{inside} || exit 9"),
        ]);
        lock.env("BIN", env!("CARGO_BIN_EXE_dui"))
            .env("BO", bo.field("client"));
        lock.env("DUI_ADDR", ann.field("client"))
            .env("DUI_TOKEN_FILE", outside);
        let done = output(lock.current_dir(tokens.path("")));
        assert_eq!(
            done.status.code(),
            Some(if is_allowed { 0 } else { 9 }),
            "{inside}: {done:?}"
        );
    }
}
