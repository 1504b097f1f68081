//! Owner: identifies the process that uses a data directory, for error messages.
//!
//! A node locks a file in its data directory, and writes a description of its process to this file.
//! The locking does not depend on this description. A process id alone is not enough: every
//! container numbers its processes from 1, and several hosts can share a directory. So the file
//! also contains the PID namespace and the host name, such as `42 pid:[4026531836] grace`.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};

/// The largest number of bytes that are read from the lock file. Valid contents are shorter.
const OWNER_BYTES_MAX: u64 = 1_024;

/// The PID namespace of this process, and the host name. Empty if there is no `/proc`.
fn place() -> String {
    let namespace = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{} {}", namespace.display(), host.trim())
}

/// Writes the identity of this process to the lock file.
///
/// # Errors
/// An error of the file system.
pub(super) fn write(lock: &mut File) -> io::Result<()> {
    lock.set_len(0)?;
    lock.rewind()?;
    writeln!(lock, "{} {}", std::process::id(), place())
}

/// Describes the process that has the lock, such as `process 42`.
pub(super) fn read(lock: &File) -> String {
    let mut text = String::new();
    // Ignore errors. The text can also be empty, if the other process has not written its identity
    // yet. `describe` handles both cases.
    let _ = lock.take(OWNER_BYTES_MAX).read_to_string(&mut text);
    describe(text.trim(), &place())
}

fn describe(owner: &str, here: &str) -> String {
    let (pid, there) = owner.split_once(' ').unwrap_or((owner, ""));
    let Ok(pid) = pid.parse::<u32>() else {
        return "another process".into();
    };
    let host = there.split_once(' ').map_or("", |(_, host)| host);
    match there {
        _ if there == here => format!("process {pid}"),
        // The file has only a process id, so an earlier version of dui has written it.
        "" => format!("process {pid} of this host or of a container"),
        _ if host.is_empty() => format!("a node in another container (process {pid} there)"),
        _ => format!(
            "a node in another container or on another host, '{host}' (process {pid} there)"
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_process_is_named_where_its_number_means_something() {
        let here = "pid:[1] grace";
        let of = |owner| describe(owner, here);
        assert_eq!(of("42 pid:[1] grace"), "process 42");
        for (owner, name) in [
            ("1 pid:[2] 3f2ab7c9d1e0", "'3f2ab7c9d1e0' (process 1 there)"),
            ("42 pid:[1] alan", "'alan' (process 42 there)"),
            ("1 pid:[2] ", "another container (process 1 there)"),
            ("1", "process 1 of this host or of a container"),
        ] {
            assert!(of(owner).ends_with(name), "{}", of(owner));
        }
        for nobody in ["", "x", "-1 pid:[1] grace", "99999999999 pid:[1] grace"] {
            assert_eq!(of(nobody), "another process");
        }
    }

    #[test]
    fn what_is_written_is_read_as_this_process() {
        let mut lock = tempfile::tempfile().unwrap();
        for _ in 0..2 {
            write(&mut lock).unwrap();
            lock.rewind().unwrap();
            assert_eq!(read(&lock), format!("process {}", std::process::id()));
        }
    }
}
