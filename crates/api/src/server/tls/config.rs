//! Config: the certificate of the client port, and the authorities that sign the
//! certificates of clients.
//!
//! By default, the port uses only TLS 1.3. TLS session resumption is disabled, so certificates are
//! checked again for each connection. These checks cost little in total, because clients keep their
//! connections open.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui_client::rfc3339;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{
    ClientHello, NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier,
};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{NamedGroup, RootCertStore, ServerConfig, SupportedProtocolVersion};
use webpki::{BorrowedCertRevocationList, CertRevocationList, EndEntityCert, KeyUsage};

use super::clients::Clients;
use super::pem::{BadTls, certificates, pair};
use super::stream::HTTP2;

/// The protocols that clients can choose. The preferred one comes first.
const PROTOCOLS: [&[u8]; 2] = [HTTP2, b"http/1.1"];

const SLOW_GROUP: NamedGroup = NamedGroup::secp384r1;

/// The TLS settings of a node's client port. Clones are cheap.
#[derive(Clone)]
pub struct Tls {
    /// Without the key exchange by P-384, and with it. See [`Tls::config`].
    configs: [Arc<ServerConfig>; 2],
    pub(super) clients: Arc<Clients>,
    parts: Arc<Parts>,
    expires_at: SystemTime,
    foreign_lists: usize,
}

/// What the settings are made from.
struct Parts {
    /// `None` if the cluster issues the certificate.
    pair: Option<Arc<CertifiedKey>>,
    versions: Vec<&'static SupportedProtocolVersion>,
    roots: Option<Arc<RootCertStore>>,
    /// The certificates from which `roots` was made.
    given: Vec<CertificateDer<'static>>,
}

impl Tls {
    /// Creates the settings from the contents of PEM files.
    ///
    /// - `certificate`: the certificate of the node, followed by the intermediate
    ///   certificates.
    /// - `client_ca`: the CAs that sign client certificates. If this is set, a client can
    ///   present a certificate instead of a token.
    ///
    /// # Errors
    /// [`BadTls`], for the first file that cannot be used. An expired certificate is an error too.
    pub fn new(certificate: &[u8], key: &[u8], client_ca: Option<&[u8]>) -> Result<Self, BadTls> {
        Self::with_versions(certificate, key, client_ca, &[&TLS13])
    }

    /// The same as [`Tls::new`], but clients can also use TLS 1.2.
    ///
    /// # Errors
    /// See [`Tls::new`].
    pub fn allowing_tls12(
        certificate: &[u8],
        key: &[u8],
        client_ca: Option<&[u8]>,
    ) -> Result<Self, BadTls> {
        Self::with_versions(certificate, key, client_ca, &[&TLS13, &TLS12])
    }

    /// The settings for a certificate that the node renews itself, and that may have expired.
    #[doc(hidden)]
    pub fn issued(certificate: &[u8], key: &[u8], allows_tls12: bool) -> Result<Self, String> {
        let pair = pair(certificate, key, &provider()).map_err(|why| why.to_string())?;
        let expires_at = expiry(&pair.cert[0]).map_err(|why| why.to_string())?;
        let parts = Parts {
            pair: Some(pair.into()),
            versions: versions(allows_tls12),
            roots: None,
            given: Vec::new(),
        };
        Self::of(parts.into(), Vec::new(), expires_at)
    }

    /// Only the authorities of clients, for a node whose cluster issues its certificate.
    #[doc(hidden)]
    pub fn of_clients(client_ca: &[u8], allows_tls12: bool) -> Result<Self, String> {
        let given = certificates(client_ca)?;
        let parts = Parts {
            pair: None,
            versions: versions(allows_tls12),
            roots: Some(authorities(&given)?.into()),
            given,
        };
        Self::of(parts.into(), Vec::new(), UNIX_EPOCH)
    }

    pub(crate) fn has_certificate(&self) -> bool {
        self.parts.pair.is_some()
    }

    /// These settings, but whoever asks for a name of the cluster's own authority gets `issued`.
    pub(crate) fn beside(&self, issued: &Self) -> Self {
        let both = Arc::new(Both {
            own: self.parts.pair.clone(),
            issued: issued.parts.pair.clone(),
        });
        let configs = self.configs.each_ref().map(|config| {
            let mut config = ServerConfig::clone(config);
            config.cert_resolver = both.clone();
            Arc::new(config)
        });
        Self {
            configs,
            expires_at: if self.has_certificate() { self } else { issued }.expires_at,
            ..self.clone()
        }
    }

    /// Checks that a PEM file with certificates and a PEM file with a key can be used together, by
    /// a node or by a client. The dates are not checked.
    ///
    /// # Errors
    /// [`BadTls`], for the file that is wrong.
    pub fn check_pair(certificate: &[u8], key: &[u8]) -> Result<(), BadTls> {
        pair(certificate, key, &provider()).map(drop)
    }

    fn with_versions(
        certificate: &[u8],
        key: &[u8],
        client_ca: Option<&[u8]>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<Self, BadTls> {
        let pair = pair(certificate, key, &provider())?;
        let expires_at = expiry(&pair.cert[0]).map_err(|why| {
            BadTls::Certificate(format!("its first certificate cannot be read ({why})"))
        })?;
        if expires_at < SystemTime::now() {
            let since = expires_at.duration_since(UNIX_EPOCH).unwrap_or_default();
            let since = rfc3339(since.as_secs() * 1_000);
            let why = format!("the certificate expired on {since}: renew it");
            return Err(BadTls::Certificate(why));
        }
        let given = client_ca.map(certificates).transpose();
        let given = given.map_err(BadTls::ClientCa)?;
        let roots = given.as_deref().map(authorities).transpose();
        let parts = Parts {
            pair: Some(Arc::new(pair)),
            versions: versions.into(),
            roots: roots.map_err(BadTls::ClientCa)?.map(Arc::new),
            given: given.unwrap_or_default(),
        };
        Self::of(Arc::new(parts), Vec::new(), expires_at).map_err(BadTls::ClientCa)
    }

    /// Refuses the client certificates in these revocation lists, which are DER or PEM. As in etcd,
    /// a list does not expire, and an authority needs none. A list of an authority that signs no
    /// accepted certificate has no effect.
    ///
    /// # Errors
    /// Why the lists cannot be used.
    pub fn revoking(self, lists: &[u8]) -> Result<Self, String> {
        let mut all: Vec<_> = (CertificateRevocationListDer::pem_slice_iter(lists))
            .collect::<Result<_, _>>()
            .map_err(|why| format!("it is damaged ({why})"))?;
        if all.is_empty() {
            all.push(lists.to_vec().into());
        }
        // Of several lists of one issuer, webpki would read only the first.
        let mut issuers = BTreeSet::new();
        for list in &all {
            let list = BorrowedCertRevocationList::from_der(list).map_err(|why| {
                format!(
                    "expected a revocation list of version 2, as DER or with BEGIN X509 CRL ({why})"
                )
            })?;
            if !issuers.insert(CertRevocationList::from(list).issuer().to_vec()) {
                return Err("it has two lists of one authority: keep only the newest".into());
            }
        }
        for root in self.parts.roots.iter().flat_map(|store| &store.roots) {
            issuers.remove(&root.subject[..]);
        }
        Ok(Self {
            foreign_lists: issuers.len(),
            ..Self::of(self.parts.clone(), all, self.expires_at)?
        })
    }

    /// How many revocation lists are of an authority that is not in the CA file.
    #[doc(hidden)]
    pub fn foreign_lists(&self) -> usize {
        self.foreign_lists
    }

    fn of(
        parts: Arc<Parts>,
        revoked: Vec<CertificateRevocationListDer<'static>>,
        expires_at: SystemTime,
    ) -> Result<Self, String> {
        let provider = Arc::new(provider());
        let mut quick = CryptoProvider::clone(&provider);
        quick.kx_groups.retain(|it| it.name() != SLOW_GROUP);
        let providers = [Arc::new(quick), provider.clone()];
        let algorithms = provider.signature_verification_algorithms;
        let clients = parts.roots.clone().map(|roots| {
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
            let verifier = verifier
                .with_crls(revoked)
                .allow_unknown_revocation_status();
            verifier.build()
        });
        let clients = clients.transpose().map_err(|why| why.to_string())?;
        let clients = Arc::new(Clients::new(clients, parts.given.clone(), algorithms));
        let pair = Arc::new(Both {
            own: parts.pair.clone(),
            issued: None,
        });
        let configs = providers.map(|provider| {
            let mut config = ServerConfig::builder_with_provider(provider)
                .with_protocol_versions(&parts.versions)
                .expect("the provider has ciphers of both versions")
                .with_client_cert_verifier(clients.clone())
                .with_cert_resolver(pair.clone());
            config.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            Arc::new(config)
        });
        Ok(Self {
            configs,
            clients,
            parts,
            expires_at,
            foreign_lists: 0,
        })
    }

    /// When the node's certificate expires.
    pub fn expires_at(&self) -> SystemTime {
        self.expires_at
    }

    /// The settings for a client. `rustls` would choose P-384 whenever a client knows it. That
    /// takes a second round trip and many times the work, and protects no better than our keys do.
    /// So only a client that prefers P-384 gets it.
    pub(super) fn config(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let [quick, whole] = &self.configs;
        let known = &whole.crypto_provider().kx_groups;
        let mut offered = hello.named_groups().unwrap_or_default().iter();
        match offered.find(|&&group| known.iter().any(|it| it.name() == group)) {
            Some(&SLOW_GROUP) => whole.clone(),
            _ => quick.clone(),
        }
    }

    /// Whether this certificate chain is valid at `began`, the start of the connection.
    /// `shown` has the client certificate first, and then the intermediate certificates.
    pub(crate) fn accepts(&self, shown: &[CertificateDer<'_>], began: UnixTime) -> bool {
        shown.split_first().is_some_and(|(client, between)| {
            !self.clients.ignore(client)
                && self
                    .clients
                    .verify_client_cert(client, between, began)
                    .is_ok()
        })
    }
}

#[derive(Debug)]
struct Both {
    own: Option<Arc<CertifiedKey>>,
    issued: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for Both {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let is_ours = hello
            .server_name()
            .is_some_and(|it| it.ends_with(".dui.invalid"));
        let issued = self
            .issued
            .clone()
            .filter(|_| is_ours || self.own.is_none());
        issued.or_else(|| self.own.clone())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = f.debug_struct("Tls");
        text.field("expires_at", &self.expires_at);
        text.finish_non_exhaustive()
    }
}

#[expect(
    deprecated,
    reason = "other providers are large, and ring is here anyway"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn versions(allows_tls12: bool) -> Vec<&'static SupportedProtocolVersion> {
    [&TLS13]
        .into_iter()
        .chain(allows_tls12.then_some(&TLS12))
        .collect()
}

fn authorities(given: &[CertificateDer<'_>]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in given {
        let added = roots.add(certificate.clone());
        added.map_err(|why| format!("one of its certificates cannot be read ({why})"))?;
    }
    Ok(roots)
}

/// When a certificate expires.
fn expiry(certificate: &CertificateDer<'_>) -> Result<SystemTime, webpki::Error> {
    let certificate = EndEntityCert::try_from(certificate)?;
    // webpki has no function that returns the expiry date, but its `CertExpired` error
    // contains the date. So provoke this error: verify the certificate at a time in the
    // far future.
    let late = UnixTime::since_unix_epoch(Duration::MAX);
    let usage = KeyUsage::server_auth();
    let checked = certificate.verify_for_usage(&[], &[], &[], late, usage, None, None);
    match checked.err() {
        Some(webpki::Error::CertExpired { not_after, .. }) => {
            Ok(UNIX_EPOCH + Duration::from_secs(not_after.as_secs()))
        }
        other => Err(other.unwrap_or(webpki::Error::BadDerTime)),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn pem(kind: &str, der: &[u8]) -> Vec<u8> {
        let text = STANDARD.encode(der);
        format!("-----BEGIN {kind}-----\n{text}\n-----END {kind}-----\n").into()
    }

    /// A certificate is checked against the start time of its connection. So if a certificate
    /// expires after the handshake, a reload of the node's TLS files does not close the connection.
    #[test]
    fn a_certificate_may_expire_during_its_connection() {
        let key = KeyPair::generate().unwrap();
        // Each certificate is self-signed.
        let [node, client] = [3_000, 2_020].map(|year| {
            let mut params = CertificateParams::new(["ann".to_owned()]).unwrap();
            params.not_after = date_time_ymd(year, 1, 1);
            params.self_signed(&key).unwrap()
        });
        let [node, authority] = [&node, &client].map(|it| pem("CERTIFICATE", it.der()));
        let tls = Tls::new(
            &node,
            &pem("PRIVATE KEY", key.serialized_der()),
            Some(&authority),
        );
        let tls = tls.unwrap();
        let accepts = |years: u64| {
            let began = UnixTime::since_unix_epoch(Duration::from_secs(years * 365 * 86_400));
            tls.accepts(&[client.der().clone()], began)
        };
        assert!(accepts(49) && !accepts(51));
    }
}
