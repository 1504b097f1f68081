//! Time: parses durations that people write, and formats ages and timestamps.

use std::time::{Duration, SystemTime};

use jiff::fmt::friendly::SpanParser;
use jiff::tz::TimeZone;
use jiff::{SpanRelativeTo, Timestamp};

/// Reads a duration, such as `500ms`, `8s`, `1m30s` or `30d`. A day has 24 hours. A
/// number without a unit is an error.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    static PARSER: SpanParser = SpanParser::new();
    match PARSER.parse_span(text) {
        Ok(span) => {
            let duration = span.to_duration(SpanRelativeTo::days_are_24_hours());
            duration.ok()?.try_into().ok()
        }
        // Try the parser of `dui_client`, which also accepts fractions of a day, such as `1.5d`.
        Err(_) => dui_client::parse_duration(text),
    }
}

/// An age in at most 4 characters, such as `12s`, `3m`, `7h` or `12d`.
pub(crate) fn short(age: Duration) -> String {
    match age.as_secs() {
        seconds @ 0..60 => format!("{seconds}s"),
        seconds @ 60..3_600 => format!("{}m", seconds / 60),
        seconds @ 3_600..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// The current time on this machine. If the clock is wrong and shows a year after 9999, returns the
/// maximum timestamp.
pub(crate) fn now() -> Timestamp {
    SystemTime::now().try_into().unwrap_or(Timestamp::MAX)
}

/// The age of an RFC 3339 timestamp, according to this machine's clock. The age is zero
/// if the timestamp is in the future. Returns `None` if the string is not a timestamp.
pub(crate) fn age(stamp: &str) -> Option<Duration> {
    let age = now().duration_since(stamp.parse().ok()?);
    Some(age.try_into().unwrap_or_default())
}

/// Formats timestamps in one time zone. The date is shown only if the timestamp is not from today.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    zone: TimeZone,
    now: Timestamp,
}

impl Clock {
    /// Creates a clock for the time zone of this host, or for UTC. If the host's time
    /// zone is unknown, the clock uses UTC.
    pub(crate) fn now(utc: bool) -> Self {
        let zone = if utc {
            TimeZone::UTC
        } else {
            TimeZone::system()
        };
        Self { zone, now: now() }
    }

    /// Formats an RFC 3339 timestamp as `02:16:26`, or as `2026-11-22 02:16:26` if it
    /// is not from today. If the string is not a timestamp, returns it unchanged.
    pub(crate) fn show(&self, stamp: &str) -> String {
        match stamp.parse::<Timestamp>() {
            Ok(time) => self.shown(time),
            Err(_) => stamp.into(),
        }
    }

    /// Formats the current time in the same way as `show`.
    pub(crate) fn present(&self) -> String {
        self.shown(self.now)
    }

    fn shown(&self, time: Timestamp) -> String {
        let [then, now] = [time, self.now].map(|time| self.zone.to_datetime(time));
        let clock = format!("{:.0}", then.time());
        if then.date() == now.date() {
            clock
        } else {
            format!("{} {clock}", then.date())
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A clock in UTC, on 23 November 2026.
    pub(crate) fn noon() -> Clock {
        Clock {
            zone: TimeZone::UTC,
            now: "2026-11-23T12:00:00Z".parse().unwrap(),
        }
    }

    #[test]
    fn a_time_has_its_date_unless_it_is_of_today_where_the_user_is() {
        let in_utc = noon();
        let further_east = Clock {
            zone: TimeZone::posix("<+03>-3").unwrap(),
            ..noon()
        };
        for (stamp, utc, east) in [
            ("2026-11-23T02:16:26.923Z", "02:16:26", "05:16:26"),
            (
                "2026-11-23T22:16:26.923Z",
                "22:16:26",
                "2026-11-24 01:16:26",
            ),
            (
                "2026-11-22T22:16:26.923Z",
                "2026-11-22 22:16:26",
                "01:16:26",
            ),
            ("yesterday", "yesterday", "yesterday"),
        ] {
            assert_eq!(in_utc.show(stamp), utc);
            assert_eq!(further_east.show(stamp), east);
        }
        assert_eq!(in_utc.present(), "12:00:00");
    }

    #[test]
    fn a_duration_has_units_and_may_have_several() {
        for (text, ms) in [
            ("500ms", 500),
            ("8s", 8_000),
            ("1.5s", 1_500),
            ("2m", 120_000),
            ("1m30s", 90_000),
            ("1h", 3_600_000),
            ("1d12h", 129_600_000),
            ("1.5d", 129_600_000),
            ("30d", 2_592_000_000),
        ] {
            assert_eq!(
                parse_duration(text),
                Some(Duration::from_millis(ms)),
                "{text}"
            );
        }
        for bad in ["", "0", "8", "s", "-1s", "1s ago", "1y", "1.2.3s", "9e9s"] {
            assert_eq!(parse_duration(bad), None, "{bad}");
        }
    }

    #[test]
    fn ages_stay_short() {
        assert_eq!(short(Duration::from_millis(59_900)), "59s");
        assert_eq!(short(Duration::from_secs(61)), "1m");
        assert_eq!(short(Duration::from_secs(47 * 3_600)), "47h");
        assert_eq!(short(Duration::from_secs(48 * 3_600)), "2d");
    }

    #[test]
    fn the_time_of_an_answer_gives_its_age() {
        let hour_ago = now() - Duration::from_secs(3_600);
        let ms = hour_ago.as_millisecond().try_into().unwrap();
        let age_of_answer = age(&dui_client::rfc3339(ms)).unwrap();
        assert!((3_600..4_000).contains(&age_of_answer.as_secs()));
        assert_eq!(age("9999-01-01T00:00:00.000Z"), Some(Duration::ZERO));
        for bad in [
            "",
            "yesterday",
            "2026-13-01T00:00:00Z",
            "2026-11-23T02:16:26.1",
        ] {
            assert_eq!(age(bad), None, "{bad}");
        }
    }
}
