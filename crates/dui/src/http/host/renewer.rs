//! Renewer: renews the certificate and the cluster keys of a running node.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dui_api::App;
use dui_api::trust::{Credentials, Enrolment};
use dui_client::{Code, Error};
use dui_node::Handle;
use dui_node::core::{MemberState, Role};
use dui_node::kv::roster::{Host, Renewal, Sight};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::host_file::{HostFile, keyring};
use super::managers;
use super::setup::{Settled, host_name};
use crate::config::Config;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A renewal that has failed for this long is a condition.
const FAILING_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Renewer {
    app: App,
    node: Handle,
    host_file: watch::Sender<HostFile>,
    /// What is on the disk: the step of the rotation, and whether the host is listed.
    stored: (watch::Sender<u64>, watch::Sender<bool>),
    /// Why the papers are not on the disk.
    unstored: watch::Sender<Option<String>>,
    /// Those of the token, if this start has one. They may be newer than the stored ones.
    urls: Vec<String>,
    /// What a manager adds to its certificate.
    tls_names: Vec<String>,
    allows_tls12: bool,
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
            ..
        } = host;
        let stored = (
            watch::Sender::new(credentials.standing.step),
            watch::Sender::new(host_file.is_listed),
        );
        app.use_issued_tls(host_file.tls(&credentials, config.http.allow_tls12)?);
        let enrolment = Enrolment {
            ca: credentials.ca,
            secrets: credentials.secrets,
            certificate_life: config.http.certificate_life,
            has_saved_secrets: host_file.has_saved_secrets,
            step: stored.0.subscribe(),
            is_listed: stored.1.subscribe(),
        };
        app.enrol(enrolment, &host_file.local_token());
        app.recall_tokens(token_list).await;
        let url = config.http.advertise_client_url.as_deref();
        let advertised: Option<String> = url.and_then(|it| {
            Some(
                it.split_once("//")?
                    .1
                    .rsplit_once(':')?
                    .0
                    .trim_matches(['[', ']'])
                    .into(),
            )
        });
        let Host {
            is_manager,
            ip,
            tls_names,
            ..
        } = &credentials.standing.host;
        if let Some(name) = &advertised
            && !is_manager
            && config.http.tls_cert.is_none()
            && !tls_names
                .iter()
                .chain([ip])
                .any(|it| it.eq_ignore_ascii_case(name))
        {
            tracing::warn!(
                target: "dui", event = "name_not_certified", name,
                remedy = "a worker gets further names only from \"dui invite --tls-name\"",
            );
        }
        Ok(Self {
            app: app.clone(),
            node: node.clone(),
            host_file: watch::Sender::new(host_file),
            stored,
            unstored: watch::Sender::default(),
            urls: config
                .http
                .join_token()
                .iter()
                .flat_map(|it| it.addresses.clone())
                .collect(),
            tls_names: advertised
                .into_iter()
                .chain([host_name().to_string()])
                .collect(),
            allows_tls12: config.http.allow_tls12,
        })
    }

    pub(crate) fn pin(&self) -> Vec<u8> {
        self.host_file.borrow().pin.clone()
    }

    /// Returns the reason if the host is expelled, or `None` when the node has stopped.
    pub(crate) async fn run(
        self,
        ports: watch::Receiver<(SocketAddr, SocketAddr)>,
    ) -> Option<String> {
        let changes = self.host_file.subscribe();
        tokio::select! {
            expelled = self.renew_always(ports) => expelled,
            _ = self.store_always(changes) => None,
        }
    }

    async fn renew_always(
        &self,
        ports: watch::Receiver<(SocketAddr, SocketAddr)>,
    ) -> Option<String> {
        let (consistent, mut token_lists) = (self.node.consistent(), self.app.token_lists());
        let (began, mut renewal) = (
            Instant::now(),
            Renewal::new(getrandom::u64().unwrap_or_default()),
        );
        let (mut told, mut failing) = (Host::default(), None::<(Instant, String)>);
        loop {
            let (this, port) = (self.node.this().await.ok()?.member, ports.borrow().0);
            let said = Host {
                name: this.name.to_string(),
                node: this.id.to_string(),
                ip: this.address.ip().to_string(),
                client_port: port.port().into(),
                peer_port: this.address.port().into(),
                tls_names: self.tls_names.clone(),
                ..Host::default()
            };
            let token_list = token_lists.borrow_and_update().clone().unwrap_or_default();
            self.note_managers(&token_list.managers);
            let (leader, credentials) = (
                consistent.leader(Duration::ZERO).await.ok(),
                self.credentials(),
            );
            let sight = Sight {
                now: began.elapsed(),
                cluster: leader
                    .and(consistent.header().await)
                    .map(|it| it.cluster_id),
                announced: token_list.step,
                step: credentials.standing.step,
                hears_manager: leader.is_none()
                    && this.role == Role::Worker
                    && self.hears_manager().await,
                has_moved: said != told,
                life: Duration::from_millis(credentials.life_ms),
            };
            if this.state != MemberState::Left && renewal.is_due(&sight) {
                told = said.clone();
                let source = if port.ip().is_unspecified() && is_own(this.address.ip()) {
                    this.address.ip()
                } else {
                    port.ip()
                };
                let outcome = match self.ask(said, source).await {
                    Ok(new) => self.take(new, &credentials, leader.is_some()).await,
                    Err(errors) if errors.iter().any(|it| it.is(Code::Expelled)) => {
                        return Some(managers::explain(&errors));
                    }
                    Err(errors) => Err(managers::explain(&errors)),
                };
                renewal.asked(
                    &Sight {
                        now: began.elapsed(),
                        ..sight
                    },
                    outcome == Ok(true),
                );
                failing = outcome
                    .err()
                    .map(|why| (failing.map_or_else(Instant::now, |it| it.0), why));
            }
            let lasting = failing.as_ref().filter(|it| it.0.elapsed() >= FAILING_MAX);
            self.node.note_not_renewed(
                lasting
                    .map(|it| &*it.1)
                    .or(self.unstored.borrow().as_deref()),
            );
            tokio::select! {
                () = sleep(LOOK_EVERY) => {}
                () = consistent.other_leader(leader) => {}
                _ = token_lists.changed() => {}
            }
        }
    }

    async fn hears_manager(&self) -> bool {
        let members = self.node.members().await.unwrap_or_default();
        members
            .iter()
            .any(|it| it.role == Role::Manager && it.state == MemberState::Alive)
    }

    fn credentials(&self) -> Credentials {
        self.host_file
            .borrow()
            .credentials
            .clone()
            .unwrap_or_default()
    }

    fn note_managers(&self, managers: &[Host]) {
        if !managers.is_empty() && self.host_file.borrow().managers != managers {
            self.host_file
                .send_modify(|it| it.managers = managers.into());
        }
    }

    async fn ask(&self, said: Host, source: IpAddr) -> Result<Credentials, Vec<Error>> {
        let (mut host_file, me) = (
            self.host_file.borrow().clone(),
            self.credentials().standing.host,
        );
        let join_request = host_file
            .join_request(said)
            .map_err(|why| vec![Error::BadCertificate(why)])?;
        let mut own = None;
        if me.is_manager {
            match self
                .app
                .join_request(join_request.clone())
                .await
                .map_err(|it| vec![Error::Problem(it)])?
            {
                credentials if credentials.token_list.is_some() => return Ok(credentials),
                credentials => own = Some(credentials),
            }
        }
        let members = self.node.members().await.unwrap_or_default();
        let is_alive = |host: &Host| {
            host.node.parse().is_ok_and(|id| {
                members
                    .iter()
                    .any(|it| it.id == id && it.state == MemberState::Alive)
            })
        };
        // Each host has an order of its own, which spreads the work.
        host_file.managers.sort_by_cached_key(|it| {
            (
                !is_alive(it),
                *blake3::hash([&*me.id, &it.id].concat().as_bytes()).as_bytes(),
            )
        });
        let others = host_file
            .managers
            .iter()
            .filter(|it| it.id != me.id)
            .filter_map(Host::client_address);
        let mut urls = Vec::new();
        for url in others
            .map(|at| format!("https://{at}"))
            .chain(self.urls.clone())
        {
            if !urls.contains(&url) {
                urls.push(url);
            }
        }
        match (
            managers::ask(&urls, &host_file.pin, source, &join_request).await,
            own,
        ) {
            (Err(errors), Some(own)) if !errors.iter().any(managers::is_final) => Ok(own),
            (theirs, _) => theirs,
        }
    }

    /// Returns whether a leader has confirmed the grant.
    async fn take(
        &self,
        mut new: Credentials,
        old: &Credentials,
        is_led: bool,
    ) -> Result<bool, String> {
        let (token_list, host_file) = (new.token_list.take(), self.host_file.borrow().clone());
        self.app
            .use_issued_tls(host_file.tls(&new, self.allows_tls12)?);
        if new.standing.step < old.standing.step || !host_file.is_listed && token_list.is_none() {
            return Ok(false);
        }
        let keys = keyring(&new.keys)?;
        let are_new = !self.node.has_keys(&keys);
        if are_new {
            tracing::info!(target: "dui", event = "keys_changed", keys = keys.describe());
            self.node
                .replace_keys(keys)
                .await
                .map_err(|error| error.to_string())?;
        }
        self.host_file
            .send_modify(|it| (it.credentials, it.is_listed) = (Some(new), true));
        if !is_led && (are_new || token_list.is_some()) {
            let managers = token_list
                .as_ref()
                .map_or(&host_file.managers, |it| &it.managers);
            self.node
                .contact(
                    "managers",
                    managers.iter().filter_map(Host::peer_address).collect(),
                )
                .await;
        }
        Ok(token_list.is_some())
    }

    /// Apart from the renewal, so that a bad disk does not cost the node its place in the cluster.
    async fn store_always(&self, mut changes: watch::Receiver<HostFile>) -> Option<()> {
        loop {
            let pause = if self.unstored.borrow().is_some() {
                LOOK_EVERY
            } else {
                Duration::MAX
            };
            _ = timeout(pause, changes.changed()).await;
            let (host_file, files) = (
                changes.borrow_and_update().clone(),
                self.node.small_files()?,
            );
            let (step, is_listed) = (
                host_file.credentials.as_ref()?.standing.step,
                host_file.is_listed,
            );
            let written = spawn_blocking(move || host_file.write(&files)).await.ok()?;
            if written.is_ok() {
                self.stored.0.send_replace(step);
                self.stored.1.send_replace(is_listed);
            }
            self.unstored.send_replace(
                written
                    .err()
                    .map(|why| format!("the keys cannot be stored: {why}")),
            );
        }
    }
}

fn is_own(ip: IpAddr) -> bool {
    std::net::UdpSocket::bind((ip, 0)).is_ok()
}
