//! Sizing: warns at the start of a manager if its disk or its memory limit cannot hold the quota.

use std::path::{Path, PathBuf};
use std::{fs, io};

use dui_core::Role;
use dui_disk::{Directory, Disk};
use dui_kv::Store;
use dui_raft::space::disk_bytes_for;
use tokio::task::spawn_blocking;

use crate::options::Options;

/// A manager holds its entries, and those that were replaced while a snapshot still needs them.
const QUOTAS_IN_MEMORY: u64 = 2;
/// Without a disk, the log and the snapshot are in memory too.
const QUOTAS_WITHOUT_DISK: u64 = 4;
/// The memory for the program, the recent records, and the responses that are kept for retries.
const BASE_BYTES: u64 = 128 << 20;

/// The disk space and the memory that a manager needs when all its limits are reached.
#[derive(Debug)]
pub(crate) struct Needs {
    data_dir: Option<PathBuf>,
    quota_bytes: u64,
    memory_bytes: u64,
}

impl Needs {
    /// Returns `None` for a worker, and for a manager that is only tried out: it has neither a data
    /// directory nor the option `ephemeral`.
    pub(crate) fn of(options: &Options) -> Option<Self> {
        let quota_bytes = match options.quota_bytes {
            0 => Store::default().quota_bytes(),
            bytes => bytes,
        };
        let memory = [
            quota_bytes.saturating_mul(match options.data_dir {
                Some(_) => QUOTAS_IN_MEMORY,
                None => QUOTAS_WITHOUT_DISK,
            }),
            (options.shared_bytes_max / 4).saturating_mul(5),
            options.tombstone_bytes_max.saturating_mul(2),
            (options.request_bytes_max / 4).saturating_mul(7),
        ];
        let is_deployed = options.data_dir.is_some() || options.ephemeral;
        (options.role == Role::Manager && is_deployed).then(|| Self {
            data_dir: options.data_dir.clone(),
            quota_bytes,
            memory_bytes: memory.into_iter().fold(BASE_BYTES, u64::saturating_add),
        })
    }

    /// Logs a warning for each need that is not met, and for a disk that cannot be measured.
    pub(crate) async fn check(self) {
        let measure = move || {
            let disk = self.data_dir.map(|dir| disk_bytes(&dir));
            let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
            (disk, memory_limit(Path::new("/sys/fs/cgroup"), &groups))
        };
        let (disk, memory) = spawn_blocking(measure).await.unwrap_or_default();
        let quota_bytes = self.quota_bytes;
        let needed_bytes = disk_bytes_for(quota_bytes);
        match disk {
            Some(Ok(disk_bytes)) if disk_bytes < needed_bytes => tracing::warn!(
                target: "dui", event = "disk_below_quota", disk_bytes, needed_bytes, quota_bytes,
                remedy = "consistent entries get only a third of this disk: enlarge it, or lower --quota-bytes",
            ),
            Some(Err(error)) => tracing::warn!(
                target: "dui", event = "disk_not_measured", %error, needed_bytes, quota_bytes,
                remedy = "see for yourself that the disk has room for the quota",
            ),
            _ => {}
        }
        let needed_bytes = self.memory_bytes;
        if let Some(limit_bytes) = memory.filter(|bytes| *bytes < needed_bytes) {
            tracing::warn!(
                target: "dui", event = "memory_below_quota", limit_bytes, needed_bytes, quota_bytes,
                remedy = "the system may kill this manager before its store is full: raise the memory limit, or lower --quota-bytes and --shared-memory",
            );
        }
    }
}

/// The free space, plus the space that Raft logs and snapshots already use.
fn disk_bytes(data_dir: &Path) -> io::Result<u64> {
    let mut bytes = Directory::new(data_dir).free_bytes()?;
    let groups = match fs::read_dir(data_dir.join("raft")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(bytes),
        groups => groups?,
    };
    for group in groups {
        let group = group?;
        if group.metadata()?.file_type().is_dir() {
            bytes = bytes.saturating_add(Directory::new(group.path()).used_bytes(|_| true)?);
        }
    }
    Ok(bytes)
}

/// The lowest memory limit of this process's control group and of the groups above it. `groups` is
/// the text of `/proc/self/cgroup`.
fn memory_limit(root: &Path, groups: &str) -> Option<u64> {
    let limit_of = |line: &str| {
        let (controller, group) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controller {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };
        let read = |group: &Path| {
            let text = fs::read_to_string(root.join(controller).join(group).join(file));
            text.ok()?.trim().parse::<u64>().ok()
        };
        Path::new(group).ancestors().filter_map(read).min()
    };
    groups.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn the_memory_limit_is_the_lowest_of_a_control_group_and_its_parents() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("pod/dui/memory.max", "max\n"),
            ("pod/memory.max", "700\n"),
            ("memory/memory.limit_in_bytes", "500\n"),
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let limit = |groups| memory_limit(root.path(), groups);
        assert_eq!(limit("0::/pod/dui\n"), Some(700));
        // With version 1, a container sees its own group at the root.
        assert_eq!(limit("5:cpu:/pod\n4:memory:/docker/7f\n"), Some(500));
        assert_eq!(limit("0::/\nnonsense"), None);
    }
}
