//! Ticket: fuzzes the parser of the tokens of `dui join` and `dui context add`.
//!
//! The input is read as it is, and also as the contents of a token with the right checksum.

#![no_main]

use dui_api::trust::Ticket;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let raw = String::from_utf8_lossy(bytes).into_owned();
    for text in [raw, Ticket::checked(bytes.into())] {
        if let Ok(ticket) = text.parse::<Ticket>() {
            assert_eq!(ticket.text().parse(), Ok(ticket), "written and read again");
        }
    }
});
