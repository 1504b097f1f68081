//! Name: reads the name in a certificate.
//!
//! The name is the common name (CN) of the subject. If there is no common name, the first DNS name
//! is used.

use dui_client::common_name;
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

/// The name in a certificate. `None` if the certificate has no name, or cannot be parsed.
pub(super) fn name(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    let common = common_name(certificate.subject()).filter(|name| !name.is_empty());
    let name = common.or_else(|| certificate.valid_dns_names().next());
    name.map(str::to_owned)
}
