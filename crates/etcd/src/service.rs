//! Service: etcd's API on one node, with everything that its methods need.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dui_kv::{Body, Header, Limits, Response};
use dui_node::consistent::Consistent;
use dui_node::service::{Identity, Sender, Service};
use dui_node::{Budget, Consumer, Handle, HandleError, Priority};
use http::HeaderMap;
use tonic::Status;

use crate::caller::{Caller, forwarded};
use crate::client_urls::ClientUrls;
use crate::error::Problem;
use crate::tunnels::Tunnels;

/// The longest time to wait for a leader and a response.
pub(crate) const TIME_MAX: Duration = Duration::from_secs(5);

/// Etcd's API on one node.
///
/// A clone is cheap. A new instance is also cheap, because no connection is opened before
/// the first request.
#[derive(Clone)]
pub struct Etcd {
    shared: Arc<Shared>,
    service: Service,
    address: Option<IpAddr>,
    /// Whether another node has sent the request. It must not go on to a third node.
    pub(crate) is_forwarded: bool,
    /// Whether a stream tells its client when there is no leader.
    pub(crate) wants_leader: bool,
}

struct Shared {
    handle: Handle,
    consistent: Consistent,
    tunnels: Arc<Tunnels>,
    settings: Settings,
    urls: ClientUrls,
}

/// A function that checks a login. Its arguments are the user name, the token and the
/// client's address. The token must exist and must have this name.
type CheckLogin = Box<dyn Fn(&str, &str, Option<IpAddr>) -> Login + Send + Sync>;

/// What the API needs to know about the client port.
pub struct Settings {
    /// Returns the current port number of the client port, and whether the port uses TLS.
    pub client_port: Box<dyn Fn() -> ClientPort + Send + Sync>,
    /// Checks the name and the token of a client.
    pub login: CheckLogin,
}

/// How clients reach the client port of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientPort {
    /// The number of the port.
    pub number: u16,
    /// Whether the port uses TLS.
    pub has_tls: bool,
}

/// The result of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// The port requires no tokens.
    NotNeeded,
    /// The token exists, and its name equals the user name.
    Accepted,
    /// The token does not exist, or its name differs from the user name.
    Refused,
}

impl Etcd {
    /// Creates the API of a node.
    pub fn new(handle: Handle, settings: Settings) -> Self {
        let consistent = handle.consistent();
        let (tunnels, service) = (Arc::new(Tunnels::new(consistent.clone())), handle.service());
        service.reach_older_leaders(Arc::<Tunnels>::downgrade(&tunnels));
        let shared = Arc::new(Shared {
            handle,
            consistent,
            tunnels,
            settings,
            urls: ClientUrls::default(),
        });
        Self {
            shared,
            service,
            address: None,
            is_forwarded: false,
            wants_leader: false,
        }
    }

    /// Returns a handle to this API for one client. The client's watches count towards its memory
    /// limit. If a login fails, the log shows the client's address.
    #[must_use]
    pub fn for_caller(&self, caller: Caller) -> Self {
        let etcd = self.clone();
        Self {
            service: etcd.service.for_client(caller.consumer),
            address: caller.address,
            ..etcd
        }
    }

    /// Returns a handle for the requests that another node has forwarded.
    pub(crate) fn forwarded(self, sender: Sender, headers: &HeaderMap) -> Self {
        Self {
            service: forwarded(self.service, sender, headers),
            is_forwarded: true,
            ..self
        }
    }

    /// Returns a handle whose requests the managers judge as those of this client. Without this,
    /// they are those of the program that runs the node.
    #[must_use]
    pub fn acting_for(self, identity: Arc<Identity>) -> Self {
        Self {
            service: self.service.acting_for(identity),
            ..self
        }
    }

    /// Returns a handle for a call with this [priority](Self::priority).
    #[doc(hidden)]
    #[must_use]
    pub fn with_priority(self, priority: Priority) -> Self {
        Self {
            service: self.service.with_priority(priority),
            ..self
        }
    }

    /// Returns a handle whose requests wait this long for their answers.
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self {
            service: self.service.with_timeout(timeout),
            ..self
        }
    }

    /// The client whose limits apply to this request.
    pub(crate) fn consumer(&self) -> Option<&Consumer> {
        self.service.client()
    }

    /// The address of the client of this request.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// The handle of the node that serves this API.
    pub(crate) fn handle(&self) -> &Handle {
        &self.shared.handle
    }

    /// The consistent entries of the cluster.
    pub(crate) fn consistent(&self) -> &Consistent {
        &self.shared.consistent
    }

    /// The limits of a request.
    pub(crate) fn limits(&self) -> Limits {
        self.service.limits()
    }

    /// The client URLs of this node and of the voters.
    pub(crate) fn urls(&self) -> &ClientUrls {
        &self.shared.urls
    }

    /// The memory budget of the node for requests and responses.
    pub(crate) fn budget(&self) -> &Budget {
        self.handle().budget()
    }

    /// The largest reply of the method `path` for a caller that holds it whole. A transaction can
    /// read the same keys a hundred times. The size of the store bounds all other replies.
    pub(crate) fn whole_bytes_max(&self, path: &str) -> usize {
        match path {
            "/etcdserverpb.KV/Txn" | "/dui.KV/Once" => self.budget().bytes_max(),
            _ => usize::MAX,
        }
    }

    /// The connections to other nodes.
    pub(crate) fn tunnels(&self) -> &Tunnels {
        &self.shared.tunnels
    }

    /// The service to which this API translates.
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// The settings of this API.
    pub(crate) fn settings(&self) -> &Settings {
        &self.shared.settings
    }

    /// The header for a response. Its revision is 0.
    pub(crate) async fn header(&self) -> Result<Header, Status> {
        let header = self.consistent().header().await;
        header.ok_or_else(|| Problem::NoLeader.status())
    }

    /// The response to a write that has only a header.
    pub(crate) async fn done(&self, revision: i64) -> Result<Bytes, Status> {
        // `NoLeader` would tell the client that nothing has changed.
        let header = self.header().await.map_err(|_| Problem::Stopped.status())?;
        let body = Body::Done;
        Ok(Response { revision, body }.encode(&header).into())
    }
}

impl fmt::Debug for Etcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Etcd")
    }
}

/// The error for a client whose request reaches a stopped node.
pub(crate) fn stopped(_: HandleError) -> Status {
    Problem::Stopped.status()
}
