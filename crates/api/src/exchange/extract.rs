//! Extraction: reads and checks the parts of a request that a handler needs.

use std::borrow::Cow;
use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use dui_client::Code;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;

use crate::exchange::refusal::Refusal;

/// The parameters in the query, converted to `T`.
pub(crate) struct Query<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Query<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        check_text(parts.uri.query().unwrap_or_default())?;
        let parsed = axum::extract::Query::<T>::try_from_uri(&parts.uri);
        let query = parsed.map_err(|why| {
            let text = why.body_text();
            // The error message begins with the name of one of our Rust types, followed
            // by a colon. Remove this prefix, because it means nothing to the client.
            let detail = text
                .split_once(": ")
                .map_or(text.as_str(), |(_, what)| what);
            Refusal::new(Code::BadParameter, detail)
        })?;
        Ok(Self(query.0))
    }
}

/// Returns a refusal if the value of a query parameter is not UTF-8. axum would replace
/// the invalid bytes, and the handler would then search for a name that the client did
/// not send.
fn check_text(query: &str) -> Result<(), Refusal> {
    for pair in query.split('&') {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let why = match decode(value, true) {
            Some(bytes) if str::from_utf8(&bytes).is_ok() => continue,
            Some(_) => "its value is not UTF-8: encode text as UTF-8, then its bytes as %XX",
            None => "a % is not followed by two hexadecimal digits: encode % itself as %25",
        };
        let shown: String = name.chars().take(32).collect();
        return Err(Refusal::new(Code::BadParameter, format!("{shown}: {why}")));
    }
    Ok(())
}

/// Decodes a percent-encoded string. If `plus` is true, `+` means a space, as in a query. Returns
/// `None` if a `%` is not followed by two hexadecimal digits. This check is done here, because the
/// crate `percent_encoding` accepts such a `%`.
pub(crate) fn decode(text: &str, plus: bool) -> Option<Cow<'_, [u8]>> {
    let is_code = |rest: &str| {
        let digits = rest.as_bytes().get(..2);
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !text.split('%').skip(1).all(is_code) {
        return None;
    }
    Some(if plus {
        percent_decode_str(&text.replace('+', " ")).collect()
    } else {
        percent_decode_str(text).into()
    })
}

/// The variable part of the path, decoded.
pub(crate) struct Segment(pub(crate) String);

impl<S: Send + Sync> FromRequestParts<S> for Segment {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let path = axum::extract::Path::<String>::from_request_parts(parts, state).await;
        let path = path.map_err(|why| Refusal::new(Code::BadRequest, why.body_text()))?;
        Ok(Self(path.0))
    }
}

/// The raw bytes of the `Content-Type` header, if the request has this header.
pub(crate) struct ContentType(pub(crate) Option<Vec<u8>>);

impl<S: Send + Sync> FromRequestParts<S> for ContentType {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let given = parts.headers.get(CONTENT_TYPE);
        Ok(Self(given.map(|value| value.as_bytes().to_vec())))
    }
}

/// Parses a boolean query parameter. Returns `true` if the value is `true` or empty.
/// Returns `false` if the value is `false`, or if the parameter is missing.
pub(crate) fn switch(name: &str, value: Option<&str>) -> Result<bool, Refusal> {
    match value {
        None | Some("false") => Ok(false),
        Some("" | "true") => Ok(true),
        Some(other) => {
            let shown: String = other.chars().take(32).collect();
            let detail = format!("{name}='{shown}' is not valid: use {name}=true or leave it out");
            Err(Refusal::new(Code::BadParameter, detail))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn an_unknown_parameter_is_named_with_those_there_are() {
        #[derive(Debug, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct OnlyState {
            #[expect(dead_code, reason = "the name is what matters")]
            state: Option<String>,
        }
        let (mut parts, ()) = axum::http::Request::get("/?status=alive")
            .body(())
            .unwrap()
            .into_parts();
        let refused = Query::<OnlyState>::from_request_parts(&mut parts, &()).await;
        let detail = refused.err().unwrap().problem().detail.clone();
        assert!(detail.starts_with("status: unknown field"), "{detail}");
        assert!(detail.contains("`state`"), "{detail}");
    }

    #[tokio::test]
    async fn a_value_that_is_no_text_is_refused_by_name() {
        #[derive(Debug, serde::Deserialize)]
        struct Prefixed {
            prefix: String,
        }
        let parsed = async |query: &str| {
            let uri = format!("/?limit=1&{query}");
            let request = axum::http::Request::get(uri).body(()).unwrap();
            let (mut parts, ()) = request.into_parts();
            let parsed = Query::<Prefixed>::from_request_parts(&mut parts, &()).await;
            parsed
                .map(|Query(it)| it.prefix)
                .map_err(|refusal| refusal.into_problem().detail)
        };
        for (query, prefix) in [
            ("prefix=", ""),
            ("prefix=gr%C3%BC%c3%9fe+%2B", "gr\u{fc}\u{df}e +"),
            ("prefix=%EF%BF%BD", "\u{fffd}"),
        ] {
            assert_eq!(parsed(query).await.unwrap(), prefix);
        }
        for (query, why) in [
            ("prefix=%ff", "not UTF-8"),
            ("prefix=a%C3", "not UTF-8"),
            ("prefix=%zz", "%25"),
            ("prefix=50%", "%25"),
        ] {
            let detail = parsed(query).await.unwrap_err();
            assert!(
                detail.starts_with("prefix: ") && detail.contains(why),
                "{detail}"
            );
        }
    }

    #[test]
    fn a_switch_is_on_with_or_without_true_and_never_by_accident() {
        assert!(!switch("force", None).unwrap());
        assert!(!switch("force", Some("false")).unwrap());
        assert!(switch("force", Some("")).unwrap());
        assert!(switch("force", Some("true")).unwrap());
        assert!(
            switch("force", Some("yes"))
                .unwrap_err()
                .problem()
                .is(Code::BadParameter)
        );
    }
}
