//! Port: a port of the API, with its routes and its limits.
//!
//! All listeners of a port share its limits. The limits depend on how many files the process can
//! open (`ulimit -n`). If the port refuses a client, it sends the reason, and then closes the
//! connection. The connections of refused clients have a separate, small limit. They do not count
//! towards the normal connection limit. If the reason is a full port, a renewal is still served on
//! such a connection.

use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use dui_client::Code;
use dui_node::{
    Admission, Admitted, Bounds, Budget, Descriptors, FILES_REMEDY, Priority, is_out_of_files,
};
use rustls::pki_types::{CertificateDer, UnixTime};

use crate::access::guard::Routes;
use crate::app::App;
use crate::etcd::Call;
use crate::exchange::refusal::Refusal;
use crate::log_limit::LogLimit;
use crate::routes;
use crate::server::tls::{Tls, invalid_certificate, is_too_old};

/// The timeout for the headers of a request, and for an idle connection. After this
/// time the connection is closed.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the port waits for the request headers of a client that it will refuse.
const REFUSED_TIMEOUT: Duration = Duration::from_secs(1);
/// How many connections of refused clients can be open. The port accepts such a connection, sends
/// an error, and closes the connection.
const REFUSED_MAX: usize = 16;
/// How many requests an HTTP/2 connection to the health port can have open.
const HEALTH_STREAMS_MAX: u32 = 8;
/// The memory budget for HTTP/2 requests that are unauthenticated or were refused.
const STRANGERS_BYTES_MAX: usize = 4 << 20;

/// A port of the API. Clones are cheap, and share the limits.
#[derive(Clone, Debug)]
pub struct Port(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// The node whose access policy applies to this port. If this is `None`, the port has no guard,
    /// and serves all hosts.
    app: Option<App>,
    router: Router,
    kind: Kind,
    /// How many requests an HTTP/2 connection can have open, or `None` for no limit.
    streams_max: Option<u32>,
    strangers: Budget,
    served: Admission,
    /// Limits the number of open connections of refused clients.
    refused: Admission,
    /// Limits how often the port logs that the process has no free file descriptor.
    log: LogLimit,
    /// Limits the log lines about protocol mismatches, for each address and kind of mismatch.
    protocols: LogLimit<(IpAddr, &'static str)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Clients,
    Health,
}

/// A connection that the port has accepted.
pub(crate) struct Accepted {
    pub(crate) port: Port,
    /// The settings for TLS. `None` if the port does not use TLS.
    pub(crate) tls: Option<Tls>,
    pub(crate) routes: Routes,
    pub(crate) place: Admitted,
    pub(crate) keep_alive: bool,
    /// The longest wait for the head of a request.
    pub(crate) head_timeout: Duration,
}

impl Port {
    /// The client port of a node: [`client_router`](crate::client_router).
    pub fn clients(app: App) -> Self {
        let streams_max = app.settings().max_concurrent_streams.map(NonZeroU32::get);
        let guarded = Some(app.clone());
        Self::new(guarded, routes::unguarded(app), Kind::Clients, streams_max)
    }

    /// The health port of a node: [`health_router`](crate::health_router).
    pub fn health(app: App) -> Self {
        let asked = app.settings().max_concurrent_streams;
        let streams_max = HEALTH_STREAMS_MAX.min(asked.map_or(u32::MAX, NonZeroU32::get));
        let router = routes::health_router(app);
        Self::new(None, router, Kind::Health, Some(streams_max))
    }

    fn new(app: Option<App>, router: Router, kind: Kind, streams_max: Option<u32>) -> Self {
        let total = match kind {
            Kind::Clients => Descriptors::of_process().clients,
            Kind::Health => Descriptors::of_process().probes,
        };
        let bounds = Bounds {
            total,
            unnamed: total.div_ceil(4),
            per_address: total.div_ceil(4),
            per_loopback_address: total,
        };
        let refused = Bounds {
            total: REFUSED_MAX,
            unnamed: REFUSED_MAX,
            per_address: REFUSED_MAX / 4,
            per_loopback_address: REFUSED_MAX,
        };
        Self(Arc::new(Shared {
            app,
            router,
            kind,
            streams_max,
            strangers: Budget::new(STRANGERS_BYTES_MAX),
            served: Admission::new(bounds),
            refused: Admission::new(refused),
            log: LogLimit::default(),
            protocols: LogLimit::default(),
        }))
    }

    pub(crate) fn is_for_clients(&self) -> bool {
        self.0.kind == Kind::Clients
    }

    /// Decides whether to accept a connection. Returns `None` if the caller must close
    /// the connection.
    pub(crate) fn admit(&self, peer: SocketAddr) -> Option<Accepted> {
        let Shared {
            app,
            router,
            served,
            ..
        } = &*self.0;
        let is_local = peer.ip().to_canonical().is_loopback();
        if let Some(app) = app
            && let Err(refusal) = app.policy().check_host(is_local)
        {
            return self.refuse(peer, refusal, None);
        }
        let routes = Routes {
            app: app.clone(),
            router: router.clone(),
            priorities: routes::PRIORITIES,
        };
        match served.admit(peer.ip()) {
            Some(place) => Some(Accepted {
                port: self.clone(),
                tls: self.tls(),
                routes,
                place,
                keep_alive: true,
                head_timeout: HEAD_TIMEOUT,
            }),
            None => self.refuse(peer, full(), app.is_some().then_some(routes)),
        }
    }

    /// Answers each request with `refusal`, except that `urgent` serves those with a priority.
    fn refuse(
        &self,
        peer: SocketAddr,
        refusal: Refusal,
        urgent: Option<Routes>,
    ) -> Option<Accepted> {
        let place = self.0.refused.admit(peer.ip())?;
        let router = Router::new().fallback(move |request: Request| async move {
            match urgent.filter(|it| it.priority(&request) != Priority::Normal) {
                Some(routes) => routes.answer(request).await,
                None => Ok(refusal_of(&request, refusal)),
            }
        });
        Some(Accepted {
            port: self.clone(),
            tls: self.tls(),
            routes: Routes {
                app: None,
                router,
                priorities: &[],
            },
            place,
            keep_alive: false,
            head_timeout: REFUSED_TIMEOUT,
        })
    }

    fn app(&self) -> Option<&App> {
        self.0.app.as_ref()
    }

    fn tls(&self) -> Option<Tls> {
        self.app().and_then(App::tls)
    }

    /// How many requests an HTTP/2 connection can have open. `None` if there is no
    /// limit.
    pub(crate) fn streams_max(&self) -> Option<u32> {
        self.0.streams_max
    }

    /// Whether this is the health port. Its clients count as unauthenticated.
    pub(crate) fn is_health(&self) -> bool {
        self.0.kind == Kind::Health
    }

    /// The memory budget for HTTP/2 requests that are unauthenticated or were refused.
    pub(crate) fn strangers(&self) -> &Budget {
        &self.0.strangers
    }

    /// Whether this client may use plain HTTP, although the port has TLS. Two conditions must be
    /// true: the client connects through loopback, and the port's configured address
    /// (`client_address`) is not a loopback address. With this exception, commands on the node's
    /// own host need no certificate files. On a host of `dui init`, the first one is enough.
    pub(crate) fn takes_plain(&self, peer: SocketAddr) -> bool {
        let is_local = peer.ip().to_canonical().is_loopback();
        let is_elsewhere = |app: &App| !app.settings().client_address.ip().is_loopback();
        is_local
            && self
                .app()
                .is_some_and(|it| is_elsewhere(it) || it.trust().enrolment.get().is_some())
    }

    /// Refuses a client that uses plain HTTP on a port with TLS.
    pub(crate) fn refuse_plain(&self, peer: SocketAddr) -> Option<Accepted> {
        self.note_protocol(peer, "http");
        let detail = "this port has TLS: use https://, and for a dui command pass the certificate of the node's authority (--ca-file or DUI_CA_FILE)";
        self.refuse(peer, Refusal::new(Code::TlsNeeded, detail), None)
    }

    /// Logs a protocol mismatch. `spoken` is what the client uses: `http`, `tls` or `old_tls`.
    pub(crate) fn note_protocol(&self, peer: SocketAddr, spoken: &'static str) {
        let address = peer.ip().to_canonical();
        let Some(times) = self.0.protocols.note(Instant::now(), (address, spoken)) else {
            return;
        };
        let remedy = if spoken == "tls" {
            "this port has no TLS: the client has to use http://; to enable TLS on the client port, pass --tls-cert and --tls-key"
        } else if spoken == "old_tls" {
            "the client has to use TLS 1.3 (in nginx: proxy_ssl_protocols TLSv1.3); to accept TLS 1.2, pass --tls-min-version 1.2"
        } else {
            "this port has TLS: the client has to use https://"
        };
        tracing::warn!(
            target: "dui", event = "wrong_protocol", spoken, %address, times, remedy,
        );
    }

    /// Resolves when the TLS settings no longer trust the CA of the client's certificate chain
    /// (`shown`). The caller then closes the connection. The expiry of a certificate does not make
    /// the future resolve.
    pub(crate) async fn refuses(self, shown: Vec<CertificateDer<'static>>) {
        let Some(app) = self.app() else {
            return pending().await;
        };
        let began = UnixTime::now();
        let mut changes = app.tls_changes();
        loop {
            let tls = changes.borrow_and_update().clone();
            if tls.is_some_and(|tls| !tls.accepts(&shown, began)) {
                return;
            }
            // This cannot fail, because `app` keeps the sender of the channel alive.
            let _ = changes.changed().await;
        }
    }

    /// Handles a failed TLS handshake. Counts a failure if the client's certificate is
    /// not valid, and logs a version that is too old. Other errors are not counted, because a
    /// client may close its connection at any time.
    pub(crate) fn not_begun(&self, peer: SocketAddr, error: &io::Error) {
        match (self.app(), invalid_certificate(error)) {
            (Some(app), Some(why)) => app.failures().note_certificate(peer.ip(), why),
            _ if is_too_old(error) => self.note_protocol(peer, "old_tls"),
            _ => tracing::trace!(%peer, %error, "no TLS connection"),
        }
    }

    /// Handles an error of `accept`. If the process has no file descriptor left, closes an idle
    /// connection.
    pub(crate) fn not_accepted(&self, error: &io::Error) {
        if !is_out_of_files(error) {
            return tracing::debug!(%error, "connection not accepted");
        }
        self.0.served.make_room();
        if self.0.log.note(Instant::now(), ()).is_some() {
            tracing::warn!(
                target: "dui", event = "accept_failed", %error, remedy = FILES_REMEDY,
            );
        }
    }
}

impl From<Router> for Port {
    /// Creates a port that serves `router`, with the limits of a client port. This port has no
    /// access check of its own: it accepts clients from all hosts, and has no special limits for
    /// unauthenticated clients. If untrusted clients can reach the port, use [`Port::clients`] or
    /// [`Port::health`].
    fn from(router: Router) -> Self {
        Self::new(None, router, Kind::Clients, None)
    }
}

/// Converts a refusal to a response. A request for etcd's API gets etcd's error format.
fn refusal_of(request: &Request, refusal: Refusal) -> Response {
    let response = refusal.into_response();
    match Call::of(request) {
        Some(call) => call.translate(response),
        None => response,
    }
}

fn full() -> Refusal {
    let detail = format!(
        "the node has reached its connection limit, and all connections are busy: try again in a moment, close some, or {FILES_REMEDY}"
    );
    Refusal::new(Code::Overloaded, detail)
}
