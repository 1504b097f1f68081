//! These tests remove the files of a store while the store is open.

use std::path::Path;

use dui_disk::Directory;
use openraft::storage::RaftLogStorage;

use super::super::{StoreError, is_in, open, open_again, open_written};
use super::{block_on, contents, live, load, story, vote};

/// If a file of the store was removed or replaced, the store must not acknowledge further writes.
/// When the store is reopened, it must restore all acknowledged changes from memory. Otherwise, the
/// manager would forget its vote, and could vote twice.
#[test]
fn a_store_whose_files_are_removed_acknowledges_nothing_and_forgets_nothing() {
    type Take = fn(&Path);
    let takes: [(&str, Take); 4] = [
        ("removed", |dir| std::fs::remove_dir_all(dir).unwrap()),
        ("moved away", |dir| {
            std::fs::rename(dir, dir.with_extension("away")).unwrap();
        }),
        ("the log replaced by an old copy", |dir| {
            let name = super::super::file::name_of(1);
            std::fs::copy(dir.join(&name), dir.join("copy")).unwrap();
            std::fs::rename(dir.join("copy"), dir.join(name)).unwrap();
        }),
        ("the snapshot removed", |dir| {
            std::fs::remove_file(dir.join("snapshot")).unwrap();
        }),
    ];
    for (how, take_away) in takes {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("group");
        block_on(async {
            let mut opened = open(Directory::new(&dir)).unwrap();
            opened.snapshots.save(1, [b"state".to_vec()]).unwrap();
            let history = live(&mut opened.log, &story()).await;
            assert!(history.now().purged.is_some());
            take_away(&dir);
            let refused = opened.log.save_vote(&vote(99)).await.unwrap_err();
            assert!(
                refused.to_string().contains("found again"),
                "{how}: {refused}"
            );
            // `open_again` must fail if the node's data directory is missing. It must not
            // create this directory, because the directory may be on an unmounted disk.
            let elsewhere = Directory::new(parent.path().join("none/of/it"));
            open_again(elsewhere, &opened.log, || [b"state".to_vec()]).unwrap_err();

            let place = Directory::new(&dir);
            let mut again = open_again(place, &opened.log, || [b"state".to_vec()]).unwrap();
            let mut expected = history.now().clone();
            // The reopened store also has vote 99, because this vote was still in memory after its
            // write had failed. The store never acknowledged this vote.
            expected.vote = Some(vote(99));
            assert_eq!(contents(&mut again.log).await, expected, "{how}");
            again.log.save_vote(&vote(100)).await.unwrap();
            drop((again, opened));

            let mut restarted = open_written(Directory::new(&dir)).unwrap();
            expected.vote = Some(vote(100));
            assert_eq!(contents(&mut restarted.log).await, expected, "{how}");
            assert_eq!(load(&restarted.snapshots).unwrap().unwrap(), b"state");
        });
    }
}

#[test]
fn a_log_that_must_exist_is_never_created_again() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("group");
    for _ in 0..2 {
        assert!(!is_in(&dir).unwrap());
        let error = open_written(Directory::new(&dir)).unwrap_err();
        assert!(matches!(error, StoreError::Gone { .. }), "{error}");
        dui_disk::make_directory(&dir).unwrap();
    }
    drop(open(Directory::new(&dir)).unwrap());
    assert!(is_in(&dir).unwrap());
    // A symlink loop causes an I/O error. The store must report this error as `Io`, and not
    // as a lost log.
    let round = parent.path().join("round");
    std::os::unix::fs::symlink(&round, &round).unwrap();
    is_in(&round).unwrap_err();
    let error = open_written(Directory::new(&round)).unwrap_err();
    assert!(matches!(error, StoreError::Io { .. }), "{error}");
}
