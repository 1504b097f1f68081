//! Clients: decides whether the certificate of a client is valid.
//!
//! One that [stands for a token](token_of) needs only the proof of its key. Without a CA file, any
//! other is ignored.
//!
//! With one, the rules are those of `rustls`, with one exception: a certificate that is itself in the
//! file may be marked as that of an authority. `openssl req -x509` makes such certificates, and etcd
//! accepts them. Whoever has its key could sign any other certificate anyway.

use std::sync::Arc;

use dui_trust::certificate::TOKEN_ISSUER;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::name::token_of;

#[derive(Debug)]
pub(super) struct Clients {
    /// `None` without a CA file.
    usual: Option<Arc<dyn ClientCertVerifier>>,
    /// The certificates in the CA file.
    given: Vec<CertificateDer<'static>>,
    /// Without these, a browser would offer its user all certificates that it has.
    issuers: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Clients {
    pub(super) fn new(
        usual: Option<Arc<dyn ClientCertVerifier>>,
        given: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        // DER: a set with a sequence of the id of "common name" and a text.
        let length = TOKEN_ISSUER.len() as u8;
        let head = [
            0x31,
            length + 9,
            0x30,
            length + 7,
            6,
            3,
            0x55,
            4,
            3,
            0x0c,
            length,
        ];
        let mut issuers = vec![DistinguishedName::in_sequence(
            &[&head, TOKEN_ISSUER.as_bytes()].concat(),
        )];
        issuers.extend(usual.iter().flat_map(|it| it.root_hint_subjects()).cloned());
        Self {
            usual,
            given,
            issuers,
            algorithms,
        }
    }

    /// Whether nothing of this certificate is verified, so that it must not count.
    pub(super) fn ignore(&self, shown: &CertificateDer<'_>) -> bool {
        self.usual.is_none() && token_of(shown).is_none()
    }
}

impl ClientCertVerifier for Clients {
    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let Some(usual) = self.usual.as_ref().filter(|_| token_of(shown).is_none()) else {
            return Ok(ClientCertVerified::assertion());
        };
        match usual.verify_client_cert(shown, between, now) {
            // `webpki` checks the dates first, so they are valid if it reports this error.
            Err(Error::InvalidCertificate(CertificateError::Other(why)))
                if why.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity)
                    && self.given.iter().any(|given| given[..] == shown[..]) =>
            {
                Ok(ClientCertVerified::assertion())
            }
            verified => verified,
        }
    }

    /// A client can send a token instead.
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.ignore(shown) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => verify_tls12_signature(message, shown, signature, &self.algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.ignore(shown) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => verify_tls13_signature(message, shown, signature, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.algorithms.supported_schemes();
        // etcd's client sends its certificate whatever the issuers, and gives up if no scheme fits
        // its key. Those that etcd makes have P-521, which we cannot verify but can ignore.
        if self.usual.is_none() {
            schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        }
        schemes
    }
}
