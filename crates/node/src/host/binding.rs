//! Binding: checks whether a node can use an address.
//!
//! Some addresses can never work, so they are refused before any socket is opened. Wildcard,
//! multicast and broadcast addresses do not identify a single host. A loopback address cannot be
//! reached from other hosts. If a node advertised one of these addresses, it would be in all member
//! lists, but no node could reach it.
//!
//! If a node can be reached at a non-loopback address, it needs a cluster key. An operator can
//! switch off this requirement.

use std::net::IpAddr;

use crate::error::StartError;

/// Checks whether a node can listen on the address `bind`, and advertise the address `advertise`.
///
/// - `for_all`: returns whether an address is a broadcast address in one of this machine's
///   networks.
/// - `beyond_loopback`: whether the node may use non-loopback addresses. This requires a cluster
///   key, or an operator's permission to run without a key.
///
/// # Errors
/// [`StartError::BindUnusable`], [`StartError::AdvertiseUnusable`],
/// [`StartError::NoKey`].
pub(crate) fn check(
    bind: IpAddr,
    advertise: IpAddr,
    for_all: impl Fn(IpAddr) -> bool,
    beyond_loopback: bool,
) -> Result<(), StartError> {
    if !bind.is_unspecified()
        && let Some(why) = no_host(bind, &for_all)
    {
        return Err(StartError::BindUnusable { bind, why });
    }
    let why = if advertise.to_canonical().is_unspecified() {
        Some("it is a wildcard, not the address of one host")
    } else if advertise.is_loopback() && !bind.is_loopback() {
        Some(LOOPBACK)
    } else if advertise != bind && matches!(advertise, IpAddr::V6(v6) if v6.is_unicast_link_local())
    {
        Some("a link-local address can be advertised only if the node is also bound to it")
    } else if let Some(why) = no_host(advertise, &for_all) {
        Some(why)
    } else if advertise.is_ipv4() != bind.is_ipv4() {
        Some("both addresses must be IPv4, or both must be IPv6")
    } else {
        None
    };
    if let Some(why) = why {
        return Err(StartError::AdvertiseUnusable {
            advertise,
            bind,
            why,
        });
    }
    match [bind, advertise].into_iter().find(|ip| !ip.is_loopback()) {
        Some(address) if !beyond_loopback => Err(StartError::NoKey { address }),
        _ => Ok(()),
    }
}

/// Why a node cannot advertise a loopback address to other hosts.
pub(crate) const LOOPBACK: &str = "other hosts cannot reach a loopback address";

/// Returns why an address does not identify a single host. Returns `None` if it identifies
/// one.
fn no_host(ip: IpAddr, for_all: impl Fn(IpAddr) -> bool) -> Option<&'static str> {
    let plain = ip.to_canonical();
    if plain.is_multicast() {
        Some("it is a multicast address, not the address of one host")
    } else if plain == IpAddr::V4(std::net::Ipv4Addr::BROADCAST) || for_all(plain) {
        Some("it is a broadcast address, not the address of one host")
    } else if plain != ip {
        Some("it is an IPv4 address in IPv6 form, which dui does not bind to: write it as IPv4")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Checks these addresses as if this machine were in the network 10.0.0.0/24.
    fn checked(bind: &str, advertise: &str, beyond_loopback: bool) -> Result<(), StartError> {
        let for_all = |address| [ip("10.0.0.0"), ip("10.0.0.255")].contains(&address);
        check(ip(bind), ip(advertise), for_all, beyond_loopback)
    }

    #[test]
    fn loopback_needs_no_key() {
        for bind in ["127.0.0.1", "127.0.7.9", "::1"] {
            checked(bind, bind, false).unwrap();
        }
    }

    #[test]
    fn the_network_needs_a_key_and_the_error_says_how_to_get_one() {
        for (bind, advertise) in [("10.0.0.7", "10.0.0.7"), ("127.0.0.1", "10.0.0.7")] {
            checked(bind, advertise, true).unwrap();
            let error = checked(bind, advertise, false).unwrap_err();
            let text = error.to_string();
            for word in ["10.0.0.7", "dui keys generate", "--key-file", "--insecure"] {
                assert!(text.contains(word), "{word:?} is missing in {text:?}");
            }
            assert_eq!(error.exit_code(), 78);
        }
    }

    #[test]
    fn an_address_that_nobody_can_send_to_is_not_advertised() {
        for bind in ["10.0.0.7", "0.0.0.0"] {
            for told in [
                "0.0.0.0",
                "239.255.77.91",
                "fd00::7",
                "127.0.0.1",
                "127.9.9.9",
                "255.255.255.255",
                "10.0.0.255",
                "10.0.0.0",
                "::ffff:127.0.0.1",
                "::ffff:10.0.0.255",
            ] {
                let error = checked(bind, told, true).unwrap_err();
                let text = error.to_string();
                assert!(
                    matches!(error, StartError::AdvertiseUnusable { .. }),
                    "{error}"
                );
                assert!(
                    text.contains(told) && text.contains("--advertise"),
                    "{text}"
                );
            }
        }
        for told in [
            "::",
            "::1",
            "fe80::1",
            "ff12::7791",
            "::ffff:0.0.0.0",
            "::ffff:224.0.0.1",
            "::ffff:10.0.0.9",
        ] {
            let error = checked("fd00::7", told, true).unwrap_err();
            assert!(
                matches!(error, StartError::AdvertiseUnusable { .. }),
                "{error}"
            );
        }
    }

    #[test]
    fn sockets_are_bound_to_addresses_of_one_host_or_to_all_of_it() {
        checked("0.0.0.0", "10.0.0.7", true).unwrap();
        checked("::", "fd00::7", true).unwrap();
        for bind in [
            "239.255.77.91",
            "ff12::7791",
            "255.255.255.255",
            "10.0.0.255",
            "10.0.0.0",
            "::ffff:224.0.0.1",
            "::ffff:10.0.0.7",
        ] {
            for told in [bind, "10.0.0.7"] {
                let error = checked(bind, told, true).unwrap_err();
                let text = error.to_string();
                assert!(matches!(error, StartError::BindUnusable { .. }), "{text}");
                assert!(text.contains(bind) && text.contains("--bind"), "{text}");
                assert_eq!(error.exit_code(), 78);
            }
        }
    }
}
