//! Servers: reads the name servers and search domains from `/etc/resolv.conf`.
//!
//! The crate `resolv-conf` reads the lines. Invalid lines are ignored, as in the C library. But if
//! the file contains no valid server, the error message quotes the first invalid line.

use std::io;
use std::net::{IpAddr, SocketAddr};

use hickory_resolver::config::{NameServerConfig, ResolverOpts};
use hickory_resolver::proto::rr::Name;
use resolv_conf::{Config, ParseError, ScopedIp};

use crate::host::interfaces::link_local_on;

/// The largest number of search domains that are tried. The C library tries fewer domains.
const SEARCH_MAX: usize = 32;

/// An error message quotes at most this many bytes of an invalid line.
const LINE_SHOWN: usize = 60;

/// The parsed contents of `/etc/resolv.conf`.
pub(super) struct Servers {
    config: Config,
}

impl Servers {
    /// Parses the content of `/etc/resolv.conf`.
    ///
    /// # Errors
    /// A human-readable reason why there is no server to ask.
    pub(super) fn read(file: io::Result<Vec<u8>>) -> Result<Self, String> {
        let file = file.map_err(|error| format!("cannot be read ({error})"))?;
        let (config, problems) = Config::parse_with_errors(&file);
        if config.nameservers.is_empty() {
            let line = problems.first().and_then(|problem| line(&file, problem));
            return Err(match line {
                None => "names no server".into(),
                Some(line) => format!("names no server, and {line} is not understood"),
            });
        }
        Ok(Self { config })
    }

    pub(super) fn ips(&self) -> Vec<IpAddr> {
        self.config.nameservers.iter().map(IpAddr::from).collect()
    }

    /// Returns the connection settings for each server. A query uses UDP first, and falls back to
    /// TCP if the answer is too long.
    pub(super) fn connections(&self) -> Vec<NameServerConfig> {
        let server = |server: &ScopedIp| {
            let mut config = NameServerConfig::udp_and_tcp(server.into());
            // The zone of a link-local address is the interface through which the server is
            // reached.
            if let ScopedIp::V6(_, Some(zone)) = server {
                let from = link_local_on(zone).map(|ip| ip.at(0));
                set_source(&mut config, from);
            }
            config
        };
        self.config.nameservers.iter().map(server).collect()
    }

    pub(super) fn options(&self) -> ResolverOpts {
        let mut options = ResolverOpts::default();
        options.edns0 = self.config.edns0;
        // Let the kernel choose the random source ports. If the resolver library chose the ports,
        // it would lose the interface index of a link-local address.
        options.os_port_selection = true;
        options
    }

    /// Returns the fully qualified names to look up, in order: `name` with each search domain, and
    /// then `name` alone. If `name` has at least `ndots` dots, `name` alone comes first.
    pub(super) fn full_names(&self, name: &str) -> Vec<Name> {
        let full = |name: &str| {
            let mut name = Name::from_ascii(name).ok()?;
            name.set_fqdn(true);
            Some(name)
        };
        if name.ends_with('.') {
            return full(name).into_iter().collect();
        }
        let mut domains: Vec<String> = self.config.get_last_search_or_domain().cloned().collect();
        if domains.is_empty() {
            domains.extend(self.config.get_system_domain());
        }
        let with = |domain: &String| full(&format!("{name}.{domain}"));
        let mut names: Vec<Name> = domains.iter().filter_map(with).take(SEARCH_MAX).collect();
        let dots = name.matches('.').count();
        let place = if dots >= self.config.ndots as usize {
            0
        } else {
            names.len()
        };
        names.splice(place..place, full(name));
        names
    }
}

/// Returns the line number and the beginning of the invalid line.
fn line(file: &[u8], problem: &ParseError) -> Option<String> {
    let (ParseError::InvalidUtf8(index, _)
    | ParseError::InvalidValue(index)
    | ParseError::InvalidOptionValue(index)
    | ParseError::InvalidOption(index)
    | ParseError::InvalidDirective(index)
    | ParseError::InvalidIp(index, _)
    | ParseError::ExtraData(index)) = problem;
    let line = file.split(|byte| *byte == b'\n').nth(*index)?;
    let start = String::from_utf8_lossy(&line[..line.len().min(LINE_SHOWN)]);
    Some(format!("line {} ('{}')", index + 1, start.escape_debug()))
}

fn set_source(config: &mut NameServerConfig, from: Option<SocketAddr>) {
    for connection in &mut config.connections {
        connection.bind_addr = from;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn asked(file: &str, name: &str) -> String {
        let servers = Servers::read(Ok(file.into())).unwrap();
        let names = servers.full_names(name);
        let names: Vec<String> = names.iter().map(Name::to_ascii).collect();
        names.join(" ")
    }

    #[test]
    fn names_are_asked_for_with_search_domains_and_as_they_stand() {
        let file = "nameserver 10.0.0.53\nsearch a.example B.example. -- x..y\n";
        assert_eq!(asked(file, "seed"), "seed.a.example. seed.B.example. seed.");
        let docker = "tasks.STACK_SERVICE";
        assert_eq!(
            asked(file, docker),
            "tasks.STACK_SERVICE. tasks.STACK_SERVICE.a.example. tasks.STACK_SERVICE.B.example."
        );
        assert_eq!(asked(file, "seed."), "seed.");
        let cluster = format!("{file}options ndots:5\n");
        assert!(asked(&cluster, "a.b.c").starts_with("a.b.c.a.example. "));
    }

    #[test]
    fn a_file_without_a_server_says_what_is_in_the_way() {
        let why = |file: io::Result<Vec<u8>>| Servers::read(file).err().unwrap();
        assert_eq!(why(Ok(Vec::new())), "names no server");
        assert_eq!(
            why(Ok(b"# mine\nnameserver 10.0.0\n".into())),
            "names no server, and line 2 ('nameserver 10.0.0') is not understood"
        );
        let gone = why(Err(io::ErrorKind::NotFound.into()));
        assert!(gone.contains("cannot be read"), "{gone}");
        // Valid servers are used even if other lines are not valid.
        let file = b"nonsense\nnameserver 10.0.0\nnameserver 10.0.0.53\noptions what:ever\n";
        assert_eq!(Servers::read(Ok(file.into())).unwrap().ips().len(), 1);
    }
}
