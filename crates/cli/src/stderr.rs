//! Stderr: writes the log lines of a running node, in a separate thread.
//!
//! A write to stderr can block forever, for example if nobody reads the pipe, or if the disk hangs.
//! The node must not wait for such a write. So each line is added to a bounded queue, and one
//! thread writes the lines. If the queue is full, lines are dropped. Later, the thread writes a
//! line that says how many lines were dropped.
//!
//! Waking the thread takes more time than writing a line. So if lines arrive in quick succession,
//! the thread pauses between writes, and writes several lines together.
//!
//! A full disk may accept only a part of a line. The thread writes the rest when there is space
//! again, so no line stays incomplete.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use dui_node::core::mutex::{lock, unpoisoned};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};

/// The maximum size of the queue in bytes, which is enough for a few thousand lines. The writer
/// thread has its own buffer, which can hold the same number of bytes.
const QUEUE_BYTES_MAX: usize = 512 * 1024;
/// The maximum size of one write, in bytes. It equals `PIPE_BUF`. A pipe write of at most this size
/// is atomic, so the lines of several processes are never mixed.
const WRITE_BYTES_MAX: usize = 4096;
/// The delay before a failed write is retried.
const RETRY: Duration = Duration::from_secs(1);
/// After this many writes in quick succession, the writer thread begins to pause between writes.
const PROMPT_WRITES_MAX: u32 = 4;
/// How long the writer thread pauses between writes, in order to collect more lines. The pauses
/// begin after several writes in quick succession.
const GATHER: Duration = Duration::from_millis(200);
/// The writer thread reuses a buffer of at most this size, in bytes. A larger buffer is freed after
/// its lines are written.
const KEPT_BYTES_MAX: usize = 16 * 1024;

static STDERR: OnceLock<Lines> = OnceLock::new();

/// Starts the thread that writes to stderr. From now on, log lines cannot block this process.
///
/// # Errors
/// If the system cannot start a thread, or the process has no free file descriptor.
pub(crate) fn start() -> io::Result<()> {
    if STDERR.get().is_none() {
        let file = File::from(io::stderr().as_fd().try_clone_to_owned()?);
        let lines = Lines::start(file)?;
        STDERR.get_or_init(|| lines);
    }
    Ok(())
}

/// Writes a line, which must end with a line break. After a call of [`start`], this function never
/// blocks.
pub(crate) fn write(line: &str) {
    match STDERR.get() {
        Some(lines) => lines.add(line),
        // Ignore the error. If stderr is closed, the exit code still shows whether the command
        // failed.
        None => drop(io::stderr().write_all(line.as_bytes())),
    }
}

/// Sets the function that formats the message "N lines dropped". That message is logged after the
/// queue has overflowed. The function gets N as its argument.
pub(crate) fn tell_dropped_by(tell: fn(u64) -> String) {
    if let Some(lines) = STDERR.get() {
        lines.0.state().tell_dropped = tell;
    }
}

/// Waits until all lines are written, but no longer than `wait_max`.
pub(crate) fn finish(wait_max: Duration) {
    if let Some(lines) = STDERR.get() {
        lines.finish(wait_max);
    }
}

/// A queue of lines. A separate thread writes the lines to a file.
struct Lines(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Wakes the writer thread when a line arrives, or when the process is exiting.
    work: Condvar,
    /// Notified when the writer thread has ended.
    done: Condvar,
}

struct State {
    /// The lines that the writer thread has not taken yet.
    queue: Vec<u8>,
    /// How many lines were dropped because the queue was full. The writer thread reports this
    /// number and resets it.
    dropped: u64,
    tell_dropped: fn(u64) -> String,
    /// Whether the writer thread is waiting for a line.
    idle: bool,
    /// Whether the process is exiting. If so, the writer thread must write the remaining lines
    /// without a pause.
    ending: bool,
    ended: bool,
}

impl Default for State {
    fn default() -> Self {
        Self {
            queue: Vec::new(),
            dropped: 0,
            tell_dropped: |count| format!("dui: {count} lines dropped\n"),
            idle: false,
            ending: false,
            ended: false,
        }
    }
}

impl Lines {
    fn start(file: File) -> io::Result<Self> {
        let shared = Arc::<Shared>::default();
        let writer = Writer {
            file,
            shared: shared.clone(),
            paid_until: Instant::now(),
        };
        let named = thread::Builder::new().name("dui-stderr".into());
        named.spawn(move || writer.work())?;
        Ok(Self(shared))
    }

    fn add(&self, line: &str) {
        let mut state = self.0.state();
        let fits = state.queue.len() + line.len() <= QUEUE_BYTES_MAX || state.queue.is_empty();
        // If earlier lines were dropped, drop this line too. The message with the number of dropped
        // lines must be written before any new line.
        if state.dropped > 0 || !fits {
            state.dropped += 1;
            return;
        }
        state.queue.extend_from_slice(line.as_bytes());
        let idle = std::mem::take(&mut state.idle);
        drop(state);
        // Notify the writer thread only if it is waiting. A notification costs a system call, even
        // if no thread waits.
        if idle {
            self.0.work.notify_one();
        }
    }

    fn finish(&self, wait_max: Duration) {
        let deadline = Instant::now() + wait_max;
        let mut state = self.0.state();
        state.ending = true;
        self.0.work.notify_one();
        while !state.ended {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            let woken = self.0.done.wait_timeout(state, left);
            (state, _) = unpoisoned(woken);
        }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Waits for lines, and takes all of them from the queue. `buffer` must be
    /// empty. Returns `false` if the process is ending and no lines are left.
    fn take(&self, buffer: &mut Vec<u8>) -> bool {
        let empty = |state: &mut State| state.queue.is_empty() && !state.ending;
        let mut state = self.state();
        state.idle = true;
        let waited = self.work.wait_while(state, empty);
        let mut state = unpoisoned(waited);
        state.idle = false;
        std::mem::swap(&mut state.queue, buffer);
        let dropped = std::mem::take(&mut state.dropped);
        if dropped > 0 {
            buffer.extend((state.tell_dropped)(dropped).into_bytes());
        }
        !buffer.is_empty()
    }

    /// Waits for `time`, even if new lines arrive. Returns `false` if the process is ending.
    fn pause(&self, time: Duration) -> bool {
        let going_on = |state: &mut State| !state.ending;
        let waited = self.work.wait_timeout_while(self.state(), time, going_on);
        let (state, _) = unpoisoned(waited);
        !state.ending
    }
}

struct Writer {
    file: File,
    shared: Arc<Shared>,
    /// The state of the rate limit for writes. Each write moves this time [`GATHER`] further into
    /// the future. If this time is too far ahead of the clock, the writer thread pauses between
    /// writes.
    paid_until: Instant,
}

impl Writer {
    fn work(mut self) {
        // If a terminal has the option `tostop`, and a background job writes to this terminal,
        // SIGTTOU suspends the job. Block this signal, so that writing the log does not suspend
        // this process.
        let stop = SigSet::from_iter([Signal::SIGTTOU]);
        let _ = stop.thread_block();
        let mut buffer = Vec::new();
        if ends_within_a_line(&self.file) {
            buffer.push(b'\n');
            self.write(&buffer);
            buffer.clear();
        }
        while self.shared.take(&mut buffer) && self.write(&buffer) {
            let bytes = buffer.len();
            buffer.clear();
            if buffer.capacity() > KEPT_BYTES_MAX {
                buffer = Vec::new();
            }
            if self.gathers(Instant::now(), bytes) {
                self.shared.pause(GATHER);
            }
        }
        self.shared.state().ended = true;
        self.shared.done.notify_all();
    }

    /// Records a write. Returns `true` if the writer thread must now pause to collect more lines.
    /// The thread pauses after several writes in quick succession. But it never pauses after a
    /// large write, because the queue could overflow during the pause.
    fn gathers(&mut self, now: Instant, bytes: usize) -> bool {
        let latest = now + GATHER * PROMPT_WRITES_MAX;
        self.paid_until = latest.min(self.paid_until.max(now) + GATHER);
        self.paid_until == latest && bytes < QUEUE_BYTES_MAX / 8
    }

    /// Writes all lines, even if this takes long. Returns `false` if a write fails
    /// while the process is exiting.
    fn write(&mut self, mut lines: &[u8]) -> bool {
        while !lines.is_empty() {
            match self.file.write(&lines[..whole_lines(lines)]) {
                Ok(written) => lines = &lines[written..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let mut ends = [PollFd::new(self.file.as_fd(), PollFlags::POLLOUT)];
                    // If this fails, the next write reports the error.
                    let _ = poll(&mut ends, PollTimeout::NONE);
                }
                // The disk is full, or nobody reads the pipe. Both conditions can be temporary, so
                // try again after a pause.
                Err(_) if self.shared.pause(RETRY) => {}
                Err(_) => return false,
            }
        }
        true
    }
}

/// How many bytes to write in one call. The result covers all whole lines that fit into one atomic
/// pipe write. It always covers at least one line.
fn whole_lines(lines: &[u8]) -> usize {
    let ends = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte == b'\n');
    let fitting = &lines[..lines.len().min(WRITE_BYTES_MAX)];
    let first = || lines.iter().position(|byte| *byte == b'\n');
    ends(fitting)
        .or_else(first)
        .map_or(lines.len(), |end| end + 1)
}

/// A path that opens the same file again.
fn path_of(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// Whether the last line of the file is incomplete. This happens if an earlier process exited while
/// the disk was full.
fn ends_within_a_line(file: &File) -> bool {
    let last = || -> io::Result<u8> {
        let found = file.metadata()?;
        let regular = found.file_type().is_file();
        let end = found.len().checked_sub(1).filter(|_| regular);
        let end = end.ok_or(ErrorKind::Unsupported)?;
        // Open the file again, because the existing descriptor might be write-only.
        let file = File::open(path_of(file))?;
        let mut last = [0];
        file.read_exact_at(&mut last, end)?;
        Ok(last[0])
    };
    // If the last byte cannot be read, assume that the last line is complete.
    last().is_ok_and(|last| last != b'\n')
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Read;
    use std::os::fd::OwnedFd;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(20);

    fn started(file: File) -> Lines {
        Lines::start(file).unwrap()
    }

    #[test]
    fn lines_that_nobody_takes_are_counted_in_their_place() {
        let (mut reader, writer) = io::pipe().unwrap();
        let lines = started(OwnedFd::from(writer).into());
        let line = |number: usize| format!("{number:>199}\n");
        let all = 3 * QUEUE_BYTES_MAX / line(0).len();
        (0..all).for_each(|number| lines.add(&line(number)));
        let reading = thread::spawn(move || {
            let mut text = String::new();
            reader.read_to_string(&mut text).map(|_| text)
        });
        // Wait until the writer thread has taken all lines from the queue. After that, the queue
        // accepts a new line again. That line is written after the message about dropped lines.
        while !lines.0.state().queue.is_empty() {
            thread::yield_now();
        }
        lines.add("last\n");
        lines.finish(PATIENCE);
        let text = reading.join().unwrap().unwrap();
        // Check that each line was either written or counted as dropped. If the queue was full
        // before the writer thread first ran, there can be two messages about dropped lines.
        let (mut next, mut dropped) = (0, 0);
        for text in text.strip_suffix("last\n").unwrap().split_inclusive('\n') {
            match text.strip_suffix(" lines dropped\n") {
                Some(gap) => {
                    let count: usize = gap.strip_prefix("dui: ").unwrap().parse().unwrap();
                    (next, dropped) = (next + count, dropped + count);
                }
                None => {
                    assert_eq!(text, line(next));
                    next += 1;
                }
            }
        }
        assert_eq!(next, all);
        assert!(dropped > 0);
        let one_more = (all - dropped + 1) * line(0).len();
        assert!(one_more > QUEUE_BYTES_MAX, "{dropped} of {all} lines");
    }

    /// Checks that frequent lines are combined into few writes. A node logs about 40 lines per
    /// second when hundreds of nodes start on one machine.
    #[test]
    fn forty_lines_in_a_second_take_nine_writes() {
        let start = Instant::now();
        let mut writer = Writer {
            file: tempfile::tempfile().unwrap(),
            shared: Arc::default(),
            paid_until: start,
        };
        let (mut writes, mut ready) = (0, start);
        for line in 0..40 {
            let now = start + Duration::from_millis(25) * line;
            if now >= ready {
                writes += 1;
                ready = if writer.gathers(now, 200) {
                    now + GATHER
                } else {
                    now
                };
            }
        }
        assert_eq!(writes, 9);
        assert!(!writer.gathers(ready, QUEUE_BYTES_MAX / 2));
    }

    #[test]
    fn a_torn_line_of_before_is_ended() {
        let place = tempfile::NamedTempFile::new().unwrap();
        for (before, after) in [
            ("", "whole\n"),
            ("{\"a", "{\"a\nwhole\n"),
            ("a\n", "a\nwhole\n"),
        ] {
            std::fs::write(place.path(), before).unwrap();
            let mut options = std::fs::OpenOptions::new();
            let file = options.append(true).open(place.path()).unwrap();
            let lines = started(file);
            lines.add("whole\n");
            lines.finish(PATIENCE);
            assert_eq!(std::fs::read_to_string(place.path()).unwrap(), after);
        }
    }

    #[test]
    fn a_reader_that_is_gone_keeps_nobody_from_ending() {
        let (reader, writer) = io::pipe().unwrap();
        drop(reader);
        let lines = started(OwnedFd::from(writer).into());
        lines.add("lost\n");
        let began = Instant::now();
        lines.finish(PATIENCE);
        assert!(began.elapsed() < PATIENCE / 2);
    }

    #[test]
    fn as_many_whole_lines_are_written_at_once_as_a_pipe_takes() {
        assert_eq!(whole_lines(b"a\nb\nc"), 4);
        assert_eq!(whole_lines(b"rest"), 4);
        let long = [&[b'x'; 2 * WRITE_BYTES_MAX][..], b"\nnext\n"].concat();
        assert_eq!(whole_lines(&long), 2 * WRITE_BYTES_MAX + 1);
        let many = b"0123456789\n".repeat(1_000);
        assert_eq!(whole_lines(&many), WRITE_BYTES_MAX / 11 * 11);
    }
}
