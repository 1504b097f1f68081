//! Verifier: decides whether the certificate of a node is valid.
//!
//! The rules are those of `rustls`, with two exceptions for a certificate that is itself in the
//! client's CA file. `openssl req -x509` makes such certificates, and `curl` accepts them:
//!
//! - The certificate may be marked as that of an authority.
//! - If it has no subjectAltName, its common name counts as the name of the host.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use webpki::EndEntityCert;

use crate::subject::common_name;

/// Recognises the certificate of an authority.
pub(crate) type Pin = Arc<dyn Fn(&[u8]) -> bool + Send + Sync>;

pub(crate) struct Verifier {
    /// If set, it takes the place of the CA file.
    pub(crate) pin: Option<Pin>,
    pub(crate) roots: RootCertStore,
    /// The certificates from which `roots` was made.
    pub(crate) given: Vec<CertificateDer<'static>>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn verify_pinned(
        &self,
        shown: &ParsedCertificate<'_>,
        authority: Option<&CertificateDer<'_>>,
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{ExpiredContext, NotValidYetContext};
        let refused = |why: &str| Error::General(why.into());
        let mut roots = RootCertStore::empty();
        roots.add(
            authority
                .ok_or_else(|| refused("this node belongs to another cluster than the token"))?
                .clone(),
        )?;
        let signed = |at| {
            verify_server_cert_signed_by_trust_anchor(shown, &roots, &[], at, self.algorithms.all)
        };
        match signed(now) {
            Err(Error::InvalidCertificate(
                ExpiredContext { not_after: at, .. } | NotValidYetContext { not_before: at, .. },
            )) => signed(at)?,
            verdict => verdict?,
        }
        verify_server_name(shown, name)
            .map_err(|_| refused("this node is no manager, so it gets no secret"))?;
        Ok(ServerCertVerified::assertion())
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier")
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(shown)?;
        if let Some(pin) = &self.pin {
            let authority = between.iter().find(|it| pin(it));
            return self.verify_pinned(&parsed, authority, host, now);
        }
        let is_given = self.given.iter().any(|given| given[..] == shown[..]);
        let (roots, all) = (&self.roots, self.algorithms.all);
        match verify_server_cert_signed_by_trust_anchor(&parsed, roots, between, now, all) {
            // `webpki` checks the dates first, so they are valid if it reports this error.
            Err(Error::InvalidCertificate(why))
                if is_given && cause(&why) == Some(&webpki::Error::CaUsedAsEndEntity) => {}
            signed => signed?,
        }
        match verify_server_name(&parsed, host) {
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if is_given && presented.is_empty() => verify_common_name(shown, host)?,
            named => named?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, shown, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, shown, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The error of `webpki`, if `rustls` has no variant of its own for it.
pub(crate) fn cause(error: &CertificateError) -> Option<&webpki::Error> {
    match error {
        CertificateError::Other(other) => other.0.downcast_ref(),
        _ => None,
    }
}

fn verify_common_name(shown: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
    let parsed = EndEntityCert::try_from(shown).map_err(|_| CertificateError::BadEncoding)?;
    let name = common_name(parsed.subject());
    if name.is_some_and(|name| is_name_of(name, host)) {
        return Ok(());
    }
    let wrong = CertificateError::NotValidForNameContext {
        expected: host.to_owned(),
        presented: name.map(str::to_owned).into_iter().collect(),
    };
    Err(wrong.into())
}

/// A `*` stands for the first label of a host name, if at least two labels follow.
fn is_name_of(name: &str, host: &ServerName<'_>) -> bool {
    match (name.strip_prefix("*."), host) {
        (Some(domain), ServerName::DnsName(host)) => {
            let parent = host.as_ref().split_once('.');
            domain.contains('.') && parent.is_some_and(|(_, it)| it.eq_ignore_ascii_case(domain))
        }
        _ => name.eq_ignore_ascii_case(&host.to_str()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_common_name_is_a_host_or_a_wildcard_for_one_label() {
        for (name, host, expected) in [
            ("Ann.example", "ann.example", true),
            ("ann.example", "bo.example", false),
            ("10.0.0.7", "10.0.0.7", true),
            ("*.dui.example", "ann.dui.example", true),
            ("*.dui.example", "a.b.dui.example", false),
            ("*.dui.example", "dui.example", false),
            ("*.example", "ann.example", false),
            ("*.0.0.7", "10.0.0.7", false),
        ] {
            let host = ServerName::try_from(host).unwrap();
            assert_eq!(is_name_of(name, &host), expected, "{name} {host:?}");
        }
    }
}
