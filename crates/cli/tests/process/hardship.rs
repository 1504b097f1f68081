//! Hardship: tests a node under bad conditions, such as ports that are in use,
//! directories that cannot be used, and logs that nobody reads.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::Command;

use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cluster::{Cluster, Node, Reader, dui, eventually, output, stderr, stdout};

#[test]
fn a_taken_port_that_was_asked_for_is_named() {
    let cluster = Cluster::new("taken");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    for flag in ["--client-port", "--health-port", "--peer-port"] {
        let run = output(&mut cluster.run(&[flag, &port]));
        assert_eq!(run.status.code(), Some(78), "{flag}");
        assert!(stderr(&run).contains(&port), "{flag}: {}", stderr(&run));
    }
}

#[test]
fn the_network_needs_a_key() {
    let cluster = Cluster::new("network");
    let run = output(&mut cluster.run(&["--bind", "0.0.0.0", "--advertise", "192.0.2.1"]));
    assert_eq!(run.status.code(), Some(78));
    assert!(
        stderr(&run).contains("dui keys generate"),
        "{}",
        stderr(&run)
    );
}

#[test]
fn a_locked_data_directory_names_the_process_that_has_it() {
    let cluster = Cluster::new("locked");
    let directory = tempfile::tempdir().unwrap();
    let data = ["--data-dir", directory.path().to_str().unwrap()];
    let ann = cluster.start("ann", &data);
    let second = output(&mut cluster.run(&data));
    assert_eq!(second.status.code(), Some(78));
    assert!(
        stderr(&second).contains(&ann.pid().to_string()),
        "{}",
        stderr(&second)
    );
}

#[test]
fn a_data_directory_that_cannot_be_written_is_named() {
    let cluster = Cluster::new("readonly");
    let run = output(&mut cluster.run(&["--data-dir", "/proc/dui"]));
    assert_eq!(run.status.code(), Some(78));
    assert!(stderr(&run).contains("/proc/dui"), "{}", stderr(&run));
}

#[test]
fn a_node_outlives_the_reader_of_its_log() {
    for (story, reader) in [("gone", Reader::GoesAway), ("asleep", Reader::Sleeps)] {
        let cluster = Cluster::new(story);
        let mut ann = cluster.start("ann", &["--log-level", "trace"]);
        ann.set_reader(reader);
        for number in 0..200 {
            let name = format!("noise-{number}");
            let said = ann.ask(&["event", &name, &"x".repeat(4_000)]);
            assert!(said.status.success(), "{story}: {}", stderr(&said));
        }
        assert!(stdout(&ann.ask(&["events", "noise-199"])).contains("noise-199"));
        ann.signal(Signal::SIGTERM);
        assert_eq!(ann.exit_code(), Some(0), "{story}");
    }
}

#[test]
fn a_node_outlives_a_terminal_that_nobody_reads() {
    let pty = openpty(None, None).unwrap();
    let mut command = Cluster::new("terminal").run(&["--name", "ann"]);
    let mut ann = command.stderr(pty.slave).spawn().unwrap();
    // `command` still holds a descriptor of the terminal. Drop it to close that descriptor.
    drop(command);
    let mut said = BufReader::new(std::fs::File::from(pty.master)).lines();
    let ready = said.find_map(|line| {
        let line: serde_json::Value = serde_json::from_str(line.unwrap().trim()).unwrap();
        (line["event"] == "ready").then_some(line)
    });
    let client = ready.unwrap()["client"].as_str().unwrap().to_owned();
    for number in 0..200 {
        let name = format!("noise-{number}");
        let event = output(dui().args(["event", &name, "--addr", &client]));
        assert!(event.status.success(), "{number}: {}", stderr(&event));
    }
    kill(Pid::from_raw(ann.id().cast_signed()), Signal::SIGTERM).unwrap();
    let status = eventually("it leaves", || ann.try_wait().unwrap());
    assert_eq!(status.code(), Some(0));
}

#[test]
fn signals_work_while_a_pipe_is_read_that_nobody_writes() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
    for flag in ["--key-file", "--config"] {
        for (signal, code) in [(Signal::SIGTERM, 0), (Signal::SIGQUIT, 131)] {
            let mut command = dui();
            let mut node = command.arg("run").arg(flag).arg(&pipe).spawn().unwrap();
            let threads = format!("/proc/{}/task", node.id());
            eventually("it has taken over its signals", || {
                let names = std::fs::read_dir(&threads).unwrap().filter_map(|thread| {
                    std::fs::read_to_string(thread.unwrap().path().join("comm")).ok()
                });
                names.into_iter().find(|name| name.trim() == "dui-signals")
            });
            kill(Pid::from_raw(node.id().cast_signed()), signal).unwrap();
            let status = eventually("it ends", || node.try_wait().unwrap());
            assert_eq!(status.code(), Some(code), "{flag} {signal}");
        }
    }
}

#[test]
fn a_node_reports_that_it_is_ready_at_every_log_level() {
    for level in ["warn", "error"] {
        let ann = Cluster::new("quiet").start("ann", &["--log-level", level]);
        assert!(ann.said("ready"));
        assert!(!ann.said("member_alive"));
    }
}

#[test]
fn a_hang_up_without_a_terminal_reloads_the_log_level() {
    let cluster = Cluster::new("reload");
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path().join("dui.toml");
    std::fs::write(&config, "log-level = 'info'\n").unwrap();
    let run = cluster.run(&["--config", config.to_str().unwrap(), "--name", "ann"]);
    let mut ann = Node::start_without_terminal(&run);
    std::fs::write(&config, "log-level = 'debug'\n").unwrap();
    ann.signal(Signal::SIGHUP);
    ann.says("reloaded", |line| line["log_level"] == "DEBUG");
    std::fs::write(&config, "log-level = 'loud'\n").unwrap();
    ann.signal(Signal::SIGHUP);
    ann.says("reload_failed", |line| {
        line["reason"].to_string().contains("dui.toml:1")
    });
    let status = || crate::cluster::stdout(&ann.ask(&["status", "--json"]));
    for (text, cause) in [
        ("log-level = 'warn'", "a change waits for SIGHUP"),
        (
            "log-level = 'debug'\ndrain = '1s'",
            "a change of drain waits for a restart",
        ),
        ("drain = 'hunter2'", "the settings cannot be read"),
    ] {
        std::fs::write(&config, text).unwrap();
        eventually(cause, || status().find(cause));
    }
    assert!(!status().contains("hunter2"));
    std::fs::write(&config, "log-level = 'debug' # as it is in use").unwrap();
    eventually("the condition ends", || {
        (!status().contains("file_not_in_use")).then_some(())
    });
    ann.signal(Signal::SIGTERM);
    assert_eq!(ann.exit_code(), Some(0));
}

#[test]
fn each_limit_of_open_files_that_is_too_low_is_named() {
    let node = Cluster::new("few-files").run(&[]);
    let mut members = Command::new(node.get_program());
    members.arg("members");
    let of_node = (5..35).map(|limit| (&node, limit));
    for (run, limit) in of_node.chain((5..15).map(|limit| (&members, limit))) {
        let mut limited = Command::new("sh");
        limited.args(["-c", &format!("ulimit -n {limit}; exec \"$@\""), "sh"]);
        let ended = output(
            limited
                .args(["timeout", "10"])
                .arg(run.get_program())
                .args(run.get_args()),
        );
        let said = stderr(&ended);
        assert_eq!(ended.status.code(), Some(78), "{limit}: {said}");
        assert!(said.contains("ulimit -n"), "{limit}: {said}");
    }
}
