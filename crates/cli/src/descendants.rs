//! Descendants: the children of this process, their children, and so on.
//!
//! A process can change its group, its session and its environment, but not its ancestors. When
//! its parent exits, the kernel gives it to the nearest ancestor that is a *subreaper* (prctl(2)).
//! So a subreaper finds everything that it has started, by following the parents in `/proc`.

use std::collections::BTreeMap;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

/// How long to wait for killed processes. A process cannot exit while it waits for a disk.
const EXIT_MAX: Duration = Duration::from_secs(5);
/// The pause between two searches for processes that are still alive.
const SEARCH_AGAIN: Duration = Duration::from_millis(1);

/// A process, as `/proc/PID/stat` describes it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) id: Pid,
    parent: Pid,
    pub(crate) group: Pid,
    pub(crate) session: Pid,
}

impl Process {
    fn parse(id: Pid, stat: &[u8]) -> Option<Self> {
        // The name of the program is in brackets, and may contain any byte.
        let after_name = stat.rsplit(|byte| *byte == b')').next()?;
        let mut fields = str::from_utf8(after_name).ok()?.split_whitespace().skip(1);
        let mut next = || fields.next()?.parse().ok().map(Pid::from_raw);
        Some(Self {
            id,
            parent: next()?,
            group: next()?,
            session: next()?,
        })
    }
}

/// Lists the descendants, parents first. Omits each spared process and its descendants.
pub(crate) fn list(mut is_spared: impl FnMut(&Process) -> bool) -> Vec<Process> {
    let this = Pid::this();
    // The `/proc` of another PID namespace has other ids, which must not get our signals.
    if fs::read_link("/proc/self").ok() != Some(this.to_string().into()) {
        return Vec::new();
    }
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter_map(|entry| {
        let id = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
        Process::parse(id, &fs::read(entry.path().join("stat")).ok()?)
    });
    let mut children: BTreeMap<Pid, Vec<Process>> = BTreeMap::new();
    for process in processes {
        children.entry(process.parent).or_default().push(process);
    }
    let (mut found, mut parents) = (Vec::new(), vec![this]);
    while let Some(parent) = parents.pop() {
        let children = children.remove(&parent).into_iter().flatten();
        for child in children.filter(|child| !is_spared(child)) {
            parents.push(child.id);
            found.push(child);
        }
    }
    found
}

/// Kills the descendants that are not spared, and waits until they are gone. A process can start
/// another one just before it is killed, so the search is repeated.
pub(crate) fn end(is_spared: impl Fn(&Process) -> bool) {
    let began = Instant::now();
    while reap() && began.elapsed() < EXIT_MAX {
        let mut some_stay = false;
        let found = list(|process| {
            some_stay |= is_spared(process);
            is_spared(process)
        });
        let mut killed = false;
        for process in found {
            match kill(process.id, Signal::SIGKILL) {
                Err(nix::Error::EPERM) => some_stay = true,
                _ => killed = true,
            }
        }
        if some_stay && !killed {
            return;
        }
        sleep(SEARCH_AGAIN);
    }
}

/// Reaps the children that have exited. Returns whether any child remains.
fn reap() -> bool {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) => return true,
            Err(nix::Error::ECHILD) => return false,
            // The other error means that a child has ended by a signal that has no name.
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_program_cannot_hide_its_parent() {
        let [id, parent, group, session] = [9, 8, 7, 6].map(Pid::from_raw);
        let process = Process {
            id,
            parent,
            group,
            session,
        };
        let stat = b"9 (\xff) S 1 1 1) R 8 7 6 0 -1";
        assert_eq!(Process::parse(id, stat), Some(process));
        assert_eq!(Process::parse(id, b""), None);
    }
}
