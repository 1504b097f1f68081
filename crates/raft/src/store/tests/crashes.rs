//! Tests that every acknowledged change survives, even if the disk crashes or its syncs fail.

use dui_disk::HEADER_BYTES;
use dui_disk::memory::{Memory, dice};
use openraft::storage::{RaftLogReader, RaftLogStorage};
use proptest::prelude::*;

use super::{
    History, Model, Snapshots, Step, StoreError, append, block_on, contents, entry, live, load,
    open, open_with, story, take, vote,
};

#[test]
fn what_was_acknowledged_survives_a_crash_at_every_call_to_the_disk() {
    let steps = story();
    let whole = Memory::default();
    block_on(async {
        let mut log = open(&whole).unwrap().log;
        let history = live(&mut log, &steps).await;
        assert_eq!(history.acknowledged, steps.len());
        log.close();
    });
    let calls = whole.calls();
    assert!(calls > 100, "there are enough changes: {calls}");
    assert!(
        super::names(&whole)[0].as_str() >= "log-0000000002",
        "files are made and removed"
    );

    for crash_at in 0..calls {
        for seed in 0..4 {
            let reported = format!("crash at call {crash_at}, seed {seed}");
            let disk = Memory::crashing_at(crash_at);
            block_on(async {
                let mut history = History {
                    states: vec![Model::default()],
                    acknowledged: 0,
                };
                if let Ok(mut opened) = open(&disk) {
                    history = live(&mut opened.log, &steps).await;
                }
                let mut dice = dice(seed);
                let disk = disk.after_crash(&mut dice);
                let possible = &history.states[history.acknowledged..];
                let mut log = open(&disk)
                    .unwrap_or_else(|e| panic!("{reported}: {e}"))
                    .log;
                let first = contents(&mut log).await;
                assert!(possible.contains(&first), "{reported}: {first:?}");

                // If a read has returned some data, this data must survive the next crash. This is
                // required even if nothing is written between the read and the crash.
                let disk = disk.after_crash(&mut dice);
                let mut log = open(&disk)
                    .unwrap_or_else(|e| panic!("{reported}: {e}"))
                    .log;
                assert_eq!(contents(&mut log).await, first, "{reported}");

                // The store accepts new changes after the crashes. The changes that were
                // lost in the first crash must not come back.
                let step = Step::Append(1, 50);
                assert!(take(&mut log, &first, &step).await.unwrap(), "{reported}");
                let disk = disk.after_crash(&mut dice);
                let mut log = open(&disk).unwrap().log;
                assert_eq!(contents(&mut log).await, first.after(&step), "{reported}");
            });
        }
    }
}

#[test]
fn a_file_cut_anywhere_contains_the_first_changes_or_is_refused() {
    let steps = &story()[..8];
    let disk = Memory::default();
    let history = block_on(async {
        let mut log = open_with(&disk, u64::MAX).unwrap().log;
        live(&mut log, steps).await
    });
    let whole = disk.contents("log-0000000001");
    let used = whole.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let mut latest = 0;
    let mut refused = 0;
    for length in 0..=used {
        let disk = Memory::with_file("log-0000000001", &whole[..length]);
        match open(&disk) {
            Err(StoreError::Damaged { .. }) => {
                assert_eq!(latest, 0, "only what is sealed is missed: {length}");
                assert_eq!(
                    super::names(&disk),
                    ["log-0000000001"],
                    "nothing was changed"
                );
                refused += 1;
            }
            Err(error) => panic!("{length}: {error}"),
            Ok(mut opened) => {
                let found = block_on(contents(&mut opened.log));
                let at = history.states.iter().position(|state| *state == found);
                let at = at.unwrap_or_else(|| panic!("{length}: {found:?}"));
                assert!(at >= latest, "{length}");
                latest = at;
            }
        }
    }
    assert!(refused > HEADER_BYTES);
    assert_eq!(latest, steps.len());
}

#[test]
fn data_that_only_the_cache_has_after_a_failed_sync_is_written_anew_before_it_is_used() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        log.save_vote(&vote(1)).await.unwrap();
        disk.fail_syncs(true);
        let error = log.save_vote(&vote(2)).await.unwrap_err();
        let reported = "raft: a sync failed: the disk lost it; look at the disk";
        assert_eq!(error.to_string(), reported);
        // The store keeps refusing all operations, even if the disk works again.
        disk.fail_syncs(false);
        log.save_vote(&vote(3)).await.unwrap_err();
        log.read_vote().await.unwrap_err();
        append(&mut log, vec![entry(1, 0, 1)]).await.unwrap_err();
        log.save_committed(None).await.unwrap_err();
        assert_eq!(log.metrics().failed.as_deref(), Some(reported));

        // The page cache still has the second vote, so the reopened store returns this
        // vote. The caller then relies on the vote, so the vote must survive a crash.
        let mut log = open(&disk).unwrap().log;
        assert_eq!(log.read_vote().await.unwrap(), Some(vote(2)));
        let disk = disk.after_crash(|_| 0);
        let mut log = open(&disk).unwrap().log;
        assert_eq!(log.read_vote().await.unwrap(), Some(vote(2)));
    });
}

#[test]
fn a_snapshot_is_the_one_before_or_the_new_one_whenever_the_disk_crashes() {
    let save = |snapshots: &Snapshots| -> Vec<Vec<u8>> {
        let mut possible = Vec::new();
        for version in 1..4_u8 {
            let bytes = vec![version; usize::from(version) * 700];
            let saved = snapshots.save(version.into(), [bytes.clone()]).is_ok();
            if saved {
                possible.clear();
            }
            possible.push(bytes);
            if !saved {
                break;
            }
        }
        possible
    };
    let whole = Memory::default();
    save(&open(&whole).unwrap().snapshots);
    for crash_at in 0..whole.calls() {
        for seed in 0..4 {
            let disk = Memory::crashing_at(crash_at);
            let mut possible = Vec::new();
            let mut kept = None;
            if let Ok(opened) = open(&disk) {
                // The disk has no snapshot before this call.
                possible = save(&opened.snapshots);
                kept = load(&opened.snapshots).unwrap_or(None);
            }
            let disk = disk.after_crash(dice(seed));
            let found = load(&open(&disk).unwrap().snapshots).unwrap();
            let first = possible.iter().all(|bytes| bytes.len() == 700);
            match found {
                None => assert!(first && kept.is_none(), "crash at {crash_at}, seed {seed}"),
                Some(bytes) => assert!(
                    possible.contains(&bytes) || bytes.len() + 700 == possible[0].len(),
                    "crash at {crash_at}, seed {seed}"
                ),
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// After any sequence of steps, a store must have the same contents as a simple model. This
    /// must be true for the running store, and after each restart.
    #[test]
    fn a_store_holds_the_same_as_a_naive_model(seasons in prop::collection::vec((prop::collection::vec(steps(), 0..12), any::<bool>()), 1..6)) {
        let mut disk = Memory::default();
        let mut model = Model::default();
        let mut dice = dice(7);
        block_on(async {
            for (steps, close) in seasons {
                let mut log = open_with(&disk, 1_000).unwrap().log;
                prop_assert_eq!(&contents(&mut log).await, &model);
                for step in steps {
                    take(&mut log, &model, &step).await.unwrap();
                    model = model.after(&step);
                    prop_assert_eq!(&contents(&mut log).await, &model);
                }
                // A purge does not wait for the disk. So append an empty list of entries. This
                // append completes only when all earlier changes are durable.
                append(&mut log, vec![]).await.unwrap().await.unwrap().unwrap();
                if close {
                    log.close();
                } else {
                    disk = disk.after_crash(&mut dice);
                }
            }
            Ok(())
        })?;
    }
}

fn steps() -> impl Strategy<Value = Step> {
    prop_oneof![
        (1..20_u64).prop_map(Step::Vote),
        (0..5_usize, 0..400_usize).prop_map(|(count, bytes)| Step::Append(count, bytes)),
        (0..4_u64).prop_map(Step::Truncate),
        (0..6_u64).prop_map(Step::Purge),
    ]
}
