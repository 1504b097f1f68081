//! Rights: tells a client what the managers allow it.

use std::fmt::Write;

use axum::extract::State;
use dui_client::{KeyRange, Rights};
use dui_kv::{AuthError, KeySet, Span};
use dui_node::service::Error;

use crate::access::auth::Principal;
use crate::app::App;
use crate::consistent::unread;
use crate::exchange::answer::Json;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;

/// The role and the keys of this client.
///
/// The answer comes from a manager, and is limited by what this node's token file allows.
#[utoipa::path(
    get, path = "/v1/rights", operation_id = "getRights", tag = "meta",
    responses((status = 200, body = Rights, description = "The rights of the client"), Always, AgreedReads)
)]
pub(crate) async fn rights(
    State(app): State<App>,
    client: Principal,
) -> Result<Json<Rights>, Refusal> {
    let (name, rights) = match app.service().rights().await {
        Ok(granted) => (granted.name, granted.rights),
        Err(Error::Denied(AuthError::NoUser | AuthError::Forbidden)) => Default::default(),
        // Only its own worker knows this token.
        Err(Error::Denied(_)) if client.has_all_services() => {
            (client.name().map(Into::into), Default::default())
        }
        Err(error) => return Err(unread(error)),
    };
    let mut shown = Rights::default();
    shown.name = name.as_deref().map(str::to_owned);
    shown.role = rights.level().as_str().into();
    (shown.read, shown.write) = (ranges(rights.readable()), ranges(rights.writable()));
    // Each node judges shared entries and services by itself.
    let differing = |own: &KeySet, known| {
        if own == known {
            Vec::new()
        } else {
            ranges(own)
        }
    };
    shown.read_shared = differing(client.rights().readable(), rights.readable());
    shown.write_shared = differing(client.rights().writable(), rights.writable());
    shown.read_services = client.read_services().into();
    shown.services = client.services().into();
    shown
        .services
        .extend(client.has_all_services().then(|| "*".into()));
    if !shown.services.is_empty() {
        shown.role = client.role().as_str().into();
    }
    Ok(Json(shown))
}

fn ranges(keys: &KeySet) -> Vec<KeyRange> {
    let range = |span: &Span| {
        let mut range = KeyRange::default();
        range.from = if keys.is_all() {
            String::new()
        } else {
            text(&span.start)
        };
        range.to = (!span.end.is_empty()).then(|| text(&span.end));
        let is_prefix = keys.is_all() || Span::prefix(&span.start) == *span;
        range.prefix = is_prefix.then(|| range.from.clone());
        range
    };
    keys.spans().iter().map(range).collect()
}

pub(super) fn text(key: &[u8]) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        // Writing to a string cannot fail.
        let _ = bytes
            .iter()
            .try_for_each(|byte| write!(text, "%{byte:02X}"));
    };
    for chunk in key.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character == '%' || character.is_control() {
                true => escape(&mut text, character.encode_utf8(&mut [0; 4]).as_bytes()),
                false => text.push(character),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

#[cfg(test)]
mod tests {
    use dui_kv::Keys;

    use super::*;

    #[test]
    fn any_range_is_shown_as_text() {
        let spans = [Span::prefix("é%/".as_bytes()), Keys::One(b"a\xff").into()];
        let shown: Vec<_> = (ranges(&spans.into_iter().collect()).into_iter())
            .map(|it| format!("{} {:?} {:?}", it.from, it.to, it.prefix))
            .collect();
        let expected = [
            r#"a%FF Some("a%FF%00") None"#,
            r#"é%25/ Some("é%250") Some("é%25/")"#,
        ];
        assert_eq!(shown, expected);
        assert_eq!(ranges(&KeySet::ALL)[0].prefix.as_deref(), Some(""));
    }
}
