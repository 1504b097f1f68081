//! Orphans: as PID 1 of a container, a node inherits each process whose parent ends, and must reap it.
//!
//! It must not reap its own commands that way, because their exit codes would be lost.

use std::collections::BTreeSet;
use std::io;
use std::sync::Mutex;
use std::thread::{self, sleep};
use std::time::Duration;

use dui_node::core::mutex::lock;
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use tokio::process::{Child, Command};

/// The system cannot wait for a child that does not exist yet, or for one behind an own child.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

static OWN: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// Keeps a child from being taken for an orphan.
pub(crate) struct Own(Option<u32>);

pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, Own)> {
    // The child can end before its id is noted.
    let mut own = lock(&OWN);
    let child = command.spawn()?;
    let id = child.id();
    own.extend(id);
    Ok((child, Own(id)))
}

impl Drop for Own {
    fn drop(&mut self) {
        lock(&OWN).retain(|it| Some(*it) != self.0);
    }
}

/// Reaps the orphans from now on.
pub(crate) fn reap() -> io::Result<()> {
    let reaping = || {
        loop {
            let ended = waitid(Id::All, WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT);
            let ended = ended.ok().and_then(|it| it.pid());
            match ended.filter(|it| !lock(&OWN).contains(&it.as_raw().cast_unsigned())) {
                Some(orphan) => _ = waitpid(orphan, Some(WaitPidFlag::WNOHANG)),
                None => sleep(LOOK_AGAIN),
            }
        }
    };
    let named = thread::Builder::new().name("dui-orphans".into());
    named.spawn(reaping).map(drop)
}
