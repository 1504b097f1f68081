//! Secure: encrypts the streams between nodes that have the cluster key.
//!
//! ```text
//! opener    version 1 │ key fingerprint 4 │ length 2 │ Noise message 1, payload: cluster name
//! acceptor  1 │ length 2 │ Noise message 2, payload: 0, or 1 and its own cluster name
//!      or   2 │ card 14: its key's fingerprint, its clock, a check of its cluster's name
//! ```
//!
//! The Noise pattern is `NNpsk0`. Both sides use ephemeral keys, which gives forward secrecy. The
//! handshake uses the cluster key in its first step, to authenticate both sides. So the node
//! refuses a client without the key after one failed decryption. This costs no elliptic-curve
//! multiplication.
//!
//! An attacker can record the first handshake message and replay it, but cannot use the response.
//! So the accepting side does not treat the first message as proof of the key. Only a valid frame
//! after the handshake is such a proof.
//!
//! After the handshake, a stream no longer needs the cluster key. But an operator might remove a
//! key because it has leaked. So when a key is removed, all streams that were opened with it are
//! closed.
//!
//! Source: The Noise Protocol Framework, revision 34, sections 7.4 and 9.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use dui_core::seal::CARD_BYTES;
use dui_core::{ClusterName, Key, KeyFingerprint, Keyring, ManagersKeys, Refusal, Stranger};
use snow::{Builder, HandshakeState, TransportState};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

use super::foreign::protocol_of;
use super::frame::WIRE_BYTES_MAX;
use crate::clock::wall_ms;

/// The time limit for a handshake.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// How many bytes encryption adds to a frame.
pub(super) const TAG_BYTES: usize = 16;

const PATTERN: &str = "Noise_NNpsk0_25519_AESGCM_SHA256";
const VERSION: u8 = 1;
const ACCEPTED: u8 = 1;
const REFUSED: u8 = 2;
const SAME_CLUSTER: u8 = 0;
const OTHER_CLUSTER: u8 = 1;
/// The size limit for a handshake message, in bytes. It is more than enough for two public keys,
/// two authentication tags and the longest cluster name.
const MESSAGE_BYTES_MAX: usize = 256;

/// The keys for the streams of a node.
#[derive(Debug)]
pub(crate) struct Security {
    cluster: ClusterName,
    /// The cluster keys. If there are none, frames are not encrypted.
    keys: watch::Sender<Keyring>,
    /// The managers' keys, with which the two sides of a call prove their roles.
    pub(crate) managers: watch::Sender<ManagersKeys>,
}

/// Why a stream could not be encrypted.
#[derive(Debug)]
pub(crate) enum Unsecured {
    /// The other side does not belong to the cluster. That side might have sent details about
    /// itself. The second field contains these details: the fingerprint of its key, its clock time,
    /// and a check value for its cluster name.
    Refused(Refusal, Option<Stranger>),
    /// The other side has closed the stream, was too slow, or has sent invalid
    /// data.
    Broken,
}

impl From<io::Error> for Unsecured {
    fn from(_: io::Error) -> Self {
        Self::Broken
    }
}

impl From<snow::Error> for Unsecured {
    fn from(_: snow::Error) -> Self {
        Self::Broken
    }
}

/// Encrypts and decrypts the frames of one stream.
#[derive(Debug)]
pub(crate) enum Sealing {
    /// There is no key, so frames are not encrypted.
    Clear,
    /// The fingerprint of the cluster key that was used in the handshake, the encryption state, and
    /// the handshake hash. The state is in a box to save memory, because many streams are idle.
    Sealed(KeyFingerprint, Box<TransportState>, Box<[u8]>),
}

impl Security {
    /// Stores the cluster name and the cluster keys for the streams of a node.
    pub(crate) fn new(cluster: ClusterName, keys: Keyring) -> Self {
        let keys = watch::Sender::new(keys);
        let managers = watch::Sender::default();
        Self {
            cluster,
            keys,
            managers,
        }
    }

    /// The current cluster keys.
    pub(crate) fn keys(&self) -> Keyring {
        self.keys.borrow().clone()
    }

    /// Returns a channel that contains the cluster keys and reports each change.
    pub(crate) fn follow_keys(&self) -> watch::Receiver<Keyring> {
        self.keys.subscribe()
    }

    /// Uses these keys for all later streams.
    pub(crate) fn replace_keys(&self, keys: Keyring) {
        self.keys.send_replace(keys);
    }

    /// Waits until `key` is removed from the cluster keys. The caller must then close the stream
    /// that uses this key. If `key` is `None`, the stream is not encrypted, and this function never
    /// returns.
    pub(crate) async fn removed(&self, key: Option<KeyFingerprint>) {
        let Some(key) = key else {
            return std::future::pending().await;
        };
        let mut keys = self.keys.subscribe();
        // The channel cannot be closed here, because `self` owns its sender.
        let _ = keys.wait_for(|keys| keys.find(key).is_none()).await;
    }

    /// Carries out the handshake on the side that has opened the stream.
    ///
    /// # Errors
    /// [`Unsecured`]. In that case, no data other than the handshake was sent.
    pub(crate) async fn open(
        &self,
        socket: &mut TcpStream,
        to: SocketAddr,
    ) -> Result<Sealing, Unsecured> {
        let keys = self.keys();
        let Some(key) = keys.primary() else {
            return Ok(Sealing::Clear);
        };
        within(self.opener_says(socket, to, &keys, key)).await
    }

    /// Carries out the handshake on the side that has accepted the stream.
    ///
    /// # Errors
    /// [`Unsecured`]. For some errors, this node has sent the reason to the other side.
    pub(super) async fn accept(
        &self,
        socket: &mut TcpStream,
        from: SocketAddr,
    ) -> Result<Sealing, Unsecured> {
        let keys = self.keys();
        if keys.primary().is_none() {
            return Ok(Sealing::Clear);
        }
        within(self.acceptor_says(socket, from, &keys)).await
    }

    async fn opener_says(
        &self,
        socket: &mut TcpStream,
        to: SocketAddr,
        keys: &Keyring,
        key: &Key,
    ) -> Result<Sealing, Unsecured> {
        let mut noise = handshake(key, true)?;
        let mut hello = vec![VERSION];
        hello.extend_from_slice(&key.fingerprint().0);
        push_message(&mut hello, &mut noise, self.cluster.as_str().as_bytes())?;
        socket.write_all(&hello).await?;
        match socket.read_u8().await? {
            ACCEPTED => {}
            REFUSED => {
                let mut card = [0; CARD_BYTES];
                socket.read_exact(&mut card).await?;
                let stranger = Stranger::from_bytes(&card);
                let refusal = Refusal::key(stranger.key, keys, to);
                return Err(Unsecured::Refused(refusal, Some(stranger)));
            }
            _ => return Err(Unsecured::Broken),
        }
        let answer = read_message(socket, &mut noise).await?;
        match answer.split_first() {
            Some((&SAME_CLUSTER, [])) => Ok(Sealing::of(key, noise)?),
            Some((&OTHER_CLUSTER, name)) => Err(self.other_cluster(name, to)),
            _ => Err(Unsecured::Broken),
        }
    }

    async fn acceptor_says(
        &self,
        socket: &mut TcpStream,
        from: SocketAddr,
        keys: &Keyring,
    ) -> Result<Sealing, Unsecured> {
        let other_key = |theirs| Unsecured::Refused(Refusal::key(theirs, keys, from), None);
        match socket.read_u8().await? {
            VERSION => {}
            // A first byte of 0 means that the other side does not encrypt. An unencrypted frame
            // begins with its length, and the first byte of a length is always 0.
            0 => {
                return Err(other_key(KeyFingerprint::NONE));
            }
            theirs => {
                // Read three more bytes to recognize the protocol. If the sender is a dui node,
                // this read does not block, because every dui version sends at least four bytes at
                // once.
                let mut start = [theirs, 0, 0, 0];
                socket.read_exact(&mut start[1..]).await?;
                let ours = VERSION;
                let refusal = match protocol_of(start) {
                    Some(protocol) => Refusal::OtherProtocol { protocol, from },
                    None => Refusal::OtherVersion { theirs, ours, from },
                };
                return Err(Unsecured::Refused(refusal, None));
            }
        }
        let theirs = read_fingerprint(socket).await?;
        let Some(key) = keys.find(theirs) else {
            let mut no = vec![REFUSED];
            let own = Stranger::new(keys, &self.cluster, wall_ms());
            no.extend_from_slice(&own.to_bytes());
            socket.write_all(&no).await?;
            return Err(other_key(theirs));
        };
        let mut noise = handshake(key, false)?;
        let name = read_message(socket, &mut noise).await?;
        let same = name == self.cluster.as_str().as_bytes();
        let mut verdict = vec![SAME_CLUSTER];
        if !same {
            verdict = vec![OTHER_CLUSTER];
            verdict.extend_from_slice(self.cluster.as_str().as_bytes());
        }
        let mut answer = vec![ACCEPTED];
        push_message(&mut answer, &mut noise, &verdict)?;
        socket.write_all(&answer).await?;
        if same {
            Ok(Sealing::of(key, noise)?)
        } else {
            Err(self.other_cluster(&name, from))
        }
    }

    fn other_cluster(&self, name: &[u8], from: SocketAddr) -> Unsecured {
        let name = std::str::from_utf8(name).ok();
        match name.and_then(|name| name.parse::<ClusterName>().ok()) {
            Some(theirs) => {
                let refusal = Refusal::OtherCluster {
                    theirs: theirs.to_string(),
                    ours: self.cluster.to_string(),
                    from,
                };
                Unsecured::Refused(refusal, None)
            }
            None => Unsecured::Broken,
        }
    }
}

impl Sealing {
    fn of(key: &Key, noise: HandshakeState) -> Result<Self, snow::Error> {
        let hash = noise.get_handshake_hash().into();
        let state = Box::new(noise.into_transport_mode()?);
        Ok(Self::Sealed(key.fingerprint(), state, hash))
    }

    /// A value that both sides share, and no other stream has (Noise, section 11.2). `None` if the
    /// stream is not encrypted.
    pub(crate) fn handshake_hash(&self) -> Option<&[u8]> {
        match self {
            Self::Clear => None,
            Self::Sealed(.., hash) => Some(hash),
        }
    }

    /// The fingerprint of the cluster key that was used in the handshake; `None` if the stream is
    /// not encrypted.
    pub(crate) fn key(&self) -> Option<KeyFingerprint> {
        match self {
            Self::Clear => None,
            Self::Sealed(key, ..) => Some(*key),
        }
    }

    /// Encrypts a frame of at most [`FRAME_BYTES_MAX`](super::frame::FRAME_BYTES_MAX) bytes.
    /// Returns `None` if the stream has already encrypted 2^64 frames.
    pub(super) fn seal(&mut self, frame: Vec<u8>) -> Option<Vec<u8>> {
        match self {
            Self::Clear => Some(frame),
            Self::Sealed(_, noise, _) => {
                let mut sealed = vec![0; frame.len() + TAG_BYTES];
                noise.write_message(&frame, &mut sealed).ok()?;
                Some(sealed)
            }
        }
    }

    /// Decrypts a frame. Returns `None` if the frame is forged, damaged or out of order.
    pub(super) fn open(&mut self, bytes: Vec<u8>) -> Option<Vec<u8>> {
        match self {
            Self::Clear => Some(bytes),
            Self::Sealed(_, noise, _) => {
                let mut frame = vec![0; bytes.len()];
                let length = noise.read_message(&bytes, &mut frame).ok()?;
                frame.truncate(length);
                Some(frame)
            }
        }
    }
}

async fn within(
    handshake: impl Future<Output = Result<Sealing, Unsecured>>,
) -> Result<Sealing, Unsecured> {
    let done = timeout(HANDSHAKE_TIMEOUT, handshake).await;
    done.unwrap_or(Err(Unsecured::Broken))
}

fn handshake(key: &Key, opener: bool) -> Result<HandshakeState, snow::Error> {
    let secret = key.stream_secret();
    let builder = Builder::new(PATTERN.parse()?).psk(0, &secret)?;
    if opener {
        builder.build_initiator()
    } else {
        builder.build_responder()
    }
}

fn push_message(
    bytes: &mut Vec<u8>,
    noise: &mut HandshakeState,
    payload: &[u8],
) -> Result<(), Unsecured> {
    let mut message = [0; MESSAGE_BYTES_MAX];
    let length = noise.write_message(payload, &mut message)?;
    let announced = u16::try_from(length).map_err(|_| Unsecured::Broken)?;
    bytes.extend_from_slice(&announced.to_be_bytes());
    bytes.extend_from_slice(&message[..length]);
    Ok(())
}

async fn read_message(
    socket: &mut TcpStream,
    noise: &mut HandshakeState,
) -> Result<Vec<u8>, Unsecured> {
    let length = usize::from(socket.read_u16().await?);
    let mut message = [0; MESSAGE_BYTES_MAX];
    let message = message.get_mut(..length).ok_or(Unsecured::Broken)?;
    socket.read_exact(message).await?;
    let mut payload = [0; MESSAGE_BYTES_MAX];
    let length = noise.read_message(message, &mut payload)?;
    Ok(payload[..length].to_vec())
}

async fn read_fingerprint(socket: &mut TcpStream) -> io::Result<KeyFingerprint> {
    let mut bytes = [0; 4];
    socket.read_exact(&mut bytes).await?;
    Ok(KeyFingerprint(bytes))
}

const _: () = assert!(
    super::frame::FRAME_BYTES_MAX + TAG_BYTES <= WIRE_BYTES_MAX,
    "a sealed frame is one Noise message"
);
