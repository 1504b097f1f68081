//! Shell: carries out the outputs of the machines, as `dui`, `dui-api` and `dui-node` do.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{Input, Role};
use dui_kv::roster::{self, Edit, Standing, TokenList};
use dui_sim::{Place, keys};
use prost::Message;

use super::cluster::{
    CLIENT_PORT, Cluster, DNS_NAME, Mail, NAMES, Node, Stage, THIEVES, TICK, issuer, secrets,
};
use crate::host::file::split;
use crate::host::join::Wish;
use crate::host::renewer::Facts;
use crate::host::round::{Ask, Cause, Failure, Manager, Reply};
use crate::host::{Follower, HostFile, Join, Renewer, follower, join, renewer};
use crate::messages::Credentials;
use crate::rollout::notice::Confirmation;
use crate::rollout::{self, Answer, QUERY_TIME};
use crate::secrets::digest;

pub(super) const PUBLIC_KEY: [u8; 65] = [4; 65];
const ANSWER_MAX: Duration = Duration::from_secs(10);

impl Cluster {
    /// `dui init`, or with `earlier` `dui init --restore --secrets`.
    pub(super) fn init(&mut self, place: Place, earlier: Option<Standing>, is_named: bool) {
        let mut file = HostFile::new(self.dice.entropy(), Vec::new(), [0; 16]);
        file.restores = earlier.is_some();
        let (said, wall_ms) = (self.said(place), self.now(place).wall_ms);
        let earlier = earlier.unwrap_or_default();
        file.found(
            &issuer(secrets()),
            earlier,
            said,
            PUBLIC_KEY.into(),
            wall_ms,
        )
        .unwrap();
        file.remember(
            &[],
            &Vec::from_iter(is_named.then(|| DNS_NAME.into())),
            CLIENT_PORT,
        );
        self.hosts[place].file = Some(file.to_bytes());
        self.start(place, None);
    }

    /// `dui join`, with a line that has the address of the manager at `via`.
    pub(super) fn join(&mut self, place: Place, invitation: [u8; 20], via: Place, is_named: bool) {
        let begun = self.stored_file(place);
        let is_resumed = begun.is_some();
        let mut file =
            begun.unwrap_or_else(|| HostFile::new(self.dice.entropy(), Vec::new(), digest(b"ca")));
        let url = format!("https://{}:{CLIENT_PORT}", self.address(via).ip());
        file.remember(
            &[url],
            &Vec::from_iter(is_named.then(|| DNS_NAME.into())),
            CLIENT_PORT,
        );
        let wish = Wish {
            invitation,
            host: roster::Host {
                name: NAMES[place].into(),
                ..roster::Host::default()
            },
            may_rename: false,
            cluster: None,
            timeout: Duration::from_mins(5),
        };
        self.hosts[place].file = Some(file.to_bytes());
        let join = Join::new(
            self.now(place).mono,
            file,
            is_resumed,
            PUBLIC_KEY.into(),
            wish,
            self.dice.draw(),
        );
        self.hosts[place].stage = Stage::Joining(join.into());
    }

    /// `dui run`. `first` is the token list of a join.
    pub(super) fn start(&mut self, place: Place, first: Option<TokenList>) {
        let file = self.stored_file(place).expect("it has joined");
        let credentials = file.credentials.clone().expect("it has joined");
        let machine = self.town.world.host_mut(place);
        machine.keys = if file.awaits_backup() {
            keys(&[99])
        } else {
            credentials.keyring().unwrap()
        };
        machine.joins = file
            .other_managers()
            .filter_map(roster::Host::peer_address)
            .collect();
        self.town.start(NAMES[place]);
        let (now, host) = (self.now(place).mono, &mut self.hosts[place]);
        let list = first.or_else(|| follower::read(host.token_list.as_ref()?));
        host.life += 1;
        host.stage = Stage::Running(Box::new(Node {
            follower: Follower::new(now, list.map(Arc::new), Some(credentials.standing.step)),
            renewer: Renewer::new(now, file, PUBLIC_KEY.into(), self.dice.draw()),
            issuer: credentials.secrets.map(issuer),
            certificate: credentials.certificate,
            token_list: Arc::default(),
            tokens: [].into(),
            notice: Vec::new(),
            copy: None,
        }));
    }

    pub(super) fn kill(&mut self, place: Place) {
        self.town.kill(NAMES[place]);
        self.hosts[place].stage = Stage::Off;
        self.hosts[place].life += 1;
        self.term.take_if(|it| it.leader == place);
    }

    pub(super) fn stored_file(&self, place: Place) -> Option<HostFile> {
        self.hosts[place]
            .file
            .as_ref()
            .map(|it| HostFile::from_bytes(it).unwrap())
    }

    pub(super) fn tick(&mut self) {
        self.town.run(TICK);
        for place in 0..NAMES.len() {
            // A node ends when it learns that it is forgotten. A thief then takes a new id.
            if matches!(self.hosts[place].stage, Stage::Running(_)) && self.node(place).is_none() {
                if place < THIEVES {
                    self.complain(place, "has been ended");
                }
                self.kill(place);
                self.town.world.renew(place);
            }
        }
        self.replicate();
        for place in 0..NAMES.len() {
            self.tell_facts(place);
            self.drive(place);
        }
        self.roll_out();
        // Mail that is sent now may arrive now, but not without end.
        for _ in 0..200 {
            let Some(first) = self
                .mail
                .first_entry()
                .filter(|it| it.key().0 <= self.town.now())
            else {
                break;
            };
            let (place, life, mail) = first.remove();
            if self.hosts[place].life == life {
                self.deliver(place, mail);
                self.drive(place);
            }
        }
    }

    pub(super) fn said(&self, place: Place) -> roster::Host {
        roster::Host {
            name: NAMES[place].into(),
            node: self.town.world.host(place).id.to_string(),
            ip: self.address(place).ip().to_string(),
            client_port: CLIENT_PORT.into(),
            peer_port: self.address(place).port().into(),
            ..roster::Host::default()
        }
    }

    fn tell_facts(&mut self, place: Place) {
        let Some(node) = self.node(place) else { return };
        let machines = self.town.world.hosts().iter().enumerate();
        let live = machines
            .filter(|(other, it)| it.role == Role::Manager && self.believes_in(place, *other));
        let is_led = self.leader().is_some_and(|it| self.believes_in(place, it));
        let facts = Facts {
            host: self.said(place),
            cluster: is_led.then_some(self.id),
            token_list: node.token_list.clone(),
            live_managers: live.map(|it| it.1.id).collect(),
            has_left: false,
        };
        let now = self.now(place).mono;
        let (me, notice) = (self.town.world.host(place).id, self.notice(place));
        let node = self.running(place);
        node.renewer.handle_facts(now, facts);
        if let Some(notice) = notice.filter(|it| *it != node.notice) {
            node.follower.handle_notice(now, me, &notice);
            node.notice = notice;
        }
    }

    pub(super) fn running(&mut self, place: Place) -> &mut Node {
        match &mut self.hosts[place].stage {
            Stage::Running(node) => node,
            _ => unreachable!("mail is for one life"),
        }
    }

    fn drive(&mut self, place: Place) {
        let now = self.now(place);
        while let Stage::Joining(join) = &mut self.hosts[place].stage {
            match join.poll(now) {
                join::Output::Ask(ask) => self.ask(place, ask),
                join::Output::Waiting(..) => {}
                join::Output::Joined(..) if self.hosts[place].has_bad_disk => self.kill(place),
                join::Output::Joined(file, list) => {
                    self.hosts[place].file = Some(file.to_bytes());
                    self.start(place, Some(list));
                }
                join::Output::Failed(error) => {
                    if !matches!(error, join::Error::Refused(_)) {
                        self.complain(place, "has given up");
                    }
                    self.hosts[place].file.take_if(|_| !error.keeps_file());
                    self.kill(place);
                }
                join::Output::WakeAt(_) => return,
            }
        }
        if self.node(place).is_some() {
            while self.drive_renewer(place) || self.drive_follower(place) {}
        }
    }

    /// Returns whether there was an output.
    fn drive_renewer(&mut self, place: Place) -> bool {
        let now = self.now(place);
        match self.running(place).renewer.poll(now) {
            renewer::Output::Ask(ask) => self.ask(place, ask),
            renewer::Output::UseCertificate(it) => self.running(place).certificate = it.certificate,
            renewer::Output::UseKeys(keys) => _ = self.town.give_keys(NAMES[place], keys),
            renewer::Output::Contact(peers) => {
                let found = |(host, port): (String, u16)| match host.parse() {
                    Ok(ip) => vec![SocketAddr::new(ip, port)],
                    Err(_) => {
                        Vec::from_iter(self.resolve(&host).into_iter().map(|it| self.address(it)))
                    }
                };
                self.contact(
                    place,
                    "managers",
                    peers.into_iter().flat_map(found).collect(),
                );
            }
            renewer::Output::Store(bytes) => self.send_soon(place, Mail::StoreFile(bytes)),
            // A thief goes on.
            renewer::Output::Expelled(_) if place >= THIEVES => {}
            renewer::Output::Expelled(_) => self.complain(place, "is expelled"),
            renewer::Output::WakeAt(_) => return false,
        }
        true
    }

    fn drive_follower(&mut self, place: Place) -> bool {
        let now = self.now(place);
        match self.running(place).follower.poll(now) {
            follower::Output::Fetch => self.send_soon(place, Mail::Fetch),
            follower::Output::Use(list) => {
                let valid = list.tokens.iter().filter(|it| it.is_valid(now.wall_ms));
                let node = self.running(place);
                node.tokens = valid.map(|it| it.name.clone()).collect();
                node.token_list = list;
            }
            follower::Output::Store(bytes) => self.send_soon(place, Mail::StoreTokens(bytes)),
            follower::Output::Answer(query, edition) => {
                if edition != [0; 32] && !self.has_stored(place, edition) {
                    self.complain(place, "confirms what it has not stored");
                }
                if let Some(leader) = self.leader().filter(|_| self.gets_through()) {
                    self.send_soon(leader, Mail::Answer(query, Answer::Payload(edition.into())));
                }
            }
            follower::Output::Confirm(payload) => {
                let edition = Confirmation::decode(&payload[..]).unwrap().edition;
                if !self.has_stored(place, edition.try_into().unwrap()) {
                    self.complain(place, "confirms what it has not stored");
                }
                if let Some(leader) = self.leader().filter(|it| self.passes_query(place, *it)) {
                    self.send_soon(leader, Mail::Confirmation(place, payload));
                }
            }
            follower::Output::WakeAt(_) => return false,
        }
        true
    }

    fn has_stored(&self, place: Place, edition: [u8; 32]) -> bool {
        let list = self.hosts[place]
            .token_list
            .as_ref()
            .and_then(|it| follower::read(it));
        let step = self
            .stored_file(place)
            .unwrap()
            .credentials
            .unwrap()
            .standing
            .step;
        list.is_some_and(|it| it.edition() == edition && it.step <= step)
    }

    fn roll_out(&mut self) {
        while let Some(leader) = self.leader() {
            let (now, term) = (self.now(leader).mono, self.term.as_mut().unwrap());
            match term.rollout.poll(now) {
                rollout::Output::Look if self.roster.is_used() => {
                    let members = self.town.peer(NAMES[leader]).members();
                    term.rollout.handle_facts(now, &self.roster, members);
                }
                rollout::Output::Query(process, edition) => {
                    self.serial += 1;
                    let query = self.serial;
                    term.queries.insert(query, (process, edition));
                    self.send(leader, QUERY_TIME, Mail::Answer(query, Answer::None));
                    let target = self
                        .town
                        .world
                        .hosts()
                        .iter()
                        .position(|it| it.id == process.0);
                    if let Some(target) = target.filter(|it| self.passes_query(leader, *it)) {
                        self.send_soon(target, Mail::Query(query, edition));
                    }
                }
                rollout::Output::Forget(id) => {
                    _ = self
                        .town
                        .with(NAMES[leader], |peer, now| peer.forget(now, id, true))
                }
                rollout::Output::Edit(edit) => _ = self.commit(&edit),
                rollout::Output::Call(addresses) => self.contact(leader, "hosts", addresses),
                rollout::Output::Announce(notice) => self.announce(leader, &notice),
                rollout::Output::Report(report) => term.report = report,
                rollout::Output::Look => {}
                rollout::Output::WakeAt(_) => return,
            }
        }
    }

    pub(super) fn contact(
        &mut self,
        place: Place,
        provider: &'static str,
        addresses: Vec<SocketAddr>,
    ) {
        for addresses in [Vec::new(), addresses] {
            let input = Input::Candidates {
                provider,
                addresses,
            };
            self.town
                .with(NAMES[place], |peer, now| peer.handle(now, input));
        }
    }

    fn send_soon(&mut self, to: Place, mail: Mail) {
        let after = self.delay();
        self.send(to, after, mail);
    }

    fn ask(&mut self, place: Place, ask: Box<Ask>) {
        self.hosts[place].round = ask.round;
        self.send_soon(place, Mail::Request(ask));
    }

    fn deliver(&mut self, place: Place, mail: Mail) {
        let (now, is_written) = (self.now(place), !self.hosts[place].has_bad_disk);
        match mail {
            Mail::Request(ask) if ask.round == self.hosts[place].round => {
                let (after, result) = self.serve(place, &ask);
                let Ask { round, manager, .. } = *ask;
                self.send(
                    place,
                    after,
                    Mail::Reply(
                        Reply {
                            round,
                            manager,
                            result,
                        }
                        .into(),
                    ),
                );
            }
            Mail::Request(_) => {}
            Mail::Reply(reply) => match &mut self.hosts[place].stage {
                Stage::Joining(join) => join.handle_reply(now, *reply),
                _ => self.running(place).renewer.handle_reply(now, *reply),
            },
            Mail::StoreFile(bytes) => {
                if is_written {
                    self.hosts[place].file = Some(bytes);
                }
                let node = self.running(place);
                node.renewer
                    .handle_stored(now.mono, is_written.then_some(()).ok_or("EIO".into()));
                node.follower.handle_key_step(node.renewer.stored().step);
            }
            Mail::StoreTokens(bytes) => {
                if is_written {
                    self.hosts[place].token_list = Some(bytes);
                }
                self.running(place)
                    .follower
                    .handle_stored(now.mono, is_written);
            }
            Mail::Fetch => {
                let list = self
                    .reaches_leader(place)
                    .then(|| self.roster.token_list().clone());
                self.running(place).follower.handle_fetched(now.mono, list);
            }
            Mail::Query(query, edition) => {
                let follower = &mut self.running(place).follower;
                if follower.has_room() {
                    follower.handle_query(now.mono, query, &edition);
                }
            }
            Mail::Confirmation(from, payload) => {
                if let Some(term) = self.term.as_mut().filter(|it| it.leader == place) {
                    let from = self.town.world.host(from).id;
                    term.rollout.handle_confirmation(from, &payload);
                }
            }
            Mail::Answer(query, answer) => {
                if let Some(term) = &mut self.term
                    && let Some((from, edition)) = term.queries.remove(&query)
                {
                    term.rollout.handle_answer(now.mono, from, edition, &answer);
                }
            }
        }
    }

    /// Returns the answer to a request of the host at `place`, and how long it takes.
    fn serve(&mut self, place: Place, ask: &Ask) -> (Duration, Result<Credentials, Failure>) {
        let failure = |cause, text: &str| {
            Err(Failure {
                cause,
                text: text.into(),
            })
        };
        let (at, from) = match &ask.manager {
            Manager::Own => (Some(place), None),
            Manager::At(url) => {
                let mut all = self.resolve(split(url).unwrap().0);
                let first = ask.round as usize % all.len().max(1);
                all.rotate_left(first);
                let at = all
                    .into_iter()
                    .find(|it| self.node(*it).is_some() && self.reaches(place, *it));
                (at, Some(self.address(place).ip()))
            }
        };
        let Some(at) = at else {
            return (
                TICK * self.dice.below(12) as u32,
                failure(Cause::Unreached, "no route"),
            );
        };
        let node = self.running(at);
        let (issuer, copy, step) = (
            node.issuer.clone().unwrap(),
            node.copy.clone(),
            node.renewer.stored().step,
        );
        let (wall_ms, knows_leader) = (
            self.now(at).wall_ms,
            self.leader().is_some_and(|it| self.believes_in(at, it)),
        );
        let id = crate::secrets::id_of(&ask.request.secret);
        let mut took = self.delay();
        let issued = issuer
            .verify(ask.request.clone(), from)
            .and_then(|pending| {
                let patience =
                    pending.patience(knows_leader, self.running(at).renewer.stored().is_listed);
                if patience.is_some() && self.reaches_leader(at) {
                    let verdict = self
                        .commit(&pending.edit())
                        .unwrap()
                        .map(|()| self.roster.standing(&id));
                    return pending.confirmed(verdict, self.roster.token_list().clone(), wall_ms);
                }
                took += patience.unwrap_or_default();
                let of_copy = |edit: &Edit| match &copy {
                    Some(copy) => Ok(self.decide(at, copy, edit)?.standing(&id)),
                    None => Ok(None),
                };
                pending.unconfirmed("none".into(), of_copy, step, wall_ms)
            });
        match issued {
            _ if at != place && !self.gets_through() => {
                (ANSWER_MAX, failure(Cause::Passing, "no answer"))
            }
            Ok(credentials) => (took, Ok(credentials)),
            Err(why) => (
                took,
                failure(
                    Cause::of_code(why.code()).unwrap_or(Cause::Passing),
                    &why.to_string(),
                ),
            ),
        }
    }
}
