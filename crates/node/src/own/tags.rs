//! Tags: labels that a node publishes about itself. Each label has a key and a value.

use std::collections::BTreeMap;

/// The tags of a node, by their keys.
pub type Tags = BTreeMap<String, String>;

/// The maximum number of tags that a node can have.
pub const TAGS_MAX: usize = 64;
const KEY_BYTES_MAX: usize = 128;
const VALUE_BYTES_MAX: usize = 1_024;

/// Why a set of tags is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TagError {
    /// There are too many tags.
    #[error("a node can have at most {TAGS_MAX} tags")]
    TooMany,
    /// The key of a tag is invalid.
    #[error("the key of a tag must have 1 to {KEY_BYTES_MAX} bytes and no control characters")]
    Key,
    /// The value of a tag is invalid.
    #[error(
        "the value of a tag must have at most {VALUE_BYTES_MAX} bytes and no control characters"
    )]
    Value,
}

/// Checks whether a node can have these tags.
///
/// # Errors
/// [`TagError`], for the first tag that is not allowed.
pub fn check_tags(tags: &Tags) -> Result<(), TagError> {
    let printable = |text: &str| !text.chars().any(char::is_control);
    if tags.len() > TAGS_MAX {
        return Err(TagError::TooMany);
    }
    for (key, value) in tags {
        if !(1..=KEY_BYTES_MAX).contains(&key.len()) || !printable(key) {
            return Err(TagError::Key);
        }
        if value.len() > VALUE_BYTES_MAX || !printable(value) {
            return Err(TagError::Value);
        }
    }
    Ok(())
}

/// Reads the tags from the value of an entry. Any client can write such an entry. If the value is
/// not valid, the result is empty.
pub(crate) fn parse(value: &[u8]) -> Tags {
    let tags: Tags = serde_json::from_slice(value).unwrap_or_default();
    check_tags(&tags).map_or_else(|_| Tags::new(), |()| tags)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect()
    }

    #[test]
    fn what_is_no_object_of_texts_within_bounds_is_no_tags() {
        assert_eq!(parse(br#"{"rack":"a1"}"#), tags(&[("rack", "a1")]));
        let long = format!(r#"{{"k":"{}"}}"#, "v".repeat(VALUE_BYTES_MAX + 1));
        let many: Tags = (0..=TAGS_MAX)
            .map(|n| (n.to_string(), String::new()))
            .collect();
        let many = serde_json::to_string(&many).expect("texts are JSON");
        for junk in [
            "",
            "[]",
            r#"{"a":1}"#,
            r#"{"":"x"}"#,
            "{\"a\":\"\\u0000\"}",
            &long,
            &many,
        ] {
            assert_eq!(parse(junk.as_bytes()), Tags::new(), "{junk:.20}");
        }
    }

    #[test]
    fn the_bounds_are_named() {
        assert_eq!(check_tags(&tags(&[("rack", "")])), Ok(()));
        assert_eq!(check_tags(&tags(&[("", "x")])), Err(TagError::Key));
        assert_eq!(check_tags(&tags(&[("a\n", "x")])), Err(TagError::Key));
        assert_eq!(check_tags(&tags(&[("a", "\u{7f}")])), Err(TagError::Value));
    }
}
