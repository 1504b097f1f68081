//! Renewer: does the I/O of [`dui_trust::host::Renewer`] while the node runs.

use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dui_api::trust::{Enrolment, now};
use dui_api::{App, Tls};
use dui_node::consistent::Place;
use dui_node::core::{MemberState, Role};
use dui_node::kv::roster::{Host, TokenList};
use dui_node::{Handle, SmallFiles};
use dui_trust::certificate::pem;
use dui_trust::host::renewer::{self, Facts, LOOK_EVERY, Output, Stored};
use dui_trust::host::round::{Cause, Failure};
use dui_trust::messages::Credentials;
use dui_trust::{ca, host};
use futures_util::FutureExt;
use futures_util::future::{Fuse, join_all};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::founding::{issuer, random_keys};
use super::managers::Managers;
use super::setup::{Settled, host_name};
use crate::config::{Config, HOST_FILE};

pub(crate) struct Renewer {
    machine: renewer::Renewer,
    app: App,
    node: Handle,
    stored: watch::Sender<Stored>,
    restores: watch::Sender<bool>,
    /// What a manager adds to its certificate.
    tls_names: Vec<String>,
    allows_tls12: bool,
}

/// What the node knew at its last look.
#[derive(Default)]
struct Seen {
    facts: Facts,
    leader: Option<Place>,
    /// The address from which it asks.
    source: Option<IpAddr>,
}

impl Renewer {
    /// Puts the certificate and the tokens to use.
    pub(crate) async fn new(
        host: Settled,
        config: &Config,
        app: &App,
        node: &Handle,
    ) -> Result<Self, String> {
        let Settled {
            host_file,
            credentials,
            token_list,
            named,
            ..
        } = host;
        let former = host_file.other_managers().filter_map(Host::peer_address);
        node.note_former("static", former.collect());
        // A name of the managers leads to no worker, so admin tokens can go there.
        let named = named.into_iter().filter(|it| it.parse::<IpAddr>().is_err());
        let url = config.http.advertise_client_url.as_deref();
        let advertised = url.and_then(host::file::split).map(|it| it.0.to_owned());
        if let Some(name) = advertised
            .as_ref()
            .filter(|_| config.http.tls_cert.is_none())
        {
            warn_unless_certified(name, &credentials.standing.host);
        }
        let public_key = ca::public_key(&host_file.tls_key).map_err(|why| why.to_string())?;
        let random = getrandom::u64().unwrap_or_default();
        let machine = renewer::Renewer::new(now().mono, host_file, public_key, random);
        let renewer = Self {
            stored: watch::Sender::new(machine.stored()),
            restores: watch::Sender::default(),
            machine,
            app: app.clone(),
            node: node.clone(),
            tls_names: advertised
                .into_iter()
                .chain([host_name().to_string()])
                .chain(named)
                .collect(),
            allows_tls12: config.http.allow_tls12,
        };
        app.use_issued_tls(renewer.tls(&credentials)?);
        let file = renewer.machine.file();
        let enrolment = Enrolment {
            ca: credentials.ca,
            issuer: credentials
                .secrets
                .map(|it| issuer(it, credentials.cluster, config)),
            has_saved_secrets: file.has_saved_secrets,
            stored: renewer.stored.subscribe(),
            restores: renewer.restores.clone(),
        };
        app.enrol(enrolment, &file.local_token());
        app.recall_tokens(token_list).await;
        Ok(renewer)
    }

    pub(crate) fn pin(&self) -> Vec<u8> {
        self.machine.file().pin.clone()
    }

    /// Returns the reason if the host is expelled, or `None` when the node has stopped.
    pub(crate) async fn run(
        mut self,
        ports: watch::Receiver<(SocketAddr, SocketAddr)>,
    ) -> Option<String> {
        let (node, mut token_lists) = (self.node.clone(), self.app.token_lists());
        let (consistent, files) = (node.consistent(), node.small_files()?);
        let mut managers = Managers::new(self.pin(), Some(self.app.clone()));
        let (mut storing, mut contacting) = (pin!(Fuse::terminated()), pin!(Fuse::terminated()));
        let (mut seen, mut look_at, mut is_unstored) = (Seen::default(), Duration::ZERO, false);
        let mut restores = self.restores.subscribe();
        loop {
            if look_at <= now().mono {
                let token_list = token_lists.borrow_and_update().clone().unwrap_or_default();
                let port = ports.borrow().0;
                seen = self.look(seen, token_list, port).await?;
                self.machine.handle_facts(now().mono, seen.facts.clone());
                look_at = now().mono + LOOK_EVERY;
            }
            match self.machine.poll(now()) {
                Output::Ask(ask) => managers.ask(*ask, seen.source),
                Output::UseCertificate(it) => self
                    .tls(&it)
                    .into_iter()
                    .for_each(|it| self.app.use_issued_tls(it)),
                Output::UseKeys(keys) => {
                    tracing::info!(target: "dui", event = "keys_changed", keys = keys.describe());
                    node.replace_keys(keys).await.ok()?;
                }
                Output::Contact(peers) => contacting.set(contact(&node, peers).fuse()),
                Output::Store(bytes) => storing.set(store(files.clone(), bytes).fuse()),
                Output::Expelled(failures) => return Some(failures.to_string()),
                Output::WakeAt(at) => {
                    let problem = self.machine.problem(now().mono).map(|it| it.to_string());
                    node.note_not_renewed(problem.as_deref());
                    tokio::select! {
                        mut reply = managers.reply() => {
                            reply.result = reply.result.and_then(|it| self.usable(it));
                            self.machine.handle_reply(now(), reply);
                        }
                        result = &mut storing => {
                            if let Some(error) = result.as_ref().err().filter(|_| !is_unstored) {
                                tracing::warn!(target: "dui", event = "storage_failed", file = HOST_FILE, error);
                            }
                            is_unstored = result.is_err();
                            self.machine.handle_stored(now().mono, result);
                            self.stored.send_replace(self.machine.stored());
                        }
                        _ = restores.changed() => {
                            let apart = random_keys().ok().filter(|_| *restores.borrow());
                            self.machine.handle_restore(now().mono, apart);
                        }
                        () = &mut contacting => {}
                        () = consistent.other_leader(seen.leader) => look_at = Duration::ZERO,
                        _ = token_lists.changed() => look_at = Duration::ZERO,
                        () = sleep(at.min(look_at).saturating_sub(now().mono)) => {}
                    }
                }
            }
        }
    }

    async fn look(
        &self,
        before: Seen,
        token_list: Arc<TokenList>,
        port: SocketAddr,
    ) -> Option<Seen> {
        let (this, consistent) = (self.node.this().await.ok()?.member, self.node.consistent());
        let leader = consistent.leader(Duration::ZERO).await.ok();
        let (mut live_managers, ip) = (before.facts.live_managers, this.address.ip());
        // The list of members is too long to copy each second.
        if leader.is_none()
            || leader != before.leader
            || token_list.step != before.facts.token_list.step
        {
            let members = self.node.members().await.ok()?.into_iter();
            let live =
                members.filter(|it| it.role == Role::Manager && it.state == MemberState::Alive);
            live_managers = live.map(|it| it.id).collect();
        }
        let host = Host {
            name: this.name.to_string(),
            node: this.id.to_string(),
            ip: ip.to_string(),
            client_port: port.port().into(),
            peer_port: this.address.port().into(),
            tls_names: self.tls_names.clone(),
            ..Host::default()
        };
        let source = match before.source {
            _ if !port.ip().is_unspecified() => Some(port.ip()),
            Some(source) if source == ip => Some(ip),
            _ => std::net::UdpSocket::bind((ip, 0)).is_ok().then_some(ip),
        };
        let facts = Facts {
            host,
            cluster: leader
                .and(consistent.header().await)
                .map(|it| it.cluster_id),
            token_list,
            live_managers,
            has_left: this.state == MemberState::Left,
        };
        Some(Seen {
            facts,
            leader,
            source,
        })
    }

    fn usable(&self, credentials: Credentials) -> Result<Credentials, Failure> {
        let cause = Cause::Passing;
        let tls = self
            .tls(&credentials)
            .map_err(|text| Failure { cause, text });
        tls.map(|_| credentials)
    }

    fn tls(&self, credentials: &Credentials) -> Result<Tls, String> {
        // The CA comes along for those who know only its digest.
        let chain = [&credentials.certificate, &credentials.ca].map(|it| pem("CERTIFICATE", it));
        let key = pem("PRIVATE KEY", &self.machine.file().tls_key);
        Tls::issued(chain.concat().as_bytes(), key.as_bytes(), self.allows_tls12)
    }
}

fn warn_unless_certified(name: &str, host: &Host) {
    let mut certified = host.tls_names.iter().chain([&host.ip]);
    if !host.is_manager && !certified.any(|it| it.eq_ignore_ascii_case(name)) {
        tracing::warn!(
            target: "dui", event = "name_not_certified", name,
            remedy = "a worker gets further names only from \"dui invite --tls-name\"",
        );
    }
}

async fn store(files: SmallFiles, bytes: Vec<u8>) -> Result<(), String> {
    let written = spawn_blocking(move || files.replace(HOST_FILE, bytes)).await;
    written
        .map_err(|why| why.to_string())?
        .map_err(|why| why.to_string())
}

/// Greets the addresses first, because DNS may be slow.
async fn contact(node: &Handle, peers: Vec<(String, u16)>) {
    let parsed = |(host, port): &(String, u16)| Some(SocketAddr::new(host.parse().ok()?, *port));
    let mut addresses: Vec<_> = peers.iter().filter_map(parsed).collect();
    node.contact("managers", addresses.clone()).await;
    let named = peers
        .iter()
        .filter(|it| parsed(it).is_none())
        .map(async |(name, port)| {
            let found = dui_node::addresses_of(name).await.unwrap_or_default();
            Vec::from_iter(found.into_iter().map(|ip| SocketAddr::new(ip, *port)))
        });
    let found = join_all(Vec::from_iter(named)).await.concat();
    if !found.is_empty() {
        addresses.extend(found);
        node.contact("managers", addresses).await;
    }
}
