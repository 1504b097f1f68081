//! Authority: checks the adapter that repairs `:authority` in front of `h2`.
//!
//! The first byte of the input says what the rest is: the choices of a legal client, the choices
//! of a client with a few wrong bytes, or raw frames.

#![no_main]

// The adapter is private to `dui-api` and uses nothing else of it, so it is compiled here.
#[path = "../../crates/api/src/server/http2/authority/mod.rs"]
mod authority;
#[path = "../../crates/api/src/server/http2/authority/check.rs"]
mod check;

use authority::Adapter;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((kind, rest)) = input.split_first() else {
        return;
    };
    match kind % 3 {
        0 => check::requests_arrive(rest),
        1 => check::splits_do_not_matter(&check::damaged(rest)),
        _ => check::splits_do_not_matter(&[check::BEGINNING, rest].concat()),
    }
});
