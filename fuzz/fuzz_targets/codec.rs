//! Codec: fuzzes the packet decoder. The decoder must never panic.
//!
//! The input is one packet. It is tested twice: without a cluster key, and with a cluster key. If
//! the packet can be decoded without a key, it is encoded and decoded again. The two decoded
//! packets must be equal. With a key, no input can be valid, so every packet must be refused.

#![no_main]

use std::sync::LazyLock;

use dui_core::seal::{Channel, Seal};
use dui_core::wire::{Beacon, Packet};
use dui_core::{ClusterName, Key, Keyring, NodeId};
use libfuzzer_sys::fuzz_target;
use rand_chacha::ChaCha12Rng;
use rand_core::SeedableRng;

static CLUSTER: LazyLock<ClusterName> =
    LazyLock::new(|| "green".parse().expect("a name of letters"));

fn seal(keys: Vec<Key>) -> Seal {
    let keys = Keyring::new(keys).expect("one key at most");
    Seal::new(keys, &mut ChaCha12Rng::seed_from_u64(1))
}

fuzz_target!(|bytes: &[u8]| {
    // Decryption with this key must fail for every input. The packets in the seed corpus are
    // encrypted with a different key, which comes from the golden test vectors.
    let key = Key::from_slice(&[0x11; 32]).expect("32 bytes");
    let mut keyed = seal(vec![key]);
    for channel in [Channel::Packet, Channel::Beacon] {
        assert!(keyed.open(channel, bytes).is_err(), "nobody sealed this");
    }

    if let Ok(opened) = seal(vec![]).open(Channel::Packet, bytes) {
        decode(&opened.plain);
    }
    // Also decode the input with a valid packet prefix in front of it. The prefix lets the
    // input pass the decoder's first checks.
    let mut begun = Packet::new(NodeId(7)).encode(&CLUSTER);
    begun.extend(bytes);
    decode(&begun);
});

fn decode(body: &[u8]) {
    if let Ok(packet) = Packet::decode(body, &CLUSTER) {
        let again = packet.encode(&CLUSTER);
        assert_eq!(Packet::decode(&again, &CLUSTER), Ok(packet));
    }
    if let Ok(beacon) = Beacon::decode(body, &CLUSTER) {
        let again = beacon.encode(&CLUSTER);
        assert_eq!(Beacon::decode(&again, &CLUSTER), Ok(beacon));
    }
}
