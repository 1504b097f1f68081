//! Command guard: the process between `dui lock` and its command. It ends everything that the
//! command has started, even if `dui lock` is suspended (^Z) or killed.
//!
//! ```text
//!   dui lock ──deadlines──▶ guard ──▶ command ──▶ its descendants
//! ```
//!
//! The lock cannot be lost before the latest deadline. When that deadline passes, or when
//! `dui lock` closes the pipe or exits, the guard kills all its [descendants]. If the guard itself
//! is killed, `dui lock` inherits them and kills them.

use std::convert::Infallible;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal, stdin};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{self, ExitStatus, Stdio};
use std::time::Duration;

use dui_client::Lock;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::{SigSet, Signal, kill, killpg};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{Pid, close, getsid, pipe2, read, write};
use tokio::process::{Child, Command};
use tokio::time::sleep;

use crate::ask::Heritage;
use crate::descendants;
use crate::exec::LOCK;
use crate::parent;
use crate::signals::PASSED;

/// The interval at which `dui lock` sends a new deadline to the guard.
const EVERY: Duration = Duration::from_millis(500);

/// The guard of a running command, as `dui lock` sees it. Dropping it kills the command.
pub(crate) struct CommandGuard<'a> {
    child: Child,
    deadlines: Deadlines<'a>,
    /// The children from before the command, as in `tee log & exec dui lock`.
    strangers: Vec<Pid>,
}

impl<'a> CommandGuard<'a> {
    /// Starts a guard, which starts `command`. Each deadline is the earliest time at which the
    /// lock can be lost, minus `margin`.
    pub(crate) fn start(
        command: &[OsString],
        heritage: &Heritage,
        lock: &'a Lock,
        margin: Duration,
    ) -> io::Result<Self> {
        set_child_subreaper(true)?;
        let strangers = descendants::list(|_| false);
        let (mut guard, [_inherited, pipe]) = guard_with_pipe()?;
        let deadlines = Deadlines { pipe, lock, margin };
        deadlines.renew();
        guard
            .arg("--")
            .args(command)
            .env("DUI_TOKEN_REVISION", lock.token().to_string())
            .env(LOCK, lock.key())
            // A signal to the group of `dui lock` must not stop the guard too.
            .process_group(0);
        heritage.pass_to(&mut guard);
        if stdin().is_terminal() {
            // The command runs in a background process group, which cannot read from the terminal.
            // So give the command an empty stdin.
            guard.stdin(Stdio::null());
        }
        Ok(Self {
            child: guard.spawn()?,
            deadlines,
            strangers: strangers.iter().map(|process| process.id).collect(),
        })
    }

    /// The process that passes signals on to the command.
    pub(crate) fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Sends deadlines until the command and its descendants have ended. Returns the exit code of
    /// the command. Safe to cancel.
    pub(crate) async fn wait(&mut self) -> io::Result<u8> {
        let status = tokio::select! {
            status = self.child.wait() => status?,
            never = self.deadlines.keep() => match never {},
        };
        if status.signal().is_some() {
            descendants::end(|process| self.strangers.contains(&process.id));
        }
        Ok(code(status))
    }

    /// Sends SIGTERM to the command and its descendants.
    pub(crate) fn terminate(&self) {
        self.signal(Signal::SIGTERM);
        self.signal(Signal::SIGCONT);
    }

    /// Kills the command and its descendants, and waits until they are gone.
    pub(crate) async fn kill(mut self) -> io::Result<()> {
        self.deadlines.margin = Duration::MAX;
        self.signal(Signal::SIGCONT);
        self.wait().await.map(drop)
    }

    fn signal(&self, signal: Signal) {
        if let Some(id) = self.child.id() {
            // An error means that the guard has ended.
            let _ = kill(Pid::from_raw(id.cast_signed()), signal);
        }
    }
}

/// A guard for a command of a node. It kills the command and its descendants after `time_max`, or
/// when the returned pipe is closed. All output goes to stderr.
pub(crate) fn of_node(
    command: &[OsString],
    time_max: Duration,
) -> io::Result<(Command, [OwnedFd; 2])> {
    let (mut guard, [inherited, pipe]) = guard_with_pipe()?;
    let deadline_ms = now_ms().saturating_add(time_max.as_millis() as u64);
    write(&pipe, &deadline_ms.to_le_bytes())?;
    guard
        .args(parent::files_flag())
        .args(["--to-stderr", "--"])
        .args(command)
        .env_remove("DUI_KEY");
    Ok((guard, [inherited, pipe]))
}

/// The beginning of the guard's command line, the end of the pipe that it inherits, and the other end.
fn guard_with_pipe() -> io::Result<(Command, [OwnedFd; 2])> {
    let (inherited, pipe) = pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
    fcntl(&inherited, FcntlArg::F_SETFD(FdFlag::empty()))?;
    let mut guard = Command::new("/proc/self/exe");
    let number = inherited.as_raw_fd().to_string();
    guard.arg0("dui").args(["lock", "-", "--guard", &number]);
    Ok((guard, [inherited, pipe]))
}

/// The pipe to the guard. Each message is a deadline, in ms since the machine booted.
struct Deadlines<'a> {
    pipe: OwnedFd,
    lock: &'a Lock,
    margin: Duration,
}

impl Deadlines<'_> {
    async fn keep(&self) -> Infallible {
        loop {
            self.renew();
            sleep(EVERY).await;
        }
    }

    fn renew(&self) {
        // Read the clock first, and then the remaining time of the lock. If this process is paused
        // between the two steps, the deadline is too early, which is safe.
        let now_ms = now_ms();
        let left = self.lock.certain_for().saturating_sub(self.margin);
        // If this fails, the guard has ended, or keeps its earlier deadline.
        let _ = write(
            &self.pipe,
            &(now_ms + left.as_millis() as u64).to_le_bytes(),
        );
    }
}

/// Runs the guard process, which has inherited the `pipe` with the deadlines. Returns the exit
/// code of the command.
pub(crate) fn stand(pipe: RawFd, command: &[OsString]) -> io::Result<u8> {
    SigSet::all().thread_block()?;
    set_child_subreaper(true)?;
    // Open the pipe anew, so that the command does not inherit it.
    let deadlines = File::options()
        .read(true)
        // If the parent has ended already, the pipe has no writer, and none comes.
        .custom_flags(OFlag::O_NONBLOCK.bits())
        .open(format!("/proc/self/fd/{pipe}"))?;
    close(pipe)?;
    let mut awaited = SigSet::from_iter([Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGINT]);
    awaited.extend(PASSED);
    let signals = SignalFd::with_flags(&awaited, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
    let mut child = parent::child(command)
        .process_group(0)
        .as_std_mut()
        .spawn()?;
    let group = Pid::from_raw(child.id().cast_signed());

    let by_itself = watch(&mut child, group, &deadlines, &signals).unwrap_or(false);
    // A command that ends by itself may leave a daemon behind, in another session.
    let session = getsid(None);
    let is_daemon = |process: &descendants::Process| by_itself && Ok(process.session) != session;
    let _ = killpg(group, Signal::SIGKILL);
    if !by_itself {
        // Do not wait for the command first: it may be slow to exit, or belong to another user.
        signal_outside(group, Signal::SIGKILL);
    }
    let status = child.wait();
    descendants::end(is_daemon);
    status.map(code)
}

/// Waits until the command has exited, or must be killed. Returns whether it ended by itself.
fn watch(
    child: &mut process::Child,
    group: Pid,
    deadlines: &File,
    signals: &SignalFd,
) -> io::Result<bool> {
    // The first deadline is in the pipe already.
    let (mut ends_ms, mut terminated) = (0_u64, false);
    loop {
        let left = PollTimeout::try_from(ends_ms.saturating_sub(now_ms()));
        let mut ready =
            [deadlines.as_fd(), signals.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        match poll(&mut ready, left.unwrap_or(PollTimeout::MAX)) {
            Err(Errno::EINTR) => continue,
            polled => polled?,
        };
        if ready[0].any() == Some(true) {
            let mut bytes = [0; 8];
            if read(deadlines, &mut bytes)? != bytes.len() {
                return Ok(false);
            }
            ends_ms = u64::from_le_bytes(bytes);
        } else if now_ms() >= ends_ms {
            return Ok(false);
        }
        while let Some(signal) = signals.read_signal()? {
            if let Some(passed) = PASSED.iter().find(|it| **it as u32 == signal.ssi_signo) {
                let _ = kill(group, *passed);
            } else if signal.ssi_signo != Signal::SIGCHLD as u32 && !terminated {
                terminated = true;
                // A suspended process handles SIGTERM only after SIGCONT.
                for signal in [Signal::SIGTERM, Signal::SIGCONT] {
                    let _ = killpg(group, signal);
                    signal_outside(group, signal);
                }
            }
        }
        if let Some(status) = child.try_wait()? {
            return Ok(!terminated && status.signal().is_none());
        }
        reap_orphans(group);
    }
}

/// Sends a signal to the descendants that have left the command's process group.
fn signal_outside(group: Pid, signal: Signal) {
    for process in descendants::list(|_| false) {
        if process.group != group {
            // The process may have exited, or may belong to another user.
            let _ = kill(process.id, signal);
        }
    }
}

/// Reaps the children that have exited, other than `command`.
fn reap_orphans(command: Pid) {
    let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    while let Ok(Some(id)) = waitid(Id::All, look).map(|status| status.pid())
        && id != command
    {
        let _ = waitpid(id, None);
    }
}

/// The exit code that a shell would report: 128 plus the number of a signal.
fn code(status: ExitStatus) -> u8 {
    let signal = 128 + status.signal().unwrap_or_default();
    // The cast loses nothing, because an exit code has only one byte.
    status.code().unwrap_or(signal) as u8
}

/// The time in ms since the machine booted, including the time that it was suspended.
fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_BOOTTIME);
    let now = now.expect("CLOCK_BOOTTIME exists since Linux 2.6.39");
    Duration::from(now).as_millis() as u64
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
