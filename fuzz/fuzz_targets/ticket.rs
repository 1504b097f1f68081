//! Join token: fuzzes the parser of the tokens of `dui join` and `dui context add`.
//!
//! The input is read as it is, and also as the contents of a token with the right checksum.

#![no_main]

use dui_trust::join_token::JoinToken;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let raw = String::from_utf8_lossy(bytes).into_owned();
    for text in [raw, JoinToken::checked(bytes.into())] {
        if let Ok(join_token) = text.parse::<JoinToken>() {
            assert_eq!(
                join_token.text().parse(),
                Ok(join_token),
                "written and read again"
            );
        }
    }
});
