//! Path: builds the paths and query strings of URLs, and escapes special characters in them.
//!
//! Source: RFC 3986, section 2. All characters except ASCII letters, digits and `-._~` are
//! percent-encoded, byte by byte.

use std::fmt::Write;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Escapes a string, for use as one path segment or one query value.
pub(crate) fn percent_encode(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, ESCAPED)
}

/// Builds the URL path of an entry. `entries` is the path of the collection. A path cannot have the
/// segments `.` and `..`, or empty segments. If the key has such a segment, the key is put into the
/// URL's query string instead.
pub(crate) fn key_path(entries: &str, key: &str) -> String {
    let lost = key.is_empty() || key.split('/').any(|part| matches!(part, "." | ".." | ""));
    if lost {
        format!("{entries}?key={}", percent_encode(key))
    } else {
        format!("{entries}/{}", percent_encode(key))
    }
}

/// Appends the parameters to `path`. Parameters without a value are skipped.
pub(crate) fn query(path: &str, parameters: &[(&str, Option<&str>)]) -> String {
    let mut text = path.to_owned();
    let mut separator = if path.contains('?') { '&' } else { '?' };
    for (name, value) in parameters {
        if let Some(value) = value {
            let _ = write!(text, "{separator}{name}={}", percent_encode(value));
            separator = '&';
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_break_out_of_its_place() {
        assert_eq!(
            percent_encode("a/b?c=d&e f%ü").to_string(),
            "a%2Fb%3Fc%3Dd%26e%20f%25%C3%BC"
        );
        let name = "grace-hopper_7.f~";
        assert_eq!(percent_encode(name).to_string(), name);
    }

    #[test]
    fn only_parameters_with_a_value_are_asked() {
        assert_eq!(query("/a", &[("b", None)]), "/a");
        let both = query("/a", &[("b", Some("x y")), ("c", None), ("d", Some(""))]);
        assert_eq!(both, "/a?b=x%20y&d=");
        assert_eq!(query("/a?b=c", &[("d", Some("e"))]), "/a?b=c&d=e");
    }
}
