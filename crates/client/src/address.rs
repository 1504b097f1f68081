//! Address: the forms in which people write that of a node.

use std::net::Ipv4Addr;

use hyper::http::uri::{Authority, Scheme, Uri};

use crate::error::Error;

/// Validates an address, and converts it to the form `http://HOST:PORT` or `https://HOST:PORT`.
pub(crate) fn base_url(given: &str) -> Result<String, Error> {
    let bad = |why| Error::BadAddress {
        given: given.into(),
        why,
    };
    let text = given.trim_end_matches('/');
    let uri = text.parse::<Uri>();
    let uri = uri.map_err(|_| bad("give HOST:PORT or http://HOST:PORT"))?;
    let scheme = match uri.scheme() {
        Some(scheme) if *scheme == Scheme::HTTPS && cfg!(feature = "tls") => "https",
        Some(scheme) if *scheme != Scheme::HTTP => {
            return Err(bad("use http://, or https:// if this build supports TLS"));
        }
        _ => "http",
    };
    if uri
        .path_and_query()
        .is_some_and(|path| path.as_str() != "/")
    {
        return Err(bad("give it without a path"));
    }
    let authority = uri.authority();
    let authority = authority.ok_or_else(|| bad("give HOST:PORT or http://HOST:PORT"))?;
    let host = host(authority, scheme);
    let host = host.ok_or_else(|| bad("address the node by IP or by name"))?;
    match authority.port_u16() {
        Some(port) => Ok(format!("{scheme}://{host}:{port}")),
        None => Err(bad("give it with a port")),
    }
}

fn host(authority: &Authority, scheme: &str) -> Option<String> {
    let host = authority.host();
    if authority.as_str().contains('@') {
        return None;
    }
    // Replace `localhost` with 127.0.0.1 only for `http`. With `https`, the node's certificate
    // might contain the name `localhost` but not the IP address.
    if host.eq_ignore_ascii_case("localhost") && scheme == "http" {
        return Some(Ipv4Addr::LOCALHOST.to_string());
    }
    let v6 = host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    // Also allow `_`, because host names in Docker can contain it.
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_host = match v6 {
        Some(v6) => v6.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.chars().all(fits),
    };
    is_host.then(|| host.to_owned())
}
