//! Duration: reads and writes durations as text, such as `500ms` or `1m30s`.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};

const UNITS: [(&str, f64); 8] = [
    ("ns", 1.0),
    ("us", 1e3),
    ("µs", 1e3),
    ("ms", 1e6),
    ("s", 1e9),
    ("m", 60e9),
    ("h", 3_600e9),
    ("d", 86_400e9),
];

/// Reads a sum of numbers with units, as Go writes it. The unit `d` is a day.
pub fn parse_duration(mut text: &str) -> Option<Duration> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut nanos = 0.0;
    loop {
        let (number, rest) = text.split_at(text.find(|c| !is_number(c))?);
        let (unit, rest) = rest.split_at(rest.find(is_number).unwrap_or(rest.len()));
        nanos += number.parse::<f64>().ok()? * UNITS.iter().find(|it| it.0 == unit)?.1;
        text = rest;
        if text.is_empty() {
            return (nanos < u64::MAX as f64).then(|| Duration::from_nanos(nanos.round() as u64));
        }
    }
}

pub(crate) fn serialize<S: Serializer>(it: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&format_args!("{:?}", it.unwrap_or_default()))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Duration>, D::Error> {
    let parsed = parse_duration(&String::deserialize(from)?).map(Some);
    parsed.ok_or_else(|| D::Error::custom("expected a duration such as 500ms, 10s or 1m30s"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_of_go_and_of_rust_are_read() {
        for (text, ms) in [("100.0s", 100_000), ("1m30s", 90_000), ("0.1s", 100)] {
            let duration = Duration::from_millis(ms);
            assert_eq!(parse_duration(text), Some(duration));
            assert_eq!(parse_duration(&format!("{duration:?}")), Some(duration));
        }
        for bad in ["", "10", "s", "-1s", "1s2", "1 s", "1..s", "999999999999d"] {
            assert_eq!(parse_duration(bad), None, "{bad}");
        }
    }
}
