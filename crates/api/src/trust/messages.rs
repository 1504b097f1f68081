//! Messages: what a host and a manager say to each other. Both have secrets, and so no `Debug`.

use std::time::{Duration, UNIX_EPOCH};

use dui_kv::roster::{Host, Standing, TokenList};
use prost::Message;

use super::secrets::Secrets;

/// A host asks for its keys and a certificate.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct JoinRequest {
    /// The host's own. It is stored before the first request, so a lost answer costs nothing.
    #[prost(bytes = "vec", tag = "1")]
    pub secret: Vec<u8>,
    /// The first time: the secret of an invitation.
    #[prost(bytes = "vec", tag = "2")]
    pub invitation: Vec<u8>,
    /// Later: the seal of the last grant.
    #[prost(bytes = "vec", tag = "3")]
    pub seal: Vec<u8>,
    /// The public key for the certificate.
    #[prost(bytes = "vec", tag = "4")]
    pub tls_key: Vec<u8>,
    /// What it says about itself.
    #[prost(message, required, tag = "5")]
    pub host: Host,
    #[prost(bool, tag = "6")]
    pub may_rename: bool,
    #[prost(bool, tag = "7")]
    pub has_restored: bool,
    /// The name of the cluster, if the operator has given one.
    #[prost(string, optional, tag = "8")]
    pub cluster: Option<String>,
}

/// All that a node needs to take part.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct Credentials {
    #[prost(string, tag = "1")]
    pub cluster: String,
    #[prost(message, required, tag = "2")]
    pub standing: Standing,
    #[prost(bytes = "vec", tag = "3")]
    pub seal: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub keys: Vec<Vec<u8>>,
    #[prost(string, tag = "5")]
    pub managers_key: String,
    #[prost(bytes = "vec", tag = "6")]
    pub ca: Vec<u8>,
    #[prost(bytes = "vec", tag = "7")]
    pub certificate: Vec<u8>,
    /// How long the certificate lasts.
    #[prost(uint64, tag = "8")]
    pub life_ms: u64,
    /// The Unix time of the manager.
    #[prost(uint64, tag = "9")]
    pub made_ms: u64,
    /// Only for a manager.
    #[prost(message, optional, tag = "10")]
    pub secrets: Option<Secrets>,
    /// `None` if no leader has confirmed the standing.
    #[prost(message, optional, tag = "11")]
    pub token_list: Option<TokenList>,
}

impl Secrets {
    pub fn credentials(
        &self,
        cluster: String,
        standing: Standing,
        tls_key: &[u8],
        life: Duration,
    ) -> Result<Credentials, String> {
        let is_manager = standing.host.is_manager;
        Ok(Credentials {
            cluster,
            seal: self.seal(&standing),
            keys: self.cluster_keys(standing.step),
            managers_key: self.managers_key(is_manager),
            ca: self.ca.clone(),
            certificate: self.certificate(&standing.host, tls_key, life)?,
            life_ms: life.as_millis() as u64,
            made_ms: UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64,
            secrets: is_manager.then(|| self.clone()),
            token_list: None,
            standing,
        })
    }
}
