//! Messages: what a host and a manager say to each other. Both have secrets, and so no `Debug`.

use std::time::Duration;

use dui_core::{Key, KeyError, Keyring};
use dui_kv::roster::{Host, Standing, TokenList};
use prost::Message;

use crate::certificate::Validity;
use crate::secrets::Secrets;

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
    /// Later: the seal of the last credentials.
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

impl Credentials {
    pub fn validity(&self) -> Validity {
        Validity {
            made_ms: self.made_ms,
            life: Duration::from_millis(self.life_ms),
        }
    }

    pub fn keyring(&self) -> Result<Keyring, KeyError> {
        let keys = self.keys.iter().map(|it| Key::from_slice(it));
        keys.collect::<Result<_, _>>().and_then(Keyring::new)
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.token_list.is_some()
    }
}
