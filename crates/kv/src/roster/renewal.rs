//! Renewal: when a host asks the managers for its keys and a certificate.

use std::time::Duration;

use super::rotation::keys_at;

/// A node that has missed a change of the key sees no leader. An election is shorter than this.
const UNLED_MAX: Duration = Duration::from_secs(2);
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// The longest time between two renewals. A thief of the key can keep news from a node.
const QUIET_MAX: Duration = Duration::from_hours(1);

/// What a node sees.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sight {
    /// The time since the start. No wall clock takes part.
    pub now: Duration,
    /// The id of the cluster, while it has a leader. A restore changes it.
    pub cluster: Option<u64>,
    /// Whether this is a worker that hears a manager. Its key is right then, and thousands of
    /// requests would only delay an election.
    pub hears_manager: bool,
    /// The step of the rotation in the node's token list.
    pub announced: u64,
    /// The step whose keys it uses.
    pub step: u64,
    /// Whether its address differs from that of its last request.
    pub has_moved: bool,
    /// How long its certificate lasts in all.
    pub life: Duration,
}

#[derive(Debug)]
pub struct Renewal {
    /// From 0.5 to 1. It keeps hosts from asking at the same moment.
    share: f64,
    /// What the node saw at its last request, and whether a leader confirmed the answer.
    last: Option<(Sight, bool)>,
    led_at: Duration,
    pause: Duration,
}

impl Renewal {
    pub fn new(random: u64) -> Self {
        Self {
            share: 0.5 + (random % 500) as f64 / 1_000.0,
            last: None,
            led_at: Duration::ZERO,
            pause: PAUSE_MIN,
        }
    }

    pub fn is_due(&mut self, sight: &Sight) -> bool {
        if sight.cluster.is_some() || sight.hears_manager {
            self.led_at = sight.now;
        }
        let Some((last, was_confirmed)) = self.last else {
            return true;
        };
        let has_news = sight.announced != last.announced
            || sight.cluster.is_some() && sight.cluster != last.cluster;
        let wait = match was_confirmed && sight.now - self.led_at < UNLED_MAX {
            // With two keys, a node that is left behind still hears the others, and so misses no
            // leader. But they do not hear it, and it passes their news on to the expelled host.
            true if keys_at(sight.step).len() > 1 => PAUSE_MAX.min(sight.life / 3),
            true => QUIET_MAX.min(sight.life / 3),
            false => self.pause,
        };
        sight.has_moved || has_news || sight.now - last.now >= wait.mul_f64(self.share)
    }

    pub fn asked(&mut self, sight: &Sight, is_confirmed: bool) {
        self.last = Some((*sight, is_confirmed));
        self.pause = match is_confirmed && sight.cluster.is_some() {
            true => PAUSE_MIN,
            false => PAUSE_MAX.min(self.pause * 2),
        };
    }
}
