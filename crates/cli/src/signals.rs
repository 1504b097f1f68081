//! Signals: converts Unix signals to two kinds of requests: "leave the cluster and exit", and "read
//! the files again".
//!
//! All threads mask the signals, and one separate thread waits for them. So signals work even if
//! other threads hang, for example while they read a file. When a second termination signal
//! arrives, the signal thread exits the process.
//!
//! In a container, this process may be PID 1. For PID 1, the kernel discards signals that have no
//! handler. But the kernel keeps masked signals until a thread reads them. So this module also
//! works for PID 1.

use std::fmt::Display;
use std::process;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use tokio::sync::watch;

use crate::failure::Failure;
use crate::stderr;

/// The exit code after SIGQUIT. On this signal, the process exits without leaving the cluster. A
/// shell reports the same code if a process is killed by SIGQUIT.
const QUIT: i32 = 131;

/// After the first termination signal, further termination signals are ignored for this time. The
/// reason is that one action of the user can cause two signals. For example, the program `timeout`
/// sends one signal to its child, and a second signal to the whole process group.
const ECHO: Duration = Duration::from_millis(50);

/// When a signal forces the process to exit, the process waits at most this long for the last log
/// lines to be written.
const LAST_LINES: Duration = Duration::from_millis(100);

/// Lets a task wait for signals. A signal asks the process either to exit, or to read its files
/// again.
#[derive(Clone)]
pub(crate) struct Signals {
    leave: watch::Receiver<bool>,
    reload: watch::Receiver<()>,
}

/// Whether this process starts other processes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Children {
    /// This process starts no other processes. If it is PID 1, it inherits all orphaned
    /// processes, and must reap them.
    Orphans,
    /// This process starts child processes. The code that starts a child also reaps that child.
    Own,
}

impl Signals {
    /// Begins to handle the signals of this process. Call this before any operation that can block.
    /// Also call it before any other thread is started, because threads inherit the signal mask.
    ///
    /// # Errors
    /// If a system call fails.
    pub(crate) fn install(children: Children) -> Result<Self, Failure> {
        // Only PID 1 reaps orphans. In any other process, the code that started a child
        // waits for that child.
        let reaps = children == Children::Orphans && process::id() == 1;
        let hang_up_leaves = has_terminal() && !hang_up_is_ignored();
        let mut awaited = SigSet::from_iter([
            Signal::SIGTERM,
            Signal::SIGINT,
            Signal::SIGQUIT,
            Signal::SIGHUP,
        ]);
        if reaps {
            awaited.add(Signal::SIGCHLD);
        }
        awaited.thread_block().map_err(not_handled)?;
        let (leave, leaving) = watch::channel(false);
        let (reload, reloading) = watch::channel(());
        let signals = Self {
            leave: leaving,
            reload: reloading,
        };
        let waiter = Waiter {
            hang_up_leaves,
            leave,
            leaving_since: None,
            reload,
        };
        thread::Builder::new()
            .name("dui-signals".into())
            .spawn(move || waiter.run(&awaited))
            .map_err(not_handled)?;
        Ok(signals)
    }

    /// Resolves when the process must leave its cluster and exit.
    pub(crate) async fn leave(&mut self) {
        // An error means that the signal thread has ended. No request can come any more, so wait
        // forever.
        if self.leave.wait_for(|leave| *leave).await.is_err() {
            std::future::pending().await
        }
    }

    /// Resolves when a signal asks the process to read its files again. The signal wakes every
    /// clone of `Signals`.
    pub(crate) async fn reload(&mut self) {
        // An error means that the signal thread has ended. No request can come any more, so wait
        // forever.
        if self.reload.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

fn not_handled(error: impl Display) -> Failure {
    Failure::failed(format!("cannot handle signals: {error}"))
}

/// The thread that waits for signals.
struct Waiter {
    hang_up_leaves: bool,
    leave: watch::Sender<bool>,
    leaving_since: Option<Instant>,
    reload: watch::Sender<()>,
}

impl Waiter {
    fn run(mut self, awaited: &SigSet) {
        loop {
            match awaited.wait() {
                Ok(Signal::SIGCHLD) => reap_orphans(),
                Ok(Signal::SIGQUIT) => end(QUIT),
                Ok(Signal::SIGHUP) if !self.hang_up_leaves => self.reload.send_replace(()),
                Ok(signal) => self.leave(signal),
                // The wait for a signal was interrupted, for example by a debugger.
                Err(_) => {}
            }
        }
    }

    /// Handles a termination signal. The first signal makes the process leave
    /// gracefully. The second signal exits the process at once.
    fn leave(&mut self, signal: Signal) {
        match self.leaving_since {
            None => {
                self.leaving_since = Some(Instant::now());
                self.leave.send_replace(true);
            }
            Some(since) if since.elapsed() < ECHO => {}
            Some(_) => end(128 + signal as i32),
        }
    }
}

/// Exits the process, even if other threads are blocked.
fn end(code: i32) -> ! {
    stderr::finish(LAST_LINES);
    process::exit(code)
}

/// Whether this process has a controlling terminal. If the user closes the window of that terminal,
/// the process gets SIGHUP.
fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}

/// Whether SIGHUP was ignored when this process started, as with nohup. Such a process must keep
/// running when its terminal is closed.
fn hang_up_is_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & 1 != 0)
}

fn reap_orphans() {
    while let Ok(status) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        if status == WaitStatus::StillAlive {
            return;
        }
    }
}
