//! CA: the cluster's own authority. Its keys are P-256, because browsers refuse Ed25519.
//!
//! Private keys come in as PKCS #8. The nonce of a signature is the only random number in this crate
//! that is no argument: ring draws it, and no decision depends on it.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, date_time_ymd,
};

use crate::certificate::{CannotSign, Certificate, TOKEN_ISSUER};
use crate::secrets::{Secrets, id_of};

/// The secrets of a new cluster.
pub fn found(root: [u8; 32], ca_key: Vec<u8>) -> Result<Secrets, CannotSign> {
    let key = key_pair(&ca_key)?;
    let ca = authority(&key).self_signed(&key).map_err(failed)?;
    Ok(Secrets {
        root: root.into(),
        ca: ca.der().to_vec(),
        ca_key,
    })
}

/// Returns DER. The certificate is for servers only, so that a node never passes for a client.
///
/// `serial` must be random: Firefox refuses a number that comes twice.
pub fn sign(secrets: &Secrets, it: &Certificate, serial: &[u8]) -> Result<Vec<u8>, CannotSign> {
    let at = |unix_ms| date_time_ymd(1970, 1, 1) + Duration::from_millis(unix_ms);
    let mut params = CertificateParams::new(Vec::from_iter(it.names.clone())).map_err(failed)?;
    let subject = format!("dui host {}", it.host);
    params.distinguished_name.push(DnType::CommonName, subject);
    params.serial_number = Some(serial.to_vec().into());
    params.not_before = at(it.validity.not_before_ms());
    params.not_after = at(it.validity.not_after_ms());
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let signer = key_pair(&secrets.ca_key)?;
    let issuer = Issuer::new(authority(&signer), signer);
    let signed = params.signed_by(&PublicKey(&it.key), &issuer);
    Ok(signed.map_err(failed)?.der().to_vec())
}

/// A certificate that stands for a token, as DER. No authority signs it, so it never passes for that
/// of a node. Nodes know it by its hash, and the token decides when it ends.
pub fn of_token(name: &str, private: &[u8]) -> Result<Vec<u8>, CannotSign> {
    let key = key_pair(private)?;
    let [mut issuer, mut params] = [authority(&key), authority(&key)];
    issuer
        .distinguished_name
        .push(DnType::CommonName, TOKEN_ISSUER);
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let signed = params.signed_by(&key, &Issuer::new(issuer, &key));
    Ok(signed.map_err(failed)?.der().to_vec())
}

pub fn public_key(private: &[u8]) -> Result<Vec<u8>, CannotSign> {
    Ok(key_pair(private)?.der_bytes().into())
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

fn key_pair(private: &[u8]) -> Result<KeyPair, CannotSign> {
    KeyPair::try_from(private).map_err(failed)
}

fn failed(error: rcgen::Error) -> CannotSign {
    CannotSign(error.to_string())
}
