//! Allowed: the values that settings can have. The flags of `dui run` obey the same rules.

use std::net::Ipv6Addr;
use std::ops::RangeInclusive;
use std::time::Duration;

use dui_node::kv::Limits;

const DAY: Duration = Duration::from_hours(24);

pub const MANAGERS: RangeInclusive<u32> = 1..=15;
pub const COUNT: RangeInclusive<u32> = 1..=1_000_000;
pub const MEMORY_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 50;
pub const QUOTA_BYTES: RangeInclusive<u64> = 1..=1 << 50;
pub const WAIT: RangeInclusive<Duration> = Duration::ZERO..=DAY;
pub const CLOCK_AHEAD: RangeInclusive<Duration> = Duration::from_secs(1)..=DAY;
pub const TOMBSTONE_LIFE: RangeInclusive<Duration> =
    Duration::from_secs(60)..=DAY.saturating_mul(3_650);
pub const BACKUP_INTERVAL: RangeInclusive<Duration> =
    Duration::from_secs(1)..=DAY.saturating_mul(31);
/// Browsers of Apple refuse a certificate that lasts more than 825 days.
pub const CERTIFICATE_LIFE: RangeInclusive<Duration> =
    Duration::from_secs(10)..=DAY.saturating_mul(800);
pub const PROGRESS_INTERVAL: RangeInclusive<Duration> = Duration::from_millis(100)..=DAY;

pub fn request_bytes() -> RangeInclusive<usize> {
    1 << 10..=Limits::HIGHEST.request_bytes()
}

/// Locks and elections make small transactions of their own.
pub fn txn_ops() -> RangeInclusive<usize> {
    16..=Limits::HIGHEST.operations()
}

pub fn is_voters_max(count: usize) -> bool {
    count % 2 == 1 && count <= *MANAGERS.end() as usize
}

/// Whether `url` is a scheme of HTTP, a host and a port, and no more.
pub fn is_client_url(url: &str) -> bool {
    let is_host = |host: &str| match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(ip) => ip.parse::<Ipv6Addr>().is_ok(),
        None => {
            let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"-._".contains(&it);
            (1..=253).contains(&host.len()) && host.bytes().all(is_allowed)
        }
    };
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let parts = rest.and_then(|rest| rest.rsplit_once(':'));
    parts.is_some_and(|(host, port)| is_host(host) && matches!(port.parse(), Ok(1_u16..)))
}

/// The name of a zone, in lower case. Each value of a label in Kubernetes is one.
pub fn zone(text: &str) -> Result<String, String> {
    let fits = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_' | '.');
    match (1..=63).contains(&text.len()) && text.chars().all(fits) {
        true => Ok(text.to_ascii_lowercase()),
        false => Err(format!(
            "expected 1 to 63 letters, digits, '-', '_' and '.', got '{text}'"
        )),
    }
}

/// The name of a datacenter, in lower case.
pub fn datacenter(text: &str) -> Result<String, String> {
    let name = text.to_ascii_lowercase();
    let fits = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_');
    if !(1..=63).contains(&name.len()) || !name.chars().all(fits) || name.starts_with('_') {
        return Err(format!(
            "expected a DNS label such as eu-west, got '{text}'"
        ));
    }
    match name.as_str() {
        "service" | "node" | "addr" | "leader" | "ns" => Err(format!(
            "'{text}' has another meaning in DNS: choose another name"
        )),
        _ => Ok(name),
    }
}
