//! Locking: tests that only one command runs at a time, and that no command runs without its lock.

use std::fs::read_to_string;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid};
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, eventually, stderr, stdout};

/// Starts a node, and waits until it knows a leader.
fn start(cluster: &Cluster, name: &str) -> Node {
    let node = cluster.start(name, &[]);
    eventually("there is a leader", || {
        node.ask(&["leader"]).status.success().then_some(())
    });
    node
}

/// A running command, such as `dui lock`. It is killed when the test ends.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(addresses: &str, arguments: &[&str]) -> Self {
        let mut command = command(addresses, arguments);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Self(command.spawn().unwrap())
    }

    /// The output of the command, for a test that reads it while the command runs.
    pub(crate) fn stdout(&mut self) -> ChildStdout {
        self.0.stdout.take().unwrap()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.0.id()).unwrap();
        kill(Pid::from_raw(pid), signal).unwrap();
    }

    pub(crate) fn end(mut self) -> Output {
        eventually("it ends", || self.0.try_wait().unwrap());
        let output = |stream: &mut dyn std::io::Read| {
            let mut bytes = Vec::new();
            stream.read_to_end(&mut bytes).unwrap();
            bytes
        };
        Output {
            status: self.0.wait().unwrap(),
            stdout: output(&mut self.0.stdout.take().unwrap()),
            stderr: output(&mut self.0.stderr.take().unwrap()),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates a `dui` command with `DUI_ADDR` set to these addresses.
pub(crate) fn command(addresses: &str, arguments: &[&str]) -> Command {
    let mut command = dui();
    command.env("DUI_ADDR", addresses).args(arguments);
    command.env("DUI", env!("CARGO_BIN_EXE_dui"));
    command
}

/// Waits until `file` contains a process id, and returns that id.
fn pid(file: &Path) -> String {
    eventually("the command runs", || {
        let pid = read_to_string(file).ok()?;
        pid.ends_with('\n').then(|| pid.trim().into())
    })
}

fn is_gone(pid: &str) -> Option<()> {
    // A zombie also counts as gone. An exited process is a zombie until its parent reaps it.
    let stat = read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    (stat.is_empty() || stat.contains(") Z ")).then_some(())
}

/// Returns the holder of the first lock in the list, and how many processes wait for that lock.
fn lock(node: &Node) -> Option<(String, u64)> {
    let listed: Value = serde_json::from_slice(&node.ask(&["locks", "--json"]).stdout).unwrap();
    let lock = listed["locks"].as_array().unwrap().first()?;
    let holder = lock["holders"][0]["value"].as_str().unwrap().to_owned();
    Some((holder, lock["waiting_count"].as_u64().unwrap()))
}

#[test]
fn commands_with_one_lock_run_one_after_the_other_and_give_their_exit_codes() {
    let cluster = Cluster::new("exclusive");
    let (ann, bo) = (start(&cluster, "ann"), start(&cluster, "bo"));
    let directory = tempfile::tempdir().unwrap();
    let busy = directory.path().join("busy");
    let alone = format!(
        "mkdir {0} && sleep 0.05 && rmdir {0}; exit $?",
        busy.display()
    );
    let running: Vec<Running> = (0..8)
        .map(|number| {
            let node = [&ann, &bo][number % 2].field("client");
            Running::start(&node, &["lock", "job", "--", "sh", "-c", &alone])
        })
        .collect();
    for one in running {
        let output = one.end();
        assert!(output.status.success(), "{}", stderr(&output));
    }
    assert_eq!(lock(&ann), None);
    for (script, code) in [("exit 7", 7), ("kill -9 $$", 137)] {
        let ended = Running::start(
            &ann.field("client"),
            &["lock", "job", "--", "sh", "-c", script],
        );
        assert_eq!(ended.end().status.code(), Some(code));
    }
    let missing = Running::start(&ann.field("client"), &["lock", "job", "--", "/missing"]).end();
    assert_eq!(missing.status.code(), Some(127));
    assert!(
        stderr(&missing).contains("/missing"),
        "{}",
        stderr(&missing)
    );
}

#[test]
fn a_script_whose_command_is_empty_does_not_keep_the_lock() {
    for kind in ["lock", "elect"] {
        let refused = Running::start("127.0.0.1:1", &[kind, "job", "--"]).end();
        assert_eq!(refused.status.code(), Some(2), "{}", stderr(&refused));
    }
}

#[test]
fn others_see_who_has_a_lock_and_get_it_when_that_process_is_stopped() {
    let cluster = Cluster::new("seen");
    let ann = start(&cluster, "ann");
    let address = ann.field("client");
    let hold = |who: &str| Running::start(&address, &["lock", "job", "--value", who]);
    let first = hold("first");
    eventually("the first one has it", || {
        (lock(&ann)? == ("first".into(), 0)).then_some(())
    });
    let late = ann.ask(&["lock", "job", "--wait", "0s"]);
    assert_eq!(late.status.code(), Some(1));
    assert_eq!(stderr(&late), "dui: 'first' holds 'job'\n");
    let second = hold("second");
    eventually("the second one waits", || {
        (lock(&ann)?.1 == 1).then_some(())
    });
    let table = stdout(&ann.ask(&["locks"]));
    assert!(table.contains("job   has it  first"), "{table}");
    assert!(table.contains("job   waits   second"), "{table}");
    first.signal(Signal::SIGTERM);
    let first = first.end();
    assert!(first.status.success(), "{}", stderr(&first));
    assert!(
        stdout(&first).starts_with("job  token "),
        "{}",
        stdout(&first)
    );
    eventually("the second one has it", || {
        (lock(&ann)? == ("second".into(), 0)).then_some(())
    });
    // When a waiting process exits, it is removed from the queue of the lock.
    let third = hold("third");
    eventually("the third one waits", || (lock(&ann)?.1 == 1).then_some(()));
    third.signal(Signal::SIGTERM);
    assert_eq!(third.end().status.code(), Some(1));
    assert_eq!(lock(&ann), Some(("second".into(), 0)));
    drop(second);
}

#[test]
fn a_command_ends_with_the_process_that_watches_its_lock() {
    let cluster = Cluster::new("watched-lock");
    let ann = start(&cluster, "ann");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pid");
    let endless = format!(
        "trap 'exit 5' TERM; echo $$ >{}; while :; do sleep 0.01; done",
        file.display()
    );
    // This program does not handle signals, so SIGTERM ends it.
    let plain = format!("echo $$ >{}; exec sleep 60", file.display());
    // This script suspends itself. That simulates a background program that the kernel suspends
    // because it reads from the terminal.
    let stopped = format!(
        "trap 'exit 6' TERM; echo $$ >{}; kill -STOP $$; while :; do sleep 0.01; done",
        file.display()
    );
    let run = |script: &str| {
        let _ = std::fs::remove_file(&file);
        let arguments = ["lock", "job", "--", "sh", "-c", script];
        let running = Running::start(&ann.field("client"), &arguments);
        (running, pid(&file))
    };
    for (script, code) in [(&endless, 5), (&plain, 143), (&stopped, 6)] {
        let (stopped, command) = run(script);
        stopped.signal(Signal::SIGTERM);
        assert_eq!(stopped.end().status.code(), Some(code));
        assert_eq!(is_gone(&command), Some(()));
    }
    let (killed, command) = run(&endless);
    killed.signal(Signal::SIGKILL);
    eventually("the command is gone", || is_gone(&command));
}

#[test]
fn nothing_of_a_command_runs_on_if_its_process_is_killed_or_stopped() {
    let cluster = Cluster::new("guarded-lock");
    let ann = start(&cluster, "ann");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pid");
    let sleep = format!("sleep 60 & echo $! >{}; wait", file.display());
    // `timeout` starts its own process group, so this child is outside the group of the command.
    let apart = format!("timeout 60 {sleep}");
    // Each case uses its own lock. If all cases used the same lock, each case would have to wait
    // until the lease of the previous case has expired.
    for (name, script, signal) in [
        ("a", &sleep, Signal::SIGKILL),
        ("b", &sleep, Signal::SIGSTOP),
        ("c", &apart, Signal::SIGKILL),
        ("d", &apart, Signal::SIGSTOP),
        ("e", &apart, Signal::SIGTERM),
    ] {
        let _ = std::fs::remove_file(&file);
        let arguments = ["lock", name, "--ttl", "3s", "--", "sh", "-c", script];
        let running = Running::start(&ann.field("client"), &arguments);
        let child = pid(&file);
        if script == &apart {
            eventually("it has its own group", || {
                let group = getpgid(Some(Pid::from_raw(child.parse().unwrap())));
                (group.unwrap().to_string() == child).then_some(())
            });
        }
        running.signal(signal);
        eventually("the child of the command is gone", || is_gone(&child));
    }
}

#[test]
fn no_step_escapes_by_its_environment_its_session_or_the_end_of_its_parent() {
    let cluster = Cluster::new("escapes");
    let ann = start(&cluster, "ann");
    let ways = ["env -i timeout 60", "setsid", "env -i setsid --fork"];
    for (name, signal) in [
        ("killed", Signal::SIGKILL),
        ("paused", Signal::SIGSTOP),
        ("stopped", Signal::SIGTERM),
        ("guard", Signal::SIGKILL),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mut script = format!("cd {}; echo $PPID >guard;", directory.path().display());
        for way in ways {
            script += &format!("{way} sh -c 'trap \"\" TERM; echo $$; exec sleep 60' >'{way}' &");
        }
        script += "wait";
        let arguments = ["lock", name, "--ttl", "3s", "--", "sh", "-c", &script];
        let running = Running::start(&ann.field("client"), &arguments);
        let steps = ways.map(|way| pid(&directory.path().join(way)));
        if name == "guard" {
            let guard = pid(&directory.path().join("guard")).parse().unwrap();
            kill(Pid::from_raw(guard), signal).unwrap();
        } else {
            running.signal(signal);
        }
        for (way, step) in ways.iter().zip(steps) {
            eventually(&format!("{name}: {way} is gone"), || is_gone(&step));
        }
    }
}

#[test]
fn a_command_that_ends_by_itself_leaves_only_its_daemons() {
    let cluster = Cluster::new("daemons");
    let ann = start(&cluster, "ann");
    let directory = tempfile::tempdir().unwrap();
    let script = "exec 2>&-; read word; step='echo $$; exec sleep 60'
        env -i timeout 60 sh -c \"$step\" >step & setsid sh -c \"$step\" >daemon &
        until test -s step -a -s daemon; do sleep 0.01; done; echo $word";
    let input = directory.path().join("input");
    std::fs::write(&input, "hello\n").unwrap();
    let mut lock = command(
        &ann.field("client"),
        &["lock", "job", "--", "sh", "-c", script],
    );
    lock.current_dir(&directory)
        .stdin(std::fs::File::open(input).unwrap());
    assert_eq!(stdout(&lock.output().unwrap()), "hello\n");
    let [step, daemon] = ["step", "daemon"].map(|name| pid(&directory.path().join(name)));
    assert_eq!(is_gone(&daemon), None);
    kill(Pid::from_raw(daemon.parse().unwrap()), Signal::SIGKILL).unwrap();
    assert_eq!(is_gone(&step), Some(()));
}

#[test]
fn a_command_that_takes_too_long_is_stopped_and_its_lock_is_free() {
    let cluster = Cluster::new("slow-lock");
    let ann = start(&cluster, "ann");
    let arguments = ["lock", "job", "--timeout", "100ms", "--", "sleep", "600"];
    let ended = Running::start(&ann.field("client"), &arguments).end();
    assert_eq!(ended.status.code(), Some(1));
    assert!(stderr(&ended).contains("--timeout"), "{}", stderr(&ended));
    let next = ["lock", "job", "--wait", "0s", "--", "true"];
    let next = Running::start(&ann.field("client"), &next).end();
    assert!(next.status.success(), "{}", stderr(&next));
}

#[test]
fn a_command_that_ignores_sigterm_is_gone_before_its_lease_ends() {
    let cluster = Cluster::new("lost-lock");
    let ann = start(&cluster, "ann");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pid");
    let stubborn = format!(
        "trap '' TERM; echo $$ >{}; while :; do sleep 0.01; done",
        file.display()
    );
    let arguments = ["lock", "job", "--ttl", "3s", "--", "sh", "-c", &stubborn];
    let running = Running::start(&ann.field("client"), &arguments);
    let command = pid(&file);
    // Suspend the node. It no longer answers renewals, but the lease has not expired yet.
    ann.signal(Signal::SIGSTOP);
    let ended = running.end();
    assert_eq!(is_gone(&command), Some(()));
    ann.signal(Signal::SIGCONT);
    assert_eq!(ended.status.code(), Some(1));
    assert!(
        stderr(&ended).contains("no node has renewed"),
        "{}",
        stderr(&ended)
    );
}

#[test]
fn a_command_gets_sigterm_before_its_lock_is_lost_even_with_the_shortest_ttl() {
    let cluster = Cluster::new("brief-lock");
    let ann = start(&cluster, "ann");
    let directory = tempfile::tempdir().unwrap();
    let [file, ended] = ["pid", "ended"].map(|name| directory.path().join(name));
    let script = format!(
        "trap 'echo 1 >{}; exit' TERM; echo $$ >{}; while :; do sleep 0.01; done",
        ended.display(),
        file.display()
    );
    let arguments = ["lock", "job", "--ttl", "0s", "--", "sh", "-c", &script];
    let running = Running::start(&ann.field("client"), &arguments);
    pid(&file);
    ann.signal(Signal::SIGSTOP);
    running.end();
    ann.signal(Signal::SIGCONT);
    assert!(ended.exists(), "it got only SIGKILL");
}

#[test]
fn a_lock_outlives_the_leader_and_its_token_guards_each_write() {
    let cluster = Cluster::new("led-lock");
    let nodes = ["ann", "bo", "cy"].map(|name| start(&cluster, name));
    eventually("all vote", || {
        let managers = nodes[0].ask(&["managers", "--json"]).stdout;
        let managers: Value = serde_json::from_slice(&managers).ok()?;
        let votes = |it: &&Value| it["part"] == "leader" || it["part"] == "voter";
        let managers = managers["managers"].as_array()?;
        (managers.iter().filter(votes).count() == 3).then_some(())
    });
    let addresses = nodes.each_ref().map(|node| node.field("client")).join(",");
    let directory = tempfile::tempdir().unwrap();
    let [file, go] = ["pid", "go"].map(|name| directory.path().join(name));
    let write = format!(
        "echo $$ >{}; until test -e {}; do sleep 0.01; done; $DUI put x \"$DUI_TOKEN_REVISION\" --consistent --guarded",
        file.display(),
        go.display()
    );
    let arguments = ["elect", "db", "--value", "here", "--", "sh", "-c", &write];
    let elected = Running::start(&addresses, &arguments);
    pid(&file);
    let leader: Value =
        serde_json::from_slice(&nodes[0].ask(&["leader", "--json"]).stdout).unwrap();
    let leads = |node: &&Node| node.field("member") == leader["name"];
    nodes.iter().find(leads).unwrap().signal(Signal::SIGKILL);
    std::fs::write(&go, "").unwrap();
    let output = elected.end();
    assert!(output.status.success(), "{}", stderr(&output));
    let ask = |arguments: &[&str]| command(&addresses, arguments).output().unwrap();
    let token = stdout(&ask(&["get", "x", "--consistent"]));
    assert!(token.parse::<u64>().unwrap() > 0);

    let mut late = command(
        &addresses,
        &["put", "x", "late", "--consistent", "--guarded"],
    );
    late.env("DUI_LOCK", "db/2a")
        .env("DUI_TOKEN_REVISION", &token);
    let late = late.output().unwrap();
    assert_eq!(late.status.code(), Some(1));
    assert!(stderr(&late).contains("is lost"), "{}", stderr(&late));
    let nowhere = ask(&["put", "x", "late", "--consistent", "--guarded"]);
    assert_eq!(nowhere.status.code(), Some(2));
}

#[test]
fn the_token_of_another_cluster_guards_no_write() {
    let clusters = ["one-token", "other-token"].map(Cluster::new);
    let nodes = clusters.each_ref().map(|cluster| start(cluster, "ann"));
    let [one, other] = nodes.each_ref().map(|node| node.field("client"));
    let _holder = Running::start(&other, &["lock", "db"]);
    eventually("the other cluster has a holder", || lock(&nodes[1]));
    let listed = stdout(&nodes[1].ask(&["locks", "--json"]));
    let listed: Value = serde_json::from_str(&listed).unwrap();

    let write = format!(
        "printf %s $DUI_TOKEN_REVISION; DUI_ADDR={other} $DUI put x y --consistent --guarded"
    );
    let arguments = ["lock", "db", "--", "sh", "-c", &write];
    let refused = command(&one, &arguments).output().unwrap();
    // Every new cluster begins with the same fencing token, so the locks of both clusters have
    // equal tokens. The cluster `other` must still refuse the write, because the writer's lock
    // belongs to the cluster `one`.
    let token = &listed["locks"][0]["holders"][0]["token"];
    assert_eq!(stdout(&refused), token.to_string());
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("is lost"), "{}", stderr(&refused));
}
