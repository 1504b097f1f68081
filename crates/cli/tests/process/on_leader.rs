//! On the leader: tests that `deploy/on-leader.sh` runs a command only on the machine
//! whose node is the leader.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cluster::{Cluster, Node, dui, eventually};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/on-leader.sh");
/// The command that `on-leader.sh` runs on the leader's machine. When the command starts, it
/// appends the node's name and the fencing token to a file. When it gets SIGTERM, it appends the
/// node's name and `ends`.
const WORK: &str = "echo \"$0 $DUI_FENCING_TOKEN\" >>work
    trap 'echo \"$0 ends\" >>work; exit' TERM
    while :; do sleep 0.05; done";

/// A running `on-leader.sh` for one node. The script is stopped when the test ends.
struct Script(Child);

impl Script {
    fn start(directory: &Path, node: &Node) -> Self {
        let binary = dui();
        let programs = Path::new(binary.get_program()).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut script = Command::new(SCRIPT);
        let name = node.field("member");
        script.args([name.as_str(), "sh", "-c", WORK, &name]);
        script.env("DUI_ADDR", node.field("client"));
        script.env("PATH", path).current_dir(directory);
        Self(script.stdin(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        // Use SIGTERM instead of SIGKILL, so that the script can stop its command.
        let _ = kill(
            Pid::from_raw(i32::try_from(self.0.id()).unwrap()),
            Signal::SIGTERM,
        );
        let _ = self.0.wait();
    }
}

#[test]
fn a_command_runs_on_the_leader_alone_and_each_time_with_a_higher_token() {
    let directory = tempfile::tempdir().unwrap();
    let lines = || {
        let text = std::fs::read_to_string(directory.path().join("work")).unwrap_or_default();
        text.lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let cluster = Cluster::new("on-leader");
    let mut ann = cluster.start("ann", &[]);
    ann.says_of("leader_changed", "ann");
    let bo = cluster.start("bo", &[]);
    bo.says_of("leader_changed", "ann");
    let _scripts = [&ann, &bo].map(|node| Script::start(directory.path(), node));
    let first = eventually("it runs beside ann", || lines().first().cloned());
    ann.signal(Signal::SIGTERM);
    ann.ends();
    let all = eventually("it runs beside bo", || {
        Some(lines()).filter(|lines| lines.iter().any(|line| line.starts_with("bo ")))
    });
    let second = all.iter().find(|line| line.starts_with("bo ")).unwrap();
    let token = |line: &str| line.split(' ').nth(1).unwrap().parse::<u64>().unwrap();
    assert!(first.starts_with("ann "), "{all:?}");
    assert!(token(second) > token(&first), "{all:?}");
    eventually("it has ended beside ann", || {
        lines().contains(&"ann ends".to_owned()).then_some(())
    });
}
