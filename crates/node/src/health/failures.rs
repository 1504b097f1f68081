//! Failures: what the duties of a node have reported.

use std::collections::BTreeMap;

use dui_core::Mono;

use super::condition::{Kind, brief};

/// The condition that a failure causes, and what the duty does.
pub(super) type Key = (Kind, String);

/// The duties that fail: from when that counts, and why.
#[derive(Debug, Default)]
pub(super) struct Failures(BTreeMap<Key, (Mono, String)>);

impl Failures {
    pub(super) fn note(&mut self, key: Key, from: Mono, why: Option<&str>) {
        let from = self.0.remove(&key).map_or(from, |it| it.0.min(from));
        self.0.extend(why.map(|why| (key, (from, brief(why)))));
    }

    /// Notes a failure that counts unless a report comes first. An earlier failure stands.
    pub(super) fn expect(&mut self, key: Key, by: Mono, why: String) {
        self.0.entry(key).or_insert((by, why));
    }

    pub(super) fn at(&self, now: Mono) -> BTreeMap<Kind, Vec<String>> {
        let mut causes = BTreeMap::<_, Vec<_>>::new();
        for ((kind, _), (_, why)) in self.0.iter().filter(|it| it.1.0 <= now) {
            causes.entry(*kind).or_default().push(why.clone());
        }
        causes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Mono = Mono::from_secs(10);

    #[test]
    fn a_failure_counts_from_its_first_report_until_a_success() {
        let (mut failures, key) = (Failures::default(), || {
            (Kind::DutyFailing, "work".to_owned())
        });
        failures.note(key(), GRACE, Some("first"));
        failures.note(key(), 2 * GRACE, Some("second"));
        assert!(failures.at(GRACE / 2).is_empty());
        assert_eq!(failures.at(GRACE)[&Kind::DutyFailing], ["second"]);
        failures.note(key(), 3 * GRACE, None);
        assert!(failures.at(9 * GRACE).is_empty());
    }
}
