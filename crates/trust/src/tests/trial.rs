//! Trial: what an operator and the world do to one cluster, and what must hold afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use dui_kv::roster::{Edit, Host, Invitation, Roster, Standing, Target, Token, Visit};
use dui_sim::Place;

use super::cluster::{Cluster, HEIR, NAMES, Stage, THIEVES, WORKERS, secrets};

const HOUR_MS: i64 = 3_600_000;
/// How far a clock is ahead after a jump.
const JUMPS_MS: [i64; 6] = [
    0,
    0,
    2 * HOUR_MS,
    -2 * HOUR_MS,
    30 * 24 * HOUR_MS,
    -90 * 24 * HOUR_MS,
];
const STORM_TICKS: u64 = 240;
/// Six minutes. A thief can hold each step of two rotations for 30 s, and meanwhile relay gossip to a
/// host that has missed the new key. A renewal by age alone takes at least thirty minutes.
const HEALING_TICKS: u64 = 1_440;
const TROUBLE_TICKS: u64 = 32;
/// In 15 s, all have a new token list and the leader knows it. A query alone can take 5 s to fail.
const NEWS_TICKS: u64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Theme {
    /// Hosts join through a name, and any of them moves.
    Named,
    /// Hosts know only addresses, so only workers move. One manager never returns.
    Unnamed,
    /// As `Named`, but all managers are lost, and an older backup is restored.
    Restored,
    /// A restore at a new address, without a name, of a roster that is full of short-lived hosts.
    Crowded,
    /// Half of all requests fail during an expulsion, but no node does.
    Slow,
    /// The leader cannot call some hosts, and that never ends.
    Detour,
}

struct Trial {
    cluster: Cluster,
    theme: Theme,
    /// The tokens that the operator has created and not revoked, and when each ends.
    tokens: BTreeMap<String, u64>,
    /// The thieves that the operator wants out.
    unwanted: BTreeSet<Place>,
}

struct Backup {
    roster: Arc<Roster>,
    standing: Standing,
    tokens: BTreeMap<String, u64>,
}

pub(super) fn run(seed: u64) -> Result<(), String> {
    use Theme::{Crowded, Detour, Named, Restored, Slow, Unnamed};
    let theme = [
        Named, Unnamed, Restored, Named, Unnamed, Restored, Crowded, Slow, Detour, Detour,
    ][seed as usize % 10];
    let mut trial = Trial {
        cluster: Cluster::new(seed),
        theme,
        tokens: BTreeMap::new(),
        unwanted: BTreeSet::new(),
    };
    trial.cluster.hosts[HEIR].is_lost = true;
    trial.cluster.init(0, None, trial.is_named());
    let played = match theme {
        Slow => trial.slow(),
        Crowded => trial.crowded(),
        Detour => trial.detour(),
        Named | Unnamed | Restored => trial.stormy(),
    };
    played.map_err(|why| format!("{theme:?}: {why}"))
}

impl Trial {
    fn is_named(&self) -> bool {
        matches!(self.theme, Theme::Named | Theme::Restored)
    }

    fn slow(&mut self) -> Result<(), String> {
        self.heal()?;
        self.cluster.loss = 20;
        self.expel_without_a_break()?;
        self.heal()
    }

    fn expel_without_a_break(&mut self) -> Result<(), String> {
        self.unwanted.insert(THIEVES);
        self.expel();
        for _ in 0..HEALING_TICKS {
            if self.cluster.roster.rotation().steps_left() == 0 {
                break;
            }
            self.tick()?;
            let honest = self.honest();
            if !honest.iter().all(|one| {
                honest
                    .iter()
                    .all(|other| self.cluster.shares_keys(*one, *other))
            }) {
                return Err("two live nodes have lost contact".into());
            }
        }
        Ok(())
    }

    fn detour(&mut self) -> Result<(), String> {
        // In half of the trials, the last workers join when their links are cut already.
        let late = NAMES.len() - 3 * self.cluster.dice.below(2) as usize..NAMES.len();
        late.clone()
            .for_each(|it| self.cluster.hosts[it].is_lost = true);
        self.heal()?;
        self.cluster.cut_from_leader();
        late.for_each(|it| self.cluster.hosts[it].is_lost = false);
        self.settle(HEALING_TICKS)?;
        for round in 0..4 {
            self.change_token(format!("token-{}", round % 2));
            // For a while, requests get lost, and a worker replaces each notice.
            for _ in 0..self.cluster.dice.below(2) * TROUBLE_TICKS {
                self.cluster.loss = 40;
                self.cluster.forge_notice(THIEVES + 1);
                self.tick()?;
            }
            self.cluster.loss = 0;
            self.settle(NEWS_TICKS)?;
        }
        self.expel_without_a_break()?;
        self.settle(HEALING_TICKS)
    }

    fn crowded(&mut self) -> Result<(), String> {
        self.heal()?;
        for number in 0..200 {
            let host = Host {
                id: format!("{:032x}", self.cluster.dice.wide()),
                node: format!("{:032x}", self.cluster.dice.wide()),
                ip: Ipv4Addr::new(10, 200, 0, number).to_string(),
                peer_port: 7781,
                ..Host::default()
            };
            let standing = Standing {
                host: host.clone(),
                ..Standing::default()
            };
            let authority = self.cluster.roster.authority().into();
            let visit = Visit {
                authority,
                host,
                standing: Some(standing),
                ..Visit::default()
            };
            self.cluster
                .commit(&Edit::Visit(visit.into()))
                .unwrap()
                .unwrap();
        }
        // Workers that are gone cannot bring the others.
        for place in WORKERS + 1..NAMES.len() {
            self.lose(place);
        }
        self.restore(self.backup());
        self.heal()
    }

    fn stormy(&mut self) -> Result<(), String> {
        // In half of the trials, hosts join amid the faults.
        if self.cluster.dice.below(2) == 0 || self.theme == Theme::Restored {
            self.heal()?;
        }
        let mut moment = || self.cluster.dice.below(STORM_TICKS / 2);
        let (first, second, saved_at, lost_at) =
            (moment(), moment(), moment(), STORM_TICKS / 2 + moment());
        let (restores, mut backup) = (self.theme == Theme::Restored, None);
        for tick in 0..STORM_TICKS {
            self.unwanted.extend((tick == first).then_some(THIEVES));
            self.unwanted
                .extend((tick == second && !restores).then_some(THIEVES + 1));
            if restores && tick == saved_at {
                backup = Some(self.backup());
            } else if let Some(backup) = backup.take_if(|_| tick == lost_at) {
                self.restore(backup);
            }
            self.disturb();
            self.expel();
            self.tick()?;
        }
        if self.theme == Theme::Unnamed && self.cluster.voters.len() == 3 {
            let place = self.cluster.dice.below(3) as Place;
            // The others need each other then. But a host that knows only this manager needs it too.
            let knows_all = |it: &Place| {
                self.cluster.stored_file(*it).is_some_and(|it| {
                    it.managers.iter().filter_map(Host::client_address).count() == 3
                })
            };
            if self.honest().iter().all(knows_all) {
                self.lose(place);
            }
        }
        self.heal()?;
        if restores {
            self.unwanted.extend([THIEVES, THIEVES + 1]);
            self.heal()?;
        }
        Ok(())
    }

    fn honest(&self) -> Vec<Place> {
        (0..THIEVES)
            .filter(|it| !self.cluster.hosts[*it].is_lost)
            .collect()
    }

    fn lose(&mut self, place: Place) {
        self.cluster.kill(place);
        self.cluster.hosts[place].is_lost = true;
    }

    fn backup(&self) -> Backup {
        Backup {
            roster: self.cluster.roster.clone(),
            standing: self
                .cluster
                .stored_file(0)
                .unwrap()
                .credentials
                .unwrap()
                .standing,
            tokens: self.tokens.clone(),
        }
    }

    /// A backup from before an expulsion may let the thief in again, until the operator repeats it.
    fn restore(&mut self, backup: Backup) {
        (0..HEIR).for_each(|it| self.lose(it));
        self.unwanted.clear();
        self.tokens = backup.tokens;
        let is_named = self.is_named();
        let cluster = &mut self.cluster;
        (cluster.roster, cluster.voters, cluster.id) =
            (backup.roster, [HEIR].into(), cluster.id + 1);
        cluster.hosts[HEIR].is_lost = false;
        cluster.init(HEIR, Some(backup.standing), is_named);
    }

    /// Starts a host that is off, by its directory or by a new line.
    fn revive(&mut self, place: Place) {
        let (is_named, cluster) = (self.is_named(), &mut self.cluster);
        if cluster.hosts[place].is_lost || !matches!(cluster.hosts[place].stage, Stage::Off) {
            return;
        } else if cluster
            .stored_file(place)
            .is_some_and(|it| it.credentials.is_some())
        {
            return cluster.start(place, None);
        }
        let Some(leader) = cluster.leader().filter(|_| cluster.roster.is_used()) else {
            return;
        };
        let secret = secrets().invitation(&cluster.dice.entropy());
        let invitation = Invitation {
            id: secrets().invitation_id(&secret).unwrap(),
            is_manager: place < WORKERS,
            expires_ms: 24 * HOUR_MS as u64,
            uses_max: Some(1),
            ..Invitation::default()
        };
        cluster.commit(&Edit::Invite(invitation)).unwrap().unwrap();
        let mut managers = [leader].into_iter().chain(cluster.voters.clone());
        let via = managers.find(|it| cluster.reaches(place, *it));
        cluster.join(place, secret, via.unwrap_or(leader), is_named);
    }

    fn expel(&mut self) {
        for place in &self.unwanted {
            let rows = self
                .cluster
                .roster
                .hosts()
                .filter(|it| it.name == NAMES[*place]);
            for text in Vec::from_iter(rows.map(|it| it.id.clone())) {
                let node = String::new();
                _ = self.cluster.commit(&Edit::Expel(Target { text, node }));
            }
        }
    }

    fn disturb(&mut self) {
        let (is_named, cluster) = (self.is_named(), &mut self.cluster);
        let place = cluster.dice.below(NAMES.len() as u64) as Place;
        match cluster.dice.below(100) {
            0..3 => cluster.kill(place),
            3..25 => self.revive(place),
            25 => {
                _ = cluster
                    .town
                    .partition(&NAMES[place.saturating_sub(1)..=place])
            }
            26 => _ = cluster.town.partition(&[NAMES[place]]),
            27..29 => _ = cluster.town.heal(),
            29 => {
                cluster.loss = cluster.dice.below(30);
                cluster.town.lose_percent(cluster.loss as u32);
            }
            30..32 => cluster.hosts[place].has_bad_disk ^= true,
            32..35 if is_named || place >= WORKERS => self.readdress(place),
            // All managers move while one host is off.
            35 if is_named => {
                cluster.kill(place);
                (0..WORKERS).for_each(|it| self.readdress(it));
            }
            36..38 => {
                let ahead_ms = *cluster.dice.pick(&JUMPS_MS).unwrap();
                // Hosts that boot together have the same wrong time.
                let places = if cluster.dice.below(3) == 0 {
                    0..NAMES.len()
                } else {
                    place..place + 1
                };
                places.for_each(|it| _ = cluster.town.set_clock_ahead(NAMES[it], ahead_ms));
            }
            38..42 => self.change_token(format!("token-{place}")),
            42 => {
                _ = cluster
                    .town
                    .cut_one_way(NAMES[cluster.leader().unwrap_or(0)], NAMES[place])
            }
            _ => {}
        }
    }

    fn readdress(&mut self, place: Place) {
        self.cluster.serial += 1;
        let ip = Ipv4Addr::from_bits(
            Ipv4Addr::new(10, 100, 0, 0).to_bits() + self.cluster.serial as u32,
        );
        let address = SocketAddr::new(ip.into(), self.cluster.address(place).port());
        self.cluster.town.readdress(NAMES[place], address);
    }

    fn change_token(&mut self, name: String) {
        let edit = match self.tokens.contains_key(&name) {
            true => Edit::RevokeToken(name.clone()),
            false => Edit::AddToken(Token {
                name: name.clone(),
                expires_ms: Some(7 * 24 * HOUR_MS as u64),
                ..Token::default()
            }),
        };
        if self.cluster.roster.is_used()
            && self.cluster.commit(&edit).is_some()
            && self.tokens.remove(&name).is_none()
        {
            let made = self
                .cluster
                .roster
                .token_list()
                .tokens
                .iter()
                .find(|it| it.name == name);
            self.tokens.insert(name, made.unwrap().expires_ms.unwrap());
        }
    }

    fn tick(&mut self) -> Result<(), String> {
        self.cluster.tick();
        self.cluster.complaint.take().map_or(Ok(()), Err)
    }

    /// Ends all faults, and waits until all is well.
    fn heal(&mut self) -> Result<(), String> {
        self.cluster.loss = 0;
        self.cluster.town.heal().lose_percent(0);
        for (place, name) in NAMES.into_iter().enumerate() {
            self.cluster.hosts[place].has_bad_disk = false;
            self.cluster.town.set_clock_ahead(name, 0);
        }
        self.settle(HEALING_TICKS)
    }

    /// Waits at most so many ticks until all is well.
    fn settle(&mut self, ticks: u64) -> Result<(), String> {
        let mut verdict = Ok(());
        for tick in 0..ticks {
            for place in 0..NAMES.len() {
                // An operator gives no new line to a thief.
                if !self.unwanted.contains(&place) || self.cluster.hosts[place].file.is_some() {
                    self.revive(place);
                }
            }
            self.expel();
            self.tick()?;
            if tick % 4 == 3 {
                verdict = self.verdict();
                if verdict.is_ok() {
                    break;
                }
            }
        }
        verdict
    }

    fn verdict(&self) -> Result<(), String> {
        let wanted = |it: &Place| !self.cluster.hosts[*it].is_lost && !self.unwanted.contains(it);
        let members = Vec::from_iter((0..NAMES.len()).filter(wanted));
        let is_out = |place: &Place| self.is_expelled(*place);
        let members = Vec::from_iter(members.into_iter().filter(|it| !is_out(it)));
        let named = |place: Place, why: &str| format!("{} {why}", NAMES[place]);
        let rotation = self.cluster.roster.rotation();
        let key = secrets()
            .cluster_keys(rotation.goal.max(rotation.step))
            .remove(0);
        for place in (THIEVES..NAMES.len()).filter(is_out) {
            let running = self.cluster.node(place).map(|it| it.renewer.file().clone());
            let credentials = running
                .or(self.cluster.stored_file(place))
                .and_then(|it| it.credentials);
            if credentials.is_some_and(|it| it.keys.contains(&key)) {
                return Err(named(place, "has the new key"));
            }
        }
        for check in [Self::is_member, Self::is_current, Self::is_confirmed] {
            for place in &members {
                check(self, *place, &members).map_err(|why| named(*place, why))?;
            }
        }
        // A token that was made under a clock that was behind has ended by the right one, and may go.
        let (now_ms, all) = (
            self.cluster.now(0).wall_ms,
            &self.cluster.roster.token_list().tokens,
        );
        let listed = all
            .iter()
            .filter(|it| it.is_valid(now_ms))
            .map(|it| &it.name);
        let due = self
            .tokens
            .iter()
            .filter(|it| now_ms < *it.1)
            .map(|it| it.0);
        match listed.eq(due) {
            true => Ok(()),
            false => Err("the roster has lost a token".into()),
        }
    }

    fn is_expelled(&self, place: Place) -> bool {
        let id = self.cluster.stored_file(place).map(|it| it.id());
        self.cluster
            .roster
            .expelled()
            .any(|it| Some(&it.id) == id.as_ref())
    }

    fn is_member(&self, place: Place, members: &[Place]) -> Result<(), &'static str> {
        let cluster = &self.cluster;
        let is_near =
            |it: &Place| cluster.believes_in(place, *it) && cluster.shares_keys(place, *it);
        if cluster.leader().is_none() || !members.iter().all(is_near) {
            return Err("is locked out");
        }
        let alive = BTreeSet::from_iter(cluster.town.alive(NAMES[place]));
        match alive == members.iter().map(|it| NAMES[*it].into()).collect() {
            true => Ok(()),
            false => Err("lists a host that is gone"),
        }
    }

    fn is_confirmed(&self, place: Place, _: &[Place]) -> Result<(), &'static str> {
        let report = &self.cluster.term.as_ref().ok_or("is locked out")?.report;
        let is_awaited = report.progress.waiting.iter().any(|it| it == NAMES[place]);
        match is_awaited || report.edition != self.cluster.roster.token_list().edition() {
            true => Err("has not confirmed the token list"),
            false => Ok(()),
        }
    }

    fn is_current(&self, place: Place, _: &[Place]) -> Result<(), &'static str> {
        let (cluster, now) = (&self.cluster, self.cluster.now(place));
        let (node, roster) = (cluster.node(place).ok_or("is locked out")?, &cluster.roster);
        let certificate = String::from_utf8(node.certificate.clone()).unwrap();
        let mut words = certificate.split(' ');
        let mut time = || words.next().unwrap().parse::<u64>().unwrap();
        let (validity, ip) = (time()..time(), cluster.address(place).ip().to_string());
        let file = cluster.stored_file(place).unwrap();
        let valid = roster
            .token_list()
            .tokens
            .iter()
            .filter(|it| it.is_valid(now.wall_ms));
        let rules = [
            (
                validity.contains(&now.wall_ms),
                "has a certificate for another time",
            ),
            (
                words.any(|it| it == ip),
                "has a certificate for another address",
            ),
            (node.renewer.problem(now.mono).is_none(), "has a problem"),
            (
                roster
                    .standing(&file.id())
                    .is_some_and(|it| it.host.ip == ip),
                "has no true row",
            ),
            (roster.rotation().steps_left() == 0, "waits for a rotation"),
            (
                file.credentials
                    .is_some_and(|it| it.standing.step == roster.rotation().step),
                "has old keys on its disk",
            ),
            (
                valid.map(|it| &it.name).eq(&node.tokens),
                "accepts other tokens than the roster has",
            ),
        ];
        rules
            .into_iter()
            .find(|it| !it.0)
            .map_or(Ok(()), |it| Err(it.1))
    }
}
