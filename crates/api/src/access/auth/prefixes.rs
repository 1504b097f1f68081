//! Prefixes: the keys to which a line of the token file is limited.
//!
//! They follow the hash, each as ` prefix=TEXT`. Spaces, `#`, `%` and `:` are percent-encoded.

use std::fmt;

use dui_kv::{KeySet, Span};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

const PREFIXES_MAX: usize = 64;
const PREFIX_BYTES_MAX: usize = 256;
const WORD: &str = "prefix=";
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'#').add(b'%').add(b':');

/// The prefixes of a line. Without any, the line is for all keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Prefixes(Vec<Vec<u8>>);

/// The prefixes of a token are not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a token with the role read or write can have up to {PREFIXES_MAX} prefixes, each of 1 to {PREFIX_BYTES_MAX} bytes; the role admin has all keys"
)]
pub struct BadPrefixes;

impl Prefixes {
    pub(super) fn new(all: Vec<Vec<u8>>) -> Result<Self, BadPrefixes> {
        let fits = |prefix: &Vec<u8>| (1..=PREFIX_BYTES_MAX).contains(&prefix.len());
        let are_valid = all.len() <= PREFIXES_MAX && all.iter().all(fits);
        are_valid.then_some(Self(all)).ok_or(BadPrefixes)
    }

    /// Splits a line into the part before its prefixes, and these.
    pub(super) fn split_off(line: &str) -> (&str, Result<Self, BadPrefixes>) {
        let mut starts = line.match_indices(WORD).map(|(at, _)| at);
        let Some(at) = starts.find(|at| line[..*at].ends_with(char::is_whitespace)) else {
            return (line, Ok(Self::default()));
        };
        let decoded = |word: &str| Some(percent_decode_str(word.strip_prefix(WORD)?).collect());
        let all: Option<_> = line[at..].split_whitespace().map(decoded).collect();
        (
            line[..at].trim_end(),
            all.ok_or(BadPrefixes).and_then(Self::new),
        )
    }

    /// Whether the comment of `line` begins in a prefix. The rest would allow more than was meant.
    pub(super) fn are_cut(line: &str) -> bool {
        let before = line.split_once('#').map(|(before, _)| before);
        let last = before.and_then(|it| it.rsplit(char::is_whitespace).next());
        last.is_some_and(|word| word.starts_with(WORD))
    }

    pub(super) fn keys(&self) -> KeySet {
        match self.0.is_empty() {
            true => KeySet::ALL,
            false => self.0.iter().map(|prefix| Span::prefix(prefix)).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Prefixes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all = self.0.iter().map(|it| percent_encode(it, ENCODED));
        all.try_for_each(|prefix| write!(f, " {WORD}{prefix}"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Keys, Level};

    use crate::access::auth::{Role, Token, Tokens};

    #[test]
    fn any_prefix_survives_the_token_file() {
        let prefixes = vec![b"a b#%:cert".into(), b"\xff/".into(), b"prefix=".into()];
        let lines = [
            Token::new(Role::Write, "a", "a"),
            Token::certificate(Role::Read, "b: c"),
        ];
        for token in lines.map(|it| it.unwrap().with_prefixes(prefixes.clone()).unwrap()) {
            let read: Token = token.to_string().parse().unwrap();
            assert_eq!(read, token);
            assert!(Tokens::parse(&format!("{token} # why")).is_ok());
            let reads = |key| read.rights().allow(Level::Read, Keys::One(key));
            assert!(reads(b"\xff/x") && !reads(b"a b"));
        }
    }

    #[test]
    fn a_line_that_would_allow_more_than_it_says_is_refused() {
        let many = " prefix=a".repeat(65);
        for end in [
            " prefix=",
            " prefix=a#b/",
            " prefix=a b",
            " prefixes=a",
            " a/",
            &many,
        ] {
            assert!(
                Tokens::parse(&format!("write:a:cert{end}")).is_err(),
                "{end}"
            );
        }
        assert!(Tokens::parse("admin:a:cert prefix=a").is_err());
    }
}
