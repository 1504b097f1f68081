//! HTTP: the settings of the client port and of the health port.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use dui_node::Port;
use dui_trust::join_token::JoinToken;

/// How an empty data directory gets its keys.
#[derive(Clone, Debug)]
pub(crate) enum Way {
    Init,
    /// With the saved secrets, or with new ones.
    Restore(Option<PathBuf>),
    /// With the secrets that all managers have.
    Prepared(PathBuf),
    Join(JoinToken),
}

#[derive(Clone, Debug)]
pub(crate) struct HttpConfig {
    pub(crate) way: Option<Way>,
    pub(crate) certificate_life: Duration,
    pub(crate) tls_names: Vec<String>,
    pub(crate) join_timeout: Duration,
    pub(crate) client_port: Port,
    pub(crate) health_port: Port,
    pub(crate) etcd_port: Option<Port>,
    pub(crate) consul_port: Option<Port>,
    pub(crate) advertise_client_url: Option<String>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) default_token_file: Option<PathBuf>,
    pub(crate) tls_cert: Option<PathBuf>,
    pub(crate) tls_key: Option<PathBuf>,
    pub(crate) client_ca: Option<PathBuf>,
    pub(crate) client_crl: Option<PathBuf>,
    pub(crate) allow_tls12: bool,
    pub(crate) metrics_token: bool,
    pub(crate) api_insecure: bool,
    pub(crate) requests_per_second: Option<NonZeroU32>,
    pub(crate) max_concurrent_streams: Option<NonZeroU32>,
}

impl Default for HttpConfig {
    fn default() -> Self {
        let asked = false;
        let [client_port, health_port] = [7777, 8888].map(|number| Port { number, asked });
        Self {
            way: None,
            certificate_life: Duration::from_hours(30 * 24),
            tls_names: Vec::new(),
            join_timeout: Duration::from_mins(5),
            client_port,
            health_port,
            etcd_port: None,
            consul_port: None,
            advertise_client_url: None,
            token_file: None,
            default_token_file: None,
            tls_cert: None,
            tls_key: None,
            client_ca: None,
            client_crl: None,
            allow_tls12: false,
            metrics_token: false,
            api_insecure: false,
            requests_per_second: None,
            max_concurrent_streams: None,
        }
    }
}

impl HttpConfig {
    pub(crate) fn join_token(&self) -> Option<&JoinToken> {
        match &self.way {
            Some(Way::Join(join_token)) => Some(join_token),
            _ => None,
        }
    }

    pub(super) fn ports(&self) -> impl Iterator<Item = (&'static str, Port)> {
        let always = [("client", self.client_port), ("health", self.health_port)];
        always.into_iter().chain(self.further_ports())
    }

    /// The ports that work like the client port.
    pub(crate) fn further_ports(&self) -> impl Iterator<Item = (&'static str, Port)> {
        let all = [("etcd", self.etcd_port), ("consul", self.consul_port)].into_iter();
        all.filter_map(|(what, port)| Some((what, port?)))
    }

    /// Names the settings that exclude each other, or lack another.
    pub(super) fn conflicts(
        &self,
        is_enrolled: impl Fn() -> bool,
    ) -> impl Iterator<Item = &'static str> {
        let (has_tokens, has_tls) = (self.token_file.is_some(), self.tls_cert.is_some());
        let url = self.advertise_client_url.as_deref().unwrap_or_default();
        let rules = [
            (
                has_tokens && self.api_insecure,
                "--api-insecure opens the API without tokens, but --token-file requires tokens: \
                 pass only one of the two",
            ),
            (
                url.starts_with("http://") && (has_tls || is_enrolled()),
                "--advertise-client-url begins with http://, but the port uses TLS: write https://",
            ),
            (
                self.metrics_token && !has_tokens && !is_enrolled(),
                "--metrics-token needs a token file: pass --token-file, too",
            ),
            (
                has_tls != self.tls_key.is_some(),
                "--tls-cert and --tls-key belong together: pass both or neither",
            ),
            (
                self.client_crl.is_some() && self.client_ca.is_none(),
                "--client-crl needs the authorities: pass --client-ca, too",
            ),
            (
                self.client_ca.is_some() && !(has_tokens && has_tls || is_enrolled()),
                "--client-ca needs TLS, and a token file that says what each client may do: pass \
                 --tls-cert, --tls-key and --token-file, too",
            ),
        ];
        rules
            .into_iter()
            .filter_map(|(is_broken, text)| is_broken.then_some(text))
    }
}
