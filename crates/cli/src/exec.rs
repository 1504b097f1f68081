//! Exec: runs a command of the user, and stops it if it takes too long.
//!
//! The command and all processes that it starts form a process group. If the command takes too
//! long, or if `dui` must exit, the whole group is terminated. If the command exits by itself, its
//! background processes continue. If `dui` is killed, the command is killed too. But the child
//! processes of the command then continue.

use std::convert::Infallible;
use std::fmt;
use std::future::pending;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, read};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStderr, ChildStdin, Command};
use tokio::time::{sleep, timeout};

use crate::orphans::{self, Own};

/// The time between SIGTERM and SIGKILL.
pub(crate) const GRACE: Duration = Duration::from_secs(5);
/// The name of an environment variable. For a command that runs under a lock, this variable
/// contains the key of the lock.
pub(crate) const LOCK: &str = "DUI_LOCK";
/// The maximum number of bytes that are kept from a command's stderr. The kept text must fit into
/// one field of a log line.
const STDERR_BYTES_MAX: usize = 400;

/// A command, with its input and its environment variables.
#[derive(Debug)]
pub(crate) struct Job {
    /// The command. It must be created by [child](crate::parent::child), so that it reacts to
    /// SIGTERM.
    pub(crate) command: Command,
    pub(crate) variables: Vec<(&'static str, String)>,
    pub(crate) input: Vec<u8>,
    /// The time limit for the command.
    pub(crate) time_max: Duration,
}

/// The captured output of a command.
#[derive(Debug, Default)]
pub(crate) struct Written {
    /// The first bytes of stdout.
    pub(crate) stdout: Vec<u8>,
    /// The last bytes of stderr, at most [`STDERR_BYTES_MAX`].
    pub(crate) stderr: Vec<u8>,
}

/// How a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Code(i32),
    Signal(i32),
    /// The command was stopped, because it exceeded the given time limit.
    Late(Duration),
    /// The command was stopped, because the caller cancelled it.
    Cancelled,
}

impl End {
    /// The exit code that a shell would report.
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Code(code) => code as u8,
            Self::Signal(signal) => 128 + signal as u8,
            Self::Late(_) | Self::Cancelled => 128 + Signal::SIGTERM as u8,
        }
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => write!(f, "signal {signal}"),
            Self::Late(after) => write!(f, "SIGTERM, since it took longer than {after:?}"),
            Self::Cancelled => f.write_str("SIGTERM"),
        }
    }
}

impl From<ExitStatus> for End {
    fn from(status: ExitStatus) -> Self {
        match (status.code(), status.signal()) {
            (Some(code), _) => Self::Code(code),
            (None, signal) => Self::Signal(signal.unwrap_or_default()),
        }
    }
}

impl Job {
    /// Runs the command. Its output goes to stdout and stderr of this process.
    ///
    /// # Errors
    /// If the command cannot be started.
    pub(crate) async fn run(self, cancelled: impl Future<Output = ()>) -> io::Result<End> {
        let done = self.complete(Stdio::inherit, 0, cancelled).await;
        done.map(|(end, _)| end)
    }

    /// Runs the command, and returns its output. Only the first `bytes_max` bytes of stdout are
    /// read. After that, the pipe is closed, so the command's next write to stdout fails.
    ///
    /// # Errors
    /// If the command cannot be started.
    pub(crate) async fn output(self, bytes_max: usize) -> io::Result<(End, Written)> {
        self.complete(Stdio::piped, bytes_max, pending()).await
    }

    async fn complete(
        mut self,
        output: fn() -> Stdio,
        bytes_max: usize,
        cancelled: impl Future<Output = ()>,
    ) -> io::Result<(End, Written)> {
        let (mut child, mut group, _own) = self.start(output)?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let mut stderr = child.stderr.take();
        let mut written = Written::default();
        let ended = async {
            if let Some(stdout) = stdout {
                let mut first = stdout.take(bytes_max as u64);
                first.read_to_end(&mut written.stdout).await?;
            }
            child.wait().await
        };
        let end = tokio::select! {
            ended = ended => {
                group.release();
                ended?.into()
            }
            never = feed(stdin, &self.input) => match never {},
            never = follow(stderr.as_mut(), &mut written.stderr) => match never {},
            () = sleep(self.time_max) => End::Late(self.time_max),
            () = cancelled => End::Cancelled,
        };
        if matches!(end, End::Late(_) | End::Cancelled) {
            group.end(&mut child, GRACE).await;
        }
        if let Some(stderr) = stderr {
            // A background process may keep the pipe open. So do not wait for EOF. One
            // `read` returns everything that the pipe holds.
            let mut rest = vec![0; 64 << 10];
            let length = read(stderr, &mut rest).unwrap_or(0);
            keep_last(&mut written.stderr, &rest[..length]);
        }
        Ok((end, written))
    }

    fn start(&mut self, output: fn() -> Stdio) -> io::Result<(Child, Group, Own)> {
        for (name, value) in &self.variables {
            // Escape NUL bytes, because an environment variable cannot contain them. `value` can
            // contain such bytes if it is the key of an entry.
            self.command.env(name, value.replace('\0', "\\0"));
        }
        let command = self
            .command
            .stdin(Stdio::piped())
            .stdout(output())
            .stderr(output())
            .process_group(0);
        let (child, own) = orphans::spawn(command)?;
        let group = Group::of(&child);
        Ok((child, group, own))
    }
}

/// Writes `input` to the command's stdin. This future never resolves, so it cannot affect the
/// result of the command. The command is allowed to exit before it has read all of the input.
async fn feed(stdin: Option<ChildStdin>, input: &[u8]) -> Infallible {
    if let Some(mut stdin) = stdin {
        let _ = stdin.write_all(input).await;
        // `stdin` is dropped here, so the command sees EOF.
    }
    pending().await
}

/// Reads stderr, and keeps its last bytes. This function never returns.
async fn follow(stderr: Option<&mut ChildStderr>, last: &mut Vec<u8>) -> Infallible {
    if let Some(stderr) = stderr {
        let mut part = vec![0; 8 << 10];
        while let Ok(length @ 1..) = stderr.read(&mut part).await {
            keep_last(last, &part[..length]);
        }
    }
    pending().await
}

fn keep_last(last: &mut Vec<u8>, part: &[u8]) {
    last.extend(part);
    last.drain(..last.len().saturating_sub(STDERR_BYTES_MAX));
}

/// The processes of a running command. They are killed when this value is dropped.
pub(crate) struct Group {
    leader: Option<Pid>,
}

impl Group {
    /// Returns the process group of a command. The command must be the leader of a new process
    /// group.
    pub(crate) fn of(child: &Child) -> Self {
        let leader = child.id().and_then(|id| i32::try_from(id).ok());
        let leader = leader.map(Pid::from_raw);
        Self { leader }
    }

    /// Forgets the processes, so that `drop` does not kill them. Called after the command exits.
    fn release(&mut self) {
        self.leader = None;
    }

    /// Sends SIGTERM, and SIGKILL when the command has ended or `grace` has passed.
    pub(crate) async fn end(&mut self, child: &mut Child, grace: Duration) {
        self.end_by(Signal::SIGTERM, child, grace).await;
    }

    /// The same with another signal first.
    pub(crate) async fn end_by(&mut self, signal: Signal, child: &mut Child, grace: Duration) {
        self.signal(signal);
        let _ = timeout(grace, child.wait()).await;
        self.signal(Signal::SIGKILL);
        let _ = child.wait().await;
        self.release();
    }

    fn signal(&self, signal: Signal) {
        if let Some(leader) = self.leader {
            send(signal, leader);
        }
    }
}

fn send(signal: Signal, group: Pid) {
    // An error means that all processes of the group have ended.
    let _ = killpg(group, signal);
    // Also send SIGCONT, because a suspended process handles SIGTERM only after it is resumed. For
    // example, the kernel suspends a background process that reads from the terminal.
    let _ = killpg(group, Signal::SIGCONT);
}

impl Drop for Group {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Instant;

    use super::*;

    fn job(script: &str) -> Job {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Job {
            command,
            variables: vec![("DUI_EVENT", "user_event".into())],
            input: b"{}\n".to_vec(),
            time_max: Duration::from_secs(20),
        }
    }

    async fn end(job: Job) -> End {
        job.run(pending()).await.unwrap()
    }

    #[tokio::test]
    async fn a_command_gets_its_input_and_variables_and_says_how_it_ended() {
        let reads = "read line; test \"$line\" = '{}' && test $DUI_EVENT = user_event; exit $?";
        assert_eq!(end(job(reads)).await, End::Code(0));
        assert_eq!(end(job("exit 3")).await, End::Code(3));
        assert_eq!(end(job("kill -9 $$")).await, End::Signal(9));
        // The input is too long to fit into a pipe, and the command does not read it.
        let mut large = job("exit 0");
        large.input = vec![b'x'; 1 << 20];
        assert_eq!(end(large).await, End::Code(0));
    }

    #[tokio::test]
    async fn a_command_that_writes_without_end_can_write_only_so_much() {
        let (end, output) = job("cat; echo more").output(100).await.unwrap();
        assert_eq!((end, output.stdout), (End::Code(0), "{}\nmore\n".into()));
        let (end, output) = job("exec yes").output(100).await.unwrap();
        assert!(end != End::Code(0) && output.stdout.len() == 100, "{end}");
    }

    #[tokio::test]
    async fn the_end_of_stderr_is_kept_although_another_process_has_it_open() {
        let script = "yes | head -c 300000 >&2; sleep 30 >/dev/null & echo $!; printf last >&2";
        let (end, output) = job(script).output(100).await.unwrap();
        let background = String::from_utf8(output.stdout).unwrap();
        let background = Pid::from_raw(background.trim().parse().unwrap());
        nix::sys::signal::kill(background, Signal::SIGKILL).unwrap();
        assert_eq!((end, output.stderr.len()), (End::Code(0), STDERR_BYTES_MAX));
        assert!(output.stderr.ends_with(b"y\nlast"));
    }

    #[tokio::test]
    async fn a_late_command_ends_with_all_that_it_started() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("pid");
        let command = format!("sleep 60 & echo $! >{}; wait", file.display());
        let mut late = job(&command);
        late.time_max = Duration::from_millis(500);
        let began = Instant::now();
        assert!(matches!(end(late).await, End::Late(_)));
        assert!(began.elapsed() < GRACE);
        let pid = std::fs::read_to_string(&file).unwrap();
        let status = format!("/proc/{}/stat", pid.trim());
        let gone = || {
            // A zombie also counts as gone. An exited process is a zombie until its parent reaps
            // it.
            let stat = std::fs::read_to_string(&status).unwrap_or_default();
            stat.is_empty() || stat.contains(") Z ")
        };
        while !gone() {
            assert!(began.elapsed() < Duration::from_secs(20), "{pid} runs");
            sleep(Duration::from_millis(10)).await;
        }
    }
}
