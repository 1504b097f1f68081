//! Conditions: reads the preconditions of a write from the request headers.
//!
//! Source: RFC 9110, section 13.1. The etag of an entry is its revision.

use axum::http::HeaderMap;
use axum::http::header::{HeaderName, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use dui_client::Code;
use dui_kv::{Compare, CompareResult, CompareTarget, Operand};

use crate::exchange::refusal::Refusal;

/// Converts the precondition headers of a request into transaction conditions on `key`.
pub(super) fn conditions(headers: &HeaderMap, key: &str) -> Result<Vec<Compare>, Refusal> {
    if headers.contains_key(IF_UNMODIFIED_SINCE) {
        let detail = "If-Unmodified-Since: consistent entries have revisions, not modification times: use \
                      If-Match";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    let mut conditions = Vec::new();
    for (name, same, exists) in [
        (IF_MATCH, CompareResult::Equal, CompareResult::Greater),
        (IF_NONE_MATCH, CompareResult::NotEqual, CompareResult::Equal),
    ] {
        let condition = match tag(headers, &name)? {
            None => continue,
            Some(Tag::Any) => compare(key, exists, CompareTarget::Version, Operand::Version(0)),
            Some(Tag::Revision(revision)) => {
                let operand = Operand::ModRevision(revision);
                compare(key, same, CompareTarget::Mod, operand)
            }
        };
        conditions.push(condition);
    }
    Ok(conditions)
}

/// Builds a transaction condition on a single key.
pub(super) fn compare(
    key: &str,
    result: CompareResult,
    target: CompareTarget,
    operand: Operand,
) -> Compare {
    Compare {
        result: result.into(),
        target: target.into(),
        key: key.into(),
        operand: Some(operand),
        range_end: Vec::new(),
    }
}

enum Tag {
    Any,
    Revision(i64),
}

/// Reads the etag in the header `name`. Returns a refusal if the header has several etags.
fn tag(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Tag>, Refusal> {
    let mut all = headers.get_all(name).iter();
    let (first, more) = (all.next(), all.next());
    let Some(header) = first else {
        return Ok(None);
    };
    let text = header.to_str().ok().filter(|_| more.is_none());
    let tag = match text.map(str::trim) {
        Some("*") => Some(Tag::Any),
        Some(text) => {
            let revision = text
                .strip_prefix('"')
                .and_then(|rest| rest.strip_suffix('"'));
            let revision = revision.and_then(|revision| revision.parse().ok());
            revision.map(Tag::Revision)
        }
        None => None,
    };
    let refusal = || {
        let detail =
            format!("{name}: expected one revision in quotes, as in the etag of the entry, or *");
        Refusal::new(Code::BadParameter, detail)
    };
    tag.map(Some).ok_or_else(refusal)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn of(name: HeaderName, value: &str) -> Result<Vec<Compare>, Refusal> {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().unwrap());
        conditions(&headers, "a")
    }

    #[test]
    fn a_header_becomes_a_condition_of_the_transaction() {
        use CompareResult::{Equal, Greater, NotEqual};
        use CompareTarget::{Mod, Version};
        assert_eq!(conditions(&HeaderMap::new(), "a").unwrap(), []);
        for (name, value, result, target, operand) in [
            (IF_MATCH, "\"7\"", Equal, Mod, Operand::ModRevision(7)),
            (IF_MATCH, "*", Greater, Version, Operand::Version(0)),
            (IF_NONE_MATCH, "*", Equal, Version, Operand::Version(0)),
            (
                IF_NONE_MATCH,
                "\"7\"",
                NotEqual,
                Mod,
                Operand::ModRevision(7),
            ),
        ] {
            let expected = compare("a", result, target, operand);
            assert_eq!(of(name, value).unwrap(), [expected], "{value}");
        }
    }

    #[test]
    fn a_condition_that_cannot_be_read_is_refused_and_not_ignored() {
        for (name, value) in [
            (IF_MATCH, "7"),
            (IF_MATCH, "\"7\", \"8\""),
            (IF_NONE_MATCH, "\"01-7f\""),
            (IF_UNMODIFIED_SINCE, "Sat, 29 Oct 1994 19:43:31 GMT"),
        ] {
            let refusal = of(name, value).unwrap_err();
            assert!(refusal.problem().is(Code::BadParameter), "{value}");
        }
    }
}
