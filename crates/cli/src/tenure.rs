//! Tenure: runs a command for as long as this process holds a lock.
//!
//! The lock is attached to a lease. If no node answers, the lease cannot be renewed, and the lock
//! is lost when the lease expires. When the lock is [ending](Lock::ending), the command gets
//! SIGTERM. Just before the lease expires, the command gets SIGKILL. So the command exits before
//! another process gets the lock. If the lock is revoked or deleted, it gets both at once. The
//! [guard](crate::command_guard) sends these signals, and kills the command by itself if this
//! process no longer runs.

use std::env;
use std::ffi::OsString;
use std::future::pending;
use std::io;
use std::time::Duration;

use dui_client::Lock;
use tokio::time::sleep;

use crate::ask::Heritage;
use crate::command_guard::CommandGuard;
use crate::exec::{GRACE, LOCK};
use crate::failure::Failure;
use crate::signals::Signals;

/// A divisor of the lock's TTL. The command gets SIGKILL when the lock's remaining time falls to
/// TTL / `KILL`.
const KILL: u32 = 20;
/// A divisor of the lock's TTL. The [`CommandGuard`] kills the command when the lock's remaining
/// time falls to TTL / `GUARD`.
const GUARD: u32 = 40;

/// A user's command that runs under a lock, and its time limits.
pub(crate) struct Task<'a> {
    /// The program and its arguments.
    pub(crate) command: &'a [OsString],
    pub(crate) heritage: &'a Heritage,
    pub(crate) time_max: Option<Duration>,
}

/// How a command has ended.
pub(crate) enum End {
    /// If a signal killed the command, the code is that of a shell: 128 plus the signal number.
    Exited(u8),
    Late(Duration),
    Lost,
}

impl End {
    /// The result of the process that holds `lock`.
    pub(crate) fn code(self, lock: &Lock) -> Result<u8, Failure> {
        Err(Failure::failed(match self {
            Self::Exited(code) => return Ok(code),
            Self::Late(time) => {
                format!("the command was ended, since it took longer than {time:?} (--timeout)")
            }
            Self::Lost => format!("the command was ended, since {}", loss(lock)),
        }))
    }
}

/// Why a lock is lost.
pub(crate) fn loss(lock: &Lock) -> String {
    let name = lock.name();
    let why = match lock.is_gone() {
        true => format!("the lease of the lock '{name}' has ended, or its key was deleted"),
        false => format!("no node has renewed the lock '{name}' in time"),
    };
    format!("{why}: another client may have it now")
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
    /// Runs the command to its end.
    pub(crate) async fn run(self, lock: &Lock, signals: &mut Signals) -> Result<End, Failure> {
        // The writes before a command can be slow, and this process may have been paused.
        if lock.certain_for() <= lock.ttl() / KILL {
            return Ok(End::Lost);
        }
        let guard = CommandGuard::start(self.command, self.heritage, lock, lock.ttl() / GUARD)
            .map_err(failed)?;
        let passing = signals.pass_on(guard.id());
        tokio::select! {
            biased;
            end = self.watch(guard, lock, signals) => end,
            never = passing => match never {},
        }
    }

    async fn watch(
        self,
        mut guard: CommandGuard<'_>,
        lock: &Lock,
        signals: &mut Signals,
    ) -> Result<End, Failure> {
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
            () = lock.ending() => Why::Lost,
            ended = guard.wait() => return ended.map(End::Exited).map_err(failed),
            () = signals.leave() => Why::Stopped,
            why = late => why,
        };
        guard.terminate();
        let killed = async {
            match why {
                Why::Late(_) => sleep(GRACE).await,
                // Set no timer for SIGKILL here. After SIGTERM, the command can keep running until
                // the lock is about to expire.
                Why::Stopped | Why::Lost => pending().await,
            }
        };
        tokio::select! {
            ended = guard.wait() => if why == Why::Stopped {
                return ended.map(End::Exited).map_err(failed);
            },
            () = killed => {}
            () = lock.nearly_lost(lock.ttl() / KILL) => {}
        }
        guard.kill().await.map_err(failed)?;
        Ok(match why {
            Why::Late(time) => End::Late(time),
            Why::Stopped | Why::Lost => End::Lost,
        })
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

pub(crate) fn failed(error: io::Error) -> Failure {
    Failure::failed(format!("cannot run the command: {error}"))
}
