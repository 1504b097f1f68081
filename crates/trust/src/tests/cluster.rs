//! Cluster: the hosts of a trial, the mail between them, and a model of Raft.
//!
//! Raft is one committed roster. A voter leads while it understands a majority with working
//! disks, and the other managers copy the roster from it. Queries and requests go through another
//! voter if a link is cut. The log does not.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{Acks, EntryKey, Keyring, MemberState, Mono, Now, Role, Write};
use dui_kv::roster::{Edit, Refused, Roster, World};
use dui_sim::{Dice, Place, Town};

use crate::certificate::{CannotSign, Certificate};
use crate::host::round::{Ask, Reply};
use crate::host::{Follower, Join, Renewer};
use crate::issuer::Issuer;
use crate::rollout::{Answer, Edition, NOTICE_KEY, NOTICE_LIFE, Process, Report, Rollout};
use crate::secrets::Secrets;

/// `heir` restores a backup.
pub(super) const NAMES: [&str; 9] = ["m0", "m1", "m2", "heir", "w4", "w5", "w6", "thief", "crook"];
pub(super) const HEIR: Place = 3;
pub(super) const WORKERS: Place = 4;
pub(super) const THIEVES: Place = 7;
/// DNS has the addresses of all managers under this name.
pub(super) const DNS_NAME: &str = "managers.example";
pub(super) const CLIENT_PORT: u16 = 7777;
pub(super) const TICK: Duration = Duration::from_millis(250);

pub(super) struct Cluster {
    pub(super) town: Town,
    pub(super) dice: Dice,
    pub(super) hosts: Vec<Host>,
    pub(super) roster: Arc<Roster>,
    /// A restore changes it.
    pub(super) id: u64,
    pub(super) voters: BTreeSet<Place>,
    pub(super) term: Option<Term>,
    /// Each for one life of one host, by its time and a serial number.
    pub(super) mail: BTreeMap<(Mono, u64), (Place, u32, Mail)>,
    pub(super) serial: u64,
    /// How many of a hundred requests get no answer.
    pub(super) loss: u64,
    /// The first rule that was broken.
    pub(super) complaint: Option<String>,
}

#[derive(Default)]
pub(super) struct Host {
    pub(super) stage: Stage,
    pub(super) life: u32,
    /// The number of its latest round.
    pub(super) round: u64,
    pub(super) file: Option<Vec<u8>>,
    pub(super) token_list: Option<Vec<u8>>,
    pub(super) has_bad_disk: bool,
    /// It can call others, but nobody can call its peer port. Gossip passes.
    pub(super) is_walled: bool,
    /// It is of a release whose voters pass no query on.
    pub(super) is_no_proxy: bool,
    /// It never runs again.
    pub(super) is_lost: bool,
}

#[derive(Default)]
pub(super) enum Stage {
    #[default]
    Off,
    Joining(Box<Join>),
    Running(Box<Node>),
}

pub(super) struct Node {
    pub(super) renewer: Renewer,
    pub(super) follower: Follower<u64>,
    pub(super) issuer: Option<Issuer>,
    pub(super) certificate: Vec<u8>,
    pub(super) token_list: Arc<dui_kv::roster::TokenList>,
    /// The names of the tokens that it accepts.
    pub(super) tokens: BTreeSet<String>,
    /// The last notice that it has seen.
    pub(super) notice: Vec<u8>,
    /// A manager has none after a start, until it has heard a leader.
    pub(super) copy: Option<Arc<Roster>>,
}

pub(super) struct Term {
    pub(super) leader: Place,
    pub(super) rollout: Rollout,
    /// The open queries, by their serial number.
    pub(super) queries: BTreeMap<u64, (Process, Edition)>,
    pub(super) report: Report,
}

pub(super) enum Mail {
    /// For the host that has sent it.
    Request(Box<Ask>),
    Reply(Box<Reply>),
    StoreFile(Vec<u8>),
    StoreTokens(Vec<u8>),
    Fetch,
    Query(u64, Edition),
    Answer(u64, Answer),
    Confirmation(Place, Vec<u8>),
}

/// A certificate is text here: its two times, and its names.
pub(super) fn sign(_: &Secrets, it: &Certificate) -> Result<Vec<u8>, CannotSign> {
    let (validity, names) = (it.validity, Vec::from_iter(it.names.clone()).join(" "));
    Ok(format!(
        "{} {} {names}",
        validity.not_before_ms(),
        validity.not_after_ms()
    )
    .into())
}

pub(super) fn issuer(secrets: Secrets) -> Issuer {
    Issuer {
        secrets,
        cluster: "town".into(),
        certificate_life: Duration::from_hours(30 * 24),
        common_names: Vec::new(),
        sign,
    }
}

pub(super) fn secrets() -> Secrets {
    Secrets {
        root: vec![1; 32],
        ca_key: Vec::new(),
        ca: b"ca".into(),
    }
}

impl Cluster {
    pub(super) fn new(seed: u64) -> Self {
        let mut town = Town::new(seed);
        town.world.network.multicast = false;
        for (place, name) in NAMES.into_iter().enumerate() {
            town.reserve(name, "town", Keyring::default());
            town.world.host_mut(place).role = if place < WORKERS {
                Role::Manager
            } else {
                Role::Worker
            };
        }
        Self {
            town,
            dice: Dice::new(seed).fork(),
            hosts: NAMES.map(|_| Host::default()).into(),
            roster: Arc::default(),
            id: 1,
            voters: [0].into(),
            term: None,
            mail: BTreeMap::new(),
            serial: 0,
            loss: 0,
            complaint: None,
        }
    }

    pub(super) fn now(&self, place: Place) -> Now {
        self.town.world.host(place).now(self.town.now())
    }

    pub(super) fn address(&self, place: Place) -> SocketAddr {
        self.town.world.host(place).address
    }

    pub(super) fn node(&self, place: Place) -> Option<&Node> {
        match &self.hosts[place].stage {
            Stage::Running(node) if self.town.world.host(place).runs() => Some(node),
            _ => None,
        }
    }

    pub(super) fn leader(&self) -> Option<Place> {
        self.term.as_ref().map(|it| it.leader)
    }

    /// The hosts that a name or an IP address leads to.
    pub(super) fn resolve(&self, host: &str) -> Vec<Place> {
        let is_named = |place: Place| {
            place < WORKERS && self.hosts[place].file.is_some() && !self.hosts[place].is_lost
        };
        let is_meant = |place: &Place| match host.parse() {
            Ok(ip) => self.address(*place).ip() == std::net::IpAddr::V4(ip),
            Err(_) => host == DNS_NAME && is_named(*place),
        };
        (0..NAMES.len()).filter(is_meant).collect()
    }

    pub(super) fn reaches(&self, one: Place, other: Place) -> bool {
        let network = &self.town.world.network;
        one == other || network.passes(one, other) && network.passes(other, one)
    }

    pub(super) fn shares_keys(&self, one: Place, other: Place) -> bool {
        let [ours, theirs] = [one, other].map(|it| self.town.world.host(it).keys.fingerprints());
        ours.contains(&theirs[0]) && theirs.contains(&ours[0])
    }

    pub(super) fn believes_in(&self, viewer: Place, other: Place) -> bool {
        let (viewer, other) = (self.town.world.host(viewer), self.town.world.host(other));
        let member = viewer.peer().and_then(|it| it.member(other.id));
        member.is_some_and(|it| matches!(it.state, MemberState::Alive | MemberState::Suspect))
    }

    pub(super) fn understands(&self, one: Place, other: Place) -> bool {
        self.reaches(one, other)
            && self.believes_in(one, other)
            && self.believes_in(other, one)
            && self.shares_keys(one, other)
    }

    pub(super) fn gets_through(&mut self) -> bool {
        self.dice.below(100) >= self.loss
    }

    /// Whether `from` can open a stream to `to`.
    fn calls(&self, from: Place, to: Place) -> bool {
        self.understands(from, to) && !self.hosts[to].is_walled
    }

    /// Whether it can do so directly, or through a voter that `helps`.
    fn has_way(&mut self, from: Place, to: Place, helps: impl Fn(&Host) -> bool) -> bool {
        let is_between =
            |it: &Place| helps(&self.hosts[*it]) && self.calls(from, *it) && self.calls(*it, to);
        from == to
            || (self.calls(from, to) || self.voters.iter().any(is_between)) && self.gets_through()
    }

    /// Whether a request of this host reaches the leader now.
    pub(super) fn reaches_leader(&mut self, place: Place) -> bool {
        self.leader()
            .is_some_and(|it| self.has_way(place, it, |_| true))
    }

    /// Whether a query gets from one host to the other now.
    pub(super) fn passes_query(&mut self, from: Place, to: Place) -> bool {
        self.has_way(from, to, |it| !it.is_no_proxy)
    }

    /// The notice as this node has it.
    pub(super) fn notice(&self, place: Place) -> Option<Vec<u8>> {
        let peer = self.town.world.host(place).peer()?;
        Some(peer.entry(self.now(place), NOTICE_KEY)?.value().into())
    }

    /// A wrong clock can make the write fail.
    pub(super) fn announce(&mut self, place: Place, value: &[u8]) {
        let write = Write::Put {
            key: &EntryKey::new(NOTICE_KEY).unwrap(),
            value,
            content_type: None,
            ttl: Some(NOTICE_LIFE),
        };
        _ = self
            .town
            .with(NAMES[place], |peer, now| peer.write(now, write, Acks::Here));
    }

    pub(super) fn complain(&mut self, place: Place, what: &str) {
        self.complaint
            .get_or_insert_with(|| format!("{} {what}", NAMES[place]));
    }

    /// Usually at once, but later under loss.
    pub(super) fn delay(&mut self) -> Duration {
        if self.gets_through() {
            Duration::ZERO
        } else {
            TICK * self.dice.below(8) as u32
        }
    }

    pub(super) fn send(&mut self, to: Place, after: Duration, mail: Mail) {
        self.serial += 1;
        let key = (self.town.now() + after, self.serial);
        self.mail.insert(key, (to, self.hosts[to].life, mail));
    }

    /// The roster after an edit, as the manager at `place` decides it.
    pub(super) fn decide(
        &self,
        place: Place,
        roster: &Arc<Roster>,
        edit: &Edit,
    ) -> Result<Arc<Roster>, Refused> {
        let peer = self.town.world.host(place).peer().expect("it runs");
        let state = |node: &str| Some(peer.member(node.parse().ok()?)?.state);
        let world = World {
            now_ms: self.now(place).wall_ms,
            is_live: &|node| state(node) == Some(MemberState::Alive),
            forgotten: &[],
        };
        let patch = roster.decide(edit, &world)?;
        Ok(patch.map_or(roster.clone(), |it| roster.patched(it).unwrap().into()))
    }

    /// `None` without a leader.
    pub(super) fn commit(&mut self, edit: &Edit) -> Option<Result<(), Refused>> {
        let decided = self.decide(self.leader()?, &self.roster, edit);
        Some(decided.map(|roster| {
            if !Arc::ptr_eq(&roster, &self.roster) {
                self.roster = roster;
                self.term
                    .iter_mut()
                    .for_each(|it| it.rollout.handle_roster_changed());
            }
        }))
    }

    pub(super) fn replicate(&mut self) {
        let writes = |it: &Place| !self.hosts[*it].has_bad_disk;
        let has_majority = |it: &Place| {
            let agreeing = self
                .voters
                .iter()
                .filter(|other| writes(other) && self.understands(*it, **other));
            writes(it) && agreeing.count() > self.voters.len() / 2
        };
        if !self.leader().as_ref().is_some_and(has_majority) {
            self.term = self
                .voters
                .iter()
                .copied()
                .find(has_majority)
                .map(|leader| Term {
                    leader,
                    rollout: Rollout::new(true),
                    queries: BTreeMap::new(),
                    report: Report::default(),
                });
        }
        for place in 0..WORKERS {
            if self
                .leader()
                .is_some_and(|it| it == place || self.calls(it, place))
                && self.gets_through()
                && let Stage::Running(node) = &mut self.hosts[place].stage
            {
                node.copy = Some(self.roster.clone());
                self.voters.insert(place);
            }
        }
    }
}
