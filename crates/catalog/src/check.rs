//! Check: how a node finds out whether one of its instances works.

use std::collections::BTreeMap;
use std::ops::{Not, RangeInclusive};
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
const METHODS: [&str; 4] = ["GET", "HEAD", "POST", "OPTIONS"];
/// Each instance of a node repeats the names of the node's checks.
const NAME_BYTES_MAX: usize = 256;

/// The definition of a check. It has exactly one of `http`, `tcp`, `grpc`, `ttl` and `command`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Check {
    /// Default: `service:ID`, or `service:ID:1` and so on if the instance has several checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// What people call it. Default: its id.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub name: Option<String>,
    /// More about it, for people. All nodes learn it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub notes: Option<String>,
    /// A URL, or a path at the instance's address and port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// `HOST:PORT`, or an empty text for the instance's address and port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp: Option<String>,
    /// The same for gRPC's health protocol. `/SERVICE` can follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub grpc: Option<String>,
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
    /// `GET`, the default, `HEAD`, `POST` or `OPTIONS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Headers of the request. They stay on the node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The body of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub body: Option<String>,
    /// Whether a redirect fails. Otherwise one within the same host and port is followed.
    #[serde(skip_serializing_if = "Not::not")]
    #[doc(hidden)]
    pub disable_redirects: bool,
    /// Whether a check by `tcp` or `grpc` uses TLS.
    #[serde(skip_serializing_if = "Not::not")]
    #[doc(hidden)]
    pub tls: bool,
    /// The name by which TLS asks for the server. Default: the host of the target.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub tls_server_name: Option<String>,
    /// Whether an authority of the node's host must vouch for the server.
    #[serde(skip_serializing_if = "Not::not")]
    #[doc(hidden)]
    pub tls_verify: bool,
    /// So many runs in a row must fail before it warns. Default: failures do not make it warn.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub failures_before_warning: Option<u16>,
    /// So many runs in a row must fail before it is critical. Default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub failures_before_critical: Option<u16>,
    /// So many runs in a row must succeed before it recovers. Default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub successes_before_passing: Option<u16>,
    /// The status before the first result. Default: critical.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
    /// The instance is removed when the check has been critical for this time, and no run has passed.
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
    /// Asks by gRPC for the health of this service, or without a name for that of the server.
    #[doc(hidden)]
    Grpc(Target, String),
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

impl Probe {
    /// Where it connects to.
    #[doc(hidden)]
    pub fn target(&self) -> Option<&Target> {
        match self {
            Self::Http { target, .. } | Self::Tcp(target) | Self::Grpc(target, _) => Some(target),
            Self::Ttl(_) | Self::Command(_) => None,
        }
    }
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
        match (&self.http, &self.tcp, &self.grpc, self.ttl, &self.command) {
            (Some(url), None, None, None, None) => http(url)
                .ok_or("http must be a path such as /health, or a URL with http:// or https://"),
            (None, Some(at), None, None, None) => place(at)
                .map(Probe::Tcp)
                .ok_or("tcp must be HOST:PORT, or empty"),
            (None, None, Some(at), None, None) => {
                let (at, service) = at.split_once('/').unwrap_or((at, ""));
                let probe = place(at).map(|target| Probe::Grpc(target, service.into()));
                probe.ok_or("grpc must be HOST:PORT, or empty, and /SERVICE can follow")
            }
            (None, None, None, Some(ttl), None) => Ok(Probe::Ttl(ttl)),
            (None, None, None, None, Some(command)) => Ok(Probe::Command(command.clone())),
            _ => Err("it needs exactly one of http, tcp, grpc, ttl and command"),
        }
    }

    pub(crate) fn kind(&self) -> &'static str {
        match (&self.http, &self.tcp, &self.grpc, self.ttl) {
            (Some(_), ..) => "http",
            (_, Some(_), ..) => "tcp",
            (.., Some(_), _) => "grpc",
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
        self.fault()
            .map_or_else(|| self.probe(), Err)
            .map_err(Into::into)
    }

    fn fault(&self) -> Option<&'static str> {
        let is_header = |(name, value): (&String, &String)| {
            HeaderName::try_from(name).is_ok() && HeaderValue::try_from(value).is_ok()
        };
        let frames = |name: &String| {
            name.eq_ignore_ascii_case("content-length")
                || name.eq_ignore_ascii_case("transfer-encoding")
        };
        let counts = [
            self.failures_before_warning,
            self.failures_before_critical,
            self.successes_before_passing,
        ];
        Some(
            if !self
                .method
                .as_deref()
                .is_none_or(|it| METHODS.contains(&it))
            {
                "method must be GET, HEAD, POST or OPTIONS"
            } else if !self.headers.iter().all(is_header) {
                "a header has a character that HTTP does not allow"
            } else if self.body.is_some() && self.headers.keys().any(frames) {
                "the node tells the length of the body: remove Content-Length and Transfer-Encoding"
            } else if !self.tls_server_name.as_deref().is_none_or(is_host) {
                "tls_server_name must be a host name"
            } else if self.tls && self.tcp.is_none() && self.grpc.is_none() {
                "tls is for tcp and grpc: a URL says https://"
            } else if self
                .name
                .as_ref()
                .is_some_and(|it| it.len() > NAME_BYTES_MAX)
            {
                "its name has more than 256 bytes"
            } else if self.ttl.is_some() && counts.iter().any(Option::is_some) {
                "a check with a ttl has no runs, so it cannot count failures or successes"
            } else if counts[0] > counts[1] {
                "failures_before_warning needs a failures_before_critical that is at least as high"
            } else {
                return None;
            },
        )
    }
}

fn place(text: &str) -> Option<Target> {
    match text {
        "" => Some(Target::Instance),
        _ if text.contains('@') => None,
        _ => target(&text.parse().ok()?, None),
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
    let without_user = place.as_str().rsplit('@').next()?;
    let port = match without_user.strip_prefix(place.host())? {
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
            ("http://u:p%40@db:81", host("db", 81), false, "/"),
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
        for bad in ["", "up", "db:80", "ftp://a", "http://a:65536", "/a\r\nb: c"] {
            assert_eq!(http(bad), None, "{bad}");
        }
    }
}
