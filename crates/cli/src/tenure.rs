//! Tenure: runs a command for as long as this process holds a lock.
//!
//! The lock is attached to a lease. If no node answers, the lease cannot be renewed, and the lock
//! is lost when the lease expires. When only a third of the lease's TTL remains, the command gets
//! SIGTERM. Just before the lease expires, the command gets SIGKILL. So the command exits before
//! another process gets the lock. If this process cannot send these signals, the guard process
//! (module `guard`) kills the command.

use std::env;
use std::ffi::OsString;
use std::future::pending;
use std::io::{self, IsTerminal, stdin};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use dui_client::Lock;
use nix::sys::signal::Signal;
use tokio::process::Child;
use tokio::time::sleep;

use crate::exec::{GRACE, Group, LOCK};
use crate::failure::Failure;
use crate::guard;
use crate::parent;
use crate::signals::Signals;

/// A divisor of the lock's TTL. The command gets SIGTERM when the lock's remaining time falls to
/// TTL / `TERM`.
const TERM: u32 = 3;
/// A divisor of the lock's TTL. The command gets SIGKILL when the lock's remaining time falls to
/// TTL / `KILL`.
const KILL: u32 = 20;
/// A divisor of the lock's TTL. A helper process (module `guard`) kills the command when the lock's
/// remaining time falls to TTL / `GUARD`.
const GUARD: u32 = 40;

/// A user's command that runs under a lock, and its time limits.
#[derive(Debug)]
pub(crate) struct Task<'a> {
    /// The program and its arguments.
    pub(crate) command: &'a [OsString],
    pub(crate) time_max: Option<Duration>,
    /// The TTL of the lock's lease: how long the lock stays valid after the last renewal.
    pub(crate) ttl: Duration,
}

/// Why a command must end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Why {
    /// A signal has told this process to stop.
    Stopped,
    Late(Duration),
    Lost,
}

impl Task<'_> {
    /// Runs the command, and returns its exit code. If a signal killed the command,
    /// returns the code that a shell would return: 128 plus the signal number.
    pub(crate) async fn run(self, lock: &Lock, signals: &mut Signals) -> Result<u8, Failure> {
        let mut child = self.start(lock).map_err(failed)?;
        // `group` is the process group of the command, including all background processes. Dropping
        // `group` kills these processes. They must not outlive the command, because the lock is
        // released when the command exits.
        let group = Group::of(&child).with_lock(lock.key());
        tokio::select! {
            // Poll the branches in order, so that `guard::keep` starts its helper process first.
            biased;
            error = guard::keep(&group, lock, self.ttl / GUARD) => Err(failed(error)),
            ended = self.watch(&mut child, &group, lock, signals) => ended,
        }
    }

    /// Waits until the command ends. If the lock is about to expire, stops the command.
    async fn watch(
        &self,
        child: &mut Child,
        group: &Group,
        lock: &Lock,
        signals: &mut Signals,
    ) -> Result<u8, Failure> {
        let late = async {
            match self.time_max {
                Some(time) => {
                    sleep(time).await;
                    Why::Late(time)
                }
                None => pending().await,
            }
        };
        let why = tokio::select! {
            // Check the lock first. If the lock is about to expire, the guard process may already
            // have killed the command. In that case, report that the lock was lost, and do not
            // return the command's exit code.
            biased;
            () = lock.nearly_lost(self.ttl / TERM) => Why::Lost,
            ended = child.wait() => return Ok(code(ended.map_err(failed)?)),
            () = signals.leave() => Why::Stopped,
            why = late => why,
        };
        group.signal(Signal::SIGTERM);
        let killed = async {
            match why {
                Why::Late(_) => sleep(GRACE).await,
                // Set no timer for SIGKILL here. After SIGTERM, the command can keep running until
                // the lock is about to expire.
                Why::Stopped | Why::Lost => pending().await,
            }
        };
        tokio::select! {
            ended = child.wait() => if why == Why::Stopped {
                return Ok(code(ended.map_err(failed)?));
            },
            () = killed => {}
            () = lock.nearly_lost(self.ttl / KILL) => {}
        }
        group.signal(Signal::SIGKILL);
        child.wait().await.map_err(failed)?;
        let name = lock.name();
        Err(Failure::failed(match why {
            Why::Late(time) => {
                format!("the command was ended, since it took longer than {time:?} (--timeout)")
            }
            Why::Stopped | Why::Lost => format!(
                "the command was ended, since no node has renewed the lock '{name}' in time: \
                 another client may have it now"
            ),
        }))
    }

    fn start(&self, lock: &Lock) -> io::Result<Child> {
        let mut command = parent::child(self.command);
        command
            .env("DUI_TOKEN_REVISION", lock.token().to_string())
            .env(LOCK, lock.key());
        if stdin().is_terminal() {
            // The command runs in a background process group, which cannot read from the terminal.
            // So give the command an empty stdin.
            command.stdin(Stdio::null());
        }
        command.process_group(0).spawn()
    }
}

/// Returns the key and the fencing token of the lock under which this process runs. `dui lock` and
/// `dui elect` pass both values in environment variables.
pub(crate) fn of_environment() -> Result<(String, u64), Failure> {
    let key = env::var(LOCK).ok();
    let token = env::var("DUI_TOKEN_REVISION").ok();
    let token = token.and_then(|token| token.parse().ok());
    key.zip(token).ok_or_else(|| {
        Failure::usage(
            "--guarded is for commands that \"dui lock\" or \"dui elect\" runs: DUI_LOCK and \
             DUI_TOKEN_REVISION are not set",
        )
    })
}

fn failed(error: io::Error) -> Failure {
    Failure::failed(format!("cannot run the command: {error}"))
}

fn code(status: ExitStatus) -> u8 {
    let signal = 128 + status.signal().unwrap_or_default();
    // The cast loses nothing, because an exit code has only one byte.
    status.code().unwrap_or(signal) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_has_the_exit_code_that_shells_give() {
        assert_eq!(code(ExitStatus::from_raw(3 << 8)), 3);
        assert_eq!(code(ExitStatus::from_raw(15)), 143);
    }
}
