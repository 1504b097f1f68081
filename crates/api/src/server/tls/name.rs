//! Name: reads the names in a client's certificate.

use dui_client::{common_name, last_common_name};
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

/// What a certificate is called. A name that it lacks is empty.
#[derive(Debug, Default)]
pub(crate) struct Names {
    /// In the token file: the first common name, or else the first DNS name.
    pub(crate) line: String,
    /// As a user: the last common name, as in etcd.
    pub(crate) user: String,
}

impl Names {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Self {
        let Ok(certificate) = EndEntityCert::try_from(certificate) else {
            return Self::default();
        };
        let first = common_name(certificate.subject()).filter(|name| !name.is_empty());
        let line = first.or_else(|| certificate.valid_dns_names().next());
        Self {
            line: line.unwrap_or_default().into(),
            user: last_common_name(certificate.subject())
                .unwrap_or_default()
                .into(),
        }
    }
}
