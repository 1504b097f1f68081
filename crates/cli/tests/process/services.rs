//! Services: instances on real nodes, as commands, DNS and HTTP show them.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use hickory_proto::op::Message;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use crate::cluster::{Cluster, Node, dui, eventually, output, stderr, stdout};
use crate::lookup::{DNS, explains, http, ports, query, resolves, succeeds};
use crate::ports::reserved;

/// A command of dui that runs in the background, and is killed with this value.
struct Background(Child);

impl Background {
    fn start(node: &Node, command: &str, rest: &[&str]) -> Self {
        Self::start_at(&node.field("client"), command, rest)
    }

    fn start_at(address: &str, command: &str, rest: &[&str]) -> Self {
        let mut dui = dui();
        dui.args(command.split(' '))
            .args(["--addr", address])
            .args(rest);
        Self(
            dui.stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap(),
        )
    }

    /// `dui service run` with a process that runs until its input ends. The test opens the port.
    fn service(node: &Node, port: u16, drain: &str) -> Self {
        let command = format!("service run web --port {port} --drain {drain}");
        Self::start(node, &command, &["--", "sh", "-c", "cat; exit 7"])
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.0.id() as i32), signal).unwrap();
    }

    fn echoes(&mut self) {
        self.0.stdin.as_mut().unwrap().write_all(b"x").unwrap();
        self.0
            .stdout
            .as_mut()
            .unwrap()
            .read_exact(&mut [0])
            .unwrap();
    }

    fn exit_code(&mut self) -> Option<i32> {
        eventually("the command ends", || self.0.try_wait().unwrap()).code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        _ = (self.0.kill(), self.0.wait());
    }
}

fn listener() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// A server that answers with the status in the result. It never answers while that is 0.
fn web_server() -> (u16, Arc<AtomicU16>) {
    let ((listener, port), status) = (listener(), Arc::new(AtomicU16::new(200)));
    let (shown, mut silent) = (status.clone(), Vec::new());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);
            match shown.load(Relaxed) {
                0 => silent.push(stream),
                status => _ = write!(stream, "HTTP/1.1 {status} -\r\n\r\nsecret"),
            }
        }
    });
    (port, status)
}

#[test]
fn a_process_is_listed_from_when_its_port_is_open_until_it_ends_in_any_way() {
    let cluster = Cluster::new("run");
    let (ann, bo) = (
        cluster.start("ann", &["--role=worker"]),
        cluster.start("bo", &["--role=worker", "--dns-port=0"]),
    );
    let [port] = reserved();
    let mut run = Background::service(&ann, port, "0s");
    run.echoes();
    resolves(&bo, "web.service.dui", &[]);
    let _open = TcpListener::bind(("127.0.0.1", port)).unwrap();
    resolves(&bo, "web.service.dui", &[port]);
    assert_eq!(
        Background::service(&ann, port, "0s").exit_code(),
        Some(1),
        "the id is held"
    );
    drop(run.0.stdin.take());
    assert_eq!(run.exit_code(), Some(7));
    resolves(&bo, "web.service.dui", &[]);

    let mut run = Background::service(&ann, port, "0s");
    resolves(&bo, "web.service.dui", &[port]);
    run.signal(Signal::SIGKILL);
    assert_eq!(run.exit_code(), None);
    resolves(&bo, "web.service.dui", &[]);

    for (drain, code) in [("1h", 7), ("0s", 143)] {
        let mut run = Background::service(&ann, port, drain);
        resolves(&bo, "web.service.dui", &[port]);
        run.signal(Signal::SIGTERM);
        resolves(&bo, "web.service.dui", &[]);
        if drain == "1h" {
            run.echoes();
            drop(run.0.stdin.take());
        }
        assert_eq!(run.exit_code(), Some(code));
    }
}

#[test]
fn a_signal_before_the_answer_to_the_registration_drains_too() {
    let ((mute_node, client_port), (_open, port)) = (listener(), listener());
    let mut run = Background::start_at(
        &format!("127.0.0.1:{client_port}"),
        &format!("service run web --address 127.0.0.1 --port {port} --drain 1h"),
        &["--", "sh", "-c", "cat; exit 7"],
    );
    let mut request = mute_node.accept().unwrap().0;
    request.read_exact(&mut [0]).unwrap();
    run.signal(Signal::SIGTERM);
    _ = request.read_to_end(&mut Vec::new());
    // Without a drain, the command gets its signal while these lines are on their way.
    (0..100).for_each(|_| run.echoes());
    drop(run.0.stdin.take());
    assert_eq!(run.exit_code(), Some(7));
}

#[test]
fn no_restart_of_a_node_empties_a_service_and_its_instances_come_back() {
    let (cluster, dir) = (Cluster::new("restart"), tempfile::tempdir().unwrap());
    let data = dir.path().to_str().unwrap();
    let [client_port] = reserved().map(|port| port.to_string());
    let start = || cluster.start("ann", &["--data-dir", data, "--client-port", &client_port]);
    let (mut ann, bo, (_open, port)) = (start(), cluster.start("bo", &DNS), listener());
    let _run = Background::service(&ann, port, "0s");
    succeeds(&ann, "service register db --port 1 --ttl 1h");
    succeeds(&ann, "service heartbeat db-1");
    succeeds(&ann, "service register db --port 2");
    succeeds(&ann, "service maintenance db-2 --reason disk");
    resolves(&bo, "web.service.dui", &[port]);
    resolves(&bo, "db.service.dui", &[1]);
    let are_served = || {
        assert_eq!(ports(&bo, "web.service.dui").unwrap(), [port]);
        assert_eq!(ports(&bo, "db.service.dui").unwrap(), [1]);
    };
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        ann.signal(signal);
        ann.ends();
        explains(&bo, "web", "but no other instance is healthy");
        are_served();
        ann = start();
        eventually("the instance is held again", || {
            are_served();
            let body = json!({"name": "web", "port": port, "checks": [{"ttl": "1s", "id": "service:db-1"}]});
            (http(&ann, "POST /v1/services", &body.to_string()).0 == 409).then_some(())
        });
        bo.sees("ann", "alive");
    }
    succeeds(&bo, "service register db --port 3");
    resolves(&bo, "db.service.dui", &[1, 3]);
    ann.signal(Signal::SIGKILL);
    ann.ends();
    resolves(&bo, "db.service.dui", &[3]);

    std::fs::write(dir.path().join("services"), "damaged").unwrap();
    let ann = start();
    assert!(ann.said("services_file_damaged") && dir.path().join("services.damaged").exists());
    resolves(&bo, "web.service.dui", &[port]);
    std::fs::create_dir(dir.path().join("services.new")).unwrap();
    let (status, text) = http(&ann, "POST /v1/services", r#"{"name": "late"}"#);
    assert!(
        status == 507 && text.contains("instance_not_stored"),
        "{text}"
    );
    let (_also_open, second) = listener();
    let _second = Background::service(&ann, second, "0s");
    resolves(
        &bo,
        "web.service.dui",
        &[port.min(second), port.max(second)],
    );
    std::fs::remove_dir(dir.path().join("services.new")).unwrap();
    succeeds(&ann, "service register late");
}

#[test]
fn checks_follow_their_target_and_one_that_hangs_delays_no_other() {
    let cluster = Cluster::new("checks");
    let ann = cluster.start("ann", &DNS);
    let ((hanging, silence), (port, status)) = (web_server(), web_server());
    silence.store(0, Relaxed);
    succeeds(
        &ann,
        &format!("service register slow --port {hanging} --http /up --timeout 1m"),
    );
    succeeds(
        &ann,
        &format!(
            "service register web --port {port} --http /up --tcp --interval 500ms --timeout 2s"
        ),
    );
    resolves(&ann, "web.service.dui", &[port]);
    status.store(429, Relaxed);
    explains(&ann, "web", "http check: status 429");
    assert_eq!(ports(&ann, "web.service.dui").unwrap(), [port]);
    status.store(0, Relaxed);
    explains(&ann, "web", "no answer within 2s");
    assert!(ports(&ann, "web.service.dui").unwrap().is_empty());
    explains(&ann, "slow", "no result yet");
    let [closed] = reserved();
    succeeds(&ann, &format!("service register db --port {closed} --tcp"));
    explains(&ann, "db", "tcp check: connection refused");
    assert!(!stdout(&ann.ask(&["services", "--json"])).contains("secret"));
    assert!(stdout(&ann.ask(&["services", "db"])).contains("critical"));

    let own = ann.field("client");
    let refusal = stderr(&ann.ask(&[
        "service",
        "register",
        "a",
        "--http",
        &format!("http://{own}/v1/backup"),
    ]));
    assert!(refusal.contains("a port of the node itself"), "{refusal}");
    succeeds(
        &ann,
        &format!(
            "service register named --tcp={}",
            own.replace("127.0.0.1", "localhost")
        ),
    );
    explains(&ann, "named", "a port of the node itself");
    let (status, text) = http(
        &ann,
        "POST /v1/services",
        r#"{"name": "a", "checks": [{"command": "true"}]}"#,
    );
    assert!(status == 400 && text.contains("settings file"), "{text}");
}

#[test]
fn the_settings_file_has_instances_with_commands_and_is_read_again() {
    let (cluster, dir) = (Cluster::new("file"), tempfile::tempdir().unwrap());
    let path = dir.path().join("dui.toml");
    let write = |port: u16, code: u8| {
        let text = format!(
            "[[service]]\nname = 'job'\nport = {port}\nchecks = [{{ command = 'echo secret; exit {code}${{DUI_KEY:+9}}' }}]"
        );
        std::fs::write(&path, text).unwrap();
    };
    write(1, 0);
    let mut run = cluster.run(&["--dns-port=0", "--config", path.to_str().unwrap()]);
    run.env(
        "DUI_KEY",
        stdout(&output(dui().args(["keys", "generate"]))).trim(),
    );
    let ann = Node::start_without_terminal(&run);
    resolves(&ann, "job.service.dui", &[1]);
    assert!(stderr(&ann.ask(&["service", "deregister", "job-1"])).contains("settings file"));
    write(2, 1);
    ann.signal(Signal::SIGHUP);
    explains(&ann, "job", "command check: exit code 1");
    resolves(&ann, "job.service.dui", &[2]);
}

#[test]
fn a_full_store_and_a_forged_entry_leave_the_catalog_right() {
    let cluster = Cluster::new("full");
    let ann = cluster.start("ann", &["--dns-port=0", "--shared-memory=1MiB"]);
    let mut keys = 0..;
    for bytes in [50_000, 1_000, 1] {
        let value = "x".repeat(bytes);
        keys.find(|key| http(&ann, &format!("PUT /v1/shared/{key}"), &value).0 == 507);
    }
    succeeds(&ann, "service register web --port 1 --ttl 1h");
    succeeds(&ann, "service heartbeat web-1");
    resolves(&ann, "web.service.dui", &[1]);
    let key = format!("dui/catalog/{}/0", ann.field("id"));
    let right = ann.ask(&["get", &key]).stdout;
    succeeds(&ann, &format!("put {key} forged"));
    eventually("the entry is repaired", || {
        (ann.ask(&["get", &key]).stdout == right).then_some(())
    });
    resolves(&ann, "web.service.dui", &[1]);

    // Even the reserve is full. A failure, whose reason needs room, still takes the instance out.
    for bytes in [50_000, 1_000, 1] {
        let value = "x".repeat(bytes);
        keys.find(|key| http(&ann, &format!("PUT /v1/shared/dui/{key}"), &value).0 == 507);
    }
    succeeds(
        &ann,
        &format!(
            "service heartbeat web-1 --status critical --note {}",
            "ü".repeat(200)
        ),
    );
    resolves(&ann, "web.service.dui", &[]);
    ann.says("instances_not_published", |_| true);
}

#[test]
fn dns_finds_the_leader_of_an_election_also_by_tcp_and_outlives_scraps() {
    let cluster = Cluster::new("leader");
    let (_ann, will) = (
        cluster.start("ann", &[]),
        cluster.start("will", &["--role=worker", "--dns-port=0"]),
    );
    let leader = Background::start(&will, "elect db --value 127.0.0.9:5432", &[]);
    resolves(&will, "DB.leader.dui", &[5432]);
    let idle: Vec<_> = (0..200)
        .map(|_| TcpStream::connect(will.field("dns")).unwrap())
        .collect();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    (0..100).for_each(|length| _ = socket.send_to(&vec![length; length.into()], will.field("dns")));
    let (mut stream, query) = (
        TcpStream::connect(will.field("dns")).unwrap(),
        query("db.leader.dui"),
    );
    stream
        .write_all(&[&[0, query.len() as u8], &query[..]].concat().repeat(2))
        .unwrap();
    for _ in 0..2 {
        let mut length = [0; 2];
        stream.read_exact(&mut length).unwrap();
        let mut answer = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(
            Message::from_vec(&answer).unwrap().additionals[0]
                .data
                .to_string(),
            "127.0.0.9"
        );
    }
    leader.signal(Signal::SIGTERM);
    resolves(&will, "db.leader.dui", &[]);
    drop(idle);
}

#[test]
fn a_node_with_many_instances_saves_only_what_differs_and_loses_none_in_a_crash() {
    let (cluster, dir) = (Cluster::new("amended"), tempfile::tempdir().unwrap());
    let start = || cluster.start("ann", &["--data-dir", dir.path().to_str().unwrap()]);
    let file = |name| std::fs::read(dir.path().join(name)).unwrap();
    let register = |node: &Node, port: u16| {
        assert_eq!(
            http(
                node,
                "POST /v1/services",
                &json!({"name": "web", "port": port}).to_string()
            )
            .0,
            200
        )
    };
    let own = |node: &Node| {
        let text = eventually("it is ready", || {
            Some(http(node, "GET /v1/agent/services", "")).filter(|it| it.0 == 200)
        })
        .1;
        Vec::from_iter((1..=70).filter(|it| text.contains(&format!("\"web-{it}\""))))
    };
    let ann = start();
    (1..70).for_each(|port| register(&ann, port));
    let whole = file("services");
    register(&ann, 70);
    succeeds(&ann, "service deregister web-1");
    assert!(file("services") == whole);
    let recent = file("services.recent");
    drop(ann);
    let mut ann = start();
    assert_eq!(own(&ann), Vec::from_iter(2..=70));
    // An older release reads no amendments.
    for command in ["service deregister web-2", "service register web --port 2"] {
        succeeds(&ann, command);
    }
    let is_amended = || dir.path().join("services.recent").exists();
    assert!(is_amended());
    ann.signal(Signal::SIGTERM);
    ann.ends();
    assert!(!is_amended());
    let ann = start();
    (3..=70).for_each(|it| {
        assert_eq!(
            http(&ann, &format!("DELETE /v1/instances/web-{it}"), "").0,
            200
        )
    });
    drop(ann);
    // A crash can undo the removal of amendments that are void.
    std::fs::write(dir.path().join("services.recent"), recent).unwrap();
    assert_eq!(own(&start()), [2]);
}
