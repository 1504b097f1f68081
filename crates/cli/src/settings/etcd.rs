//! Etcd: the values of the settings that operators of etcd know.

use std::ops::RangeInclusive;
use std::time::Duration;

use dui::allowed;

use super::value::{Shape, Value, bytes_in, unlike};
use crate::time::parse_duration;

/// The value of `--advertise-client-url`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientUrl(pub(crate) String);

impl Value for ClientUrl {
    const EXPECTED: &'static str = "one URL with a port, such as https://db1.example:2379";

    fn parse(text: &str) -> Result<Self, String> {
        let url = text.strip_suffix('/').unwrap_or(text);
        let url = allowed::is_client_url(url).then(|| Self(url.into()));
        url.ok_or_else(|| unlike(Self::EXPECTED, text))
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
        let bytes = bytes_in(text).and_then(|it| it.try_into().ok());
        let bytes = bytes.filter(|it| allowed::request_bytes().contains(it));
        bytes.map(Self).ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// The value of `--max-txn-ops`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TxnOps(pub(crate) usize);

impl Value for TxnOps {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "a whole number from 16 to 10000";

    fn parse(text: &str) -> Result<Self, String> {
        let number = text
            .parse()
            .ok()
            .filter(|it| allowed::txn_ops().contains(it));
        number.map(Self).ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// The value of `--watch-progress-interval`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProgressInterval(pub(crate) Duration);

impl Value for ProgressInterval {
    const EXPECTED: &'static str = INTERVAL;

    fn parse(text: &str) -> Result<Self, String> {
        interval(text, allowed::PROGRESS_INTERVAL).map(Self)
    }
}

/// The value of `--backup-interval`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BackupInterval(pub(crate) Duration);

impl Value for BackupInterval {
    const EXPECTED: &'static str = INTERVAL;

    fn parse(text: &str) -> Result<Self, String> {
        interval(text, allowed::BACKUP_INTERVAL).map(Self)
    }
}

/// The value of `--certificate-life`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CertificateLife(pub(crate) Duration);

impl Value for CertificateLife {
    const EXPECTED: &'static str = INTERVAL;

    fn parse(text: &str) -> Result<Self, String> {
        interval(text, allowed::CERTIFICATE_LIFE).map(Self)
    }
}

const INTERVAL: &str = "a duration such as 5s or 1h";

fn interval(text: &str, allowed: RangeInclusive<Duration>) -> Result<Duration, String> {
    let (min, days) = (allowed.start(), allowed.end().as_secs() / 86_400);
    let every = parse_duration(text).filter(|every| allowed.contains(every));
    every.ok_or_else(|| unlike(&format!("{INTERVAL}, from {min:?} to {days}d"), text))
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
