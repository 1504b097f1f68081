//! TLS: tests a node that has certificates, and commands that trust these certificates. Also tests
//! that the node reloads changed files.

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nix::sys::signal::Signal;
use nix::unistd::Uid;
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, eventually, output, stderr, stdout};

/// A directory with the files that `dui tls self-signed` creates.
struct Files(PathBuf);

impl Files {
    fn make(directory: &Path, name: &str) -> Self {
        let out = directory.join(name);
        let mut command = dui();
        command.args(["tls", "self-signed", "--name", "dui.example", "--out"]);
        let made = output(command.arg(&out));
        assert!(made.status.success(), "{}", stderr(&made));
        assert!(stdout(&made).contains("--tls-cert"), "{}", stdout(&made));
        Self(out)
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().unwrap().to_owned()
    }

    /// Overwrites the file `name` with the file of the same name from `others`.
    fn replace(&self, name: &str, others: &Self) {
        std::fs::copy(others.path(name), self.path(name)).unwrap();
    }

    fn flags(&self) -> Vec<String> {
        let files = [
            ("--tls-cert", "server.pem"),
            ("--tls-key", "server.key"),
            ("--client-ca", "ca.pem"),
            ("--token-file", "tokens"),
        ];
        let flags = files.map(|(flag, name)| [flag.to_owned(), self.path(name)]);
        flags.concat()
    }
}

/// Runs `dui members`. The command trusts the certificate authority in `believed`. `client`
/// contains pairs of a flag and a path, for the client's own certificate and key.
fn members(node: &Node, believed: &Files, client: &[(&str, String)]) -> Output {
    let address = node.field("client");
    let (_, port) = address.rsplit_once(':').unwrap();
    let mut command = dui();
    command.args(["members", "--addr", &format!("https://localhost:{port}")]);
    command.args(["--ca-file", &believed.path("ca.pem")]);
    for (flag, path) in client {
        command.args([flag, path.as_str()]);
    }
    output(&mut command)
}

#[test]
fn the_files_of_a_first_try_serve_a_node_and_its_client() {
    let directory = tempfile::tempdir().unwrap();
    let [ours, theirs] = ["ours", "theirs"].map(|name| Files::make(directory.path(), name));
    let flags = ours.flags();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let ann = Cluster::new("tls").start("ann", &flags);
    let client = [
        ("--client-cert", ours.path("client.pem")),
        ("--client-key", ours.path("client.key")),
    ];
    let asked = members(&ann, &ours, &client);
    assert!(stdout(&asked).contains("ann"), "{}", stderr(&asked));

    for (refused, word) in [
        (members(&ann, &ours, &[]), "--client-cert"),
        (members(&ann, &theirs, &client), "--ca-file"),
        (members(&ann, &ours, &client[..1]), "belong together"),
        (ann.ask(&["members"]), "https://"),
    ] {
        assert!(!refused.status.success());
        assert!(stderr(&refused).contains(word), "{}", stderr(&refused));
    }
    ann.says("wrong_protocol", |line| line["spoken"] == "http");
}

#[test]
fn a_node_and_a_client_refuse_a_list_of_authorities_that_they_cannot_read_whole() {
    let directory = tempfile::tempdir().unwrap();
    let files = Files::make(directory.path(), "files");
    let flags = files.flags();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let ann = Cluster::new("largetls").start("ann", &flags);
    let mut large = std::fs::read(files.path("ca.pem")).unwrap();
    large.resize((4 << 20) + 1, b'\n');
    std::fs::write(files.path("ca.pem"), large).unwrap();

    let is_named = |text: &str| text.contains("ca.pem: it is larger than 4 MiB");
    ann.says("tls_not_read", |line| {
        line["reason"].as_str().is_some_and(is_named)
    });
    let refused = stderr(&members(&ann, &files, &[]));
    assert!(is_named(&refused), "{refused}");
}

#[test]
fn new_files_count_without_a_restart_once_they_fit_each_other() {
    let directory = tempfile::tempdir().unwrap();
    let [files, new] = ["files", "new"].map(|name| Files::make(directory.path(), name));
    let old = Files::make(directory.path(), "old");
    for name in ["ca.pem", "server.pem", "server.key"] {
        files.replace(name, &old);
    }
    let flags = files.flags();
    let flags: Vec<_> = flags[..4].iter().map(String::as_str).collect();
    let ann = Cluster::new("retls").start("ann", &flags);
    let served = |believed: &Files| members(&ann, believed, &[]).status.success();
    assert!(served(&old) && !served(&new));

    files.replace("server.pem", &new);
    let line = ann.says("tls_not_read", |_| true);
    let reason = line["reason"].as_str().unwrap();
    assert!(
        reason.contains("server.key: the key does not match"),
        "{reason}"
    );
    assert!(served(&old));

    files.replace("server.key", &new);
    eventually("the new certificate counts", || served(&new).then_some(()));
    assert!(!served(&old));
}

#[test]
fn a_node_warns_of_an_open_key_and_of_a_certificate_that_expires_soon_also_after_sighup() {
    let directory = tempfile::tempdir().unwrap();
    let files = Files(directory.path().to_owned());
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    let tomorrow = UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(86_400);
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + tomorrow;
    let certificate = params.self_signed(&key).unwrap();
    for (name, label, bytes) in [
        ("server.pem", "CERTIFICATE", certificate.der().to_vec()),
        ("server.key", "PRIVATE KEY", key.serialize_der()),
    ] {
        let text = STANDARD.encode(bytes);
        let pem = format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n");
        std::fs::write(files.path(name), pem).unwrap();
        std::fs::set_permissions(files.path(name), Permissions::from_mode(0o644)).unwrap();
    }
    let flags = files.flags();
    let flags: Vec<_> = flags[..4].iter().map(String::as_str).collect();
    let ann = Node::start_without_terminal(&Cluster::new("expires").run(&flags));
    ann.says("tls_key_open", |_| true);
    crate::health::reports(&ann, "certificate_expiring");
    let first = ann.says("certificate_expires", |_| true);
    ann.signal(Signal::SIGHUP);
    ann.says("certificate_expires", |line| *line != first);
}

#[test]
fn a_node_names_its_files_that_belong_to_another_user() {
    let is_root = Uid::effective().is_root();
    assert!(
        is_root,
        "this test needs root to change the owner of a file"
    );
    let directory = tempfile::tempdir().unwrap();
    let files = Files::make(directory.path(), "files");
    let key = files.path("cluster.key");
    let made = output(dui().args(["keys", "generate", "--out", &key]));
    assert!(made.status.success(), "{}", stderr(&made));
    let names = ["server.pem", "server.key", "ca.pem", "tokens"];
    for name in names.iter().chain(&["cluster.key"]) {
        chown(files.path(name), Some(65_534), None).unwrap();
    }
    let flags = [files.flags(), vec!["--key-file".into(), key]].concat();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let ann = Cluster::new("foreign").start("ann", &flags);
    let tells_of = |line: &Value, name: &str| {
        let reason = line["reason"].as_str().unwrap();
        reason.contains(name) && reason.contains("user 65534")
    };
    for name in names {
        ann.says("file_of_another_user", |line| tells_of(line, name));
    }
    ann.says("key_file_open", |line| tells_of(line, "cluster.key"));
}

#[test]
fn a_node_with_files_that_do_not_fit_does_not_start() {
    let directory = tempfile::tempdir().unwrap();
    let [files, others] = ["files", "others"].map(|name| Files::make(directory.path(), name));
    files.replace("server.key", &others);
    let flags = files.flags();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let refused = output(&mut Cluster::new("misfit").run(&flags));
    assert_eq!(refused.status.code(), Some(78));
    let text = stderr(&refused);
    assert!(
        text.contains("server.key: the key does not match"),
        "{text}"
    );
}
