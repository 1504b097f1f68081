//! Revisions: where a cluster begins to count when it takes over from another one.
//!
//! Revisions are fencing tokens, so they must be higher than all that clients have seen. A copy of
//! the state does not know how far its cluster went on, nor whether it was restored before. The
//! clock tells: a new cluster begins at 64 for each ms since 2026, and real clusters write more
//! slowly than that.
//!
//! Revisions also stay below 10^14, because Lua's cjson writes only 14 digits. APISIX would miss
//! events otherwise.

use dui_core::LEADER_NUMBER_MAX;

/// The least increase for a cluster whose revisions have more than 14 digits already.
pub const RAISE: u64 = 1 << 40;
/// A recovery fails if the remaining range of revisions is less than twice this value. A manager
/// of an in-memory cluster is also assumed to miss fewer revisions than this.
pub(super) const RAISE_MIN: u64 = 1 << 20;
/// 2026-01-01 UTC, in ms since the Unix epoch.
pub(super) const EPOCH_MS: u64 = 1_767_225_600_000;

/// The first number with 15 digits.
const LONG: u64 = 100_000_000_000_000;
const PER_MS: u64 = 64;
/// The clock reaches this revision in 2070. A wrong clock must not use up the rest.
const BY_CLOCK_MAX: u64 = LONG / 10 * 9;
/// The least increase. It is a second of the clock, so that a new cluster is not ahead of it.
const MARGIN: u64 = 1 << 16;
/// A revision may lead the clock by this much, about a minute, without showing that it is wrong.
const LEAD_MAX: u64 = 1 << 22;
/// How many writes a copy may lack if no clock bounds them. Etcd recommends the same.
const UNSEEN: u64 = 1 << 30;
/// Revisions for each ms in clusters whose revisions have more than 14 digits already.
const LONG_PER_MS: u64 = 1 << 10;

/// The first revision of a cluster that takes over from one that has reached `known`. `wall_ms` is
/// the Unix time in ms. The result never falls when either grows. `None` if too few revisions would
/// remain.
pub fn revision_after(known: u64, wall_ms: u64) -> Option<u64> {
    if known < LONG {
        return Some(by_clock(wall_ms).max(known + MARGIN));
    }
    let since_ms = wall_ms.saturating_sub(EPOCH_MS);
    let raise = RAISE.saturating_add(since_ms.saturating_mul(LONG_PER_MS));
    let by_clock = wall_ms.saturating_mul(LONG_PER_MS);
    Some(increased(known, raise)?.max(by_clock.min(LEADER_NUMBER_MAX / 2)))
}

/// How far a cluster may have come whose backup from `made_ms` has the revision `saved`.
pub(super) fn since_backup(saved: u64, made_ms: u64, wall_ms: u64) -> u64 {
    let (then, now) = (by_clock(made_ms), by_clock(wall_ms));
    let is_wrong = now < UNSEEN || then > now + LEAD_MAX;
    saved.saturating_add(if is_wrong {
        UNSEEN
    } else {
        now.saturating_sub(then)
    })
}

/// How far a cluster may have come if a copy of unknown age has the revision `copied`.
pub(super) fn since_copy(copied: u64, wall_ms: u64) -> u64 {
    let now = by_clock(wall_ms);
    match now < UNSEEN || (now + LEAD_MAX..LONG).contains(&copied) {
        true => copied.saturating_add(UNSEEN),
        false => copied,
    }
}

fn by_clock(wall_ms: u64) -> u64 {
    let ms = wall_ms.saturating_sub(EPOCH_MS);
    ms.saturating_mul(PER_MS).min(BY_CLOCK_MAX)
}

/// Adds `wanted` to `revision`, but at most half of the remaining range of revisions. `None` if the
/// increase would be less than [`RAISE_MIN`].
pub(super) fn increased(revision: u64, wanted: u64) -> Option<u64> {
    let raise = wanted.min(LEADER_NUMBER_MAX.checked_sub(revision)? / 2);
    (raise >= RAISE_MIN).then_some(revision + raise)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const DAY_MS: u64 = 86_400_000;
    const NOW_MS: u64 = EPOCH_MS + 362 * DAY_MS;

    #[test]
    fn a_restore_each_day_for_forty_years_stays_below_15_digits() {
        let mut revision = 1_907;
        for day in 0..40 * 365 {
            let next = revision_after(revision, NOW_MS + day * DAY_MS).unwrap();
            // The backup is from the morning, and the cluster wrote 50,000 times a second.
            assert!(next > revision + 50 * DAY_MS && next < LONG, "{day}");
            revision = next;
        }
    }

    #[test]
    fn each_restore_of_a_backup_leaves_room_for_the_writes_since_the_one_before() {
        let clock = by_clock(NOW_MS);
        for saved in [7, clock, clock + 1_000_000_000, 2 * clock, LONG] {
            let at = |ms| revision_after(since_backup(saved, NOW_MS, NOW_MS + ms), NOW_MS + ms);
            for ms in (0..36).map(|bits| 1 << bits) {
                assert!(
                    at(2 * ms).unwrap() >= at(ms).unwrap() + PER_MS * ms,
                    "{saved}, {ms}"
                );
            }
        }
    }

    #[test]
    fn a_wrong_clock_neither_lowers_nor_lengthens_revisions() {
        let known = revision_after(7, NOW_MS).unwrap();
        for wall_ms in [0, NOW_MS - DAY_MS, u64::MAX] {
            for reached in [
                since_backup(known, NOW_MS, wall_ms),
                since_copy(known, wall_ms),
            ] {
                let next = revision_after(reached, wall_ms).unwrap();
                assert!((known + UNSEEN..LONG).contains(&next), "{wall_ms}");
            }
        }
    }

    #[test]
    fn a_cluster_with_long_revisions_stays_above_the_restores_of_earlier_releases() {
        let known = (NOW_MS - DAY_MS) << 10;
        let next = revision_after(known, NOW_MS).unwrap();
        assert!(next >= NOW_MS << 10 && next > known + RAISE);
        assert_eq!(revision_after(LEADER_NUMBER_MAX, NOW_MS), None);
    }
}
