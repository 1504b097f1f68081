//! Keyring: the cluster keys. The first key encrypts; every key decrypts.
//!
//! A keyring can have several keys. So an operator can replace a key while all
//! members stay connected; see [`crate::rotation`].
//!
//! In a file, each key is a line of base64, and `#` begins a comment.

use std::fmt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

/// A cluster key: 32 secret bytes. `Debug` shows only its fingerprint. All clones share
/// one copy of the secret. When the last clone is dropped, that copy is overwritten with
/// zeros.
#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    secret: Arc<Zeroizing<[u8; 32]>>,
    fingerprint: KeyFingerprint,
}

/// Identifies a key without revealing it: the first 4 bytes of a hash of the
/// key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyFingerprint(pub [u8; 4]);

impl KeyFingerprint {
    /// The fingerprint in a packet that is not encrypted.
    pub const NONE: Self = Self([0; 4]);
    /// A reserved fingerprint. A node uses it in the reply to a packet with an unknown key; see
    /// [`crate::seal`].
    pub const TURNED_AWAY: Self = Self([0xff; 4]);

    /// Reads a fingerprint that `Display` has written: 8 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() != 8 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        let number = u32::from_str_radix(text, 16).ok()?;
        Some(Self(number.to_be_bytes()))
    }
}

/// Why a key was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The key does not have 32 bytes.
    #[error("a cluster key has 32 bytes, this one has {got}")]
    Length {
        /// The length of the key in bytes.
        got: usize,
    },
    /// All bytes are zero. Perhaps no key was ever written to the key file.
    #[error("this cluster key has 32 zero bytes: it is not secret")]
    Zero,
    /// There are more keys than a keyring can hold.
    #[error("a keyring holds at most {KEYS_MAX} keys")]
    TooMany,
    /// The change would turn encryption on or off: it adds the first key of a node, or
    /// removes all keys. Such a change needs a restart.
    #[error("a node cannot turn encryption on or off while it runs: restart it")]
    Restart,
}

/// Maximum number of keys. To find the key for a received packet, a node might have to check every
/// key.
pub const KEYS_MAX: usize = 16;

const REMEDY: &str = "make a key with \"dui keys generate\"";

impl Key {
    /// Makes a key from bytes.
    ///
    /// # Errors
    /// [`KeyError::Length`] if there are not exactly 32 bytes, and
    /// [`KeyError::Zero`] if all of them are zero.
    pub fn from_slice(bytes: &[u8]) -> Result<Self, KeyError> {
        if bytes.len() != 32 {
            return Err(KeyError::Length { got: bytes.len() });
        }
        if bytes.iter().all(|byte| *byte == 0) {
            return Err(KeyError::Zero);
        }
        // Copy the secret directly into its heap allocation. Moving it there from the
        // stack would leave a copy of the secret in memory.
        let mut secret = Arc::new(Zeroizing::new([0; 32]));
        if let Some(secret) = Arc::get_mut(&mut secret) {
            secret.copy_from_slice(bytes);
        }
        let hash = blake3::derive_key("dui v1 key fingerprint", &secret[..]);
        // Make sure that the first byte is neither 0 nor 0xff. Fingerprints that begin with
        // these bytes are reserved, see `KeyFingerprint::NONE` and `TURNED_AWAY`.
        let [a, b, c, d] = [hash[0].clamp(1, 0xfe), hash[1], hash[2], hash[3]];
        let fingerprint = KeyFingerprint([a, b, c, d]);
        Ok(Self {
            secret,
            fingerprint,
        })
    }

    /// The fingerprint of this key.
    pub fn fingerprint(&self) -> KeyFingerprint {
        self.fingerprint
    }

    /// The secret that is used to encrypt streams.
    pub fn stream_secret(&self) -> Zeroizing<[u8; 32]> {
        self.derive(b"dui v1 stream")
    }

    /// Derives a key for one purpose. The same inputs give the same result.
    pub(crate) fn derive(&self, purpose: &[u8]) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(*blake3::keyed_hash(&self.secret, purpose).as_bytes())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.fingerprint())
    }
}

impl fmt::Display for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d] = self.0;
        write!(f, "{a:02x}{b:02x}{c:02x}{d:02x}")
    }
}

impl fmt::Debug for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The keys of a node. The first key encrypts, and every key decrypts. May be
/// empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keyring(Vec<Key>);

impl Keyring {
    /// Makes a keyring. The first key encrypts.
    ///
    /// # Errors
    /// [`KeyError::TooMany`] if there are more than [`KEYS_MAX`] keys.
    pub fn new(keys: Vec<Key>) -> Result<Self, KeyError> {
        if keys.len() > KEYS_MAX {
            return Err(KeyError::TooMany);
        }
        Ok(Self(keys))
    }

    /// Parses the keys from the contents of a key file.
    ///
    /// # Errors
    /// Returns the line number of the invalid line (starting at 1), and the reason. The
    /// reason contains no part of a key.
    pub fn parse(text: &str) -> Result<Self, (usize, String)> {
        let mut keys = Vec::new();
        for (index, line) in without_mark(text).lines().enumerate() {
            let line = line.split('#').next().unwrap_or_default().trim();
            if !line.is_empty() {
                keys.push(decode(line).map_err(|problem| (index + 1, problem))?);
            }
        }
        if keys.is_empty() {
            return Err((1, format!("there is no key in it: {REMEDY}")));
        }
        Self::new(keys).map_err(|error| (text.lines().count(), error.to_string()))
    }

    /// Returns the key that encrypts, or `None` if the keyring is empty and nothing is
    /// encrypted.
    pub fn primary(&self) -> Option<&Key> {
        self.0.first()
    }

    /// The fingerprint of the key that encrypts.
    pub fn fingerprint(&self) -> KeyFingerprint {
        self.primary()
            .map_or(KeyFingerprint::NONE, Key::fingerprint)
    }

    /// The key with this fingerprint.
    pub fn find(&self, fingerprint: KeyFingerprint) -> Option<&Key> {
        self.0.iter().find(|key| key.fingerprint() == fingerprint)
    }

    /// The fingerprints of all keys, in their order.
    pub fn fingerprints(&self) -> Vec<KeyFingerprint> {
        self.0.iter().map(Key::fingerprint).collect()
    }

    /// The fingerprints as a comma-separated string, or `none`.
    pub fn describe(&self) -> String {
        if self.0.is_empty() {
            return "none".into();
        }
        let names = self.fingerprints().into_iter();
        let names: Vec<_> = names.map(|name| name.to_string()).collect();
        names.join(", ")
    }
}

/// Removes the byte order mark, which some Windows editors write.
pub(crate) fn without_mark(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}

fn decode(line: &str) -> Result<Key, String> {
    if line.starts_with("private ") || line.starts_with("public ") {
        return Err("this is a managers' key: pass its file with --managers-key-file".into());
    }
    let bytes = STANDARD
        .decode(line)
        .map(Zeroizing::new)
        .map_err(|_| format!("this is not base64 text of 44 characters: {REMEDY}"))?;
    Key::from_slice(&bytes).map_err(|error| format!("{error}: {REMEDY}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A line of a key file.
    fn line(byte: u8) -> String {
        STANDARD.encode([byte; 32]) + "\n"
    }

    #[test]
    fn a_key_never_shows_in_debug_output() {
        let key = Key::from_slice(&[7; 32]).expect("32 bytes");
        assert_eq!(format!("{key:?}"), format!("Key({})", key.fingerprint()));
    }

    #[test]
    fn what_is_no_secret_is_no_key() {
        for got in [0, 31, 33] {
            assert_eq!(
                Key::from_slice(&vec![7; got]),
                Err(KeyError::Length { got })
            );
        }
        assert_eq!(Key::from_slice(&[0; 32]), Err(KeyError::Zero));
    }

    #[test]
    fn the_first_key_seals_and_every_key_is_found() {
        let keys: Vec<_> = (1..=3u8)
            .map(|n| Key::from_slice(&[n; 32]).expect("32 bytes"))
            .collect();
        let ring = Keyring::new(keys.clone()).expect("three keys");
        assert_eq!(ring.primary(), Some(&keys[0]));
        assert_eq!(ring.find(keys[2].fingerprint()), Some(&keys[2]));
        assert_eq!(ring.find(KeyFingerprint([0; 4])), None);
    }

    #[test]
    fn a_fingerprint_reads_back_as_written() {
        let fingerprint = KeyFingerprint([0x0a, 0, 0xff, 7]);
        assert_eq!(fingerprint.to_string(), "0a00ff07");
        assert_eq!(KeyFingerprint::parse("0a00ff07"), Some(fingerprint));
        for junk in [
            "",
            "0a00ff0",
            "0a00ff070",
            "+a00ff07",
            "0a00ff0g",
            "0a00ff\u{e9}",
        ] {
            assert_eq!(KeyFingerprint::parse(junk), None, "{junk}");
        }
    }

    #[test]
    fn the_first_key_of_a_text_seals_and_comments_are_skipped() {
        let (new, old) = (line(2), line(1));
        let text = format!("# rotated\n\n{new}  {} # old\n", old.trim());
        let ring = Keyring::parse(&text).expect("two keys");
        let primary = Keyring::parse(&new).expect("a key");
        assert_eq!(ring.primary(), primary.primary());
        assert_eq!(ring.fingerprints().len(), 2);
        let marked = format!("\u{feff}{}\r\n", new.trim());
        assert_eq!(Keyring::parse(&marked), Ok(primary));
    }

    #[test]
    fn a_bad_line_is_named_without_telling_the_key() {
        let problem = |text: &str| Keyring::parse(text).expect_err("a bad line");
        let (number, why) = problem(&format!("{}c2VjcmV0\n", line(1)));
        assert_eq!(number, 2);
        assert!(why.contains("has 32 bytes, this one has 6"), "{why}");
        assert!(!why.contains("c2VjcmV0"));
        let (number, why) = problem("# x\n\nnot base64!\n");
        assert!(number == 3 && why.contains("base64"), "{why}");
        let (_, why) = problem(&line(0));
        assert!(
            why.contains("zero") && why.contains("dui keys generate"),
            "{why}"
        );
    }
}
