//! Certificates: creates test certificates for nodes, clients and CAs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};

/// A certificate authority (CA), with its own certificate in PEM format.
pub(crate) struct Authority {
    pub(crate) pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its key, in PEM format.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = params(name, &[]);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Self {
            pem: pem("CERTIFICATE", params.self_signed(&key).unwrap().der()),
            issuer: Issuer::new(params, key),
        }
    }

    /// Creates a certificate with this common name, for these hosts.
    pub(crate) fn sign(&self, name: &str, hosts: &[&str]) -> Identity {
        self.signed(params(name, hosts))
    }

    /// Creates a certificate with two common names.
    pub(crate) fn sign_twice_named(&self, first: &str, last: &str) -> Identity {
        let mut params = params(first, &[]);
        let common_name = DnType::CustomDnType(vec![2, 5, 4, 3]);
        params.distinguished_name.push(common_name, last);
        self.signed(params)
    }

    /// Creates a certificate that expired a minute ago.
    pub(crate) fn sign_expired(&self, name: &str, hosts: &[&str]) -> Identity {
        let mut params = params(name, hosts);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        params.not_after = date_time_ymd(1970, 1, 1) + (now - Duration::from_secs(60));
        self.signed(params)
    }

    /// Creates a certificate that becomes valid in ten minutes. It looks like a new
    /// certificate from a host whose clock is ahead.
    pub(crate) fn sign_early(&self, name: &str, hosts: &[&str]) -> Identity {
        let mut params = params(name, hosts);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        params.not_before = date_time_ymd(1970, 1, 1) + (now + Duration::from_secs(600));
        self.signed(params)
    }

    fn signed(&self, params: CertificateParams) -> Identity {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        Identity {
            certificate: pem("CERTIFICATE", certificate.der()),
            key: pem("PRIVATE KEY", key.serialized_der()),
        }
    }
}

/// Creates a self-signed certificate that is marked as an authority, as `openssl req -x509` does.
/// It is valid between the two years.
pub(crate) fn self_signed(name: &str, hosts: &[&str], [from, to]: [i32; 2]) -> Identity {
    let key = KeyPair::generate().unwrap();
    let mut params = params(name, hosts);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_before = date_time_ymd(from, 1, 1);
    params.not_after = date_time_ymd(to, 1, 1);
    Identity {
        certificate: pem("CERTIFICATE", params.self_signed(&key).unwrap().der()),
        key: pem("PRIVATE KEY", key.serialized_der()),
    }
}

/// Creates the parameters of a certificate. The certificate is valid from 1975, and
/// does not expire soon.
fn params(name: &str, hosts: &[&str]) -> CertificateParams {
    let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(hosts).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

fn pem(kind: &str, der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    format!("-----BEGIN {kind}-----\n{text}\n-----END {kind}-----\n")
}
