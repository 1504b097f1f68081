//! Peer: tests a node with forged packets, random bytes and failures.
//!
//! The input is a list of steps. A step can send one of three kinds of packet: random bytes, a
//! valid prefix followed by random bytes, or a well-formed packet with forged content. The node
//! accepts the sender, because the sender has the cluster key. The sender also sends back the
//! cookie that the node uses to verify an address. After every step, the node must stay within its
//! limits, and must still consider itself alive.

#![no_main]

mod liar;
mod sharer;
mod story;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|story: story::Story| story::tell(story));
