//! Key text: the name of a key in JSON, which has only text.

use std::fmt::Write;

/// A byte that is not UTF-8 becomes U+FFFD and two hexadecimal digits, so such keys stay apart.
pub fn key_text(key: &[u8]) -> String {
    let mut text = String::with_capacity(key.len());
    for chunk in key.utf8_chunks() {
        text.push_str(chunk.valid());
        for byte in chunk.invalid() {
            _ = write!(text, "\u{fffd}{byte:02x}");
        }
    }
    text
}
