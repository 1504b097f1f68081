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
/// A revision that leads the clock by more than this, about a minute, shows that the clock is no
/// bound: it is wrong, or someone has raised the revision.
const LEAD_MAX: u64 = 1 << 22;
/// The least increase in that case. It fits below [`LONG`] hundreds of times.
const RAISE_AHEAD: u64 = 1 << 36;
/// Revisions for each ms in clusters whose revisions have more than 14 digits already.
const LONG_PER_MS: u64 = 1 << 10;

/// The first revision of a cluster that takes over from one that has reached at least `known`.
/// `wall_ms` is the Unix time in ms. The result grows with it, so a second restore of one backup
/// begins higher than the first. `None` if too few revisions would remain.
pub fn revision_after(known: u64, wall_ms: u64) -> Option<u64> {
    let ms = wall_ms.saturating_sub(EPOCH_MS);
    if known >= LONG {
        let by_clock = wall_ms.saturating_mul(LONG_PER_MS);
        let raise = RAISE.saturating_add(ms.saturating_mul(LONG_PER_MS));
        return Some(increased(known, raise)?.max(by_clock.min(LEADER_NUMBER_MAX / 2)));
    }
    let by_clock = ms.saturating_mul(PER_MS).min(BY_CLOCK_MAX);
    Some(match known > by_clock + LEAD_MAX {
        true => known + RAISE_AHEAD + by_clock / PER_MS,
        false => by_clock.max(known + MARGIN),
    })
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
    fn a_later_restore_of_the_same_backup_begins_higher() {
        let restored = revision_after(7, NOW_MS).unwrap();
        for known in [7, restored, 2 * restored, LONG] {
            let at = |ms| revision_after(known, NOW_MS + ms).unwrap();
            assert!(known < at(2_000) && at(2_000) < at(3_000), "{known}");
        }
    }

    #[test]
    fn a_wrong_clock_neither_lowers_nor_lengthens_revisions() {
        let known = revision_after(7, NOW_MS).unwrap();
        for wall_ms in [0, NOW_MS - DAY_MS, u64::MAX] {
            let next = revision_after(known, wall_ms).unwrap();
            assert!((known + RAISE_AHEAD..LONG).contains(&next), "{wall_ms}");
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
