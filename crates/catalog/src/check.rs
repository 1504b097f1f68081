//! Check: how a node finds out whether one of its instances works.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use http::uri::Authority;
use http::{HeaderName, HeaderValue, Uri};
use serde::{Deserialize, Serialize};

use crate::duration;
use crate::record::{Status, is_host};

const DAY: Duration = Duration::from_secs(86_400);
const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(500)..=DAY;
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(60);
const LONG_TIMES: RangeInclusive<Duration> = Duration::from_millis(500)..=DAY.saturating_mul(365);

/// The definition of a check. It has exactly one of `http`, `tcp`, `ttl` and `command`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Check {
    /// Default: `service:ID`, or `service:ID:1` and so on if the instance has several checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// A URL, or a path at the instance's address and port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// `HOST:PORT`, or an empty text for the instance's address and port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp: Option<String>,
    /// The longest time between two heartbeats.
    #[serde(with = "duration", skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Duration>,
    /// A command for the shell. Only the node's own configuration can have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The time between two runs. Default 10 s, at least 500 ms.
    #[serde(with = "duration", skip_serializing_if = "Option::is_none")]
    pub interval: Option<Duration>,
    /// The longest time of one run. Default 5 s, at most a minute.
    #[serde(with = "duration", skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
    /// `GET`, the default, or `HEAD`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Headers of the request. They stay on the node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The status before the first result. Default: critical.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
    /// The instance is removed when the check has been critical for this time.
    #[serde(with = "duration", skip_serializing_if = "Option::is_none")]
    pub deregister_after: Option<Duration>,
}

/// What a check does.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Probe {
    /// Sends a request.
    Http {
        /// Where it goes.
        target: Target,
        /// Whether the URL begins with `https`.
        uses_tls: bool,
        /// The path with the query.
        path: String,
    },
    /// Opens a connection.
    Tcp(Target),
    /// Waits for heartbeats.
    Ttl(Duration),
    /// Runs a command.
    Command(String),
}

/// The host and port of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Those of the instance.
    Instance,
    /// An IP address or a name, and a port.
    Host(String, u16),
}

impl Check {
    /// The time between two runs.
    pub fn interval(&self) -> Duration {
        self.interval.unwrap_or(Duration::from_secs(10))
    }

    /// The longest time of one run.
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(5))
    }

    /// What the check does.
    ///
    /// # Errors
    /// What is wrong with its kind or its target.
    pub fn probe(&self) -> Result<Probe, &'static str> {
        match (&self.http, &self.tcp, self.ttl, &self.command) {
            (Some(url), None, None, None) => http(url).ok_or(
                "http must be a path such as /health, or a URL with http:// or https:// and without a user",
            ),
            (None, Some(place), None, None) if place.is_empty() => Ok(Probe::Tcp(Target::Instance)),
            (None, Some(place), None, None) => {
                let target = place.parse().ok().and_then(|place| target(&place, None));
                target.map(Probe::Tcp).ok_or("tcp must be HOST:PORT, or empty")
            }
            (None, None, Some(ttl), None) => Ok(Probe::Ttl(ttl)),
            (None, None, None, Some(command)) => Ok(Probe::Command(command.clone())),
            _ => Err("it needs exactly one of http, tcp, ttl and command"),
        }
    }

    pub(crate) fn kind(&self) -> &'static str {
        match (&self.http, &self.tcp, self.ttl) {
            (Some(_), ..) => "http",
            (_, Some(_), _) => "tcp",
            (.., Some(_)) => "ttl",
            _ => "command",
        }
    }

    pub(crate) fn validate(&self) -> Result<Probe, String> {
        for (name, given, range) in [
            ("interval", self.interval, INTERVALS),
            ("timeout", self.timeout, TIMEOUTS),
            ("ttl", self.ttl, LONG_TIMES),
            ("deregister_after", self.deregister_after, LONG_TIMES),
        ] {
            if let Some(given) = given.filter(|given| !range.contains(given)) {
                let (min, max) = range.into_inner();
                return Err(format!(
                    "{name} is {given:?}, but must be from {min:?} to {max:?}"
                ));
            }
        }
        if !matches!(self.method.as_deref(), None | Some("GET" | "HEAD")) {
            return Err("method must be GET or HEAD, so that a check changes nothing".into());
        }
        let is_header = |(name, value): (&String, &String)| {
            HeaderName::try_from(name).is_ok() && HeaderValue::try_from(value).is_ok()
        };
        if !self.headers.iter().all(is_header) {
            return Err("a header has a character that HTTP does not allow".into());
        }
        Ok(self.probe()?)
    }
}

fn http(url: &str) -> Option<Probe> {
    let uri: Uri = url.parse().ok()?;
    let (target, uses_tls) = match (uri.scheme_str(), uri.authority()) {
        (None, None) if url.starts_with('/') => (Target::Instance, false),
        (Some("http"), Some(place)) => (target(place, Some(80))?, false),
        (Some("https"), Some(place)) => (target(place, Some(443))?, true),
        _ => return None,
    };
    let query = uri.query().map(|it| format!("?{it}")).unwrap_or_default();
    Some(Probe::Http {
        target,
        uses_tls,
        path: format!("{}{query}", uri.path()),
    })
}

fn target(place: &Authority, usual_port: Option<u16>) -> Option<Target> {
    let port = match place.as_str().strip_prefix(place.host())? {
        "" => usual_port?,
        port => port.strip_prefix(':')?.parse().ok()?,
    };
    // Go's programs write `:8080` for this host.
    let host = match place.host().trim_matches(['[', ']']) {
        "" => "127.0.0.1",
        host => host,
    };
    is_host(host).then(|| Target::Host(host.into(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_gives_its_target_and_path() {
        let host = |host: &str, port| Target::Host(host.into(), port);
        for (url, target, uses_tls, path) in [
            ("/up?a=1", Target::Instance, false, "/up?a=1"),
            ("http://db?a", host("db", 80), false, "/?a"),
            ("https://[::1]:8443/a#b", host("::1", 8443), true, "/a"),
        ] {
            let path = path.into();
            assert_eq!(
                http(url),
                Some(Probe::Http {
                    target,
                    uses_tls,
                    path
                })
            );
        }
        for bad in [
            "",
            "up",
            "db:80",
            "ftp://a",
            "http://u:p@a",
            "http://a:65536",
            "/a\r\nb: c",
        ] {
            assert_eq!(http(bad), None, "{bad}");
        }
    }
}
