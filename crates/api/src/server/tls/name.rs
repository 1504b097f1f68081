//! Name: reads the names in a client's certificate.

use dui_client::{common_name, last_common_name};
use dui_trust::certificate::TOKEN_ISSUER;
use dui_trust::join_token::TOKEN_START;
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

/// What a certificate is called. A name that it lacks is empty.
#[derive(Debug, Default)]
pub(crate) struct Names {
    /// In the token file: the first common name, or else the first DNS name.
    pub(crate) line: String,
    /// As a user: the last common name, as in etcd.
    pub(crate) user: String,
    /// The [secret](token_of) of the token for which it stands. It then has no name.
    pub(crate) token: Option<String>,
}

impl Names {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Self {
        let token = token_of(certificate);
        let (Ok(certificate), None) = (EndEntityCert::try_from(certificate), &token) else {
            return Self {
                token,
                ..Self::default()
            };
        };
        let first = common_name(certificate.subject()).filter(|name| !name.is_empty());
        let line = first.or_else(|| certificate.valid_dns_names().next());
        Self {
            token,
            line: line.unwrap_or_default().into(),
            user: last_common_name(certificate.subject())
                .unwrap_or_default()
                .into(),
        }
    }
}

/// The secret of the token for which a certificate stands. A worker forwards it like any other.
///
/// No header can have its line break. So whoever knows the certificate still needs its key.
pub(crate) fn token_of(certificate: &CertificateDer<'_>) -> Option<String> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    let is_token = common_name(parsed.issuer())? == TOKEN_ISSUER;
    is_token.then(|| format!("{TOKEN_START}\n{}", blake3::hash(certificate)))
}
