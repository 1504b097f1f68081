//! Value: parses the values of settings from strings.
//!
//! The same functions parse flags, environment variables and the settings file. So `8s` has the
//! same meaning everywhere. In the file, a value also has a TOML type ([`Shape`]), which is checked
//! before the value is parsed.

use std::num::{NonZeroU16, NonZeroU32};
use std::path::PathBuf;
use std::time::Duration;

use dui::allowed;
use dui_node::core::{ClusterName, NodeName, Role};
use dui_node::kv::Level;
use dui_node::{PeerPlace, Place, PlaceError, Provider, Tags, check_tags};

use crate::time::parse_duration;

/// The TOML type that a setting has in the settings file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Text,
    Number,
    /// A string with a unit, or a number of bytes.
    Size,
    Switch,
    /// An array of strings, or one comma-separated string.
    List,
}

/// The type of a setting.
pub(crate) trait Value: Sized {
    const SHAPE: Shape = Shape::Text;
    /// Describes a valid value, for error messages.
    const EXPECTED: &'static str;
    /// The list of allowed values. Empty if the type is not limited to a fixed list.
    const WORDS: &'static [&'static str] = &[];

    /// Reads a value.
    ///
    /// # Errors
    /// If the string is not valid. The message does not include the name of the setting.
    fn parse(text: &str) -> Result<Self, String>;
}

impl<T: Value> Value for Option<T> {
    const SHAPE: Shape = T::SHAPE;
    const EXPECTED: &'static str = T::EXPECTED;
    const WORDS: &'static [&'static str] = T::WORDS;

    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "" => Ok(None),
            some => T::parse(some).map(Some),
        }
    }
}

macro_rules! by_from_str {
    ($type:ty, $expected:literal) => {
        impl Value for $type {
            const EXPECTED: &'static str = $expected;

            fn parse(text: &str) -> Result<Self, String> {
                text.parse::<$type>().map_err(|error| error.to_string())
            }
        }
    };
}

by_from_str!(NodeName, "a name of letters, digits, '.', '_' and '-'");
by_from_str!(ClusterName, "a name of letters, digits, '.', '_' and '-'");
by_from_str!(PathBuf, "a path");
by_from_str!(String, "a command for the shell");

impl Value for bool {
    const SHAPE: Shape = Shape::Switch;
    const EXPECTED: &'static str = "true or false";

    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "true" | "1" | "yes" => Ok(true),
            "false" | "0" | "no" => Ok(false),
            _ => Err(unlike(Self::EXPECTED, text)),
        }
    }
}

impl Value for Duration {
    const EXPECTED: &'static str = "a duration such as 500ms, 8s or 2m, at most 24h";

    fn parse(text: &str) -> Result<Self, String> {
        parse_duration(text)
            .filter(|duration| allowed::WAIT.contains(duration))
            .ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// The value of `--clock-ahead-max`: the largest allowed difference between the clocks of nodes.
/// The value must not be 0. With 0, the node would refuse the timestamps of all peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ahead(pub(crate) Duration);

impl Value for Ahead {
    const EXPECTED: &'static str = "a duration such as 10s or 2m, from 1s to 24h";

    fn parse(text: &str) -> Result<Self, String> {
        parse_duration(text)
            .filter(|ahead| allowed::CLOCK_AHEAD.contains(ahead))
            .map(Self)
            .ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// The value of `--tombstone-life`: how long a node remembers a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Life(pub(crate) Duration);

impl Value for Life {
    const EXPECTED: &'static str = "a duration such as 12h or 30d, from 1m to 3650d";

    fn parse(text: &str) -> Result<Self, String> {
        parse_duration(text)
            .filter(|life| allowed::TOMBSTONE_LIFE.contains(life))
            .map(Self)
            .ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// An amount of memory in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size(pub(crate) u64);

impl Value for Size {
    const SHAPE: Shape = Shape::Size;
    const EXPECTED: &'static str = "a size such as 64MiB or 2GiB, at least 1MiB";

    fn parse(text: &str) -> Result<Self, String> {
        bytes_in(text)
            .filter(|bytes| allowed::MEMORY_BYTES.contains(bytes))
            .map(Self)
            .ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// Reads a number of bytes, with or without a unit.
pub(crate) fn bytes_in(text: &str) -> Option<u64> {
    let units = [("KiB", 10), ("MiB", 20), ("GiB", 30), ("TiB", 40), ("", 0)];
    units.into_iter().find_map(|(unit, bits)| {
        let number = text.strip_suffix(unit)?.trim_end();
        number.parse::<u64>().ok()?.checked_mul(1 << bits)
    })
}

/// The memory limit for the consistent entries, in bytes. Very small limits are allowed, because
/// tests of client programs need them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota(pub(crate) u64);

impl Value for Quota {
    const SHAPE: Shape = Shape::Size;
    const EXPECTED: &'static str = "a size such as 512MiB or 8GiB, or a number of bytes";

    fn parse(text: &str) -> Result<Self, String> {
        match bytes_in(text) {
            // As in etcd, 0 selects the default limit of 2 GiB.
            Some(0) => Ok(Self(2 << 30)),
            Some(bytes) if allowed::QUOTA_BYTES.contains(&bytes) => Ok(Self(bytes)),
            _ => Err(unlike(Self::EXPECTED, text)),
        }
    }
}

/// How many managers create the cluster together. `None` if the user has not set this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expected(pub(crate) Option<u32>);

impl Value for Expected {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "a whole number from 1 to 15";

    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(Self(None));
        }
        let number = text
            .parse()
            .ok()
            .filter(|number| allowed::MANAGERS.contains(number));
        let number = number.ok_or_else(|| unlike(Self::EXPECTED, text))?;
        Ok(Self(Some(number)))
    }
}

/// A count, such as the limit of requests per second.
impl Value for NonZeroU32 {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "a whole number from 1 to 1000000";

    fn parse(text: &str) -> Result<Self, String> {
        let number = text.parse().ok();
        number
            .filter(|number: &Self| allowed::COUNT.contains(&number.get()))
            .ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// The value of `--voters-max`: the maximum number of managers that vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Voters(pub(crate) usize);

impl Value for Voters {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "an odd number from 1 to 15";

    fn parse(text: &str) -> Result<Self, String> {
        let number: Option<usize> = text.parse().ok();
        number
            .filter(|number| allowed::is_voters_max(*number))
            .map(Self)
            .ok_or_else(|| unlike(Self::EXPECTED, text))
    }
}

/// A port number. With 0, the kernel chooses the port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PortNumber(pub(crate) u16);

impl Value for PortNumber {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "a whole number from 0 to 65535";

    fn parse(text: &str) -> Result<Self, String> {
        text.parse().map(Self).map_err(|_| {
            let mut problem = unlike(Self::EXPECTED, text);
            if text.starts_with("tcp://") {
                problem.push_str(
                    " (Kubernetes sets such a variable for a Service of this name: \
                     set enableServiceLinks: false in the pod)",
                );
            }
            problem
        })
    }
}

/// A port number that must be the same on all nodes. It cannot be 0, because the kernel would then
/// choose a different port for each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SharedPort(pub(crate) NonZeroU16);

impl Value for SharedPort {
    const SHAPE: Shape = Shape::Number;
    const EXPECTED: &'static str = "a whole number from 1 to 65535, the same on every node";

    fn parse(text: &str) -> Result<Self, String> {
        text.parse()
            .map(Self)
            .map_err(|_| unlike(Self::EXPECTED, text))
    }
}

macro_rules! one_of {
    ($type:ty: $first:literal => $one:expr, $($word:literal => $variant:expr,)* or $last:literal => $end:expr) => {
        impl Value for $type {
            const EXPECTED: &'static str = concat!($first, $(", ", $word,)* " or ", $last);
            const WORDS: &'static [&'static str] = &[$first, $($word,)* $last];

            fn parse(text: &str) -> Result<Self, String> {
                match text {
                    $first => Ok($one),
                    $($word => Ok($variant),)*
                    $last => Ok($end),
                    _ => Err(unlike(Self::EXPECTED, text)),
                }
            }
        }
    };
}

one_of!(Role: "manager" => Role::Manager, or "worker" => Role::Worker);
one_of!(Level: "none" => Level::None, "read" => Level::Read, "write" => Level::Write, or "admin" => Level::Admin);

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

one_of!(LogFormat: "text" => LogFormat::Text, or "json" => LogFormat::Json);

/// The log level. Events of a less urgent level are not logged.
pub(crate) type LogLevel = tracing::Level;

one_of!(
    LogLevel: "error" => LogLevel::ERROR,
    "warn" => LogLevel::WARN,
    "info" => LogLevel::INFO,
    "debug" => LogLevel::DEBUG,
    or "trace" => LogLevel::TRACE
);

/// How the alarm NOSPACE is cleared. The cluster raises this alarm when it reaches the limit of
/// `--quota-bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AlarmClears {
    /// The NOSPACE alarm is cleared automatically when there is free space again.
    Auto,
    /// The NOSPACE alarm stays active until a client clears it.
    Manual,
}

one_of!(AlarmClears: "auto" => AlarmClears::Auto, or "manual" => AlarmClears::Manual);

/// Whether the leader automatically removes old revisions of the consistent entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compaction {
    /// The leader automatically removes old revisions of the consistent entries.
    Auto,
    /// Old revisions of the consistent entries are removed only when a client requests a
    /// compaction.
    Off,
}

one_of!(Compaction: "auto" => Compaction::Auto, or "off" => Compaction::Off);

/// The value of `--bind`. It is resolved to an IP address later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BindAddress(pub(crate) Place);

impl Value for BindAddress {
    const EXPECTED: &'static str = "an IP address, a subnet, an interface name or auto";

    fn parse(text: &str) -> Result<Self, String> {
        match text.parse() {
            // An interface name has at most 127 bytes. Linux limits the alternative names of an
            // interface to `ALTIFNAMSIZ` (128) bytes, including the final NUL byte.
            Ok(Place::Named(name)) if name.len() > 127 => Err(unlike(Self::EXPECTED, text)),
            Ok(place) => Ok(Self(place)),
            Err(_) => Err(unlike(Self::EXPECTED, text)),
        }
    }
}

/// The value of `--advertise`. It is resolved to an IP address later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AdvertiseAddress(pub(crate) Place);

impl Value for AdvertiseAddress {
    const EXPECTED: &'static str =
        "an IP address, a subnet, an interface name, a host name or auto";

    fn parse(text: &str) -> Result<Self, String> {
        let address = text.parse().map(Self);
        address.map_err(|_| unlike(Self::EXPECTED, text))
    }
}

impl Value for Vec<PeerPlace> {
    const SHAPE: Shape = Shape::List;
    const EXPECTED: &'static str = "addresses in the form HOST[:PORT]";

    fn parse(text: &str) -> Result<Self, String> {
        items(text).map(peer).collect()
    }
}

fn peer(text: &str) -> Result<PeerPlace, String> {
    text.parse().map_err(|error: PlaceError| error.to_string())
}

/// Tags of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tagged(pub(crate) Tags);

impl Value for Tagged {
    const SHAPE: Shape = Shape::List;
    const EXPECTED: &'static str = "tags in the form KEY=VALUE";

    fn parse(text: &str) -> Result<Self, String> {
        let mut tags = Tags::new();
        for item in tag_items(text) {
            let (key, value) = item
                .split_once('=')
                .ok_or_else(|| unlike(Self::EXPECTED, item))?;
            let (key, value) = (key.trim(), value.trim());
            if tags.insert(key.to_owned(), value.to_owned()).is_some() {
                return Err(format!("'{key}' is given twice"));
            }
        }
        check_tags(&tags).map_err(|error| error.to_string())?;
        Ok(Self(tags))
    }
}

/// Splits `text` at each comma that another `KEY=` follows. Other commas belong to a value.
fn tag_items(text: &str) -> Vec<&str> {
    let (mut items, mut start, mut at) = (Vec::new(), 0, 0);
    for piece in text.split(',') {
        if piece.contains('=') {
            items.push(&text[start..at]);
            start = at;
        }
        at += piece.len() + 1;
    }
    items.push(&text[start..]);
    let is_separator = |it: char| it == ',' || it.is_whitespace();
    let items = items.into_iter().map(|it| it.trim_matches(is_separator));
    items.filter(|item| !item.is_empty()).collect()
}

/// Discovery providers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Discovery(pub(crate) Vec<Provider>);

impl Value for Discovery {
    const SHAPE: Shape = Shape::List;
    const EXPECTED: &'static str =
        "multicast, broadcast, dns:NAME[:PORT], static:HOST[:PORT],…, file:PATH, or none";

    fn parse(text: &str) -> Result<Self, String> {
        let mut found: Vec<Provider> = Vec::new();
        let mut none = false;
        for item in items(text) {
            let next = match item.split_once(':') {
                _ if item == "none" => {
                    none = true;
                    continue;
                }
                _ if item == "multicast" => Provider::Multicast,
                _ if item == "broadcast" => Provider::Broadcast,
                Some(("dns", name)) => Provider::Dns(peer(name)?),
                Some(("file", path)) if !path.is_empty() => Provider::File(path.into()),
                Some(("static", first)) => Provider::Static(vec![peer(first)?]),
                _ => match found.last_mut() {
                    // If the previous provider is `static:`, this list item is another address for
                    // that provider. For example, `static:A,B` is one provider with two addresses.
                    Some(Provider::Static(peers)) => {
                        peers.push(peer(item)?);
                        continue;
                    }
                    _ => {
                        return Err(format!(
                            "'{item}' is not a discovery method; the methods are {}",
                            Self::EXPECTED
                        ));
                    }
                },
            };
            if !found.contains(&next) {
                found.push(next);
            }
        }
        if none && !found.is_empty() {
            return Err("'none' cannot be combined with other discovery methods".into());
        }
        Ok(Self(found))
    }
}

pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

pub(super) fn unlike(expected: &str, got: &str) -> String {
    format!("expected {expected}, got '{got}'")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_comma_begins_a_tag_only_before_a_key() {
        let items = tag_items(",dc=Paris, France, a=1,2,b=,");
        assert_eq!(items, ["dc=Paris, France", "a=1,2", "b="]);
        assert!(Tagged::parse("France,a=1").is_err());
        assert_eq!(Tagged::parse("a = 80"), Tagged::parse("a=80"));
    }

    #[test]
    fn a_comma_after_static_separates_its_peers() {
        let Discovery(ways) =
            Discovery::parse("static:10.0.0.1,seed.example:99,multicast,dns:tasks.web").unwrap();
        let peer = |text: &str| text.parse().unwrap();
        let fixed = vec![peer("10.0.0.1"), peer("seed.example:99")];
        assert_eq!(
            ways,
            vec![
                Provider::Static(fixed),
                Provider::Multicast,
                Provider::Dns(peer("tasks.web"))
            ]
        );
        assert_eq!(Discovery::parse("none").unwrap(), Discovery::default());
        let twice = Discovery::parse("broadcast, file:/etc/peers ,broadcast").unwrap();
        assert_eq!(twice.0.len(), 2);
    }

    #[test]
    fn ways_that_do_not_exist_are_answered_with_those_that_do() {
        for text in ["mdns", "multicast,10.0.0.1", "file:", "smoke:signals"] {
            let problem = Discovery::parse(text).unwrap_err();
            assert!(
                problem.contains("dns:NAME[:PORT], static:HOST"),
                "{problem}"
            );
        }
        assert!(
            Discovery::parse("dns:")
                .unwrap_err()
                .contains("seed.example")
        );
        assert!(Discovery::parse("none,multicast").is_err());
    }

    #[test]
    fn an_interface_can_be_bound_and_a_host_name_only_advertised() {
        let eth0 = Place::Named("eth0".into());
        assert_eq!(BindAddress::parse("auto"), Ok(BindAddress(Place::Auto)));
        assert_eq!(BindAddress::parse("eth0"), Ok(BindAddress(eth0)));
        let long = "an-interface-too-long".repeat(7);
        for bad in ["", "10.0.0.1:7781", "a/b", &long, "10.77.0.0/33"] {
            assert!(BindAddress::parse(bad).is_err(), "{bad}");
        }
        let host = "an-interface-too-long.example";
        assert_eq!(
            AdvertiseAddress::parse(host),
            Ok(AdvertiseAddress(Place::Named(host.into())))
        );
        assert!(AdvertiseAddress::parse("10.0.0.1:7781").is_err());
    }

    #[test]
    fn sizes_and_lives_have_units_and_bounds() {
        assert_eq!(Size::parse("256MiB"), Ok(Size(256 << 20)));
        assert_eq!(Size::parse("2 GiB"), Ok(Size(2 << 30)));
        for bad in ["256", "0MiB", "1KiB", "-1MiB", "99999999TiB", "MiB"] {
            assert!(Size::parse(bad).unwrap_err().contains("64MiB"), "{bad}");
        }
        for (text, bytes) in [("53248", 53_248), ("0", 2 << 30), ("8GiB", 8 << 30)] {
            assert_eq!(Quota::parse(text), Ok(Quota(bytes)));
        }
        for bad in ["", "-1", "1KB", "99999999999999999"] {
            assert!(Quota::parse(bad).unwrap_err().contains("8GiB"), "{bad}");
        }
        let month = Duration::from_secs(30 * 86_400);
        assert_eq!(Ahead::parse("1s"), Ok(Ahead(Duration::from_secs(1))));
        for bad in ["0s", "0", "999ms", "25h", "-1s", ""] {
            assert!(Ahead::parse(bad).unwrap_err().contains("from 1s"), "{bad}");
        }
        assert_eq!(Life::parse("30d"), Ok(Life(month)));
        for bad in ["30", "1s", "4000d", ""] {
            assert!(Life::parse(bad).unwrap_err().contains("30d"), "{bad}");
        }
    }

    #[test]
    fn a_port_that_nodes_share_is_never_the_kernels_choice() {
        assert!(PortNumber::parse("0").is_ok());
        let problem = SharedPort::parse("0").unwrap_err();
        assert!(problem.contains("from 1 to 65535"), "{problem}");
    }

    #[test]
    fn a_port_variable_made_by_kubernetes_is_explained() {
        let problem = PortNumber::parse("tcp://10.0.0.1:7777").unwrap_err();
        assert!(problem.contains("enableServiceLinks"), "{problem}");
    }
}
