//! Trust: which certificates a client accepts, and which certificate the client sends.

use std::error::Error as StdError;
use std::sync::Arc;
use std::{fmt, io};

use rustls::client::Resumption;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{AlertDescription, CertificateError, ClientConfig, InvalidMessage, RootCertStore};

use crate::error::Error;
use crate::verifier::{Pin, Verifier, cause};

/// The TLS settings of a client. With the default settings, the client trusts no node.
#[derive(Clone)]
pub(crate) struct Trust(Arc<ClientConfig>);

impl Default for Trust {
    fn default() -> Self {
        Self(Arc::new(config(RootCertStore::empty(), Vec::new(), None)))
    }
}

impl Trust {
    pub(crate) fn config(&self) -> Arc<ClientConfig> {
        self.0.clone()
    }

    /// Sets the certificate authorities, in PEM format. The client accepts a node only if one of
    /// these authorities has signed the node's certificate.
    pub(crate) fn set_authorities(&mut self, text: &[u8]) -> Result<(), Error> {
        let mut roots = RootCertStore::empty();
        let given = certificates(text)?;
        for certificate in &given {
            let added = roots.add(certificate.clone());
            added.map_err(|why| bad(format!("one of the certificates cannot be read ({why})")))?;
        }
        self.replace(config(roots, given, None));
        Ok(())
    }

    pub(crate) fn pin(&mut self, pin: Pin) {
        self.replace(config(RootCertStore::empty(), Vec::new(), Some(pin)));
    }

    fn replace(&mut self, mut config: ClientConfig) {
        config.client_auth_cert_resolver = self.0.client_auth_cert_resolver.clone();
        self.0 = Arc::new(config);
    }

    /// Sets the client certificate and its key. The client presents the certificate if a node asks
    /// for it.
    pub(crate) fn set_identity(&mut self, certificate: &[u8], key: &[u8]) -> Result<(), Error> {
        let chain = certificates(certificate)?;
        // Do not show the error of the parser, because it might contain a part of
        // the key.
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| {
            bad(
                "there is no key: expected PEM text that begins with BEGIN PRIVATE KEY, without a \
                 password",
            )
        })?;
        let identity = CertifiedKey::from_der(chain, key, self.0.crypto_provider());
        let identity = identity.map_err(|why| {
            bad(match why {
                rustls::Error::InconsistentKeys(_) => {
                    "the key does not match the first certificate: give the two files that were \
                     made together, with the client's own certificate first"
                        .into()
                }
                rustls::Error::InvalidCertificate(why) => {
                    format!("the certificate cannot be used ({why})")
                }
                why => format!("the key cannot be used ({why})"),
            })
        })?;
        let mut config = ClientConfig::clone(&self.0);
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity));
        self.0 = Arc::new(config);
        Ok(())
    }
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust")
    }
}

#[expect(
    deprecated,
    reason = "other providers are large, and ring is here anyway"
)]
fn config(
    roots: RootCertStore,
    given: Vec<CertificateDer<'static>>,
    pin: Option<Pin>,
) -> ClientConfig {
    let provider = Arc::new(ring::default_provider());
    let verifier = Verifier {
        roots,
        given,
        algorithms: provider.signature_verification_algorithms,
        pin,
    };
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_protocol_versions(&[&TLS13, &TLS12]);
    let builder = builder.expect("the provider has ciphers of both versions");
    let builder = builder.dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = builder.with_no_client_auth();
    // Nodes do not support TLS session resumption.
    config.resumption = Resumption::disabled();
    config
}

fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        _ => Err(bad(
            "there is no certificate: expected PEM text that begins with BEGIN CERTIFICATE",
        )),
    }
}

fn bad(why: impl Into<String>) -> Error {
    Error::BadCertificate(why.into())
}

/// For a TLS error, returns a text that explains the problem and how to fix it.
pub(crate) fn explain(error: &(dyn StdError + 'static)) -> Option<String> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(found) = error.downcast_ref::<rustls::Error>() {
            return Some(explained(found));
        }
        // The `source` method of an `io::Error` skips the wrapped error, so use
        // `get_ref` to get it.
        let wrapped = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        cause = match wrapped {
            Some(wrapped) => Some(wrapped),
            None => error.source(),
        };
    }
    None
}

fn explained(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(why) => certificate(why),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "this port has no TLS: use http://".into()
        }
        rustls::Error::AlertReceived(
            alert @ (AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA),
        ) => format!(
            "the node refuses the client's certificate ({alert:?}): pass a valid certificate from an authority that the node trusts (--client-cert, --client-key)"
        ),
        rustls::Error::General(why) => why.clone(),
        other => other.to_string(),
    }
}

/// What is wrong with the certificate of a node.
fn certificate(why: &CertificateError) -> String {
    match why {
        // `BadSignature` also occurs if an unknown certificate authority (CA) has signed the
        // certificate, and this CA has the same name as a trusted CA. This is common if the same
        // program has created both CAs.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "this client does not know the authority that has signed the node's certificate: pass \
             the authority's certificate (--ca-file or DUI_CA_FILE)"
                .into()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!(
                "{why}: use a name that is in the certificate, or create a certificate for this \
                 name"
            )
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the node's certificate has expired: renew it on the node".into()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the node's certificate is not valid yet: compare the clocks of both hosts".into()
        }
        other if cause(other) == Some(&webpki::Error::CaUsedAsEndEntity) => {
            "the node's certificate is self-signed or that of an authority, and this client does \
             not have it: pass this very certificate (--ca-file or DUI_CA_FILE)"
                .into()
        }
        other if cause(other) == Some(&webpki::Error::UnsupportedCertVersion) => {
            "the node's certificate is of X.509 version 1: create one of version 3, with a \
             subjectAltName"
                .into()
        }
        other => format!("the node's certificate cannot be used ({other})"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_error_of_tls_is_found_below_those_that_wrap_it() {
        let inner = rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let wrapped = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, inner));
        let text = explain(&wrapped).unwrap();
        assert!(text.contains("--ca-file"), "{text}");
        assert_eq!(explain(&io::Error::other("refused")), None);
    }

    #[test]
    fn files_that_cannot_be_used_are_named_without_their_text() {
        let mut trust = Trust::default();
        let secret = b"-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----\n";
        for text in [&b""[..], b"no certificate", secret] {
            let refused = trust.set_authorities(text).unwrap_err().to_string();
            assert!(refused.contains("BEGIN CERTIFICATE"), "{refused}");
            let refused = trust.set_identity(text, secret).unwrap_err().to_string();
            assert!(!refused.contains("hunter2"), "{refused}");
        }
    }
}
