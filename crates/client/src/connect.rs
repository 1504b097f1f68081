//! Connect: opens connections to nodes, by name or address, with or without TLS.

use std::error::Error;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::vec;

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::Uri;
#[cfg(feature = "tls")]
use hyper_rustls::MaybeHttpsStream;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tower_service::Service;

#[cfg(feature = "tls")]
use crate::trust::Trust;
use crate::upload::Upload;

/// The timeout for opening a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time that the client keeps an idle connection open.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

#[cfg(feature = "tls")]
type Connector = hyper_rustls::HttpsConnector<HttpConnector<Names>>;
#[cfg(not(feature = "tls"))]
type Connector = HttpConnector<Names>;

/// The body of a request.
pub(crate) type Payload = Either<Full<Bytes>, Upload>;

/// Sends requests, and keeps the connections open for later requests.
pub(crate) type Http = legacy::Client<Connector, Payload>;

/// A connection to a node.
pub(crate) type Stream = TokioIo<<Connector as Service<Uri>>::Response>;

pub(crate) fn socket_of(stream: &Stream) -> &TcpStream {
    #[cfg(feature = "tls")]
    return match stream.inner() {
        MaybeHttpsStream::Http(plain) => plain.inner(),
        MaybeHttpsStream::Https(tls) => tls.inner().get_ref().0.inner().inner(),
    };
    #[cfg(not(feature = "tls"))]
    stream.inner().inner()
}

/// Leaves TLS without a word.
pub(crate) fn into_socket(stream: <Connector as Service<Uri>>::Response) -> TcpStream {
    #[cfg(feature = "tls")]
    let stream = match stream {
        MaybeHttpsStream::Http(plain) => plain,
        MaybeHttpsStream::Https(tls) => tls.into_inner().into_inner().0.into_inner(),
    };
    stream.into_inner()
}

/// The settings for new connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach {
    pub(crate) names: Names,
    #[cfg(feature = "tls")]
    pub(crate) trust: Trust,
    /// The name that a certificate must have in place of the host in the URL.
    #[cfg(feature = "tls")]
    pub(crate) server_name: Option<rustls::pki_types::ServerName<'static>>,
    pub(crate) source: Option<IpAddr>,
    /// Binds each socket first. Otherwise a proxy on this host could get the same source port.
    pub(crate) has_own_port: bool,
}

impl Reach {
    /// Creates an HTTP client with an empty connection pool.
    pub(crate) fn http(&self) -> Http {
        legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build(self.connector())
    }

    /// Opens a connection to the node at this base URL.
    pub(crate) async fn connect(
        &self,
        address: &str,
    ) -> Result<Stream, Box<dyn Error + Send + Sync>> {
        let mut connector = self.connector();
        poll_fn(|cx| Service::<Uri>::poll_ready(&mut connector, cx)).await?;
        let stream = connector.call(address.parse::<Uri>()?).await?;
        Ok(TokioIo::new(stream))
    }

    fn connector(&self) -> Connector {
        let mut connector = HttpConnector::new_with_resolver(self.names.clone());
        connector.set_nodelay(true);
        connector.set_local_address(self.source);
        if self.has_own_port && self.source.is_none() {
            connector.set_local_addresses(Ipv4Addr::UNSPECIFIED, Ipv6Addr::UNSPECIFIED);
        }
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        #[cfg(feature = "tls")]
        {
            connector.enforce_http(false);
            match self
                .server_name
                .clone()
                .map(hyper_rustls::FixedServerNameResolver::new)
            {
                Some(name) => Connector::new(connector, self.trust.config(), true, Arc::new(name)),
                None => Connector::from((connector, self.trust.config())),
            }
        }
        #[cfg(not(feature = "tls"))]
        {
            connector
        }
    }
}

type Addresses = vec::IntoIter<SocketAddr>;
type Looking = Pin<Box<dyn Future<Output = io::Result<Addresses>> + Send>>;

/// A function that looks up the addresses of a name.
#[derive(Clone)]
pub(crate) struct Names(Arc<dyn Fn(String) -> Looking + Send + Sync>);

impl Names {
    /// Looks up names with this function.
    pub(crate) fn new<F>(look_up: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        Self(Arc::new(move |name| -> Looking {
            let found = look_up(name);
            Box::pin(async move { Ok(addresses(found.await?)) })
        }))
    }
}

/// Converts IP addresses to socket addresses with port 0. The connector later replaces
/// this port with the port of the request.
fn addresses(ips: Vec<IpAddr>) -> Addresses {
    let all = ips.into_iter().map(|ip| SocketAddr::new(ip, 0));
    all.collect::<Vec<_>>().into_iter()
}

/// The default is the system's resolver.
impl Default for Names {
    fn default() -> Self {
        Self::new(|name| async move {
            let found = tokio::net::lookup_host((name, 0)).await?;
            let ips: Vec<IpAddr> = found.map(|address| address.ip()).collect();
            Ok(ips)
        })
    }
}

impl std::fmt::Debug for Names {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Names")
    }
}

impl Service<Name> for Names {
    type Response = Addresses;
    type Error = io::Error;
    type Future = Looking;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Looking {
        if name.as_str().eq_ignore_ascii_case("localhost") {
            let here = addresses(vec![Ipv4Addr::LOCALHOST.into()]);
            return Box::pin(std::future::ready(Ok(here)));
        }
        (self.0)(name.as_str().into())
    }
}
