//! Endpoint: what a name stands for.

use std::net::{IpAddr, SocketAddr};

use hickory_proto::rr::Name;
use http::Uri;

use crate::catalog::Listed;
use crate::record::is_host;

/// What a server has found for a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finding {
    /// The name exists, and stands for these endpoints.
    Endpoints(Vec<Endpoint>),
    /// The name does not exist: NXDOMAIN.
    Nothing,
    /// The server does not know now: SERVFAIL.
    Failed,
    /// The server may not tell: REFUSED.
    Refused,
    /// The client must ask again by TCP.
    TooOften,
}

/// Where something can be reached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    pub(super) host: Host,
    /// The port and the weight, if there is an SRV record.
    pub(super) service: Option<(u16, u16)>,
    /// For an instance with a host name: the address of its node.
    node: Option<IpAddr>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Host {
    Address(IpAddr),
    Name(String),
}

impl Endpoint {
    /// The endpoint in what a leader announces: `IP`, `IP:PORT` or a URL. A bare name is none,
    /// because the usual value is `HOST:PID`.
    pub fn announced(value: &[u8]) -> Option<Self> {
        let text = str::from_utf8(value).ok()?.trim();
        let (host, port) = if let Ok(address) = text.parse::<SocketAddr>() {
            (Host::Address(address.ip()), Some(address.port()))
        } else if let Ok(ip) = text.parse() {
            (Host::Address(ip), None)
        } else {
            let url = text
                .parse::<Uri>()
                .ok()
                .filter(|url| url.scheme().is_some())?;
            let host = url.host()?.trim_matches(['[', ']']);
            (is_host(host).then(|| Host::of(host))?, url.port_u16())
        };
        let service = port.map(|port| (port, 1));
        Some(Self {
            host,
            service,
            node: None,
        })
    }

    pub(super) fn is_named(&self) -> bool {
        matches!(self.host, Host::Name(_))
    }

    pub(super) fn at(ip: IpAddr) -> Self {
        Self {
            host: Host::Address(ip),
            service: None,
            node: None,
        }
    }

    pub(super) fn of(listed: &Listed) -> Self {
        let node = listed.node.address.ip();
        let host = match listed.instance.address.as_str() {
            "" => Host::Address(node),
            own => Host::of(own),
        };
        Self {
            node: matches!(host, Host::Name(_)).then_some(node),
            host,
            service: Some((listed.instance.port as u16, listed.weight())),
        }
    }

    /// This endpoint as a record of `owner`. A name that would point to itself stands for the node.
    pub(super) fn under(mut self, owner: &Name) -> Self {
        if let (Some(node), Host::Name(name)) = (self.node.take(), &self.host)
            && Name::from_labels(name.split_terminator('.').map(str::as_bytes))
                .is_ok_and(|it| it == *owner)
        {
            self.host = Host::Address(node);
        }
        self
    }
}

impl Host {
    fn of(text: &str) -> Self {
        text.parse()
            .map_or_else(|_| Self::Name(text.into()), Self::Address)
    }
}
