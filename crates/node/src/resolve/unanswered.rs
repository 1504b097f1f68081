//! Unanswered: explains to an operator why a name has no address.
//!
//! The explanation lists the DNS servers, their answer and a remedy. The resolver library's own
//! messages are not used, because they are written for developers and can change with each version.

use std::net::IpAddr;

use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;

/// Explains why `servers` returned no address of this IP version for `name`.
pub(super) fn lookup(name: &str, ipv4: bool, servers: &[IpAddr], error: &NetError) -> String {
    let family = family(ipv4);
    let asked = servers.iter().map(ToString::to_string);
    let asked = asked.collect::<Vec<_>>().join(", ");
    let (came_back, remedy) = match (code(error), error) {
        (Some(code), _) => match code {
            ResponseCode::NXDomain => (
                "there is no such name".into(),
                "correct the name, or add it to DNS",
            ),
            ResponseCode::NoError => (
                format!("the name has no {family} address"),
                "give it one, or bind the node to an address of the other family",
            ),
            code => (
                format!("an answer that says '{code}'"),
                "check that server's log",
            ),
        },
        (None, NetError::Timeout) => (
            "no matching answer in time".into(),
            "check that a name server runs there and that port 53 is open for UDP and TCP",
        ),
        (None, NetError::Io(error)) => (
            format!("it cannot be reached ({error})"),
            "check that a name server runs there and that port 53 is open for UDP and TCP",
        ),
        // Any other error means that no usable answer arrived.
        _ => (
            "no valid answer".into(),
            "check that the program at that address is a name server",
        ),
    };
    format!("looking up '{name}' at {asked}: {came_back}; {remedy}")
}

/// Explains what is wrong with a name that cannot be looked up.
pub(super) fn no_name(name: &str) -> String {
    format!(
        "'{}' is not a host name: each part between dots must have 1 to 63 letters, digits, '-' \
         or '_', and the whole name at most 253 bytes; correct the name, or give an address",
        name.escape_debug()
    )
}

/// Explains why no DNS server is available. `why` continues a sentence that begins with
/// `/etc/resolv.conf`.
pub(super) fn nobody(name: &str, ipv4: bool, why: &str) -> String {
    format!(
        "no name server to ask for '{name}': /etc/hosts has no {} address for it, and \
         /etc/resolv.conf {why}; put 'nameserver ADDRESS' there, or name peers by their addresses",
        family(ipv4)
    )
}

fn family(ipv4: bool) -> &'static str {
    if ipv4 { "IPv4" } else { "IPv6" }
}

/// The error code that a name server has sent. Returns `None` if no server has answered.
pub(super) fn code(error: &NetError) -> Option<ResponseCode> {
    match error {
        NetError::Dns(DnsError::NoRecordsFound(none)) => Some(none.response_code),
        NetError::Dns(DnsError::ResponseCode(code)) => Some(*code),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use hickory_resolver::net::DnsError;

    use super::*;

    fn told(error: &NetError) -> String {
        lookup("seed.town", true, &[IpAddr::from([10, 0, 0, 53])], error)
    }

    #[test]
    fn a_failure_names_who_was_asked_what_came_back_and_what_to_do() {
        let code = |code| NetError::from(DnsError::ResponseCode(code));
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        for (error, came_back) in [
            (code(ResponseCode::NXDomain), "there is no such name;"),
            (code(ResponseCode::NoError), "has no IPv4 address;"),
            (code(ResponseCode::ServFail), "'Server Failure';"),
            (NetError::Timeout, "no matching answer"),
            (NetError::from(refused), "(connection refused);"),
            (NetError::NoConnections, "no valid answer;"),
        ] {
            let told = told(&error);
            assert!(
                told.starts_with("looking up 'seed.town' at 10.0.0.53: "),
                "{told}"
            );
            assert!(told.contains(came_back), "{told}");
        }
    }
}
