//! Parameters: the query of a request to Consul's routes, and the errors of these routes.

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use dui_services::catalog::parse_duration;

use crate::exchange::extract::decode;
use crate::exchange::refusal::Refusal;
use crate::indexes::is_index;

/// Traefik names no time.
const WAIT: Duration = Duration::from_secs(300);

/// An error, as plain text.
pub(crate) struct Failure(pub(super) StatusCode, pub(super) String);

impl Failure {
    pub(super) fn bad(text: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, text.into())
    }
}

impl<T: Into<Refusal>> From<T> for Failure {
    fn from(refusal: T) -> Self {
        let refusal = refusal.into();
        Self(refusal.status(), refusal.into_problem().detail)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}

pub(super) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(super) fn of(parts: &Parts, datacenter: &str) -> Result<Self, Failure> {
        let pairs = parts
            .uri
            .query()
            .unwrap_or_default()
            .split('&')
            .map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                Ok((text(name, true)?, text(value, true)?))
            });
        let all = Self(pairs.collect::<Result<_, Failure>>()?);
        let headers =
            ["x-consul-namespace", "x-consul-partition"].map(|it| parts.headers.get_all(it));
        let of_headers = headers
            .into_iter()
            .flatten()
            .map(|it| it.to_str().unwrap_or("?"));
        let of_query = ["ns", "partition", "peer", "sameness-group"]
            .into_iter()
            .flat_map(|it| all.all(it));
        check_namespaces(of_query.chain(of_headers)).map_err(Failure::bad)?;
        if let Some(name) = ["filter", "node-meta"]
            .into_iter()
            .find(|it| all.given(it).is_some())
        {
            return Err(Failure::bad(format!(
                "dui does not support '{name}': select instances by tag"
            )));
        }
        if all
            .given("dc")
            .is_some_and(|it| !it.eq_ignore_ascii_case(datacenter))
        {
            let text =
                format!("No path to datacenter: dui has only {datacenter}: see --datacenter");
            return Err(Failure(StatusCode::INTERNAL_SERVER_ERROR, text));
        }
        Ok(all)
    }

    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(move |it| it.0 == name)
            .map(|it| it.1.as_str())
    }

    /// The value of a parameter, unless it is empty.
    pub(super) fn given(&self, name: &str) -> Option<&str> {
        self.all(name).find(|value| !value.is_empty())
    }

    /// A switch, in any of Go's spellings. It is on if it has no value.
    pub(super) fn switch(&self, name: &str) -> Result<Option<bool>, Failure> {
        match self
            .all(name)
            .next()
            .map(str::to_ascii_lowercase)
            .as_deref()
        {
            None => Ok(None),
            Some("" | "1" | "t" | "true") => Ok(Some(true)),
            Some("0" | "f" | "false") => Ok(Some(false)),
            Some(_) => Err(Failure::bad(format!(
                "Invalid value for ?{name}: use true or false"
            ))),
        }
    }

    /// The index and the time of a blocking query for the catalog.
    pub(super) fn after(&self) -> Result<Option<(u64, Duration)>, Failure> {
        Ok(Some(self.blocking()?).filter(|it| is_index(it.0)))
    }

    /// The index, or 0, and the time of a blocking query.
    pub(super) fn blocking(&self) -> Result<(u64, Duration), Failure> {
        let wait = self.given("wait").map_or(Some(WAIT), parse_duration);
        let wait =
            wait.ok_or_else(|| Failure::bad("Invalid wait time: use a duration such as 30s"))?;
        let wait = if wait.is_zero() { WAIT } else { wait };
        let text = self.given("index").unwrap_or("0");
        // Lua writes a large number with an exponent.
        let rounded = || {
            text.parse::<f64>()
                .ok()
                .filter(|it| (0.0..u64::MAX as f64).contains(it))
                .map(|it| it as u64)
        };
        let index = text.parse().ok().or_else(rounded);
        let index =
            index.ok_or_else(|| Failure::bad("Invalid index: use that of X-Consul-Index"))?;
        Ok((index, wait))
    }
}

/// Keys or services of two namespaces must not silently become one.
pub(super) fn check_namespaces<'a>(
    mut all: impl Iterator<Item = &'a str>,
) -> Result<(), &'static str> {
    let are_default = all.all(|it| ["", "default"].contains(&it));
    are_default
        .then_some(())
        .ok_or("dui has no namespaces, partitions or peers: use a prefix of the key or name")
}

/// Decodes a path.
pub(super) fn decoded(path: &str) -> Result<String, Failure> {
    text(path, false)
}

fn text(encoded: &str, plus_is_space: bool) -> Result<String, Failure> {
    let text = decode(encoded, plus_is_space).and_then(|it| String::from_utf8(it.into()).ok());
    text.ok_or_else(|| Failure::bad("the URL must be percent-encoded UTF-8"))
}
