//! Managers' key: the Ed25519 pair with which a node proves that it is a manager.
//!
//! Every node has the cluster key, so that key cannot tell a manager from a worker. Managers also
//! hold the private half of this pair, and all nodes the public half.
//!
//! ```text
//! private BASE64    the first such line signs
//! public BASE64
//! proof optional    without this line, the node demands the proof
//! ```
//!
//! Any 32 bytes are a private half, so a public half under the wrong label would become a key that
//! every worker knows. A checksum that depends on the label prevents this. The encodings of RFC 8410
//! also say which half they are, so they are accepted too: Helm can make no other.

use std::fmt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use zeroize::Zeroizing;

use crate::id::NodeId;
use crate::keyring::{KEYS_MAX, KeyFingerprint, Keyring, without_mark};
use crate::types::Role;

const PRIVATE: &str = "private";
const PUBLIC: &str = "public";
/// What precedes the 32 bytes of each half in DER.
const DER: [(&str, &[u8]); 2] = [
    (
        PRIVATE,
        b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20",
    ),
    (PUBLIC, b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00"),
];
const REMEDY: &str = "make the managers' file with \"dui keys generate --managers\", and the \
                      workers' file with \"dui keys public\"";

/// The managers' keys of one node. There are several during a rotation. The default has none: such
/// a node signs nothing, and takes every member at its word.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManagersKeys {
    keys: Vec<Pair>,
    optional: bool,
}

/// Why a node cannot use these managers' keys. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ManagersKeyError {
    /// A proof is bound to an encrypted stream. Without one, anybody could take the stream over.
    #[error(
        "a managers' key needs a cluster key: make one with \"dui keys generate\", and give it to \
         every node with --key-file"
    )]
    NoClusterKey,
    /// Whoever broke into this worker would be a manager.
    #[error(
        "this node is a worker, but has the private half of the managers' key: give it the file \
         that \"dui keys public\" makes"
    )]
    PrivateOnWorker,
    /// The other nodes would refuse this manager.
    #[error(
        "this node is a manager, but has only the public half of the managers' key: give it the \
         file of another manager, or start it with --role worker"
    )]
    PublicOnManager,
}

/// The hash of something that a manager signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Statement(pub(crate) [u8; 32]);

/// The two ends of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The node that has opened the stream.
    Caller,
    /// The node that has accepted it.
    Callee,
}

/// A manager's signature, with the fingerprint of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signature {
    key: KeyFingerprint,
    bytes: [u8; 64],
}

#[derive(Clone)]
struct Pair {
    fingerprint: KeyFingerprint,
    public: [u8; 32],
    private: Option<Arc<Ed25519KeyPair>>,
}

impl ManagersKeys {
    /// The line with which a node signs and verifies, but does not yet demand the proof.
    pub const OPTIONAL: &str = "proof optional";

    /// Parses the contents of a managers' key file.
    ///
    /// # Errors
    /// The number of the invalid line (from 1), and the reason. It contains no part of a key.
    pub fn parse(text: &str) -> Result<Self, (usize, String)> {
        let mut parsed = Self::default();
        for (number, line) in (1..).zip(without_mark(text).lines()) {
            let line = line.split('#').next().unwrap_or_default().trim();
            let words: Vec<&str> = line.split_whitespace().collect();
            let pair = match words[..] {
                [] => continue,
                ["proof", "optional"] => {
                    parsed.optional = true;
                    continue;
                }
                [label @ (PRIVATE | PUBLIC), text] => Pair::parse(label, text),
                _ if Keyring::parse(line).is_ok() => Err(format!(
                    "this is a cluster key, not a managers' key: {REMEDY}"
                )),
                _ => Err(format!(
                    "expected \"private KEY\", \"public KEY\" or \"{}\": {REMEDY}",
                    Self::OPTIONAL
                )),
            };
            parsed.add(pair.map_err(|problem| (number, problem))?);
            if parsed.keys.len() > KEYS_MAX {
                let problem = format!("there are more than {KEYS_MAX} keys: remove the old ones");
                return Err((number, problem));
            }
        }
        if parsed.is_empty() {
            return Err((1, format!("there is no key in it: {REMEDY}")));
        }
        Ok(parsed)
    }

    /// The line of a managers' file for the key that is derived from 32 random bytes.
    pub fn private_line(seed: &[u8; 32]) -> Zeroizing<String> {
        line(PRIVATE, seed)
    }

    /// The contents of the workers' file: the same keys and the same demand, without a secret.
    pub fn public_text(&self) -> String {
        let lines = self.keys.iter().map(|key| line(PUBLIC, &key.public));
        let mut text: String = lines.map(|line| line.to_string()).collect();
        if self.optional {
            text.extend([Self::OPTIONAL, "\n"]);
        }
        text
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether the node refuses a manager that does not prove one of these keys.
    pub fn demands_proof(&self) -> bool {
        !self.is_empty() && !self.optional
    }

    /// The key that signs. `None` if there is no private half.
    pub fn signer(&self) -> Option<KeyFingerprint> {
        let signer = self.keys.iter().find(|key| key.private.is_some());
        signer.map(|key| key.fingerprint)
    }

    /// The fingerprints of all keys, in their order.
    pub fn fingerprints(&self) -> Vec<KeyFingerprint> {
        self.keys.iter().map(|key| key.fingerprint).collect()
    }

    /// Whether signatures of this key count.
    pub fn has(&self, fingerprint: KeyFingerprint) -> bool {
        self.keys.iter().any(|key| key.fingerprint == fingerprint)
    }

    /// Checks that a node with this role and these cluster keys can use the keys.
    ///
    /// # Errors
    /// See [`ManagersKeyError`].
    pub fn fit(&self, role: Role, cluster_keys: &Keyring) -> Result<(), ManagersKeyError> {
        match (role, self.signer()) {
            _ if self.is_empty() => Ok(()),
            _ if cluster_keys.primary().is_none() => Err(ManagersKeyError::NoClusterKey),
            (Role::Worker, Some(_)) => Err(ManagersKeyError::PrivateOnWorker),
            (Role::Manager, None) if self.demands_proof() => Err(ManagersKeyError::PublicOnManager),
            _ => Ok(()),
        }
    }

    /// Signs with the first private half. `None` if there is none.
    pub fn sign(&self, statement: Statement) -> Option<Signature> {
        self.keys.iter().find_map(|key| {
            let signature = key.private.as_ref()?.sign(&statement.0);
            Some(Signature {
                key: key.fingerprint,
                bytes: signature.as_ref().try_into().ok()?,
            })
        })
    }

    /// Whether one of the keys has made `signature` for `statement`. Takes about 0.1 ms.
    pub fn verifies(&self, statement: Statement, signature: &Signature) -> bool {
        let mut named = self
            .keys
            .iter()
            .filter(|it| it.fingerprint == signature.key);
        named.any(|key| {
            let public = UnparsedPublicKey::new(&ED25519, key.public);
            public.verify(&statement.0, &signature.bytes).is_ok()
        })
    }

    /// A file may have both halves of one key, for example if somebody has joined two files.
    fn add(&mut self, pair: Pair) {
        let same = |key: &Pair| key.public == pair.public;
        if pair.private.is_some() {
            self.keys.retain(|key| !same(key) || key.private.is_some());
        }
        if !self.keys.iter().any(same) {
            self.keys.push(pair);
        }
    }
}

impl Statement {
    /// "The node `id` is this side of the stream with this handshake hash."
    ///
    /// Each stream has another hash, so a recorded proof is useless, and so is one that a node in
    /// the middle passes on. The side keeps a node from sending a proof back to its author.
    pub fn of_stream(handshake: &[u8], side: Side, id: NodeId) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("dui v1 signed stream");
        hasher.update(&[u8::from(side == Side::Callee)]);
        hasher.update(&id.to_bytes()).update(handshake);
        Self(hasher.finalize().into())
    }
}

impl Signature {
    /// The length of [`Signature::to_bytes`].
    pub const BYTES: usize = 4 + 64;

    /// The key that claims to have signed.
    pub fn key(&self) -> KeyFingerprint {
        self.key
    }

    /// The fingerprint of the key, followed by the signature.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&self.key.0[..], &self.bytes].concat()
    }

    /// The inverse of [`Signature::to_bytes`]. `None` if the length is wrong.
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        let (key, bytes) = bytes.split_first_chunk()?;
        Some(Self {
            key: KeyFingerprint(*key),
            bytes: bytes.try_into().ok()?,
        })
    }
}

impl Pair {
    fn parse(label: &str, text: &str) -> Result<Self, String> {
        let damaged = || "this key is damaged or incomplete: copy the file again".to_owned();
        let bytes = Zeroizing::new(STANDARD.decode(text).map_err(|_| damaged())?);
        let (found, half) = half_in(&bytes).ok_or_else(damaged)?;
        if found != label {
            return Err(format!(
                "this is a {found} half, but its line begins with \"{label}\": {REMEDY}"
            ));
        }
        if found == PUBLIC {
            return Ok(Self::new(*half, None));
        }
        let private = Ed25519KeyPair::from_seed_unchecked(half).map_err(|_| damaged())?;
        let public = private.public_key().as_ref().try_into();
        Ok(Self::new(public.map_err(|_| damaged())?, Some(private)))
    }

    fn new(public: [u8; 32], private: Option<Ed25519KeyPair>) -> Self {
        let [a, b, c, d, ..] = blake3::derive_key("dui v1 managers' key fingerprint", &public);
        Self {
            fingerprint: KeyFingerprint([a, b, c, d]),
            public,
            private: private.map(Arc::new),
        }
    }
}

/// Which half `bytes` encode, and that half.
fn half_in(bytes: &[u8]) -> Option<(&'static str, &[u8; 32])> {
    let (half, check) = bytes.split_first_chunk()?;
    DER.into_iter().find_map(|(label, start)| {
        let standard = bytes.strip_prefix(start).and_then(|it| it.try_into().ok());
        let own = (check == checksum(label, half)).then_some(half);
        Some((label, own.or(standard)?))
    })
}

impl PartialEq for Pair {
    fn eq(&self, other: &Self) -> bool {
        (self.public, self.private.is_some()) == (other.public, other.private.is_some())
    }
}

impl Eq for Pair {}

impl fmt::Debug for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = self.private.as_ref().map_or(PUBLIC, |_| PRIVATE);
        write!(f, "{label} {}", self.fingerprint)
    }
}

fn checksum(label: &str, half: &[u8; 32]) -> [u8; 4] {
    let [a, b, c, d, ..] = *blake3::keyed_hash(half, label.as_bytes()).as_bytes();
    [a, b, c, d]
}

fn line(label: &str, half: &[u8; 32]) -> Zeroizing<String> {
    let bytes = Zeroizing::new([&half[..], &checksum(label, half)].concat());
    // A string that grew would leave a copy of the secret behind.
    let mut line = Zeroizing::new(String::with_capacity(64));
    line.extend([label, " "]);
    STANDARD.encode_string(&bytes[..], &mut line);
    line.push('\n');
    line
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const CLUSTER_KEY: &str = "a2tra2tra2tra2tra2tra2tra2tra2tra2tra2tra2s=";

    fn private(seeds: &[u8]) -> String {
        let line = |seed: &u8| ManagersKeys::private_line(&[*seed; 32]).to_string();
        seeds.iter().map(line).collect()
    }

    fn keys(text: &str) -> ManagersKeys {
        ManagersKeys::parse(text).unwrap()
    }

    #[test]
    fn the_public_half_verifies_one_side_of_one_stream_and_signs_nothing() {
        let manager = keys(&private(&[1]));
        let worker = keys(&manager.public_text());
        let said = Statement::of_stream(&[7; 32], Side::Caller, NodeId(1));
        let signature = manager.sign(said).unwrap();
        assert!(worker.verifies(said, &signature));
        assert_eq!(worker.sign(said), None);
        assert!(!keys(&private(&[2])).verifies(said, &signature));
        for other in [
            Statement::of_stream(&[8; 32], Side::Caller, NodeId(1)),
            Statement::of_stream(&[7; 32], Side::Callee, NodeId(1)),
            Statement::of_stream(&[7; 32], Side::Caller, NodeId(2)),
        ] {
            assert!(!worker.verifies(other, &signature));
        }
    }

    #[test]
    fn a_pair_from_openssl_or_helm_works_and_cannot_be_swapped() {
        let private = "MC4CAQAwBQYDK2VwBCIEIMXp7whGnpEC4WMuzzzskmvvt1PJOAezrXdAdWBelZ4Q";
        let public = "MCowBQYDK2VwAyEArUD1WUVOYpoRwgS8oj31btaVhKjzm23fzLCOvv0XrbE=";
        let manager = keys(&format!("private {private}"));
        assert_eq!(
            keys(&format!("public {public}")),
            keys(&manager.public_text())
        );
        for line in [format!("private {public}"), format!("public {private}")] {
            assert!(
                ManagersKeys::parse(&line)
                    .unwrap_err()
                    .1
                    .contains("half, but")
            );
        }
    }

    #[test]
    fn the_first_private_half_signs_wherever_the_public_ones_are() {
        let public = keys(&private(&[1, 2, 3])).public_text();
        let joined = keys(&format!("\u{feff}{public}# both\r\n{}", private(&[2, 1])));
        assert_eq!(joined.signer(), keys(&private(&[2])).signer());
        assert_eq!(joined.fingerprints().len(), 3);
    }

    #[test]
    fn a_file_demands_the_proof_unless_it_says_otherwise() {
        assert!(keys(&private(&[1])).demands_proof());
        let optional = keys(&format!("{}proof optional\n", private(&[1])));
        assert!(!optional.demands_proof() && !keys(&optional.public_text()).demands_proof());
        assert!(!ManagersKeys::default().demands_proof());
    }

    #[test]
    fn a_wrong_line_is_named_and_never_quoted() {
        let (secret, public) = (private(&[1]), keys(&private(&[1])).public_text());
        for (text, number, told) in [
            (secret.replace(PRIVATE, PUBLIC), 1, "is a private half"),
            (public.replace(PUBLIC, PRIVATE), 1, "is a public half"),
            (format!("{public}{}", &secret[..40]), 2, "damaged"),
            (secret.replacen("AQEB", "AQEC", 1), 1, "damaged"),
            (format!("private {CLUSTER_KEY}"), 1, "damaged"),
            (format!("\n{CLUSTER_KEY}"), 2, "is a cluster key"),
            (format!("{public}proof optinal"), 2, "expected"),
            ("proof optional".into(), 1, "no key"),
            (private(&Vec::from_iter(0..17)), 17, "more than 16"),
        ] {
            let (line, problem) = ManagersKeys::parse(&text).unwrap_err();
            assert!(line == number && problem.contains(told), "{line} {problem}");
            assert!(!problem.contains("AQEB") && !problem.contains("a2tr"));
        }
        let (_, problem) = Keyring::parse(&secret).unwrap_err();
        assert!(problem.contains("--managers-key-file"), "{problem}");
    }

    #[test]
    fn each_role_needs_its_half_and_a_cluster_key() {
        use ManagersKeyError::{NoClusterKey, PrivateOnWorker, PublicOnManager};
        let (manager, sealed) = (keys(&private(&[1])), Keyring::parse(CLUSTER_KEY).unwrap());
        let worker = keys(&manager.public_text());
        let adopting = keys(&format!("{}proof optional", manager.public_text()));
        let clear = Keyring::default();
        assert_eq!(manager.fit(Role::Manager, &sealed), Ok(()));
        assert_eq!(worker.fit(Role::Worker, &sealed), Ok(()));
        assert_eq!(adopting.fit(Role::Manager, &sealed), Ok(()));
        assert_eq!(ManagersKeys::default().fit(Role::Manager, &clear), Ok(()));
        assert_eq!(manager.fit(Role::Worker, &sealed), Err(PrivateOnWorker));
        assert_eq!(worker.fit(Role::Manager, &sealed), Err(PublicOnManager));
        assert_eq!(manager.fit(Role::Manager, &clear), Err(NoClusterKey));
    }
}
