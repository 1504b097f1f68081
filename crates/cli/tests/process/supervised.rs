//! Supervised: tests the systemd notifications that a node sends to the program that started it.

use std::os::unix::net::UnixDatagram;

use nix::sys::signal::Signal;

use crate::cluster::{Cluster, Node, PATIENCE};

/// Receives the next notification that the node sends to its supervisor.
fn told(socket: &UnixDatagram) -> String {
    let mut state = [0; 64];
    let length = socket.recv(&mut state).unwrap();
    String::from_utf8(state[..length].to_vec()).unwrap()
}

#[test]
fn a_supervisor_is_told_that_the_node_is_ready_runs_and_leaves() {
    let directory = tempfile::tempdir().unwrap();
    let place = directory.path().join("notify");
    let socket = UnixDatagram::bind(&place).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut command = Cluster::new("supervised").run(&["--name", "ann"]);
    command.env("NOTIFY_SOCKET", &place);
    command.env("WATCHDOG_USEC", "100000");
    let mut ann = Node::start(&mut command);
    assert_eq!(told(&socket), "READY=1");
    for _ in 0..3 {
        assert_eq!(told(&socket), "WATCHDOG=1");
    }
    ann.signal(Signal::SIGTERM);
    while told(&socket) != "STOPPING=1" {}
    assert_eq!(ann.exit_code(), Some(0));
}

#[test]
fn a_watchdog_of_another_process_is_not_answered() {
    let directory = tempfile::tempdir().unwrap();
    let place = directory.path().join("notify");
    let socket = UnixDatagram::bind(&place).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut command = Cluster::new("not-watched").run(&["--name", "ann"]);
    command.env("NOTIFY_SOCKET", &place);
    command.env("WATCHDOG_USEC", "1").env("WATCHDOG_PID", "1");
    let ann = Node::start(&mut command);
    assert_eq!(told(&socket), "READY=1");
    ann.signal(Signal::SIGTERM);
    assert_eq!(told(&socket), "STOPPING=1");
}
