//! Tests: seeded conversations with `h2`, and the cases in which the adapter steps aside.

use std::panic::catch_unwind;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::check::{self, BEGINNING, Pieces, frame, read};

/// A field that names `:authority` by its static index, and enters the table.
const INVALID: &[u8] = b"\x41\x08http://a";

fn for_seeds(count: u64, property: fn(&[u8])) {
    for seed in 0..count {
        let mut choices = [0; 2048];
        ChaCha8Rng::seed_from_u64(seed).fill_bytes(&mut choices);
        assert!(catch_unwind(|| property(&choices)).is_ok(), "seed {seed}");
    }
}

/// What the server can read after these frames, while the connection is open.
fn passed(frames: &[u8]) -> Vec<u8> {
    let sent = [BEGINNING, frames].concat();
    read(Pieces(&sent, usize::MAX), 1024).split_off(BEGINNING.len())
}

#[test]
fn requests_arrive_however_they_are_encoded() {
    for_seeds(300, check::requests_arrive);
}

#[test]
fn damaged_input_gives_the_same_output_however_it_is_split() {
    for_seeds(100, |it| check::splits_do_not_matter(&check::damaged(it)));
}

#[test]
fn a_valid_first_request_turns_the_adapter_off() {
    let frames = [frame(1, 4, 1, b"\x41\x01a"), frame(1, 4, 3, INVALID)].concat();
    assert_eq!(passed(&frames), frames);
}

#[test]
fn the_oldest_entry_of_a_full_table_can_lend_its_name() {
    // 50 + 122 * 33 bytes fit into the table. The authority is then at index 184 = 63 + 121.
    let others = b"\x40\x01a\x00".repeat(122);
    let frames = |first: &[u8], second: &[u8]| {
        let first = frame(1, 4, 1, &[first, &others].concat());
        [first, frame(1, 4, 3, second)].concat()
    };
    assert_eq!(
        passed(&frames(INVALID, b"\x7f\x79\x02//")),
        frames(b"\x41\x01*", b"\x7f\x79\x01*")
    );
}

#[test]
fn what_breaks_the_protocol_reaches_the_server_at_once_and_unchanged() {
    let begun = |next: &[u8]| [&frame(1, 0, 1, INVALID), next].concat();
    let ended = |rest: &[u8]| begun(&frame(9, 4, 1, rest));
    for (what, frames) in [
        ("a large frame", frame(1, 4, 1, &[0; 16_385])[..9].into()),
        ("an endless block", begun(&frame(9, 0, 1, b"").repeat(6))),
        ("DATA in a block", begun(&frame(0, 0, 1, b""))),
        ("HEADERS in a block", begun(&frame(1, 4, 3, INVALID))),
        ("a stray CONTINUATION", frame(9, 4, 1, INVALID)),
        ("no length of padding", frame(1, 0xc, 1, b"")),
        ("too much padding", frame(1, 0xc, 1, b"\x02\x82")),
        ("half a priority", frame(1, 0x24, 1, b"\0\0")),
        ("half a value", ended(b"\x41\x05a")),
        ("a long integer", ended(b"\xff\xff\xff\xff\xff\x01")),
        ("a wrong Huffman code", ended(b"\x41\x84\xff\xff\xff\xff")),
    ] {
        assert_eq!(passed(&frames), frames, "{what}");
    }
}

#[test]
fn an_unfinished_block_is_held_until_the_connection_ends() {
    let begun = frame(1, 0, 1, INVALID);
    assert_eq!(passed(&begun), b"");
    let sent = [BEGINNING, &begun, b"\0\0"].concat();
    assert_eq!(read(&sent[..], 1024), sent);
}
