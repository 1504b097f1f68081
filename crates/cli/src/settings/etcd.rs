//! Etcd: the values of the settings that operators of etcd know.

use std::time::Duration;

use dui_node::kv::Limits;

use super::value::{Shape, Value, bytes_in, unlike};
use crate::time::parse_duration;

/// The value of `--advertise-client-url`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientUrl(pub(crate) String);

impl Value for ClientUrl {
    const EXPECTED: &'static str = "one URL with a port, such as https://db1.example:2379";

    fn parse(text: &str) -> Result<Self, String> {
        let url = text.strip_suffix('/').unwrap_or(text);
        let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"));
        let is_host = |host: &str| match host.strip_prefix('[').and_then(|it| it.strip_suffix(']'))
        {
            Some(ip) => ip.parse::<std::net::Ipv6Addr>().is_ok(),
            None => {
                let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"-._".contains(&it);
                (1..=253).contains(&host.len()) && host.bytes().all(is_allowed)
            }
        };
        match rest.and_then(|rest| rest.rsplit_once(':')) {
            Some((host, port)) if is_host(host) && matches!(port.parse(), Ok(1_u16..)) => {
                Ok(Self(url.into()))
            }
            _ => Err(unlike(Self::EXPECTED, text)),
        }
    }
}

/// The value of `--tls-min-version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MinVersion {
    Tls12,
    Tls13,
}

impl Value for MinVersion {
    const EXPECTED: &'static str = "1.2 or 1.3";

    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "1.2" | "TLS1.2" => Ok(Self::Tls12),
            "1.3" | "TLS1.3" => Ok(Self::Tls13),
            _ => Err(unlike(Self::EXPECTED, text)),
        }
    }
}

/// The value of `--max-request-bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestBytes(pub(crate) usize);

impl Value for RequestBytes {
    const SHAPE: Shape = Shape::Size;
    const EXPECTED: &'static str = "a size from 1KiB to 10MiB, or a number of bytes";

    fn parse(text: &str) -> Result<Self, String> {
        let allowed = 1 << 10..=Limits::HIGHEST.request_bytes() as u64;
        let bytes = bytes_in(text).filter(|bytes| allowed.contains(bytes));
        let bytes = bytes.ok_or_else(|| unlike(Self::EXPECTED, text))?;
        Ok(Self(bytes as usize))
    }
}

/// The value of `--max-txn-ops`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TxnOps(pub(crate) usize);

impl Value for TxnOps {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "a whole number from 16 to 10000";

    fn parse(text: &str) -> Result<Self, String> {
        // Locks and elections make small transactions of their own.
        let allowed = 16..=Limits::HIGHEST.operations();
        let number = text.parse().ok().filter(|it| allowed.contains(it));
        number.map(Self).ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// A time between two events, from `MIN_MS` milliseconds to `MAX_DAYS` days.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval<const MIN_MS: u64, const MAX_DAYS: u64>(pub(crate) Duration);

impl<const MIN_MS: u64, const MAX_DAYS: u64> Value for Interval<MIN_MS, MAX_DAYS> {
    const EXPECTED: &'static str = "a duration such as 5s or 1h";

    fn parse(text: &str) -> Result<Self, String> {
        let (min, max) = (
            Duration::from_millis(MIN_MS),
            Duration::from_hours(24 * MAX_DAYS),
        );
        let every = parse_duration(text).filter(|every| (min..=max).contains(every));
        let expected = || format!("{}, from {min:?} to {MAX_DAYS}d", Self::EXPECTED);
        every.map(Self).ok_or_else(|| unlike(&expected(), text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_url_has_a_scheme_a_host_and_a_port() {
        for url in [
            "https://db1.example:2379",
            "http://[::1]:1",
            "http://10.0.0.7:2379",
        ] {
            assert_eq!(
                ClientUrl::parse(&format!("{url}/")),
                Ok(ClientUrl(url.into()))
            );
        }
        for bad in [
            "db1:2379",
            "https://db1",
            "https://:1",
            "http://a:1/b",
            "http://a:1,http://b:1",
        ] {
            assert!(ClientUrl::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_request_size_is_written_as_for_etcd_or_with_a_unit() {
        for text in ["10485760", "10MiB", "10240 KiB"] {
            assert_eq!(RequestBytes::parse(text), Ok(RequestBytes(10 << 20)));
        }
        assert!(RequestBytes::parse("10485761").is_err());
    }
}
