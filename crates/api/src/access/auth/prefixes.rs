//! Prefixes: the keys and the services to which a line of the token file is limited.
//!
//! They follow the hash, each as ` prefix=TEXT` or ` service=NAME`. Spaces, `#`, `%` and `:` are percent-encoded.
//! ` read-prefix=` and ` read-service=` allow only reading, and a line with prefixes can have
//! ` quota=BYTES`. An older release refuses such lines.

use std::fmt;

use dui_kv::{KeySet, Level, Rights, Span};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

const PREFIXES_MAX: usize = 64;
const PREFIX_BYTES_MAX: usize = 256;
const PREFIX: &str = "prefix=";
const SERVICE: &str = "service=";
const READ_PREFIX: &str = "read-prefix=";
const READ_SERVICE: &str = "read-service=";
const QUOTA: &str = "quota=";
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'#').add(b'%').add(b':');

/// The limits of a line. Without any, the line is for all keys and all services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Prefixes {
    pub(super) keys: Vec<Vec<u8>>,
    /// In lower case.
    pub(super) services: Vec<String>,
    /// An empty one stands for all keys.
    pub(super) read_keys: Vec<Vec<u8>>,
    pub(super) read_services: Vec<String>,
    pub(super) quota_bytes: Option<u64>,
}

/// The prefixes of a token are not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a token with the role read or write can have up to {PREFIXES_MAX} prefixes and services, each of 1 to {PREFIX_BYTES_MAX} bytes; the role admin has all keys"
)]
pub struct BadPrefixes;

impl Prefixes {
    pub(super) fn checked(mut self) -> Result<Self, BadPrefixes> {
        let names = self.services.iter_mut().chain(&mut self.read_services);
        names.for_each(|it| it.make_ascii_lowercase());
        let fits = |(start, text): (_, &[u8])| {
            text.len() <= PREFIX_BYTES_MAX && (start == READ_PREFIX || !text.is_empty())
        };
        let are_valid = self.all().count() <= PREFIXES_MAX
            && self.all().all(fits)
            && self
                .quota_bytes
                .is_none_or(|bytes| bytes > 0 && !self.keys.is_empty());
        are_valid.then_some(self).ok_or(BadPrefixes)
    }

    fn all(&self) -> impl Iterator<Item = (&'static str, &[u8])> {
        (self.keys.iter().map(|it| (PREFIX, &it[..])))
            .chain(self.services.iter().map(|it| (SERVICE, it.as_bytes())))
            .chain(self.read_keys.iter().map(|it| (READ_PREFIX, &it[..])))
            .chain(
                self.read_services
                    .iter()
                    .map(|it| (READ_SERVICE, it.as_bytes())),
            )
    }

    /// Splits a line into the part before its limits, and these.
    pub(super) fn split_off(line: &str) -> (&str, Result<Self, BadPrefixes>) {
        let mut starts = line.match_indices(char::is_whitespace);
        match starts.find(|(at, space)| is_limit(&line[at + space.len()..])) {
            Some((at, _)) => (line[..at].trim_end(), Self::parse(&line[at..])),
            None => (line, Ok(Self::default())),
        }
    }

    fn parse(words: &str) -> Result<Self, BadPrefixes> {
        let mut all = Self::default();
        for word in words.split_whitespace() {
            let (start, text) = word.split_at(word.find('=').ok_or(BadPrefixes)? + 1);
            let decoded = percent_decode_str(text);
            match start {
                PREFIX => all.keys.push(decoded.collect()),
                READ_PREFIX => all.read_keys.push(decoded.collect()),
                SERVICE => all.services.push(decoded.decode_utf8_lossy().into()),
                READ_SERVICE => all.read_services.push(decoded.decode_utf8_lossy().into()),
                QUOTA => all.quota_bytes = Some(text.parse().map_err(|_| BadPrefixes)?),
                _ => return Err(BadPrefixes),
            }
        }
        all.checked()
    }

    /// Whether the comment of `line` begins in a limit. The rest would allow more than was meant.
    pub(super) fn are_cut(line: &str) -> bool {
        let before = line.split_once('#').map(|(before, _)| before);
        let last = before.and_then(|it| it.rsplit(char::is_whitespace).next());
        last.is_some_and(is_limit)
    }

    /// The rights to keys. A line without keys does not even get leases, which take space too.
    pub(super) fn rights(&self, level: Level) -> Rights {
        let own = || self.keys.iter().map(|it| Span::prefix(it));
        let readable: KeySet = own()
            .chain(self.read_keys.iter().map(|it| Span::prefix(it)))
            .collect();
        match self.keys.is_empty() {
            true if *self == Self::default() => level.into(),
            true => Rights::new(Level::Read, readable, own().collect()),
            false => Rights::new(level, readable, own().collect()).with_quota(self.quota_bytes),
        }
    }
}

fn is_limit(text: &str) -> bool {
    [PREFIX, SERVICE, READ_PREFIX, READ_SERVICE, QUOTA]
        .iter()
        .any(|it| text.starts_with(it))
}

impl fmt::Display for Prefixes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.all()
            .try_for_each(|(start, text)| write!(f, " {start}{}", percent_encode(text, ENCODED)))?;
        self.quota_bytes
            .map_or(Ok(()), |bytes| write!(f, " {QUOTA}{bytes}"))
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
            " service=",
            " service=a#b",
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
