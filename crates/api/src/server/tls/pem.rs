//! PEM: reads certificates and their key, and finds out which file is wrong, and why.

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use webpki::EndEntityCert;

/// Which file cannot be used for TLS, and why. The error message never contains a part
/// of a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadTls {
    /// The file with the certificate of the node.
    #[error("{0}")]
    Certificate(String),
    /// The file with the private key of the node.
    #[error("{0}")]
    Key(String),
    /// The file with the authorities that sign the certificates of clients.
    #[error("{0}")]
    ClientCa(String),
}

/// Reads the certificates in a PEM text. There must be at least one.
pub(super) fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let why = match CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>() {
        Ok(all) if !all.is_empty() => return Ok(all),
        Ok(_) if text.trim_ascii().is_empty() => "it is empty",
        Ok(_) => "it has no certificate",
        Err(_) => "it is cut off or damaged",
    };
    Err(format!(
        "{why}: expected PEM text that begins with BEGIN CERTIFICATE"
    ))
}

/// Reads a chain of certificates, and the key of its first certificate.
pub(super) fn pair(
    certificate: &[u8],
    key: &[u8],
    provider: &CryptoProvider,
) -> Result<CertifiedKey, BadTls> {
    let chain = certificates(certificate).map_err(BadTls::Certificate)?;
    // Do not show the error, because it might contain a part of the key.
    let parsed = PrivateKeyDer::from_pem_slice(key).map_err(|_| BadTls::Key(no_key(key)))?;
    let key = provider.key_provider.load_private_key(parsed);
    let key = key.map_err(|why| {
        BadTls::Key(format!(
            "the key cannot be used ({why}): create a key of the type ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits"
        ))
    })?;
    let matches = |certificate: &CertificateDer<'static>| {
        let alone = CertifiedKey::new(vec![certificate.clone()], key.clone());
        alone.keys_match().is_ok()
    };
    let why = match (chain.iter().position(matches), EndEntityCert::try_from(&chain[0]).err()) {
        (Some(0), _) => return Ok(CertifiedKey::new(chain, key)),
        (Some(index), _) => format!(
            "the key belongs to certificate {} of this file: put that certificate first, and the authorities after it",
            index + 1
        ),
        (None, Some(webpki::Error::UnsupportedCertVersion)) => {
            "its first certificate is of X.509 version 1, and version 3 is needed: sign it again with an extension such as subjectAltName (openssl x509 -req -extfile FILE)".into()
        }
        (None, Some(why)) => format!("its first certificate cannot be read ({why})"),
        (None, None) => {
            let why = "the key does not match the certificate: pass the two files that were made together";
            return Err(BadTls::Key(why.into()));
        }
    };
    Err(BadTls::Certificate(why))
}

/// Why a text has no key.
fn no_key(text: &[u8]) -> String {
    let has = |word: &[u8]| text.windows(word.len()).any(|part| part == word);
    let why = if text.trim_ascii().is_empty() {
        "it is empty, so it has no key"
    } else if has(b"ENCRYPTED") {
        return "its key has a password: remove the password with \"openssl pkey\"".into();
    } else if has(b"PRIVATE KEY-----") {
        "its key is cut off, damaged or of another format"
    } else if has(b"BEGIN CERTIFICATE") {
        "it has a certificate, but no key"
    } else {
        "it has no key"
    };
    format!("{why}: expected PEM text that begins with BEGIN PRIVATE KEY")
}
