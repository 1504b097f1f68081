//! System: the time and the random numbers that `dui_trust` takes as arguments.

use std::sync::LazyLock;
use std::time::UNIX_EPOCH;

use dui_node::core::Now;
use dui_trust::ca;
use dui_trust::certificate::{CannotSign, Certificate};
use dui_trust::secrets::Secrets;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use ring::rand::{SystemRandom, generate};

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the system gives no randomness")]
pub struct NoRandomness;

/// The monotonic time is that of tokio's timers, so a sleep for a difference of two ends on time.
pub fn now() -> Now {
    static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    Now {
        mono: tokio::time::Instant::from_std(*START).elapsed(),
        wall_ms: UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64,
    }
}

pub fn random() -> Result<[u8; 32], NoRandomness> {
    let bytes = generate(&SystemRandom::new()).map_err(|_| NoRandomness)?;
    Ok(bytes.expose())
}

/// A private key of P-256, as PKCS #8.
pub fn new_key() -> Result<Vec<u8>, NoRandomness> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(|_| NoRandomness)?;
    Ok(key.serialize_der())
}

pub fn sign(secrets: &Secrets, certificate: &Certificate) -> Result<Vec<u8>, CannotSign> {
    let serial = random().map_err(|why| CannotSign(why.to_string()))?;
    ca::sign(secrets, certificate, &serial[..16])
}
