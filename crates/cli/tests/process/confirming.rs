//! Confirming: tests that a command asks the user to confirm an action that cannot be undone.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Child, Output, Stdio};

use nix::fcntl::OFlag;
use nix::pty::{PtyMaster, grantpt, posix_openpt, ptsname_r, unlockpt};

use crate::cluster::{Cluster, Node, dui, stderr, stdout};

/// Starts `dui recover --reset` with a pseudo-terminal. Also returns the master end of
/// the terminal, to which the test writes the user's input.
fn asked(node: &Node) -> (Child, PtyMaster) {
    // With O_CLOEXEC, child processes do not inherit the master end of the pseudo-terminal. So the
    // test can close the terminal by closing its own descriptor.
    let own = OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
    let person = posix_openpt(own).unwrap();
    grantpt(&person).unwrap();
    unlockpt(&person).unwrap();
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(OFlag::O_NOCTTY.bits());
    let terminal = options.open(ptsname_r(&person).unwrap()).unwrap();
    let child = dui()
        .args(["recover", "--reset", "--addr", &node.field("client")])
        .stdin(terminal)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    (child, person)
}

/// Types `keys` after the prompt has appeared, and returns the output of the command. If `keys` is
/// empty, closes the terminal instead.
fn answered(node: &Node, keys: &[u8]) -> Output {
    let (mut child, mut person) = asked(node);
    let mut question = Vec::new();
    let mut shown = child.stderr.take().unwrap();
    while !question.ends_with(b"[y/N] ") {
        let mut byte = [0];
        shown.read_exact(&mut byte).unwrap();
        question.push(byte[0]);
    }
    person.write_all(keys).unwrap();
    if keys.is_empty() {
        drop(person);
    }
    let mut output = child.wait_with_output().unwrap();
    output.stderr = question;
    shown.read_to_end(&mut output.stderr).unwrap();
    output
}

fn is_reset(dir: &Path) -> bool {
    dir.join("reset").exists()
}

#[test]
fn a_reset_asks_and_everything_but_yes_is_no() {
    let cluster = Cluster::new("confirm");
    let dirs = tempfile::tempdir().unwrap();
    let dir = dirs.path().join("ann");
    let ann = cluster.start("ann", &["--data-dir", dir.to_str().unwrap()]);

    // All of these inputs mean "no", including an empty line, EOF (Ctrl-D), and a closed terminal.
    let no = [b"no\n".as_slice(), b"\n", b"yesterday\n", b"\x04", b""];
    for keys in no {
        let refused = answered(&ann, keys);
        let said = stderr(&refused);
        assert_eq!(refused.status.code(), Some(1), "{keys:?}: {said}");
        assert!(said.contains("it has a new id"), "{keys:?}: {said}");
        assert!(said.contains("nothing was changed"), "{keys:?}: {said}");
        assert_eq!(stdout(&refused), "", "{keys:?}");
        assert!(!is_reset(&dir), "{keys:?}");
    }
    // If stdin is not a terminal, the command does not accept "yes" from stdin.
    let yes = dirs.path().join("yes");
    fs::write(&yes, "yes\n").unwrap();
    let unasked = dui()
        .args(["recover", "--reset", "--addr", &ann.field("client")])
        .stdin(File::open(&yes).unwrap())
        .output()
        .unwrap();
    assert_eq!(unasked.status.code(), Some(2));
    assert!(stderr(&unasked).contains("add --yes"), "{unasked:?}");
    assert!(!is_reset(&dir));

    let done = answered(&ann, b"Yes\n");
    assert!(done.status.success(), "{}", stderr(&done));
    assert!(stdout(&done).contains("start this node again"), "{done:?}");
    assert!(is_reset(&dir));
}
