//! Managers' key: tests its files, and how `dui keys` guides an adoption and a rotation.

use std::os::unix::fs::PermissionsExt;

use nix::sys::signal::Signal;
use tempfile::TempDir;

use crate::cluster::{Cluster, Node, dui, eventually, output, stderr, stdout};
use crate::leading::json;

/// A directory with the files `cluster.key`, `managers.key` and `managers.pub`.
struct Files(TempDir);

impl Files {
    fn new(managers: &str) -> Self {
        let files = Self(tempfile::tempdir().unwrap());
        files.write("cluster.key", &generate(&[]));
        files.set(managers);
        files
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().into()
    }

    fn write(&self, name: &str, text: &str) {
        let next = self.path("next");
        std::fs::write(&next, text).unwrap();
        std::fs::set_permissions(&next, PermissionsExt::from_mode(0o600)).unwrap();
        std::fs::rename(next, self.path(name)).unwrap();
    }

    /// Writes the managers' file, and derives the workers' file.
    fn set(&self, managers: &str) {
        self.write("managers.key", managers);
        let file = std::fs::File::open(self.path("managers.key")).unwrap();
        let public = output(dui().args(["keys", "public"]).stdin(file));
        self.write("managers.pub", &stdout(&public));
    }

    fn start(&self, cluster: &Cluster, name: &str, role: &str, file: Option<&str>) -> Node {
        let key = self.path("cluster.key");
        let mut run = cluster.run(&["--name", name, "--role", role, "--key-file", &key]);
        // The workers write without a token.
        run.arg("--forwarded-role=write");
        run.args(file.map(|file| format!("--managers-key-file={}", self.path(file))));
        Node::start_without_terminal(&run)
    }
}

fn generate(flags: &[&str]) -> String {
    stdout(&output(dui().args(["keys", "generate"]).args(flags)))
}

fn advises(node: &Node, advice: &str) {
    let says = || stdout(&node.ask(&["keys"])).contains(advice).then_some(());
    eventually(advice, says);
}

#[test]
fn a_cluster_adopts_and_rotates_the_key_as_dui_keys_advises() {
    let cluster = Cluster::new("adopt");
    let adopting = generate(&["--managers", "--optional"]);
    let files = Files::new(&adopting);
    let ann = files.start(&cluster, "ann", "manager", Some("managers.key"));
    let mut will = files.start(&cluster, "will", "worker", None);
    advises(
        &ann,
        "do not demand the proof yet: restart will with --managers-key-file",
    );
    assert_eq!(json(&ann, &["keys"])["managers"]["may_demand"], false);
    assert!(json(&will, &["keys"]).get("managers").is_none());
    will.signal(Signal::SIGTERM);
    will.ends();
    let will = files.start(&cluster, "will", "worker", Some("managers.pub"));
    advises(
        &ann,
        "it is safe to demand the proof: delete the line \"proof optional\" on ann, will",
    );

    let change_to = |text: &str, advice: &str| {
        files.set(text);
        ann.signal(Signal::SIGHUP);
        will.signal(Signal::SIGHUP);
        advises(&will, advice);
        eventually("a worker can write", || {
            let put = will.ask(&["put", "--consistent", "key", "value"]);
            put.status.success().then_some(())
        });
        json(&ann, &["keys"])["managers"].take()
    };
    let (old, new) = (
        adopting.replace("proof optional\n", ""),
        generate(&["--managers"]),
    );
    let demanded = change_to(&old, "every member demands the proof");
    let old_key = demanded["keys"][0]["key"].as_str().unwrap();
    let added = change_to(
        &format!("{old}{new}"),
        "is on every member and signs on none",
    );
    assert_eq!(added["keys"][0]["may_be_removed"], false);
    assert_eq!(added["keys"][1]["may_sign"], true);
    change_to(
        &format!("{new}{old}"),
        &format!("{old_key} is on every member and signs on none"),
    );
    change_to(&new, "every member demands the proof");
    eventually("the old key is gone", || {
        (!stdout(&ann.ask(&["keys"])).contains(old_key)).then_some(())
    });
    assert!(!ann.said("refused") && !will.said("refused"));

    files.write("managers.pub", &new);
    will.signal(Signal::SIGHUP);
    will.says("keys_not_changed", |line| {
        line["reason"].to_string().contains("is a worker")
    });
    let _mallory = files.start(&cluster, "mallory", "manager", None);
    ann.says("refused", |line| {
        line["reason"].to_string().contains("the managers' key")
    });
}

#[test]
fn a_wrong_missing_or_swapped_half_stops_the_start_with_its_remedy() {
    let cluster = Cluster::new("halves");
    let files = Files::new(&generate(&["--managers"]));
    let public = std::fs::read_to_string(files.path("managers.pub")).unwrap();
    files.write("relabelled", &public.replace("public", "private"));
    for (role, cluster_key, managers_key, told) in [
        (
            "worker",
            Some("cluster.key"),
            "managers.key",
            "dui keys public",
        ),
        (
            "manager",
            Some("cluster.key"),
            "managers.pub",
            "--role worker",
        ),
        ("manager", None, "managers.key", "needs a cluster key"),
        (
            "manager",
            Some("cluster.key"),
            "cluster.key",
            "this is a cluster key",
        ),
        (
            "manager",
            Some("managers.key"),
            "managers.key",
            "this is a managers' key",
        ),
        (
            "manager",
            Some("cluster.key"),
            "relabelled",
            "this is a public half",
        ),
        (
            "manager",
            Some("cluster.key"),
            "missing",
            "dui keys generate --managers",
        ),
    ] {
        let mut run = cluster.run(&[
            "--role",
            role,
            "--managers-key-file",
            &files.path(managers_key),
        ]);
        run.args(cluster_key.map(|name| format!("--key-file={}", files.path(name))));
        let ended = output(&mut run);
        assert_eq!(ended.status.code(), Some(78), "{told}");
        assert!(stderr(&ended).contains(told), "{}", stderr(&ended));
    }
}
