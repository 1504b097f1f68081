//! Signals: converts the signals of the system to requests to leave or to reload.
//!
//! All threads block the signals, and one separate thread waits for them. So
//! signals work even if other threads are blocked, for example by a key file that
//! is a pipe, or by a disk that does not answer. The separate thread also ends the
//! process at the second signal.
//!
//! In a container, this process may have the id 1. Then the kernel ignores signals
//! for which there is no handler. But a blocked signal is stored until a thread
//! reads it.

use std::fmt::Display;
use std::process;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use tokio::sync::watch;

use crate::failure::Failure;
use crate::stderr;

/// The exit code if the process ends without leaving. A shell reports the same code
/// after SIGQUIT.
const QUIT: i32 = 131;

/// If a second signal arrives so soon after the first one, it does not count. For
/// example, `timeout` sends a signal to its child, and then to the whole process
/// group. The user has only sent one signal.
const ECHO: Duration = Duration::from_millis(50);

/// How long to wait until the last lines of the log are written, if the process
/// ends at once.
const LAST_LINES: Duration = Duration::from_millis(100);

/// Tells other tasks which requests have arrived.
#[derive(Clone)]
pub(crate) struct Signals {
    leave: watch::Receiver<bool>,
    reload: watch::Receiver<()>,
}

/// Whether this process starts other processes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Children {
    /// This process starts no others. If its id is 1, it gets all processes whose
    /// parent has ended, and must wait for them.
    Orphans,
    /// This process waits itself for the processes that it has started.
    Own,
}

impl Signals {
    /// Begins to handle the signals of this process. Call this before anything can
    /// block, and before there is a second thread, because threads inherit the
    /// blocked signals.
    ///
    /// # Errors
    /// An error of the system.
    pub(crate) fn install(children: Children) -> Result<Self, Failure> {
        let (signals, mut held) = Self::hold(children)?;
        held.release()?;
        Ok(signals)
    }

    /// The same as [`Self::install`], but signals wait until [`Held::release`].
    ///
    /// # Errors
    /// An error of the system.
    pub(crate) fn hold(children: Children) -> Result<(Self, Held), Failure> {
        // If the id of this process is not 1, only the code that has started a
        // process waits for it.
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
        Ok((signals, Held(Some((waiter, awaited)))))
    }

    /// Resolves when the process must leave its cluster and end.
    pub(crate) async fn leave(&mut self) {
        // An error means that the thread has ended, so there will be no request.
        if self.leave.wait_for(|leave| *leave).await.is_err() {
            std::future::pending().await
        }
    }

    /// Resolves when files must be read again. Each clone gets each request.
    pub(crate) async fn reload(&mut self) {
        // An error means that the thread has ended, so there will be no request.
        if self.reload.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

/// The thread for signals, before it has started. Until then, the kernel stores them.
pub(crate) struct Held(Option<(Waiter, SigSet)>);

impl Held {
    /// Starts the thread, unless it already runs. Call this before anything can block.
    ///
    /// # Errors
    /// An error of the system.
    pub(crate) fn release(&mut self) -> Result<(), Failure> {
        if let Some((waiter, awaited)) = self.0.take() {
            let named = thread::Builder::new().name("dui-signals".into());
            named
                .spawn(move || waiter.run(&awaited))
                .map_err(not_handled)?;
        }
        Ok(())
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
                // The call was interrupted, for example by a debugger.
                Err(_) => {}
            }
        }
    }

    /// Handles a signal to end. The first one lets the process leave, and the
    /// second one ends the process at once.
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

/// Ends the process, even if other threads are blocked.
fn end(code: i32) -> ! {
    stderr::finish(LAST_LINES);
    process::exit(code)
}

/// Whether there is a terminal. If its window is closed, the process gets SIGHUP.
fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}

/// Whether SIGHUP was ignored when this process started, as with nohup. Then the
/// process must continue when the terminal is closed.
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
