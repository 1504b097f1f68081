//! Refusals: decides which refused packets and streams are reported to the
//! application. A flood of refusals must not hide other refusals.
//!
//! A refused node tries again, sometimes a thousand times a second. So a refusal is reported once
//! for each address and cause. After a minute, the next report says how often the refusal was
//! repeated. The module tracks a few causes per address, and a few dozen refusals in total. Further
//! refusals are only counted.
//!
//! Anybody can forge the source address of a packet. So refusals with an unverified address
//! ([`Sender::Claimed`]) go into a separate list. A flood of forged packets can fill only that
//! list.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::clock::Mono;
use crate::types::{Cause, Refusal};

/// The shortest time between two reports of the same refusal.
pub(super) const TELL_EVERY: Duration = Duration::from_secs(60);
/// An examination (`dui doctor`) ignores refusals that are older than this duration. A running node
/// sends beacons and tries to contact lost peers. So if a refused node is still running, it causes
/// a new refusal within this time.
const RECENT: Duration = Duration::from_secs(10);
/// Maximum number of different reasons for refusals that this node reports for one IP address.
const CAUSES_MAX: usize = 8;
/// Maximum number of refusals that one `List` stores. Further refusals are only counted.
const LINES_MAX: usize = 48;
/// The time between two scans of the lists for refusals that must be reported again.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Whether the source address of a refused message is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sender {
    /// The address is verified: the sender has our cluster key, or has opened a TCP connection.
    Sure,
    /// The address is not verified: any host could have sent the packet.
    Claimed,
}

/// The recent refusals.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    sure: List,
    claimed: List,
    look_at: Mono,
}

#[derive(Debug, Default)]
struct List {
    /// The refusals of each address. The key `None` is for refusals that have a node id
    /// instead of an address.
    lines: BTreeMap<Option<IpAddr>, Vec<Line>>,
    /// Number of refusals that did not fit into `lines`. `since` is the time of the first such
    /// refusal.
    others: u64,
    since: Mono,
}

#[derive(Debug)]
struct Line {
    refusal: Refusal,
    told: Mono,
    last: Mono,
    /// How many times the refusal was repeated since the last report.
    again: u64,
}

impl Refusals {
    /// Counts a refusal. Returns `true` if the caller must report the refusal. In that
    /// case, also call [`Refusals::add`]. This method allocates no memory, so a flood of
    /// packets can do no harm.
    pub(super) fn is_new(
        &mut self,
        now: Mono,
        sender: Sender,
        from: Option<IpAddr>,
        cause: Cause<'_>,
    ) -> bool {
        self.list(sender).is_new(now, from, cause)
    }

    /// Adds a refusal that is being reported now.
    pub(super) fn add(&mut self, now: Mono, sender: Sender, refusal: Refusal) {
        let from = refusal.from().map(|from| from.ip());
        let line = Line {
            refusal,
            told: now,
            last: now,
            again: 0,
        };
        self.list(sender).lines.entry(from).or_default().push(line);
    }

    /// Returns the refusals that were repeated, with their counts. Each refusal is returned at most
    /// once a minute. An item with `None` counts the refusals that did not fit into the list.
    pub(super) fn came_again(&mut self, now: Mono) -> Vec<(Option<Refusal>, u64)> {
        if now < self.look_at {
            return Vec::new();
        }
        self.look_at = now + LOOK_EVERY;
        let mut told = Vec::new();
        for list in [&mut self.sure, &mut self.claimed] {
            list.look_through(now, &mut told);
        }
        told
    }

    /// The recent refusals of messages that came from dui nodes.
    pub(super) fn recent(&self, now: Mono) -> Vec<Refusal> {
        let refusals = self.within(now, RECENT);
        refusals.filter(|it| it.is_of_node()).cloned().collect()
    }

    /// The refusals that were last repeated less than `time` ago, which is at most a minute.
    pub(super) fn within(&self, now: Mono, time: Duration) -> impl Iterator<Item = &Refusal> {
        let lists = [&self.sure, &self.claimed].into_iter();
        let lines = lists.flat_map(|list| list.lines.values().flatten());
        let recent = lines.filter(move |line| now.saturating_sub(line.last) < time);
        recent.map(|line| &line.refusal)
    }

    fn list(&mut self, sender: Sender) -> &mut List {
        match sender {
            Sender::Sure => &mut self.sure,
            Sender::Claimed => &mut self.claimed,
        }
    }
}

impl List {
    fn is_new(&mut self, now: Mono, from: Option<IpAddr>, cause: Cause<'_>) -> bool {
        let mut causes = 0;
        if let Some(lines) = self.lines.get_mut(&from) {
            causes = lines.len();
            let same = |line: &&mut Line| line.refusal.cause() == cause;
            if let Some(line) = lines.iter_mut().find(same) {
                line.last = now;
                line.again += 1;
                return false;
            }
        }
        let all = || self.lines.values().map(Vec::len).sum::<usize>();
        if causes < CAUSES_MAX && all() < LINES_MAX {
            return true;
        }
        if self.others == 0 {
            self.since = now;
        }
        self.others += 1;
        false
    }

    fn look_through(&mut self, now: Mono, told: &mut Vec<(Option<Refusal>, u64)>) {
        let is_due = |since: Mono| now.saturating_sub(since) >= TELL_EVERY;
        self.lines.retain(|_, lines| {
            lines.retain_mut(|line| {
                let due = is_due(line.told);
                let goes_on = line.again > 0;
                if due && goes_on {
                    told.push((Some(line.refusal.clone()), line.again));
                    line.told = now;
                    line.again = 0;
                }
                !due || goes_on
            });
            !lines.is_empty()
        });
        if self.others > 0 && is_due(self.since) {
            told.push((None, std::mem::take(&mut self.others)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    fn other_version(theirs: u8, host: u8, port: u16) -> Refusal {
        Refusal::OtherVersion {
            theirs,
            ours: 1,
            from: SocketAddr::from(([10, 0, 0, host], port)),
        }
    }

    fn secs(secs: u64) -> Mono {
        Mono::from_secs(secs)
    }

    /// Counts a refusal, and returns whether it is reported.
    fn refuse(refusals: &mut Refusals, now: Mono, sender: Sender, refusal: Refusal) -> bool {
        let from = refusal.from().map(|from| from.ip());
        let is_new = refusals.is_new(now, sender, from, refusal.cause());
        if is_new {
            refusals.add(now, sender, refusal);
        }
        is_new
    }

    #[test]
    fn a_prober_has_one_line_a_minute_which_says_how_often_it_came() {
        let mut refusals = Refusals::default();
        let mut told = 0;
        for n in 0..60_000 {
            let now = Mono::from_millis(n);
            let probe = other_version(71, 9, n as u16);
            told += usize::from(refuse(&mut refusals, now, Sender::Sure, probe));
            assert_eq!(refusals.came_again(now), []);
        }
        assert_eq!(told, 1);
        let again = refusals.came_again(secs(60));
        assert_eq!(again, [(Some(other_version(71, 9, 0)), 59_999)]);
        assert_eq!(refusals.came_again(secs(121)), [], "it has stopped");
        let probe = other_version(71, 9, 7);
        assert!(refuse(&mut refusals, secs(122), Sender::Sure, probe));
    }

    #[test]
    fn a_prober_with_many_causes_leaves_room_for_the_others() {
        let mut refusals = Refusals::default();
        let causes = 2..=255u8;
        let told = causes.filter(|theirs| {
            let probe = other_version(*theirs, 9, 1);
            refuse(&mut refusals, secs(0), Sender::Sure, probe)
        });
        assert_eq!(told.count(), CAUSES_MAX);
        let true_one = other_version(2, 7, 7_781);
        assert!(refuse(&mut refusals, secs(1), Sender::Sure, true_one));
        let others = 254 - CAUSES_MAX as u64;
        assert_eq!(refusals.came_again(secs(61)), [(None, others)]);
    }

    #[test]
    fn made_up_senders_silence_nobody_who_is_known() {
        let mut refusals = Refusals::default();
        let mut told = 0;
        for host in 0..=255 {
            let made_up = other_version(9, host, 1);
            told += usize::from(refuse(&mut refusals, secs(0), Sender::Claimed, made_up));
        }
        assert_eq!(told, LINES_MAX);
        let true_one = other_version(9, 7, 7_781);
        assert!(refuse(&mut refusals, secs(1), Sender::Sure, true_one));
        assert_eq!(refusals.recent(secs(2)).len(), LINES_MAX + 1);
        assert_eq!(refusals.recent(secs(20)), []);
    }
}
