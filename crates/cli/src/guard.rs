//! Guard: a helper process that kills the command of `dui lock` if `dui lock` itself cannot do so.
//!
//! `dui lock` may be suspended (^Z) or killed while its command runs. So `dui lock` starts a second
//! process, the guard, in the process group of the command. `dui lock` regularly sends the guard a
//! deadline. The lock cannot be lost before that deadline. When the deadline passes, or when
//! `dui lock` has exited, the guard kills all processes of the command.

use std::future::pending;
use std::io::{self, stdin};
use std::os::fd::AsFd;
use std::process::Stdio;
use std::time::Duration;

use dui_client::Lock;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{Pid, getpgrp, read, setpgid};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::sleep;

use crate::exec::Group;
use crate::failure::Failure;

/// The interval at which `dui lock` sends a new deadline to the guard process. If a deadline
/// passes, the guard kills the user's command.
const EVERY: Duration = Duration::from_millis(500);

/// Starts the guard, a process that kills `group` when a deadline passes. Keeps sending new
/// deadlines to the guard. Each deadline is the earliest time at which the lock can be lost, minus
/// the safety margin `before`.
///
/// If the guard cannot be started, this function returns the error. In all other cases, it never
/// returns.
pub(crate) async fn keep(group: &Group, lock: &Lock, before: Duration) -> io::Error {
    let ends_ms = || {
        // Read the clock first, and then the remaining time of the lock. If this process is paused
        // between the two steps, the deadline is too early, which is safe. The deadline must never
        // be too late.
        let now_ms = now_ms();
        now_ms + lock.certain_for().saturating_sub(before).as_millis() as u64
    };
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("dui")
        .args(["lock", lock.key(), "--guard", &ends_ms().to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    group.add(&mut command);
    let mut guard = match command.spawn() {
        Ok(guard) => guard,
        Err(error) => return error,
    };
    if let Some(stdin) = &mut guard.stdin {
        while stdin.write_all(&ends_ms().to_le_bytes()).await.is_ok() {
            sleep(EVERY).await;
        }
    }
    // The write failed, because the user's command has killed the guard process. Continue without a
    // guard.
    pending().await
}

/// Runs the guard process. At the deadline `ends_ms`, the guard kills the command that runs under
/// the lock `key`. Each new deadline that arrives on stdin replaces the previous deadline.
pub(crate) fn stand(key: &str, mut ends_ms: u64) -> Failure {
    // The user's command might send a signal to its whole process group, which includes this guard
    // process. The guard must ignore such signals.
    let _ = SigSet::all().thread_block();
    let stdin = stdin();
    loop {
        let left = PollTimeout::try_from(ends_ms.saturating_sub(now_ms()));
        let mut told = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
        let mut bytes = [0; 8];
        match poll(&mut told, left.unwrap_or(PollTimeout::MAX)) {
            Err(Errno::EINTR) => {}
            Ok(1) if read(&stdin, &mut bytes) == Ok(bytes.len()) => {
                ends_ms = u64::from_le_bytes(bytes);
            }
            _ => break,
        }
    }
    let group = Group::led_by(Some(getpgrp())).with_lock(key);
    // Leave the process group first. Otherwise, the signal to the group would kill the guard too.
    // The guard must survive, to kill the command's processes in other groups.
    let this = Pid::from_raw(0);
    let _ = setpgid(this, this);
    group.signal(Signal::SIGKILL);
    Failure::failed("the command was killed, because its lock may be lost")
}

/// The time in ms since the machine booted, including the time that it was suspended.
fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_BOOTTIME);
    let now = now.expect("CLOCK_BOOTTIME exists since Linux 2.6.39");
    Duration::from(now).as_millis() as u64
}
