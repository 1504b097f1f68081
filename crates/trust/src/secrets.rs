//! Secrets: what only managers hold, and all that they derive from it.

use std::fmt::Write;

use constant_time_eq::constant_time_eq;
use dui_core::ManagersKeys;
use dui_kv::roster::{Standing, keys_at};
use prost::Message;

/// The secret of an invitation is this many random bytes, and then their tag.
const RANDOM_BYTES: usize = 12;

/// They never change, and are neither in the log nor in a backup.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct Secrets {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) root: Vec<u8>,
    /// PKCS #8.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) ca_key: Vec<u8>,
    /// The certificate of the authority, as DER.
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) ca: Vec<u8>,
}

pub fn digest(bytes: &[u8]) -> [u8; 16] {
    let mut digest = [0; 16];
    blake3::Hasher::new()
        .update(bytes)
        .finalize_xof()
        .fill(&mut digest);
    digest
}

/// Names a secret or a certificate in the roster.
pub fn id_of(bytes: &[u8]) -> String {
    digest(bytes).iter().fold(String::new(), |mut id, byte| {
        _ = write!(id, "{byte:02x}");
        id
    })
}

pub fn id_of_invitation(secret: &[u8]) -> String {
    id_of(secret)[..16].into()
}

/// A message behind its [`digest`], as the files of a host have it.
pub(crate) fn with_check(message: &impl Message) -> Vec<u8> {
    let bytes = message.encode_to_vec();
    [&digest(&bytes)[..], &bytes].concat()
}

/// The inverse of [`with_check`].
pub(crate) fn verified<M: Message + Default>(bytes: &[u8]) -> Option<M> {
    let (check, body) = bytes.split_first_chunk()?;
    (*check == digest(body)).then(|| M::decode(body).ok())?
}

impl Secrets {
    pub fn ca(&self) -> &[u8] {
        &self.ca
    }

    fn derived(&self, purpose: &str, input: &[u8]) -> [u8; 32] {
        blake3::keyed_hash(&blake3::derive_key(purpose, &self.root), input).into()
    }

    /// The cluster keys at a step of the rotation. One says nothing about the next.
    pub(crate) fn cluster_keys(&self, step: u64) -> Vec<Vec<u8>> {
        let key = |number: u64| {
            self.derived("dui cluster key", &number.to_be_bytes())
                .into()
        };
        keys_at(step).into_iter().map(key).collect()
    }

    /// The text of the managers' key file for a node with this role.
    pub(crate) fn managers_key(&self, is_manager: bool) -> String {
        let private = ManagersKeys::private_line(&self.derived("dui managers' key", &[]));
        match is_manager {
            true => private.to_string(),
            false => ManagersKeys::parse(&private)
                .expect("it is a key")
                .public_text(),
        }
    }

    /// The secret of an invitation. With the tag, a guess costs one hash, and never reaches the leader.
    pub fn invitation(&self, random: &[u8]) -> [u8; 20] {
        let (mut secret, random) = ([0; 20], &random[..RANDOM_BYTES]);
        secret.copy_from_slice(&[random, &self.derived("dui invitation", random)].concat()[..20]);
        secret
    }

    /// The invitation for workers that is known before the cluster exists.
    pub fn first_invitation(&self) -> [u8; 20] {
        self.invitation(&self.derived("dui first invitation", &[]))
    }

    /// The id of the invitation, if this cluster has made it.
    pub fn invitation_id(&self, secret: &[u8]) -> Option<String> {
        let is_ours = constant_time_eq(&self.invitation(secret.get(..RANDOM_BYTES)?), secret);
        is_ours.then(|| id_of_invitation(secret))
    }

    pub(crate) fn seal(&self, standing: &Standing) -> Vec<u8> {
        let bytes = standing.encode_to_vec();
        [&self.derived("dui seal", &bytes)[..], &bytes].concat()
    }

    pub(crate) fn unseal(&self, seal: &[u8]) -> Option<Standing> {
        let (tag, bytes) = seal.split_first_chunk::<32>()?;
        constant_time_eq(tag, &self.derived("dui seal", bytes))
            .then(|| Standing::decode(bytes).ok())?
    }
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secrets")
    }
}
