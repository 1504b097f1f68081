//! Signals: converts Unix signals to two kinds of requests: "leave the cluster and exit", and "read
//! the files again". A process that only wraps a user's command passes other signals on to it.
//!
//! All threads mask the signals, and one separate thread waits for them. So signals work even if
//! other threads hang, for example while they read a file. When a second termination signal
//! arrives, the signal thread exits the process.
//!
//! In a container, this process may be PID 1. For PID 1, the kernel discards signals that have no
//! handler. But the kernel keeps masked signals until a thread reads them. So this module also
//! works for PID 1.

use std::convert::Infallible;
use std::fmt::Display;
use std::process;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::Pid;
use tokio::sync::{broadcast, watch};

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

/// The signals by which programs are told to reload, to open their logs again, and the like.
pub(crate) const PASSED: [Signal; 5] = [
    Signal::SIGHUP,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGWINCH,
    Signal::SIGALRM,
];

/// Lets a task wait for signals. A signal asks the process either to exit, or to read its files
/// again.
#[derive(Clone)]
pub(crate) struct Signals {
    leave: watch::Receiver<Option<Signal>>,
    reload: watch::Receiver<()>,
    passed: broadcast::Sender<Signal>,
}

/// Whether this process starts other processes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Children {
    /// This process starts others only as a [`Job`](crate::exec::Job). If it is PID 1, it inherits
    /// all orphaned processes, and must reap them.
    Orphans,
    /// This process starts child processes. The code that starts a child also reaps that child.
    Own,
    /// The same, and the child is a user's command, which gets the signals in [`PASSED`].
    Command,
    /// The same, and SIGQUIT asks to leave. Images of nginx and PHP stop their server with it.
    Server,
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
        let passes = matches!(children, Children::Command | Children::Server);
        if passes {
            awaited.extend(PASSED);
        }
        // A terminal sends it when its window changes, and Apache takes it as the order to stop.
        if has_terminal() {
            awaited.remove(Signal::SIGWINCH);
        }
        awaited.thread_block().map_err(not_handled)?;
        if reaps {
            crate::orphans::reap().map_err(not_handled)?;
        }
        let (leave, leaving) = watch::channel(None);
        let passed = broadcast::Sender::new(16);
        let (reload, reloading) = watch::channel(());
        let signals = Self {
            leave: leaving,
            reload: reloading,
            passed: passed.clone(),
        };
        let waiter = Waiter {
            hang_up_leaves,
            quit_leaves: children == Children::Server,
            passed: passes.then_some(passed),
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
        if self.leave.wait_for(Option::is_some).await.is_err() {
            std::future::pending().await
        }
    }

    /// The signal with which a command is asked to stop.
    pub(crate) fn stop_signal(&self) -> Signal {
        let asked = *self.leave.borrow();
        asked
            .filter(|it| *it == Signal::SIGQUIT)
            .unwrap_or(Signal::SIGTERM)
    }

    /// Passes signals on to a child from now on. Drop the result when the child has ended.
    pub(crate) fn pass_on(&self, child: Option<u32>) -> impl Future<Output = Infallible> + use<> {
        let mut passed = self.passed.subscribe();
        async move {
            loop {
                match (passed.recv().await, child) {
                    (Ok(signal), Some(id)) => _ = kill(Pid::from_raw(id.cast_signed()), signal),
                    (Err(broadcast::error::RecvError::Lagged(_)), _) => {}
                    _ => return std::future::pending().await,
                }
            }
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
    quit_leaves: bool,
    passed: Option<broadcast::Sender<Signal>>,
    leave: watch::Sender<Option<Signal>>,
    leaving_since: Option<Instant>,
    reload: watch::Sender<()>,
}

impl Waiter {
    fn run(mut self, awaited: &SigSet) {
        loop {
            match awaited.wait() {
                Ok(Signal::SIGQUIT) if !self.quit_leaves => end(QUIT),
                Ok(Signal::SIGHUP) if self.hang_up_leaves => self.leave(Signal::SIGHUP),
                Ok(signal) if PASSED.contains(&signal) => match &self.passed {
                    Some(passed) => _ = passed.send(signal),
                    None => self.reload.send_replace(()),
                },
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
                self.leave.send_replace(Some(signal));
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
