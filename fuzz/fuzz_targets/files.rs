//! Files: fuzzes the parsers of token files and key files. Each parser must either accept
//! the input, or return an error with a valid line number.
//!
//! The input is the text of a file. It is parsed as a token file, and as both kinds of key file.

#![no_main]

use dui_api::{Token, Tokens};
use dui_core::{Keyring, ManagersKeys};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let lines = 1..=text.lines().count().max(1);
    if let Err(bad) = Tokens::parse(text) {
        assert!(lines.contains(&bad.line), "{bad}");
    }
    if let Err((line, problem)) = Keyring::parse(text) {
        assert!(lines.contains(&line), "line {line}: {problem}");
    }
    if let Err((line, problem)) = ManagersKeys::parse(text) {
        assert!(lines.contains(&line), "line {line}: {problem}");
    }
    for line in text.lines() {
        if let Ok(token) = line.parse::<Token>() {
            assert_eq!(
                token.to_string().parse(),
                Ok(token),
                "written and read again"
            );
        }
    }
});
