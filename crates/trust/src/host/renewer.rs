//! Renewer: keeps the certificate and the cluster keys of a running node current.
//!
//! New credentials are put to use first, and stored afterwards. So a bad disk does not cost the node
//! its place in the cluster.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dui_core::{KeyError, Keyring, Mono, NodeId, Now};
use dui_kv::roster::{Host, TokenList};

use super::file::{HostFile, split};
use super::round::{Ask, Cause, Failures, Manager, Reply, Round, Step, own_order};
use super::schedule::{Schedule, Sight};
use crate::bugs::{self, Bug};
use crate::certificate::names_of;
use crate::messages::Credentials;

/// Without a leader, a silent manager is probably down.
const STAGGER: Duration = Duration::from_millis(500);
/// With one, it is probably busy, and the others would wait for the same leader.
const STAGGER_LED: Duration = Duration::from_secs(2);
/// A renewal that has failed for this long is a problem.
const FAILING_MAX: Duration = Duration::from_secs(10);
const STORE_AGAIN: Duration = Duration::from_secs(1);
/// The shell calls [`Renewer::handle_facts`] this often, and when the leader or the token list changes.
pub const LOOK_EVERY: Duration = Duration::from_secs(1);

/// What the node knows.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// What it says about itself: name, node id, address, ports, and the names for its certificate.
    pub host: Host,
    /// The id of the cluster, while the node knows a leader.
    pub cluster: Option<u64>,
    pub token_list: Arc<TokenList>,
    /// Must be current while the node knows no leader. Otherwise it only decides who is asked first.
    pub live_managers: BTreeSet<NodeId>,
    pub has_left: bool,
}

pub enum Output {
    Ask(Box<Ask>),
    /// Serve clients with the certificate of these credentials.
    UseCertificate(Box<Credentials>),
    UseKeys(Keyring),
    /// Greet these peers: a name or an IP address, and a port.
    Contact(Vec<(String, u16)>),
    /// Replace the host's file with these bytes, and call [`Renewer::handle_stored`].
    Store(Vec<u8>),
    /// The node must stop.
    Expelled(Failures),
    WakeAt(Mono),
}

/// What a crash would leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The step of the rotation.
    pub step: u64,
    /// Whether the host has ever been in the roster.
    pub is_listed: bool,
    /// Whether it waits for other managers with the same secrets.
    pub is_waiting: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("{0}")]
    Unanswered(Failures),
    #[error("a manager has sent keys that cannot be used: {0}")]
    BadKeys(KeyError),
    #[error(
        "a new certificate does not fit this host's clock, which is {} s {} that of the manager: \
         set the clock that is wrong",
        .ahead_ms.unsigned_abs() / 1_000,
        if *.ahead_ms > 0 { "ahead of" } else { "behind" }
    )]
    ClocksDiffer { ahead_ms: i64 },
    #[error("the keys cannot be stored: {0}")]
    Unstored(String),
}

pub struct Renewer {
    file: HostFile,
    public_key: Vec<u8>,
    /// The credentials whose certificate is in use. The file lacks them if their keys are older.
    serving: Credentials,
    /// Whether that certificate has fitted the clock on its arrival, in this process.
    has_agreed: bool,
    facts: Option<Facts>,
    /// What the node said about itself in its last request.
    told: Host,
    schedule: Schedule,
    round: Option<(Round, Sight)>,
    rounds: u64,
    /// Since when renewals fail, and why the last one did.
    failing: Option<(Mono, Problem)>,
    disk: Disk,
    outputs: VecDeque<Output>,
}

#[derive(Default)]
struct Disk {
    stored: Stored,
    writing: Option<Stored>,
    /// When the file is to be written next.
    due: Option<Mono>,
    error: Option<String>,
}

impl Renewer {
    /// The node has started with the credentials in `file`, which is on its disk.
    pub fn new(now: Mono, file: HostFile, public_key: Vec<u8>, random: u64) -> Self {
        Self {
            serving: file.credentials.clone().unwrap_or_default(),
            disk: Disk {
                stored: Stored::of(&file),
                ..Disk::default()
            },
            file,
            public_key,
            has_agreed: false,
            facts: None,
            told: Host::default(),
            schedule: Schedule::new(now, random),
            round: None,
            rounds: 0,
            failing: None,
            outputs: VecDeque::new(),
        }
    }

    pub fn file(&self) -> &HostFile {
        &self.file
    }

    pub fn stored(&self) -> Stored {
        self.disk.stored
    }

    /// What the health of the node must show.
    pub fn problem(&self, now: Mono) -> Option<Problem> {
        let lasting = self.failing.as_ref().filter(|it| now >= it.0 + FAILING_MAX);
        let unstored = || self.disk.error.clone().map(Problem::Unstored);
        lasting.map(|it| it.1.clone()).or_else(unstored)
    }

    pub fn handle_facts(&mut self, now: Mono, facts: Facts) {
        let managers = &facts.token_list.managers;
        if !managers.is_empty() && self.file.managers != *managers {
            self.file.set_managers(managers);
            self.disk.due = Some(now);
        }
        self.facts = Some(facts);
    }

    /// A backup is about to be restored here, so a waiting manager goes `apart` with these random
    /// keys: see [`HostFile::awaits_backup`]. `None` if the restore has failed.
    pub fn handle_restore(&mut self, now: Mono, apart: Option<Keyring>) {
        if self.file.is_prepared() && !self.file.is_listed {
            (self.file.restores, self.disk.due, self.round) = (apart.is_some(), Some(now), None);
            let own = || self.file.credentials.as_ref()?.keyring().ok();
            self.outputs.extend(apart.or_else(own).map(Output::UseKeys));
        }
    }

    pub fn handle_reply(&mut self, now: Now, reply: Reply) {
        if let Some((round, _)) = &mut self.round {
            round.handle_reply(now, reply);
        }
    }

    pub fn handle_stored(&mut self, now: Mono, result: Result<(), String>) {
        let (disk, written) = (&mut self.disk, result.is_ok());
        if let Some(stored) = disk.writing.take().filter(|_| written) {
            disk.stored = stored;
        } else if !bugs::has(Bug::WritesOnce) {
            disk.due = Some(now + STORE_AGAIN);
        }
        disk.error = result.err();
    }

    pub fn poll(&mut self, now: Now) -> Output {
        loop {
            if let Some(output) = self.outputs.pop_front() {
                return output;
            }
            let store_at = self.disk.due.filter(|_| self.disk.writing.is_none());
            let store_at = store_at.unwrap_or(Mono::MAX);
            if store_at <= now.mono {
                (self.disk.due, self.disk.writing) = (None, Some(Stored::of(&self.file)));
                return Output::Store(self.file.to_bytes());
            }
            self.begin_round_if_due(now);
            let Some((round, sight)) = &mut self.round else {
                return Output::WakeAt(store_at);
            };
            match (round.poll(now.mono), *sight) {
                (Step::Ask(ask), _) => return Output::Ask(ask),
                (Step::WakeAt(at), _) => return Output::WakeAt(at.min(store_at)),
                (Step::Done(result), sight) => self.end_round(now, sight, result),
            }
        }
    }

    fn begin_round_if_due(&mut self, now: Now) {
        let Some(facts) = self.facts.as_ref().filter(|it| !it.has_left) else {
            return;
        };
        let is_manager = self.serving.standing.host.is_manager;
        let sight = Sight {
            now,
            cluster: facts.cluster,
            hears_manager: !is_manager && !facts.live_managers.is_empty(),
            announced: facts.token_list.step,
            step: Stored::of(&self.file).step,
            has_moved: facts.host != self.told,
            is_failing: self.failing.is_some(),
            interval: self.serving.validity().renewal_interval(),
        };
        if !self.schedule.is_due(&sight) || self.round.is_some() {
            return;
        }
        let (id, mut known) = (self.file.id(), Vec::from_iter(self.file.other_managers()));
        let is_live = |it: &Host| {
            it.node
                .parse()
                .is_ok_and(|id| facts.live_managers.contains(&id))
        };
        known.sort_by_cached_key(|it| (!is_live(it), own_order(&id, &it.id)));
        let known = known.into_iter().filter_map(Host::client_address);
        let given = self
            .file
            .addresses
            .iter()
            .filter(|_| !bugs::has(Bug::ForgetsNames));
        let mut managers = Vec::from_iter(is_manager.then_some(Manager::Own));
        for url in known
            .map(|at| format!("https://{at}"))
            .chain(given.cloned())
        {
            let manager = Manager::At(url);
            if !managers.contains(&manager) {
                managers.push(manager);
            }
        }
        // A restore must not ask the cluster from which its backup came. That would admit it.
        let joins = self.file.is_waiting() && !bugs::has(Bug::KeepsFirstKey);
        managers.retain(|it| self.file.is_listed || joins || *it == Manager::Own);
        self.told = facts.host.clone();
        self.rounds += 1;
        let request = self
            .file
            .request(facts.host.clone(), self.public_key.clone());
        let stagger = facts.cluster.map_or(STAGGER, |_| STAGGER_LED);
        self.round = Some((Round::new(self.rounds, request, managers, stagger), sight));
    }

    fn end_round(&mut self, now: Now, sight: Sight, result: Result<Box<Credentials>, Failures>) {
        self.round = None;
        let (has_succeeded, problem) = match result {
            Ok(new) => self.take(now, *new),
            Err(failures) => {
                if failures.has(Cause::Expelled) {
                    self.outputs.push_back(Output::Expelled(failures.clone()));
                }
                (false, Some(Problem::Unanswered(failures)))
            }
        };
        self.schedule.asked(sight, now.mono, has_succeeded);
        let since = self.failing.take().map_or(now.mono, |it| it.0);
        self.failing = problem.map(|it| (since, it));
    }

    /// Returns whether the host has all that it needs now, and what is wrong.
    fn take(&mut self, now: Now, mut new: Credentials) -> (bool, Option<Problem>) {
        let keyring = match new.keyring() {
            Ok(keyring) => keyring,
            Err(error) => return (false, Some(Problem::BadKeys(error))),
        };
        let (token_list, problem) = (new.token_list.take(), self.take_certificate(now, &mut new));
        let is_confirmed = token_list.is_some();
        let (step, is_listed) = (
            Stored::of(&self.file).step,
            self.file.is_listed || is_confirmed,
        );
        // A founder can miss the first rotation, and its vote may be needed to list it.
        let catches_up = self.file.is_waiting() && new.standing.step > step;
        if new.standing.step < step || !is_listed && !catches_up {
            return (false, problem);
        }
        let old = self
            .file
            .credentials
            .as_ref()
            .filter(|_| !self.file.awaits_backup());
        if old.is_none_or(|it| it.keys != new.keys) {
            self.outputs.push_back(Output::UseKeys(keyring));
        }
        (self.file.credentials, self.file.is_listed) = (Some(new), is_listed);
        self.disk.due = Some(now.mono);
        if self.facts.as_ref().is_some_and(|it| it.cluster.is_none()) {
            let managers = token_list
                .as_ref()
                .map_or(&self.file.managers, |it| &it.managers);
            self.outputs
                .push_back(Output::Contact(peers(managers, &self.file.addresses)));
        }
        (
            is_confirmed && self.serving.validity().fits(now.wall_ms),
            problem,
        )
    }

    /// A manager with a wrong clock must not take a good certificate away. So `new` gets that one back.
    ///
    /// But a host without a battery resumes at the time of its shutdown, when its stored certificate was
    /// valid. Only a manager that has agreed since the start, or a time that runs backwards, shows
    /// that the wrong clock is the manager's.
    fn take_certificate(&mut self, now: Now, new: &mut Credentials) -> Option<Problem> {
        let (old, fits) = (&self.serving, new.validity().fits(now.wall_ms));
        let ahead_ms = now.wall_ms.wrapping_sub(new.made_ms).cast_signed();
        if !fits
            && (self.has_agreed || new.made_ms < old.made_ms)
            && old.validity().fits(now.wall_ms)
            && names_of(&old.standing.host) == names_of(&new.standing.host)
        {
            new.certificate.clone_from(&old.certificate);
            (new.made_ms, new.life_ms) = (old.made_ms, old.life_ms);
        } else {
            (self.serving, self.has_agreed) = (new.clone(), fits);
            self.outputs
                .push_back(Output::UseCertificate(new.clone().into()));
        }
        (!fits).then_some(Problem::ClocksDiffer { ahead_ms })
    }
}

impl Stored {
    fn of(file: &HostFile) -> Self {
        Self {
            step: file.credentials.as_ref().map_or(0, |it| it.standing.step),
            is_listed: file.is_listed,
            is_waiting: file.is_waiting(),
        }
    }
}

/// Where managers may run. If all have moved, no roster knows where, but a name in `urls` does.
fn peers(managers: &[Host], urls: &[String]) -> Vec<(String, u16)> {
    let known = || managers.iter().filter_map(Host::peer_address);
    let given = urls.iter().filter_map(|it| Some(split(it)?.0));
    let given = given.flat_map(|host| known().map(move |at| (host.to_owned(), at.port())));
    let all = known()
        .map(|at| (at.ip().to_string(), at.port()))
        .chain(given);
    BTreeSet::from_iter(all).into_iter().collect()
}
