//! Catalog: starts the services of a node, and its DNS server.

use std::net::SocketAddr;
use std::thread::JoinHandle;

use dui_node::Handle;
use dui_services::{Dns, DnsToken, Services};
use tokio::task::spawn_blocking;

use crate::config::Config;
use crate::files::token::{self, Secret};
use crate::reload::{Files, Reloader, User};

/// The ports and the token of DNS, if the settings ask for them.
#[derive(Default)]
pub(crate) struct Opened {
    dns: Option<Dns>,
    token_file: Option<Files<Secret>>,
}

/// The running catalog. It ends with its node.
pub(crate) struct Catalog {
    pub(crate) services: Services,
    pub(crate) dns_address: Option<SocketAddr>,
    dns_thread: Option<JoinHandle<()>>,
}

impl Opened {
    pub(crate) async fn open(config: &Config) -> Result<Self, String> {
        let Some(port) = config.dns_port else {
            return Ok(Self::default());
        };
        let (mut token_file, mut token) = (None, None);
        if let Some(path) = config.dns_token_file.clone() {
            let (file, read) = Files::open(vec![path.clone()], move || token::of_file(&path)).await;
            let read = read.map_err(|why| format!("--dns-token-file: {why}"))?;
            (token_file, token) = (Some(file), Some(read.to_string()));
        }
        let at = SocketAddr::new(config.dns_bind, port);
        let dns = Dns::bind(at).map_err(|error| {
            format!("cannot open {at} for DNS: {error}: choose another --dns-port or --dns-bind")
        })?;
        let dns = dns
            .with_rate(config.dns_rate)
            .with_records_max(config.dns_records.and_then(|it| it.try_into().ok()))
            .with_token(token);
        Ok(Self {
            dns: Some(dns),
            token_file,
        })
    }

    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.dns.as_ref().map(Dns::address)
    }

    /// No check of a client may reach `own_ports`.
    pub(crate) async fn start(
        self,
        config: &Config,
        node: &Handle,
        own_ports: Vec<u16>,
        reloader: &mut Reloader,
    ) -> Result<Catalog, String> {
        let mut options = dui_services::Options::default();
        options.instances.clone_from(&config.instances);
        options.targets.subnets.clone_from(&config.check_subnets);
        options.targets.own_ports = own_ports;
        options.datacenter = Some(config.datacenter.clone());
        options.run_command = config.program.run_command;
        let services = Services::start(node.clone(), options).await;
        let services = services.map_err(|error| error.to_string())?;
        let dns_address = self.address();
        if let Some((file, dns)) = self.token_file.zip(self.dns.as_ref()) {
            reloader.follow(file, dns.token());
        }
        let thread = self.dns.map(|dns| dns.spawn(services.clone())).transpose();
        Ok(Catalog {
            services,
            dns_address,
            dns_thread: thread.map_err(|error| format!("cannot start the DNS server: {error}"))?,
        })
    }
}

impl Catalog {
    /// Waits until the ports of DNS are free. Call it after the node has stopped.
    pub(crate) async fn closed(self) {
        if let Some(thread) = self.dns_thread {
            _ = spawn_blocking(|| thread.join()).await;
        }
    }
}

impl User<Secret> for DnsToken {
    async fn take(&mut self, token: Secret, _is_asked: bool) -> Result<(), String> {
        self.replace(Some(token.to_string()));
        Ok(())
    }
}
