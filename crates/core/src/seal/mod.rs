//! Seal: encrypts (*seals*) and decrypts (*opens*) packets, and decides which received packets are
//! safe to act on.
//!
//! ```text
//! sealed  version 1 │ key fingerprint 4 │ salt 16 │ counter 1…3 │ AES-256-GCM ciphertext │ tag 16
//! clear   version 1 │ 00 00 00 00       │ body
//! ```
//!
//! The tag authenticates the ciphertext and all bytes before it. The key of the cipher is
//! KDF(cluster key, salt, [`Channel`]), and the nonce is the counter (LEB128). The salt is random.
//! A node generates a new salt at each start, after each suspension of the process, and after every
//! 2^20 packets. So a nonce is never repeated under one key, even if the clock is wrong, the data
//! directory was copied, or a VM snapshot was restored. The key depends on the channel, so a beacon
//! can never be decrypted as an ordinary packet.
//!
//! Encryption proves that the sender has the cluster key, but not that the packet is recent. An
//! attacker can record a packet and send it again. So the receiver keeps a replay window for each
//! salt. But the receiver loses windows when it restarts, or when it has too many windows. If a
//! salt has no window, packets with this salt are [`Unproven`]. The receiver can read such packets,
//! but must not act on them. It first needs a packet that echoes its [`Seal::cookie`]. A packet
//! with this echo is called a *proof*. The cookie is a random 64-bit number that nobody can guess.
//! So a proof must have been made after the cookie was generated. Three rules make proofs safe:
//!
//! - **The proof's counter and all lower counters count as seen.** Suppose that node Bo acts on
//!   packet 1 from node Ann, and then restarts. Ann then sends packet 3 as her proof. Without this
//!   rule, Bo would accept a recording of packet 1 again. Packets after 3 were made after Bo
//!   generated the cookie, so Bo cannot have acted on them before his restart.
//! - **If a window is dropped, the node generates a new cookie.** Suppose that Bo acts on
//!   Ann's proof, packet 3, and later drops her window. If the old cookie were still valid,
//!   a recording of packet 3 would be a valid proof again, and Bo would act on it twice.
//! - **A packet with our own salt proves nothing.** Suppose that an attacker sends our packets back
//!   to us. These packets contain our own cookie, so we would mistake them for proofs.
//!
//! Without a cluster key, anybody can forge the source address of a packet. In this case,
//! [`Seal::cookie_for`] gives each address its own cookie. By echoing this cookie, a sender proves
//! that it receives packets at that address.
//!
//! Sources: RFC 4303, section 3.4.3, for the window of IPsec. RFC 9147, section
//! 5.1, for the cookie exchange of DTLS.

mod beacons;
mod format;
mod sent;
mod stranger;
mod window;

#[cfg(test)]
mod tests;

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use rand_core::Rng;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use crate::clock::Mono;
use crate::keyring::{Key, KeyFingerprint, Keyring};
use beacons::Beacons;
pub use format::{Channel, VERSION};
use format::{PREFIX_BYTES, SALT_BYTES, Salt, TAG_BYTES};
use sent::Sent;
pub use stranger::{CARD_BYTES, Stranger};
use window::{Freshness, Windows};

/// Maximum number of packets with one salt. The limit restricts how much data one derived
/// key encrypts, and keeps the counter within three bytes.
pub const PACKETS_PER_SALT: u64 = 1 << 20;

/// Longest LEB128 encoding of a counter below [`PACKETS_PER_SALT`].
const COUNTER_BYTES_MAX: usize = 3;

/// Encrypts (*seals*) and decrypts (*opens*) the packets of one node. Without a cluster key, `Seal`
/// only adds a header to outgoing packets, and refuses encrypted packets.
pub struct Seal {
    keys: Keyring,
    own: Option<Own>,
    cookie: u64,
    salt_generation: u64,
    windows: Windows,
    beacons: Beacons,
    /// A buffer that is reused for each decryption, so that a forged packet causes no
    /// allocation.
    room: Vec<u8>,
}

/// The content of a packet.
#[derive(Debug, PartialEq, Eq)]
pub struct Opened {
    /// The body.
    pub plain: Vec<u8>,
    /// Whether the node may act on the packet.
    pub standing: Standing,
}

/// What is known about the sender of a received packet.
#[derive(Debug, PartialEq, Eq)]
pub enum Standing {
    /// There is no cluster key. Any host may have sent the packet, any number of times.
    Clear,
    /// The sender has our cluster key, and the packet is not a replay.
    Proven,
    /// The packet is encrypted with our cluster key, but might be a replay. Send our cookie to the
    /// sender. Act on the packet only if [`Seal::admit`] accepts the echoed cookie in the packet.
    Unproven(Unproven),
}

/// A packet that may be a replay. Pass it to [`Seal::admit`].
#[derive(Debug, PartialEq, Eq)]
pub struct Unproven {
    channel: Channel,
    salt: Salt,
    counter: u64,
}

/// Why a packet was dropped. Such a packet does not change the state of this node. Sending the same
/// packet again does not help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The packet is shorter than its header and tag.
    #[error("packet ends before its seal does")]
    Truncated,
    /// The packet has a wire version that this node does not support.
    #[error("packet speaks wire version {0}, this node speaks {VERSION}")]
    Version(u8),
    /// The packet was sealed with a key that this node does not have. The fingerprint
    /// `00000000` means that the packet was not sealed at all.
    #[error("packet is sealed with key {0}, which this node does not have")]
    Key(KeyFingerprint),
    /// The packet is a rejection from another node. That node has received a packet from us, but
    /// does not have our key.
    #[error("a node with key {} turned a packet away", .0.key)]
    TurnedAway(Stranger),
    /// The packet was modified in transit, was encrypted for another `Channel`, or is forged.
    #[error("packet was altered, made up or sealed for another channel")]
    Forged,
    /// The packet was already received, or its counter is too old for the replay window.
    #[error("packet was seen before")]
    Replayed,
    /// The packet contains this node's own encryption salt. Either the packet is our own beacon, or
    /// another host has sent our packet back.
    #[error("packet is our own")]
    Own,
}

impl Seal {
    /// Starts with a new salt and a new cookie.
    pub fn new(keys: Keyring, rng: &mut impl Rng) -> Self {
        let own = keys.primary().map(|key| Own::draw(key, rng));
        Self {
            keys,
            own,
            cookie: draw_cookie(rng),
            salt_generation: 0,
            windows: Windows::default(),
            beacons: Beacons::default(),
            room: Vec::new(),
        }
    }

    /// Whether there is a cluster key. If so, only encrypted packets are accepted.
    pub fn keyed(&self) -> bool {
        self.own.is_some()
    }

    /// The random number that an encrypted packet must echo to prove that the packet is not a
    /// replay. The cookie is never 0, because 0 means "no echo". The cookie can change at any time,
    /// so read it again for each packet.
    pub fn cookie(&self) -> u64 {
        self.cookie
    }

    /// The cookie for one address. An unencrypted packet echoes this cookie to prove that its
    /// sender receives packets at this address. Each address has its own cookie. Otherwise a sender
    /// could use one cookie to pass this check for any forged address.
    pub fn cookie_for(&self, address: SocketAddr) -> u64 {
        let (ip, port) = (address.ip().to_canonical(), address.port());
        let mut hasher = blake3::Hasher::new_derive_key("dui v1 address cookie");
        hasher.update(&self.cookie.to_be_bytes());
        hasher.update(&port.to_be_bytes());
        match ip {
            IpAddr::V4(ip) => hasher.update(&ip.octets()),
            IpAddr::V6(ip) => hasher.update(&ip.octets()),
        };
        let [a, b, c, d, e, f, g, h, ..] = *hasher.finalize().as_bytes();
        u64::from_be_bytes([a, b, c, d, e, f, g, h]).max(1)
    }

    /// A counter that grows each time this node changes its encryption salt. Peers have no replay
    /// window for the new salt. So after a change, our next packet to each peer must echo that
    /// peer's cookie again.
    pub fn salt_generation(&self) -> u64 {
        self.salt_generation
    }

    /// Maximum number of bytes that the header and the encryption add to a packet.
    pub fn overhead(&self) -> usize {
        if self.keyed() {
            PREFIX_BYTES + SALT_BYTES + COUNTER_BYTES_MAX + TAG_BYTES
        } else {
            PREFIX_BYTES
        }
    }

    /// Replaces the keys. If the first key changes, a new salt is generated, because a
    /// salt must be used with only one key. Panics if the change would turn encryption on
    /// or off.
    pub fn replace_keys(&mut self, keys: Keyring, rng: &mut impl Rng) {
        assert_eq!(
            keys.primary().is_some(),
            self.keyed(),
            "packets have room for a seal, or not, from the start on"
        );
        let swapped = keys.primary() != self.keys.primary();
        self.keys = keys;
        if swapped {
            self.renew_salt(rng);
        }
    }

    /// Generates a new salt and a new cookie after the process was suspended. Suppose that a
    /// machine is resumed twice from one snapshot. Without the new salt, the machine would encrypt
    /// two different packets with the same nonce. Without the new cookie, it would accept replays
    /// of packets that arrived after the snapshot.
    pub fn reseed(&mut self, rng: &mut impl Rng) {
        self.renew_salt(rng);
        self.cookie = draw_cookie(rng);
        self.windows = Windows::default();
    }

    /// Builds a packet with the body `plain`. If there is a cluster key, the body is encrypted.
    pub fn seal(&mut self, channel: Channel, plain: &[u8], rng: &mut impl Rng) -> Vec<u8> {
        if self
            .own
            .as_ref()
            .is_some_and(|own| own.is_worn_out(channel))
        {
            self.renew_salt(rng);
        }
        let mut bytes = Vec::with_capacity(plain.len() + self.overhead());
        bytes.push(VERSION);
        match &mut self.own {
            Some(own) => own.seal_into(&mut bytes, channel, plain),
            None => {
                bytes.extend_from_slice(&KeyFingerprint::NONE.0);
                bytes.extend_from_slice(plain);
            }
        }
        bytes
    }

    /// Builds a packet like [`Seal::seal`], and also records the packet and its destination for a
    /// short time. [`Seal::has_sent`] uses this record to verify ICMP errors.
    pub fn seal_to(
        &mut self,
        now: Mono,
        to: SocketAddr,
        plain: &[u8],
        rng: &mut impl Rng,
    ) -> Vec<u8> {
        let bytes = self.seal(Channel::Packet, plain, rng);
        if let Some(own) = &mut self.own {
            own.sent.note(now, own.packet.next - 1, to);
        }
        bytes
    }

    /// Whether `quoted` matches a packet that this node has sent to the address `to`. `quoted` is
    /// the excerpt of a packet in an ICMP error. Only an error with a matching excerpt counts as
    /// evidence that `to` refuses packets.
    ///
    /// Without a cluster key, only the version and the key fingerprint have to match. With a key,
    /// the excerpt must also contain our salt, and the counter of a recent packet to `to`. Only the
    /// first error for each packet is accepted.
    ///
    /// Some hosts quote only the 8 bytes of the UDP header. Such an excerpt is too short to match.
    pub fn has_sent(&mut self, now: Mono, to: SocketAddr, quoted: &[u8]) -> bool {
        let Ok((fingerprint, rest)) = parse_prefix(quoted) else {
            return false;
        };
        let Some(own) = &mut self.own else {
            return fingerprint == KeyFingerprint::NONE;
        };
        let Some((salt, rest)) = rest.split_first_chunk::<SALT_BYTES>() else {
            return false;
        };
        let Ok((counter, _)) = take_counter(rest) else {
            return false;
        };
        fingerprint == own.fingerprint && *salt == own.salt && own.sent.take(now, counter, to)
    }

    /// Checks the first five bytes of a packet. This is enough to drop packets
    /// with an unknown key, and takes almost no time.
    ///
    /// # Errors
    /// Fails like [`Seal::open`] if the wire version or the key is unknown.
    pub fn screen(&self, bytes: &[u8]) -> Result<(), OpenError> {
        let (fingerprint, _) = parse_prefix(bytes)?;
        let known = fingerprint == KeyFingerprint::TURNED_AWAY
            || match self.keyed() {
                true => self.keys.find(fingerprint).is_some(),
                false => fingerprint == KeyFingerprint::NONE,
            };
        known.then_some(()).ok_or(OpenError::Key(fingerprint))
    }

    /// Verifies and decrypts a packet. The result also says whether the packet might be a replay.
    /// The body is read only after the authentication tag has been checked.
    ///
    /// # Errors
    /// See [`OpenError`]. If the same packet is opened twice, the second call returns
    /// [`OpenError::Replayed`].
    pub fn open(&mut self, channel: Channel, bytes: &[u8]) -> Result<Opened, OpenError> {
        let (fingerprint, rest) = parse_prefix(bytes)?;
        if fingerprint == KeyFingerprint::TURNED_AWAY {
            return Err(self.turned_away(channel, rest));
        }
        let Some(own) = &self.own else {
            if fingerprint != KeyFingerprint::NONE {
                return Err(OpenError::Key(fingerprint));
            }
            return Ok(Opened {
                plain: rest.to_vec(),
                standing: Standing::Clear,
            });
        };
        let key = self
            .keys
            .find(fingerprint)
            .ok_or(OpenError::Key(fingerprint))?;
        let (salt, counter, ciphertext) = parse_sealed(rest)?;
        if salt == own.salt {
            return Err(OpenError::Own);
        }
        // Check the replay window before decryption, so that a flood of replayed packets
        // takes little time. The window is updated only if decryption succeeds.
        let freshness = self.windows.judge(channel, &salt, counter);
        if freshness == Freshness::Seen {
            return Err(OpenError::Replayed);
        }
        let header = &bytes[..bytes.len() - ciphertext.len()];
        let mut plain = std::mem::take(&mut self.room);
        plain.clear();
        plain.extend_from_slice(ciphertext);
        if let Err(error) = decrypt(key, channel, &salt, counter, header, &mut plain) {
            self.room = plain;
            return Err(error);
        }
        let standing = if freshness == Freshness::News {
            self.windows.spend(channel, &salt, counter);
            Standing::Proven
        } else {
            Standing::Unproven(Unproven {
                channel,
                salt,
                counter,
            })
        };
        Ok(Opened { plain, standing })
    }

    /// Whether this beacon has already arrived on `link` (multicast or broadcast). This method
    /// reads only the beacon's header. Without a cluster key, the header has no counter, so the
    /// result is `false`.
    pub fn is_old_beacon(&self, link: &str, bytes: &[u8]) -> bool {
        let sealed = parse_prefix(bytes).and_then(|(_, rest)| parse_sealed(rest));
        self.keyed()
            && sealed.is_ok_and(|(salt, counter, _)| self.beacons.is_old(link, &salt, counter))
    }

    /// Records that a beacon has arrived and was decrypted, so that [`Seal::is_old_beacon`] can
    /// detect a replay of it.
    pub fn heard_beacon(&mut self, link: &'static str, standing: &Standing) {
        if let Standing::Unproven(Unproven { salt, counter, .. }) = standing {
            self.beacons.note(link, *salt, *counter);
        }
    }

    /// Whether a packet was encrypted with a key that we do not have. Only such a packet gets an
    /// answer from `turn_away`.
    pub fn may_turn_away(&self, bytes: &[u8]) -> bool {
        let sealed = parse_prefix(bytes).and_then(|(key, rest)| parse_sealed(rest).map(|_| key));
        sealed.is_ok_and(|key| {
            let marks = [KeyFingerprint::NONE, KeyFingerprint::TURNED_AWAY];
            !marks.contains(&key) && self.keys.find(key).is_none()
        })
    }

    /// Builds the rejection for a packet that was sealed with a key that we do not have.
    /// Returns `None` for any other packet.
    pub fn turn_away(&self, bytes: &[u8], own: &Stranger) -> Option<Vec<u8>> {
        let (_, rest) = parse_prefix(bytes).ok()?;
        let (salt, ..) = parse_sealed(rest).ok()?;
        self.may_turn_away(bytes).then(|| own.turn_away(&salt))
    }

    fn turned_away(&self, channel: Channel, rest: &[u8]) -> OpenError {
        let own = self.own.as_ref();
        match stranger::parse_turned_away(rest) {
            Some((salt, stranger))
                if channel == Channel::Packet && own.is_some_and(|own| own.salt == salt) =>
            {
                OpenError::TurnedAway(stranger)
            }
            _ => OpenError::Forged,
        }
    }

    /// Checks the cookie `echo` in a packet that might be a replay. Returns `true` if `echo` is our
    /// cookie and the packet is new. The caller is then allowed to act on the packet. Otherwise the
    /// caller must drop the packet, and send our cookie to the sender.
    ///
    /// If a packet arrives twice, the caller might decrypt both copies before it calls this method.
    /// Only the first call then returns `true`. For a beacon, the result is always `false`.
    #[must_use = "a packet that is not admitted must not be acted on"]
    pub fn admit(&mut self, packet: Unproven, echo: u64, rng: &mut impl Rng) -> bool {
        let Unproven {
            channel,
            salt,
            counter,
        } = packet;
        if echo != self.cookie || channel == Channel::Beacon {
            return false;
        }
        match self.windows.judge(channel, &salt, counter) {
            Freshness::Seen => false,
            Freshness::News => {
                self.windows.spend(channel, &salt, counter);
                true
            }
            Freshness::NoWindow => {
                let evicted = self.windows.open(channel, salt, counter);
                if evicted {
                    self.cookie = draw_cookie(rng);
                }
                true
            }
        }
    }

    fn renew_salt(&mut self, rng: &mut impl Rng) {
        if let Some(key) = self.keys.primary() {
            self.own = Some(Own::draw(key, rng));
            self.salt_generation += 1;
        }
    }
}

/// The debug output contains neither secret keys nor cookies.
impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Seal")
            .field("keys", &self.keys)
            .field("salt_generation", &self.salt_generation)
            .field("windows", &self.windows.len())
            .finish_non_exhaustive()
    }
}

/// Our own salt, with a cipher key and a counter for each channel.
struct Own {
    fingerprint: KeyFingerprint,
    salt: Salt,
    packet: Sealer,
    beacon: Sealer,
    /// Recent packets that an ICMP error may quote.
    sent: Sent,
}

struct Sealer {
    cipher: LessSafeKey,
    /// The nonce of the next packet.
    next: u64,
}

impl Own {
    fn draw(key: &Key, rng: &mut impl Rng) -> Self {
        let mut salt = [0; SALT_BYTES];
        rng.fill_bytes(&mut salt);
        let sealer = |channel| Sealer {
            cipher: cipher(key, channel, &salt),
            next: 0,
        };
        Self {
            fingerprint: key.fingerprint(),
            salt,
            packet: sealer(Channel::Packet),
            beacon: sealer(Channel::Beacon),
            sent: Sent::default(),
        }
    }

    fn sealer(&mut self, channel: Channel) -> &mut Sealer {
        match channel {
            Channel::Packet => &mut self.packet,
            Channel::Beacon => &mut self.beacon,
        }
    }

    fn is_worn_out(&self, channel: Channel) -> bool {
        let sealer = match channel {
            Channel::Packet => &self.packet,
            Channel::Beacon => &self.beacon,
        };
        sealer.next >= PACKETS_PER_SALT
    }

    /// Appends the rest of the header and the encrypted `plain` to `bytes`. `bytes` must already
    /// contain the version byte.
    fn seal_into(&mut self, bytes: &mut Vec<u8>, channel: Channel, plain: &[u8]) {
        bytes.extend_from_slice(&self.fingerprint.0);
        bytes.extend_from_slice(&self.salt);
        let sealer = self.sealer(channel);
        let counter = sealer.next;
        sealer.next += 1;
        push_counter(bytes, counter);
        let header_bytes = bytes.len();
        bytes.extend_from_slice(plain);
        let (header, body) = bytes.split_at_mut(header_bytes);
        let tag = sealer
            .cipher
            .seal_in_place_separate_tag(nonce(counter), Aad::from(header), body)
            .expect("AES-GCM seals anything below 64 GiB");
        bytes.extend_from_slice(tag.as_ref());
    }
}

/// Derives the cipher for a salt. The result is not cached: a derivation takes only about
/// 0.3 µs, and a cache would need 0.5 KiB for each salt.
fn cipher(key: &Key, channel: Channel, salt: &Salt) -> LessSafeKey {
    let label: &[u8] = match channel {
        Channel::Packet => b"dui v1 packet",
        Channel::Beacon => b"dui v1 beacon",
    };
    let subkey = key.derive(&[salt, label].concat());
    let unbound = UnboundKey::new(&AES_256_GCM, &subkey[..]).expect("an AES-256 key has 32 bytes");
    LessSafeKey::new(unbound)
}

fn decrypt(
    key: &Key,
    channel: Channel,
    salt: &Salt,
    counter: u64,
    header: &[u8],
    text: &mut Vec<u8>,
) -> Result<(), OpenError> {
    let plain_bytes = cipher(key, channel, salt)
        .open_in_place(nonce(counter), Aad::from(header), text)
        .map_err(|_| OpenError::Forged)?
        .len();
    text.truncate(plain_bytes);
    Ok(())
}

fn nonce(counter: u64) -> Nonce {
    let mut bytes = [0; NONCE_LEN];
    bytes[NONCE_LEN - 8..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

fn draw_cookie(rng: &mut impl Rng) -> u64 {
    loop {
        let cookie = rng.next_u64();
        if cookie != 0 {
            return cookie;
        }
    }
}

fn parse_prefix(bytes: &[u8]) -> Result<(KeyFingerprint, &[u8]), OpenError> {
    let (&version, rest) = bytes.split_first().ok_or(OpenError::Truncated)?;
    if version != VERSION {
        return Err(OpenError::Version(version));
    }
    let (fingerprint, rest) = rest.split_first_chunk().ok_or(OpenError::Truncated)?;
    Ok((KeyFingerprint(*fingerprint), rest))
}

/// Returns the salt, the counter, and the ciphertext with its tag.
fn parse_sealed(bytes: &[u8]) -> Result<(Salt, u64, &[u8]), OpenError> {
    let (salt, rest) = bytes.split_first_chunk().ok_or(OpenError::Truncated)?;
    let (counter, ciphertext) = take_counter(rest)?;
    if ciphertext.len() < TAG_BYTES {
        return Err(OpenError::Truncated);
    }
    Ok((*salt, counter, ciphertext))
}

fn push_counter(bytes: &mut Vec<u8>, mut counter: u64) {
    while counter >= 0x80 {
        bytes.push(counter as u8 | 0x80);
        counter >>= 7;
    }
    bytes.push(counter as u8);
}

fn take_counter(bytes: &[u8]) -> Result<(u64, &[u8]), OpenError> {
    let mut counter = 0;
    for (i, &byte) in bytes.iter().enumerate() {
        let bits = u64::from(byte & 0x7f);
        let shift = 7 * i as u32;
        // Reject a counter that overflows a `u64`. The tenth byte can contribute only one
        // bit.
        if shift > 63 || bits << shift >> shift != bits {
            return Err(OpenError::Forged);
        }
        counter |= bits << shift;
        if byte < 0x80 {
            return Ok((counter, &bytes[i + 1..]));
        }
    }
    Err(OpenError::Truncated)
}
