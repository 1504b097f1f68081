//! Backups: a node saves backups by itself, and a command checks and restores them.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cluster::{Cluster, dui, eventually, output, stderr, stdout};

fn backups(dir: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
    all.filter(|it| it.extension().unwrap() == "backup")
        .collect()
}

#[test]
fn a_node_keeps_its_newest_backups_and_one_of_them_restores_above_a_bound() {
    let (cluster, dirs) = (Cluster::new("schedule"), tempfile::tempdir().unwrap());
    let dir = dirs.path().join("backups");
    let mut flags = vec!["--backup-interval", "1s", "--backup-keep", "1"];
    flags.extend(["--backup-dir", dir.to_str().unwrap()]);
    let ann = cluster.start("ann", &flags);
    let first = ann.says("backup_saved", |_| true);
    assert!(ann.ask(&["put", "a", "1", "--consistent"]).status.success());
    ann.says("backup_saved", |saved| saved["revision"] == 2);
    let first = Path::new(first["file"].as_str().unwrap());
    eventually("the first is removed", || (!first.exists()).then_some(()));
    drop(ann);

    let file = backups(&dir).into_iter().max().unwrap();
    let verify = || output(dui().args(["backup", "--verify"]).arg(&file));
    let told = stdout(&verify());
    assert!(
        told.contains("1 consistent entries and 0 leases, at revision 2"),
        "{told}"
    );
    let bo = cluster.start("bo", &["--expect", "3"]);
    let path = file.to_str().unwrap();
    let restored = bo.ask(&[
        "restore",
        path,
        "--json",
        "--min-revision",
        "50000000000000",
    ]);
    let restored: Value = serde_json::from_str(&stdout(&restored)).unwrap();
    assert_eq!(restored["entries_revision_before"], 2);
    let revision = restored["entries_revision"].as_u64().unwrap();
    assert!((5 * 10_u64.pow(13)..10_u64.pow(14)).contains(&revision));

    let mut bytes = fs::read(&file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&file, bytes).unwrap();
    let damaged = verify();
    assert_eq!(damaged.status.code(), Some(1));
    assert!(stderr(&damaged).contains("checksum is wrong"));
}

#[test]
fn one_restore_brings_back_the_shared_entries_and_undoes_no_later_write() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name| dir.path().join(name).to_str().unwrap().to_owned();
    let (file, data, cluster) = (path("backup"), path("data"), Cluster::new("both"));
    let ann = cluster.start("ann", &[]);
    eventually("a leader", || {
        ann.ask(&["put", "c", "1", "--consistent"])
            .status
            .success()
            .then_some(())
    });
    for key in ["kept", "changed", "deleted"] {
        assert!(
            ann.ask(&["put", key, "old", "--content-type", "a/b"])
                .status
                .success()
        );
    }
    let kept = stdout(&ann.ask(&["get", "kept", "--json"]));
    assert!(ann.ask(&["backup", &file]).status.success());
    assert!(stdout(&ann.ask(&["backup", "--verify", &file])).contains("and 3 shared entries"));
    drop(ann);

    let other = Cluster::new("other");
    let stranger = other.start("di", &["--expect", "3"]);
    assert!(!stranger.ask(&["restore", &file]).status.success());
    assert!(!stranger.ask(&["get", "kept"]).status.success());

    let flags = ["--expect", "3", "--data-dir", &data];
    let mut bo = cluster.start("bo", &flags);
    let worker = cluster.start("cy", &["--role", "worker"]);
    bo.sees("cy", "alive");
    for write in [
        &["put", "changed", "new"][..],
        &["put", "deleted", "new"],
        &["delete", "deleted"],
    ] {
        assert!(bo.ask(write).status.success());
    }
    let restored = bo.ask(&["restore", &file]);
    assert!(restored.status.success(), "{}", stderr(&restored));
    eventually("the worker has it", || {
        worker.ask(&["get", "kept"]).status.success().then_some(())
    });
    drop(worker);
    bo.signal(nix::sys::signal::Signal::SIGKILL);
    bo.ends();
    let bo = cluster.start("bo", &flags);
    assert_eq!(stdout(&bo.ask(&["get", "kept", "--json"])), kept);
    assert_eq!(stdout(&bo.ask(&["get", "changed"])), "new");
    assert!(!bo.ask(&["get", "deleted"]).status.success());
}

#[test]
fn shared_entries_that_do_not_fit_refuse_the_whole_restore() {
    let (cluster, dir) = (Cluster::new("tight"), tempfile::tempdir().unwrap());
    let file = dir.path().join("file");
    let file = file.to_str().unwrap();
    fs::write(file, vec![7; 1 << 20]).unwrap();
    let ann = cluster.start("ann", &[]);
    eventually("a leader", || {
        ann.ask(&["put", "c", "1", "--consistent"])
            .status
            .success()
            .then_some(())
    });
    for key in ["a", "b"] {
        assert!(ann.ask(&["put", key, "--file", file]).status.success());
    }
    assert!(ann.ask(&["backup", file]).status.success());
    drop(ann);
    let bo = cluster.start("bo", &["--expect", "3", "--shared-memory", "1MiB"]);
    assert!(stderr(&bo.ask(&["restore", file])).contains("raise --shared-memory"));
    for absent in [&["get", "a"][..], &["get", "b"], &["leader"]] {
        assert_eq!(bo.ask(absent).status.code(), Some(1));
    }
    assert!(bo.ask(&["restore", file, "--no-shared"]).status.success());
    assert_eq!(stdout(&bo.ask(&["get", "c", "--consistent"])), "1");
}

#[test]
fn files_from_the_future_are_reported_and_push_out_no_backup() {
    let (cluster, dir) = (Cluster::new("future"), tempfile::tempdir().unwrap());
    let mut flags = vec!["--backup-interval", "1s", "--backup-keep", "3"];
    flags.extend(["--backup-dir", dir.path().to_str().unwrap()]);
    let ann = cluster.start("ann", &flags);
    let first = ann.says("backup_saved", |_| true);
    let first = first["file"].as_str().unwrap();
    let (_, of_cluster) = first.rsplit_once('-').unwrap();
    let future = [1, 2, 3].map(|day| format!("dui-2999010{day}T000000Z-{of_cluster}"));
    let future = future.map(|name| dir.path().join(name));
    for file in &future {
        fs::write(file, "").unwrap();
    }
    let report = ann.says("backups_from_future", |report| report["count"] == 3);
    assert_eq!(report["file"].as_str(), future[0].to_str());
    let is_removed = || !Path::new(first).exists();
    eventually("the first is removed", || is_removed().then_some(()));
    drop(ann);
    assert!(future.iter().all(|file| file.exists()));
    assert!(backups(dir.path()).len() >= future.len() + 3);
}

#[test]
fn a_directory_that_cannot_be_written_is_logged() {
    let cluster = Cluster::new("unsaved");
    let ann = cluster.start("ann", &["--backup-dir", "/dev/null/backups"]);
    let failed = ann.says("backup_failed", |_| true);
    assert!(
        failed["reason"]
            .as_str()
            .unwrap()
            .contains("Not a directory")
    );
}

#[test]
fn an_endless_file_of_another_kind_is_refused_from_its_first_bytes() {
    let refused = output(dui().args(["backup", "--verify", "/dev/zero"]));
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("no backup of dui and no snapshot of etcd"));
}
