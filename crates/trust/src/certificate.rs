//! Certificate: what the certificate of a node says. The module `ca` turns that into X.509.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_kv::roster::Host;
use rustls_pki_types::ServerName;

/// Only managers have this name. Whoever sends a secret demands it. No DNS has it (RFC 6761).
pub const MANAGER_NAME: &str = "manager.dui.invalid";
/// Every node has this name.
pub const NODE_NAME: &str = "node.dui.invalid";
/// The common name of the issuer of a certificate that stands for a token.
pub const TOKEN_ISSUER: &str = "dui token";
/// How long before its making a certificate begins, for clients whose clock is behind.
const BACKDATED: Duration = Duration::from_hours(24);
/// The longest time between two renewals. A thief of the key can keep news from a node.
const RENEWAL_MAX: Duration = Duration::from_hours(1);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The id of the host.
    pub host: String,
    pub names: BTreeSet<String>,
    /// A public key of P-256.
    pub key: Vec<u8>,
    pub validity: Validity,
}

/// Times are Unix times in ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// By the clock of the issuer.
    pub made_ms: u64,
    pub life: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot make a certificate: {0}")]
pub struct CannotSign(pub String);

impl Validity {
    pub fn not_before_ms(self) -> u64 {
        self.made_ms.saturating_sub(BACKDATED.as_millis() as u64)
    }

    pub fn not_after_ms(self) -> u64 {
        self.made_ms.saturating_add(self.life.as_millis() as u64)
    }

    /// The longest time for which a host uses the certificate before it asks for the next.
    pub(crate) fn renewal_interval(self) -> Duration {
        RENEWAL_MAX.min(self.life / 3)
    }

    /// Whether the certificate is valid by this clock, now and until its next renewal.
    pub(crate) fn fits(self, wall_ms: u64) -> bool {
        let renewal_ms = wall_ms.saturating_add(self.renewal_interval().as_millis() as u64);
        self.not_before_ms() <= wall_ms && renewal_ms < self.not_after_ms()
    }
}

/// The names that a certificate for this host has.
pub(crate) fn names_of(host: &Host) -> BTreeSet<String> {
    let always = [NODE_NAME, "localhost", "127.0.0.1", "::1", &host.ip];
    let chosen = host.tls_names.iter().map(String::as_str);
    let of_manager = host.is_manager.then_some(MANAGER_NAME);
    let all = always.into_iter().chain(chosen).chain(of_manager);
    all.map(String::from).collect()
}

/// The form in which a certificate has a name that a person has chosen, if it may have it.
pub fn tls_name(text: &str) -> Option<String> {
    let name = text.trim_end_matches('.').to_ascii_lowercase();
    match name.parse::<IpAddr>() {
        Ok(ip) => Some(ip.to_canonical().to_string()),
        Err(_) => {
            (ServerName::try_from(&*name).is_ok() && !name.ends_with(".invalid")).then_some(name)
        }
    }
}

pub fn pem(kind: &str, der: &[u8]) -> String {
    // 48 bytes make a line of 64 characters (RFC 7468, section 2).
    let lines: Vec<_> = der.chunks(48).map(|it| STANDARD.encode(it)).collect();
    format!(
        "-----BEGIN {kind}-----\n{}\n-----END {kind}-----\n",
        lines.join("\n")
    )
}
