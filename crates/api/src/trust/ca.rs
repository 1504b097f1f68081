//! Authority: the cluster's own CA. Its keys are P-256, because browsers refuse Ed25519.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_kv::roster::Host;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, date_time_ymd,
};
use rustls::pki_types::ServerName;

use super::secrets::{Secrets, id_of, random};

/// Only managers have this name. Whoever sends a secret demands it. No DNS has it (RFC 6761).
pub const MANAGER_NAME: &str = "manager.dui.invalid";
/// Every node has this name.
pub const NODE_NAME: &str = "node.dui.invalid";
/// How long before its making a certificate begins, for clients whose clock is behind.
const BACKDATED: Duration = Duration::from_hours(24);

/// The key pair of a node's certificate.
pub struct TlsKey(KeyPair);

impl TlsKey {
    /// A new one, as PKCS #8.
    pub fn generate() -> Result<Vec<u8>, String> {
        Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
            .map_err(failed)?
            .serialize_der())
    }

    pub fn read(pkcs8: &[u8]) -> Result<Self, String> {
        KeyPair::try_from(pkcs8).map(Self).map_err(failed)
    }

    pub fn public(&self) -> Vec<u8> {
        self.0.der_bytes().into()
    }
}

struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

impl Secrets {
    pub fn generate() -> Result<Self, String> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)?;
        Ok(Self {
            root: random()?.into(),
            ca: authority(&key)
                .self_signed(&key)
                .map_err(failed)?
                .der()
                .to_vec(),
            ca_key: key.serialize_der(),
        })
    }

    /// A certificate for servers only, so that a node never passes for a client.
    pub(super) fn certificate(
        &self,
        host: &Host,
        key: &[u8],
        life: Duration,
    ) -> Result<Vec<u8>, String> {
        let mut names = BTreeSet::from([NODE_NAME, "localhost", "127.0.0.1", "::1", &host.ip]);
        names.extend(host.tls_names.iter().map(String::as_str));
        names.extend(host.is_manager.then_some(MANAGER_NAME));
        let mut params =
            CertificateParams::new(Vec::from_iter(names.into_iter().map(String::from)))
                .map_err(failed)?;
        params
            .distinguished_name
            .push(DnType::CommonName, format!("dui host {}", host.id));
        // The default follows from the key, and Firefox refuses a number that comes twice.
        params.serial_number = Some(random()?[..16].to_vec().into());
        let now = date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap_or_default();
        (params.not_before, params.not_after) = (now - BACKDATED, now + life);
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let TlsKey(signer) = TlsKey::read(&self.ca_key)?;
        let issuer = Issuer::new(authority(&signer), signer);
        Ok(params
            .signed_by(&PublicKey(key), &issuer)
            .map_err(failed)?
            .der()
            .to_vec())
    }
}

/// It lasts as long as the cluster, whatever the clock has said at `dui init`.
fn authority(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    let name = format!("dui cluster {:.12}", id_of(key.der_bytes()));
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2200, 1, 1));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// The form in which a certificate has a name that a person has chosen, if it may have it.
pub(super) fn tls_name(text: &str) -> Option<String> {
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

fn failed(error: rcgen::Error) -> String {
    format!("cannot make a certificate: {error}")
}
