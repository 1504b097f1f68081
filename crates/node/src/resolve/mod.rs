//! Resolve: finds the addresses of a name, in `/etc/hosts` or with a name server.
//!
//! The C library is not used, because a static binary cannot rely on it.
//! `/etc/hosts` and `/etc/resolv.conf` are read for each query, and nothing is
//! cached. So changes of these files take effect while the node runs.

mod hosts;
mod servers;
mod unanswered;

use std::fs::OpenOptions;
use std::io::{self, Read};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use hickory_resolver::config::{LookupIpStrategy, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::{Resolver, TokioResolver};
use nix::fcntl::OFlag;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::options::is_host_name;
use servers::Servers;

const HOSTS: &str = "/etc/hosts";
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The size limit for a file that the resolver reads, in bytes. Some machines have an `/etc/hosts`
/// of several megabytes, with lists of blocked names.
const FILE_BYTES_MAX: u64 = 32 << 20;

/// The time limit for one query to one server. Each server is asked twice.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const ATTEMPTS: usize = 2;
const IPV6_LATER_MAX: Duration = Duration::from_millis(300);

/// The addresses of a host name. IPv4 addresses come first. The lookup does not use the C library,
/// so it also works in a static binary.
///
/// # Errors
/// A message that explains why the lookup failed and how to fix the problem.
pub async fn addresses_of(name: &str) -> Result<Vec<IpAddr>, String> {
    let (hosts, servers) = files(name).await?;
    // As in the C library, a name in /etc/hosts needs no name server, even for the other family.
    let listed = [true, false]
        .map(|ipv4| hosts::addresses(&hosts, name, ipv4))
        .concat();
    if !listed.is_empty() {
        return Ok(listed);
    }
    let servers = Servers::read(servers).map_err(|why| unanswered::nobody(name, true, &why))?;
    let (v4, v6) = (
        pin!(served(name, true, &servers)),
        pin!(served(name, false, &servers)),
    );
    let (v4, v6) = match select(v4, v6).await {
        Either::Left((Ok(v4), v6)) => (v4, soon(v6).await),
        Either::Right((Ok(v6), v4)) => (v4.await.unwrap_or_default(), v6),
        Either::Left((Err(why), v6)) => return v6.await.map_err(|_| why),
        Either::Right((Err(_), v4)) => return v4.await,
    };
    Ok([v4, v6].concat())
}

/// The addresses of IPv6, unless they are late. Some servers never answer for them.
async fn soon(other: impl Future<Output = Result<Vec<IpAddr>, String>>) -> Vec<IpAddr> {
    let found = timeout(IPV6_LATER_MAX, other).await;
    found.into_iter().flatten().flatten().collect()
}

/// Returns the addresses of `name`: IPv4 addresses if `ipv4` is true, otherwise IPv6
/// addresses.
///
/// # Errors
/// A message that explains why the lookup failed and how to fix the problem.
pub(crate) async fn look_up(name: &str, ipv4: bool) -> Result<Vec<IpAddr>, String> {
    let (hosts, servers) = files(name).await?;
    let found = hosts::addresses(&hosts, name, ipv4);
    if !found.is_empty() {
        return Ok(found);
    }
    let servers = Servers::read(servers).map_err(|why| unanswered::nobody(name, ipv4, &why))?;
    served(name, ipv4, &servers).await
}

/// `/etc/hosts` and `/etc/resolv.conf`, for a lookup of this name.
async fn files(name: &str) -> Result<(Vec<u8>, io::Result<Vec<u8>>), String> {
    if !is_host_name(name) {
        return Err(unanswered::no_name(name));
    }
    // Read the files on another thread, so that a hanging file system cannot block the node.
    let files = spawn_blocking(|| (read(HOSTS).unwrap_or_default(), read(RESOLV_CONF))).await;
    files.map_err(|error| format!("'{name}': {error}"))
}

async fn served(name: &str, ipv4: bool, servers: &Servers) -> Result<Vec<IpAddr>, String> {
    let unanswered = |error| unanswered::lookup(name, ipv4, &servers.ips(), &error);
    ask(name, ipv4, servers).await.map_err(unanswered)
}

async fn ask(name: &str, ipv4: bool, servers: &Servers) -> Result<Vec<IpAddr>, NetError> {
    let resolver = resolver(servers, ipv4)?;
    let mut telling = NetError::from(DnsError::ResponseCode(ResponseCode::NXDomain));
    for full_name in servers.full_names(name) {
        let found = match resolver.lookup_ip(full_name).await {
            Ok(found) => found,
            Err(error) => match unanswered::code(&error) {
                // No server has answered. Do not try the other search domains, because the result
                // would be the same.
                None => return Err(error),
                Some(ResponseCode::NXDomain) => continue,
                Some(_) => {
                    telling = error;
                    continue;
                }
            },
        };
        let found: Vec<IpAddr> = found.iter().filter(|ip| ip.is_ipv4() == ipv4).collect();
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Err(telling)
}

fn resolver(servers: &Servers, ipv4: bool) -> Result<TokioResolver, NetError> {
    let config = ResolverConfig::from_parts(None, Vec::new(), servers.connections());
    let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    *options = servers.options();
    options.use_hosts_file = ResolveHosts::Never;
    options.cache_size = 0;
    options.timeout = ANSWER_TIMEOUT;
    options.attempts = ATTEMPTS;
    options.try_tcp_on_error = true;
    options.ip_strategy = if ipv4 {
        LookupIpStrategy::Ipv4Only
    } else {
        LookupIpStrategy::Ipv6Only
    };
    builder.build()
}

/// Reads at most [`FILE_BYTES_MAX`] bytes of a file. If the limit is in the middle of a line, that
/// line is dropped. If the file is a pipe, this function does not wait for data.
fn read(path: &str) -> io::Result<Vec<u8>> {
    let mut options = OpenOptions::new();
    let nonblocking = OFlag::O_NONBLOCK.bits();
    let file = options.read(true).custom_flags(nonblocking).open(path)?;
    let mut bytes = Vec::new();
    if file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        // Drop the truncated last line. It could contain a wrong host name, such as `db1` instead
        // of `db12`.
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_line_that_crosses_the_limit_is_left_out() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("hosts");
        let (first, cut) = ("10.0.0.1 db3\n#", "\n10.0.0.2 db1");
        let comment = "x".repeat(FILE_BYTES_MAX as usize - first.len() - cut.len());
        std::fs::write(&path, format!("{first}{comment}{cut}2\n")).unwrap();
        let hosts = read(path.to_str().unwrap()).unwrap();
        assert!(hosts.starts_with(first.as_bytes()) && hosts.ends_with(b"x"));
    }
}
