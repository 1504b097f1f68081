//! Schedule: when a running host asks the managers for its keys and a certificate.

use std::time::Duration;

use dui_core::{Mono, Now};
use dui_kv::roster::keys_at;

use crate::bugs::{self, Bug};

/// A node that has missed a change of the key sees no leader. An election is shorter than this.
const UNLED_MAX: Duration = Duration::from_secs(2);
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// The time between two renewals of a host that works, but has a doubt.
const DOUBT_MAX: Duration = Duration::from_secs(20);

/// What a node sees.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sight {
    pub(super) now: Now,
    /// The id of the cluster, while it has a leader. A restore changes it.
    pub(super) cluster: Option<u64>,
    /// Whether this is a worker that hears a manager. Its key is right then, and thousands of
    /// requests would only delay an election.
    pub(super) hears_manager: bool,
    /// The step of the rotation in the node's token list.
    pub(super) announced: u64,
    /// The step whose keys it uses.
    pub(super) step: u64,
    /// Whether its address differs from that of its last request.
    pub(super) has_moved: bool,
    /// Whether its last renewal has left a problem.
    pub(super) is_failing: bool,
    /// The longest time between two renewals of its certificate.
    pub(super) interval: Duration,
}

#[derive(Debug)]
pub(super) struct Schedule {
    share: f64,
    /// What the node saw at its last request, and whether that request has met all its needs.
    last: Option<(Sight, bool)>,
    led_at: Mono,
    pause: Duration,
}

/// From 0.5 to 1: the part of a pause that this host waits. So hosts do not ask at the same moment.
pub(super) fn share(random: u64) -> f64 {
    0.5 + (random % 500) as f64 / 1_000.0
}

impl Schedule {
    pub(super) fn new(now: Mono, random: u64) -> Self {
        Self {
            share: share(random),
            last: None,
            led_at: now,
            pause: PAUSE_MIN,
        }
    }

    pub(super) fn is_due(&mut self, sight: &Sight) -> bool {
        let now = sight.now;
        if sight.cluster.is_some() || sight.hears_manager || bugs::has(Bug::WaitsForNews) {
            self.led_at = now.mono;
        }
        let Some((last, has_succeeded)) = self.last else {
            return true;
        };
        let has_news = ![last.announced, sight.step].contains(&sight.announced)
            || sight.cluster.is_some() && sight.cluster != last.cluster;
        // With two keys, a node that is left behind still hears the others, and so misses no
        // leader. But they do not hear it, and it passes their news on to the expelled host.
        let has_doubt = keys_at(sight.step).len() > 1 || sight.is_failing;
        let wait = match has_succeeded && now.mono - self.led_at < UNLED_MAX {
            true if has_doubt => DOUBT_MAX.min(sight.interval),
            true => sight.interval,
            false => self.pause,
        };
        // Clients judge a certificate by the wall clock. So a jump in either direction ages it.
        let by_wall = match bugs::has(Bug::IgnoresClock) {
            false => Duration::from_millis(now.wall_ms.abs_diff(last.now.wall_ms)),
            true => Duration::ZERO,
        };
        let age = by_wall.max(now.mono - last.now.mono);
        let has_moved = sight.has_moved && !bugs::has(Bug::IgnoresMove);
        has_moved || has_news || age >= wait.mul_f64(self.share)
    }

    /// `sight` is from the beginning of the request, and `now` its end.
    pub(super) fn asked(&mut self, mut sight: Sight, now: Mono, has_succeeded: bool) {
        // A jump of the wall clock during the request must still show.
        sight.now.wall_ms += (now - sight.now.mono).as_millis() as u64;
        sight.now.mono = now;
        self.last = Some((sight, has_succeeded));
        self.pause = match has_succeeded && sight.cluster.is_some() {
            true => PAUSE_MIN,
            false => PAUSE_MAX.min(self.pause * 2),
        };
    }
}
