//! Keys: the key or key range that a request refers to.

/// No key is empty, so none is lower than this one.
pub(crate) const LOWEST: &[u8] = &[0];

/// One key, or a range of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys<'a> {
    /// Only this key.
    One(&'a [u8]),
    /// All keys from the first key (inclusive) to the second key (exclusive).
    Between(&'a [u8], &'a [u8]),
    /// This key and all keys after it.
    From(&'a [u8]),
}

impl<'a> Keys<'a> {
    /// All keys.
    pub const ALL: Keys<'static> = Keys::From(&[]);

    /// Interprets the fields `key` and `range_end` of an etcd request.
    pub fn new(key: &'a [u8], range_end: &'a [u8]) -> Self {
        match range_end {
            [] => Keys::One(key),
            [0] => Keys::From(key),
            end => Keys::Between(key, end),
        }
    }

    /// Whether this key is in the range.
    pub fn contain(self, key: &[u8]) -> bool {
        key >= self.first() && !self.end_before(key)
    }

    /// The lowest key that can be in the range.
    pub(crate) fn first(self) -> &'a [u8] {
        match self {
            Keys::One(first) | Keys::Between(first, _) | Keys::From(first) => first,
        }
    }

    /// Whether all keys of the range sort before `key`.
    pub(crate) fn end_before(self, key: &[u8]) -> bool {
        match self {
            Keys::One(only) => only < key,
            Keys::Between(_, end) => end <= key,
            Keys::From(_) => false,
        }
    }
}

/// The `key` and the `range_end` of a request for all keys that begin with `prefix`.
#[doc(hidden)]
pub fn prefix_range(prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let end = prefix_end(prefix).unwrap_or_else(|| vec![0]);
    (prefix.max(LOWEST).into(), end)
}

/// The first key after all keys that begin with `prefix`, if there is one.
pub(crate) fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_of_any_bytes_has_an_end() {
        for (prefix, key, end) in [
            (&b"a/"[..], &b"a/"[..], &b"a0"[..]),
            (b"a\xff", b"a\xff", b"b"),
            (b"\xff", b"\xff", b"\0"),
            (b"", b"\0", b"\0"),
        ] {
            assert_eq!(prefix_range(prefix), (key.into(), end.into()));
        }
    }

    #[test]
    fn a_key_a_prefix_and_all_keys_are_written_as_in_etcd() {
        let contained = |key: &[u8], range_end: &[u8]| {
            let keys = Keys::new(key, range_end);
            let all: [&[u8]; 5] = [b"a", b"ab", b"abc", b"b", b"c"];
            all.into_iter()
                .filter(|key| keys.contain(key))
                .collect::<Vec<_>>()
                .concat()
        };
        assert_eq!(contained(b"ab", b""), b"ab");
        assert_eq!(contained(b"ab", b"ac"), b"ababc");
        assert_eq!(contained(b"ab", b"\0"), b"ababcbc");
        assert_eq!(contained(b"\0", b"\0"), b"aababcbc");
        assert_eq!(contained(b"b", b"a"), b"");
    }
}
