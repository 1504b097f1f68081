//! Listing: code that is used to list both shared and consistent entries.
//!
//! Entries are listed in pages. The cursor of a page contains everything that is
//! needed for the next page. So the client can get the next page from any node.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dui_client::Code;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::exchange::refusal::Refusal;

/// The maximum number of entries on a page if the client sets no `limit`.
const LIMIT: usize = 100;
/// The largest page that a client can request, as a number of entries.
const LIMIT_MAX: usize = 1_000;
/// The size limit of a page in bytes. When the entries reach this size, the page ends, even
/// if the client has requested more entries.
pub(crate) const PAGE_BYTES: usize = 4 << 20;

/// Reads how many entries a client wants on a page.
pub(crate) fn limit(text: Option<&str>) -> Result<usize, Refusal> {
    let limit = text.map_or(Some(LIMIT), |text| text.parse().ok());
    let limit = limit.filter(|limit| (1..=LIMIT_MAX).contains(limit));
    limit.ok_or_else(|| {
        let detail = format!("limit must be a number from 1 to {LIMIT_MAX}");
        Refusal::new(Code::BadParameter, detail)
    })
}

/// Returns a refusal if a client requests a single entry, but also sets list parameters.
pub(crate) fn refuse_any(parameters: [&Option<String>; 3]) -> Result<(), Refusal> {
    if parameters.iter().all(|parameter| parameter.is_none()) {
        return Ok(());
    }
    let detail = "key selects one entry: do not combine it with prefix, limit or cursor";
    Err(Refusal::new(Code::BadParameter, detail))
}

/// Encodes the cursor as text.
pub(crate) fn encode(cursor: &impl Serialize) -> String {
    // This cannot fail, because a cursor has only strings and numbers.
    URL_SAFE_NO_PAD.encode(serde_json::to_vec(cursor).unwrap_or_default())
}

/// Decodes a cursor. `None` if the text is not a cursor of this kind.
pub(crate) fn decode<T: DeserializeOwned>(text: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_limit_has_bounds() {
        assert_eq!(limit(None).unwrap(), LIMIT);
        assert_eq!(limit(Some("1000")).unwrap(), 1_000);
        for bad in ["0", "1001", "-1", "", "ten"] {
            let refusal = limit(Some(bad)).unwrap_err();
            assert!(refusal.problem().is(Code::BadParameter), "{bad}");
        }
    }
}
