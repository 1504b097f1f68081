//! Guard: decides which requests are served.
//!
//! If the node uses tokens, a request needs a valid token, or must be from a user whom the managers
//! know. If the node uses no tokens, the guard checks two things:
//!
//! - *The host of the client.* Requests from other hosts are refused by default. `--api-insecure`
//!   allows them.
//! - *Requests from web pages.* A page in a browser on this host can send requests to loopback. So
//!   the guard refuses requests from another origin (header `Origin`). An attacker can also make
//!   the page's domain resolve to the node's address (DNS rebinding). The browser then treats the
//!   page and the node as the same origin. So the guard also refuses requests that address the node
//!   by a host name other than `localhost`.
//!
//! Any host name is allowed with TLS, and for gRPC requests. With TLS, DNS rebinding fails, because
//! the node's certificate is not valid for the domain of the page. Web pages cannot send gRPC
//! requests at all.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv6Addr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{HOST, ORIGIN};
use axum::http::{HeaderMap, Method, StatusCode, Version};
use axum::response::{IntoResponse, Response};
use dui_client::Code;
use dui_node::service::Error;
use dui_node::{Consumer, Priority};
use tower_service::Service;

use crate::access::auth::{Credential, Policy, Principal, TOKEN_START, User};
use crate::access::limits::{check_limits, check_rate};
use crate::access::own_host;
use crate::access::priority::{Row, of_route};
use crate::access::sender::peer;
use crate::access::shown::{Shown, bearer};
use crate::access::users::Remembered;
use crate::app::App;
use crate::consistent::{batch, unread};
use crate::consul::store;
use crate::etcd::{self, Call, Counted};
use crate::exchange::answer::unbuffered;
use crate::exchange::in_flight::{InFlight, Kind};
use crate::exchange::refusal::{Refusal, short};
use crate::server::connection::Connection;
use crate::ui;

/// The route for hosts that join. It checks their secrets itself.
pub(crate) const JOIN: &str = "/join";

/// The routes of a port, together with their *guard*. The guard checks whether each request is
/// allowed.
///
/// The guard is not a layer of the router. With a layer, axum would copy the route
/// several times for each request.
#[derive(Clone, Debug)]
pub(crate) struct Routes {
    /// The node that the guard protects, or `None` if the port has no guard.
    pub(crate) app: Option<App>,
    pub(crate) router: Router,
    pub(crate) priorities: &'static [Row],
}

impl Service<Request> for Routes {
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        Box::pin(self.clone().answer(request))
    }
}

/// A request that the guard has checked, but that has not been answered yet.
pub(crate) struct Checked {
    router: Router,
    request: Request,
    /// The guard's decision, or `None` if the port has no guard.
    verdict: Option<AccessCheck>,
}

struct AccessCheck {
    app: App,
    began: Instant,
    call: Option<Call>,
    priority: Priority,
    stage: Stage,
}

enum Stage {
    Decided(Result<Passed, Refusal>),
    /// The managers must say whether this credential is that of a user.
    Asking {
        credential: Credential,
        was_valid: bool,
    },
}

/// The state of a request that the guard has accepted.
struct Passed {
    in_flight: InFlight,
    has_principal: bool,
}

impl Routes {
    /// Checks a request immediately. Returns a future that produces the response.
    pub(crate) fn answer(
        self,
        request: Request,
    ) -> impl Future<Output = Result<Response, Infallible>> {
        self.check(request).answer()
    }

    pub(crate) fn priority(&self, request: &Request) -> Priority {
        priority_of(self.priorities, Call::of(request), request)
    }

    /// Decides whether a request is served.
    pub(crate) fn check(self, mut request: Request) -> Checked {
        let Self {
            app,
            router,
            priorities,
        } = self;
        let verdict = app.map(|app| {
            let (began, call) = (Instant::now(), Call::of(&request));
            let priority = priority_of(priorities, call, &request);
            let stage = decide(&app, call.as_ref(), priority, &mut request);
            AccessCheck {
                app,
                began,
                call,
                priority,
                stage,
            }
        });
        Checked {
            router,
            request,
            verdict,
        }
    }
}

impl Checked {
    /// Whether the guard has identified the client and accepted the request. `None` if the
    /// port has no guard.
    pub(crate) fn is_known(&self) -> Option<bool> {
        Some(match &self.verdict.as_ref()?.stage {
            Stage::Decided(admitted) => admitted.as_ref().is_ok_and(|it| it.has_principal),
            Stage::Asking { was_valid, .. } => *was_valid,
        })
    }

    /// Passes the request to its handler, or returns the guard's refusal. If the port
    /// has a guard, the request is counted in the metrics in both cases.
    pub(crate) async fn answer(self) -> Result<Response, Infallible> {
        let Self {
            mut router,
            mut request,
            verdict,
        } = self;
        let Some(AccessCheck {
            app,
            began,
            call,
            priority,
            stage,
        }) = verdict
        else {
            return router.call(request).await;
        };
        let admitted = match stage {
            Stage::Decided(admitted) => admitted,
            // This is rare, so its future must not enlarge that of every request.
            Stage::Asking { credential, .. } => Box::pin(user_of(&app, credential))
                .await
                .and_then(|user| admit(&app, call.as_ref(), priority, user, &mut request)),
        };
        let wants_body = request.method() != Method::HEAD;
        let reads = reads(call.as_ref(), &request);
        let counted = call.and_then(|call| Counted::of(&app, &call));
        let response = match admitted {
            Ok(Passed {
                in_flight,
                has_principal,
            }) => {
                let response = match call {
                    // No route serves gRPC, so the router would only cost time.
                    Some(call) if call.is_grpc() => Box::pin(etcd::handle(&app, call, request))
                        .await
                        .unwrap_or_else(IntoResponse::into_response),
                    // The route of `/` needs a role, and a browser has none before its login.
                    None if ui::is_browser_at_root(&request) => ui::redirect(),
                    _ => {
                        if request.uri().path() == batch::PATH {
                            request.extensions_mut().insert(router.clone());
                        }
                        unbuffered(router.call(request).await?)
                    }
                };
                match !has_principal && call.as_ref().is_some_and(Call::is_stream) {
                    // It must not keep the memory that joins and logins need. HTTP/2 counts it.
                    true => response,
                    false => in_flight.answered(response, reads),
                }
            }
            Err(refusal) if store::has(request.uri().path()) => store::refuse(refusal),
            Err(refusal) => refusal.into_response(),
        };
        app.requests()
            .note(reads, response.status(), began.elapsed());
        let response = match call {
            Some(call) => call.translate(response),
            None => response,
        };
        let response = match counted {
            Some(counted) => counted.answered(response),
            None => response,
        };
        // Remove the body from every response to a HEAD request. The router does this
        // for its own responses, but not for a refusal from the guard. With HTTP/2, the
        // server would send the body of the refusal, which is a protocol error.
        Ok(match wants_body {
            true => response,
            false => response.map(|_| Body::empty()),
        })
    }
}

fn priority_of(rows: &[Row], call: Option<Call>, request: &Request) -> Priority {
    call.map_or_else(|| of_route(rows, request), |call| call.priority)
}

/// Whether a request changes nothing.
fn reads(call: Option<&Call>, request: &Request) -> bool {
    call.map_or_else(|| request.method().is_safe(), Call::reads)
}

/// Decides what can be decided without waiting.
fn decide(app: &App, call: Option<&Call>, priority: Priority, request: &mut Request) -> Stage {
    super::shown::adopt_token_of_query(request);
    own_host::adopt_default_token(app, call, request);
    let credential = Shown::of(call, request).of_user(&app.policy());
    let Some(credential) = credential.filter(|_| !call.is_some_and(Call::is_open)) else {
        return Stage::Decided(admit(app, call, priority, None, request));
    };
    match app.users().recall(&credential, app.etcd().service()) {
        Remembered::Current(user) => {
            Stage::Decided(admit(app, call, priority, Some(user), request))
        }
        remembered => Stage::Asking {
            credential,
            was_valid: matches!(remembered, Remembered::Outdated),
        },
    }
}

/// Asks the managers whose credential this is.
async fn user_of(app: &App, credential: Credential) -> Result<Option<Arc<User>>, Refusal> {
    let service = app.etcd().service().clone();
    match app.users().ask(credential, service).await {
        Ok(user) => Ok(Some(user)),
        Err(Error::Denied(_)) => Ok(None),
        // Without a cluster of managers there are no users.
        Err(_) if app.handle().consistent().header().await.is_none() => Ok(None),
        Err(error) => Err(unread(error)),
    }
}

/// Identifies the client of a request, or refuses the request. This function runs
/// before the body is read. `call` is set if the request is for etcd's API.
fn admit(
    app: &App,
    call: Option<&Call>,
    priority: Priority,
    user: Option<Arc<User>>,
    request: &mut Request,
) -> Result<Passed, Refusal> {
    let checked = check(&app.policy(), call, user, request);
    let client = match checked {
        Ok(client) => client,
        Err(_) if lacks_tokens(app, Shown::of(call, request)) => {
            app.trust().outdated.notify_one();
            let detail =
                "this node has not got the tokens of its cluster yet: try again in a moment";
            return Err(Refusal::new(Code::NotReady, detail));
        }
        Err(refusal) => {
            let name = Shown::of(call, request).certificate.map(|it| &*it.line);
            app.failures().note_with(&refusal, peer(request), name);
            // The rate limit also applies to refused requests from other hosts. Such requests
            // are counted by IP address.
            let stranger = peer(request).filter(|ip| !ip.is_loopback());
            let stranger = stranger.map(Consumer::at);
            app.handle()
                .budget()
                .note_request(stranger.as_ref(), 0, true);
            check_rate(app, stranger.as_ref(), Priority::Normal)?;
            return Err(refusal);
        }
    };
    let consumer = consumer(client.as_ref(), request);
    let count = |_: &Refusal| {
        app.handle()
            .budget()
            .note_request(consumer.as_ref(), 0, true)
    };
    let connection = request.extensions().get::<Connection>();
    let kind = match reads(call, request) {
        true => Kind::Read,
        false => Kind::Write(priority),
    };
    check_limits(app, consumer.as_ref(), connection, priority).inspect_err(count)?;
    let has_principal = client.is_some();
    let in_flight = match has_principal {
        true => InFlight::new(app.handle().budget(), consumer.clone(), connection, kind)
            .inspect_err(count)?,
        // Unauthenticated requests have a separate memory budget. Pass `None` for `connection`,
        // because the HTTP/2 code already limits how many of these requests are open on a
        // connection.
        false => InFlight::new(
            app.tokenless(),
            consumer,
            None,
            Kind::Write(Priority::Normal),
        )?,
    };
    let identity = Shown::of(call, request).identity(&app.policy(), client.as_ref());
    let identity = Arc::new(identity.at(peer(request)));
    let extensions = request.extensions_mut();
    extensions.insert(identity);
    if let Some(client) = client {
        extensions.insert(client);
    }
    extensions.insert(in_flight.clone());
    Ok(Passed {
        in_flight,
        has_principal,
    })
}

/// Whether the client has a token of the cluster, which this node cannot judge yet.
fn lacks_tokens(app: &App, shown: Shown<'_>) -> bool {
    shown.token.is_some_and(|it| it.starts_with(TOKEN_START))
        && app.trust().token_list.borrow().is_none()
}

/// Returns the key under which per-client limits count this request. For an authenticated client,
/// the key is its name. For other clients, the key is the IP address. Returns `None` if the client
/// is on this host and needs no token. No per-client limits apply to such a client.
fn consumer(client: Option<&Principal>, request: &Request) -> Option<Consumer> {
    match client {
        Some(Principal::Token(token)) => Some(Consumer::Named(token.shared_name().clone())),
        // A token can have the same name, but no colon.
        Some(user @ Principal::User(_)) => {
            Some(Consumer::Named(format!("user:{}", user.name()?).into()))
        }
        Some(Principal::Anyone) | None => {
            let ip = peer(request).filter(|ip| !ip.is_loopback());
            ip.map(Consumer::at)
        }
    }
}

/// Checks a request for `/metrics`. Web pages in a browser on this host must not read the metrics.
/// Clients on other hosts are allowed to use any host name for the node, because monitoring systems
/// use host names. With `--metrics-token`, every client also needs a token.
pub(crate) fn check_metrics(app: &App, request: &Request) -> Result<(), Refusal> {
    check_rebinding(request)?;
    if app.settings().metrics_token {
        // The health port serves clients on every host. So pass `true` for `is_local`, to accept
        // any client host.
        let client = app
            .policy()
            .authenticate(true, None, bearer(request.headers()));
        client.inspect_err(|refusal| app.failures().note(refusal, peer(request)))?;
    }
    Ok(())
}

fn check_rebinding(request: &Request) -> Result<(), Refusal> {
    if !is_local(request) {
        return Ok(());
    }
    // With DNS rebinding, the `Host` header contains the attacker's domain, which has a dot. So
    // allow the request only if the header is missing, or if it contains an IP address or a name
    // without a dot.
    let host = request.headers().get(HOST).map(|host| host.to_str());
    match host {
        Some(Ok(host)) if is_address(host) || !host.contains('.') => {
            check_origin(request.headers(), "http://", host)
        }
        Some(_) => Err(forbidden_host()),
        None => check_origin(request.headers(), "http://", ""),
    }
}

/// Whether the client is on this host. Returns `false` if the client's address is unknown.
fn is_local(request: &Request) -> bool {
    peer(request).is_some_and(|ip| ip.is_loopback())
}

/// Identifies the client of a request, and checks whether the request is allowed. Returns
/// `Ok(None)` if an unauthenticated client calls a method that is open to everyone. `call` is set
/// if the request is for etcd's API.
fn check(
    policy: &Policy,
    call: Option<&Call>,
    user: Option<Arc<User>>,
    request: &Request,
) -> Result<Option<Principal>, Refusal> {
    let headers = request.headers();
    let connection = request.extensions().get::<Connection>();
    let encrypted = connection.is_some_and(|connection| connection.encrypted);
    let Shown { token, certificate } = Shown::of(call, request);
    let client = match user {
        Some(user) => Ok(Principal::User(user)),
        None => policy.authenticate(is_local(request), certificate.map(|it| &*it.line), token),
    };
    let client = match client {
        Ok(client) => Some(client),
        Err(refusal) if refusal.status() == StatusCode::UNAUTHORIZED => {
            let is_open = call.map_or_else(
                || ui::is_open(request) || request.uri().path() == JOIN,
                Call::is_open,
            );
            match is_open {
                true => None,
                false => Some(own_host::guest(request).ok_or(refusal)?),
            }
        }
        Err(refusal) => return Err(refusal),
    };
    if call.is_some_and(Call::is_grpc) {
        return Ok(client);
    }
    let host = match &client {
        Some(Principal::Anyone) if !encrypted => check_host(request)?,
        // The host name is checked only to block a web page that uses DNS rebinding. This attack
        // fails if the node requires tokens or uses TLS. So in these cases any host name is
        // allowed, such as the name of a service.
        _ => host(request).unwrap_or_default(),
    };
    let scheme = if encrypted { "https://" } else { "http://" };
    // The dashboard's files have no data. If they were refused, the page could not show a refusal.
    if !ui::is_open(request) {
        check_origin(headers, scheme, host)?;
    }
    Ok(client)
}

/// The host in the `Host` header. With HTTP/2, it can also come from the URI.
fn host(request: &Request) -> Option<&str> {
    match request.headers().get(HOST) {
        Some(host) => host.to_str().ok(),
        None if request.version() == Version::HTTP_2 => Some(request.uri().authority()?.as_str()),
        None => None,
    }
}

/// Returns the [`host`] of the request, if the host is an IP address or `localhost`. Otherwise
/// returns a refusal.
fn check_host(request: &Request) -> Result<&str, Refusal> {
    let has_one = request.headers().get_all(HOST).iter().nth(1).is_none();
    let of_target = request.uri().authority();
    match host(request) {
        Some(host)
            if has_one
                && is_address(host)
                && of_target.is_none_or(|target| is_address(target.as_str())) =>
        {
            Ok(host)
        }
        _ => Err(forbidden_host()),
    }
}

fn forbidden_host() -> Refusal {
    Refusal::new(
        Code::ForbiddenHost,
        "the Host header must be an IP address or localhost, so that no web page can control this node through its own domain name: address the node by IP, for example http://127.0.0.1:7777; for a name, as behind a proxy, the node needs tokens or TLS",
    )
}

/// Whether the text is `IP`, `IP:PORT`, `[IPv6]`, `[IPv6]:PORT`, `localhost` or
/// `localhost:PORT`.
fn is_address(host: &str) -> bool {
    let bare = match host.rsplit_once(':') {
        Some((bare, port)) if !host.ends_with(']') => {
            if port.parse::<u16>().is_err() {
                return false;
            }
            bare
        }
        _ => host,
    };
    match bare
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(v6) => v6.parse::<Ipv6Addr>().is_ok(),
        None => {
            bare.eq_ignore_ascii_case("localhost")
                || matches!(bare.parse::<IpAddr>(), Ok(IpAddr::V4(_)))
        }
    }
}

/// Refuses a cross-origin request from a web page. A browser sends the address of the page's server
/// in the `Origin` header.
///
/// A proxy can change the scheme and the host, so that only the browser can compare the origins. It
/// sends the result in `Sec-Fetch-Site`, which no script can set. Browsers send that header only to
/// HTTPS and to loopback names, so DNS rebinding does not produce it.
fn check_origin(headers: &HeaderMap, scheme: &str, host: &str) -> Result<(), Refusal> {
    for origin in headers.get_all(ORIGIN) {
        let origin = origin.to_str().unwrap_or_default();
        let page = origin.strip_prefix(scheme);
        let is_own = page.is_some_and(|page| page.eq_ignore_ascii_case(host));
        // An extension of the browser is no page of the proxy.
        let is_proxied = (origin.starts_with("https://") || origin.starts_with("http://"))
            && headers.get_all("sec-fetch-site").iter().eq(["same-origin"]);
        if !is_own && !is_proxied {
            let (origin, host) = (short(origin), short(host));
            let detail = format!(
                "a web page of another origin ({origin}) must not control this node ({scheme}{host}): call the API from a program, or from a page that the node serves; a proxy must serve HTTPS, or keep the scheme and the Host header with its port"
            );
            return Err(Refusal::new(Code::ForbiddenOrigin, detail));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use std::net::SocketAddr;

    use axum::extract::ConnectInfo;

    use super::*;
    use crate::access::auth::{Role, Token, Tokens};

    const LOCAL: &str = "127.0.0.1:50000";

    /// Checks a request for a node without tokens. Returns the error code if the
    /// request is refused.
    fn verdict(open: bool, peer: &str, headers: &[(&str, &str)]) -> Option<String> {
        let policy = if open {
            Policy::Everybody
        } else {
            Policy::OwnHost
        };
        verdict_of(&policy, peer, headers)
    }

    fn verdict_of(policy: &Policy, peer: &str, headers: &[(&str, &str)]) -> Option<String> {
        let mut request = Request::get("/v1/self");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut request = request.body(Body::empty()).unwrap();
        let peer: SocketAddr = peer.parse().unwrap();
        request.extensions_mut().insert(ConnectInfo(peer));
        let refused = check(policy, Call::of(&request).as_ref(), None, &request).err();
        refused.map(|refusal| refusal.problem().code.clone())
    }

    #[test]
    fn an_address_or_localhost_passes_in_every_spelling() {
        for host in [
            "127.0.0.1",
            "127.0.0.1:7777",
            "10.0.0.7:7777",
            "[::1]",
            "[::1]:7777",
            "localhost",
            "LocalHost:7777",
        ] {
            assert_eq!(verdict(false, LOCAL, &[("host", host)]), None, "{host}");
        }
    }

    #[test]
    fn a_name_that_somebody_else_may_control_does_not() {
        for host in [
            "evil.example",
            "evil.example:7777",
            "127.0.0.1.evil.example",
            "localhost.evil.example:7777",
            "evil.example@127.0.0.1",
            "::1",
            "[::1",
            "[127.0.0.1]",
            "127.0.0.1:port",
            "127.0.0.1:99999",
            "",
        ] {
            let code = verdict(false, LOCAL, &[("host", host)]);
            assert_eq!(code.as_deref(), Some("forbidden_host"), "{host}");
        }
        assert_eq!(
            verdict(false, LOCAL, &[]).as_deref(),
            Some("forbidden_host")
        );
        let twice = [("host", "127.0.0.1"), ("host", "evil.example")];
        assert_eq!(
            verdict(false, LOCAL, &twice).as_deref(),
            Some("forbidden_host")
        );
    }

    #[test]
    fn a_page_of_the_node_may_call_it_and_no_other_page() {
        let with = |origin| {
            let headers = [("host", "127.0.0.1:7777"), ("origin", origin)];
            verdict(false, LOCAL, &headers)
        };
        assert_eq!(with("http://127.0.0.1:7777"), None);
        for foreign in [
            "http://evil.example",
            "https://127.0.0.1:7777",
            "http://127.0.0.1:3000",
            "http://localhost:7777",
            "null",
        ] {
            assert_eq!(
                with(foreign).as_deref(),
                Some("forbidden_origin"),
                "{foreign}"
            );
        }
    }

    #[test]
    fn another_host_is_served_only_by_an_open_node() {
        let host = [("host", "10.0.0.7:7777")];
        let remote = verdict(false, "10.0.0.9:50000", &host);
        assert_eq!(remote.as_deref(), Some("remote_forbidden"));
        assert_eq!(verdict(true, "10.0.0.9:50000", &host), None);
        assert_eq!(verdict(false, "[::1]:50000", &host), None);
        assert_eq!(verdict(false, "[::ffff:127.0.0.1]:50000", &host), None);
    }

    #[test]
    fn metrics_are_for_monitoring_by_any_name_and_for_no_page_on_this_host() {
        let verdict = |peer: &str, host: Option<&str>, origin: Option<&str>| {
            let mut request = Request::get("/metrics");
            for (name, value) in [("host", host), ("origin", origin)] {
                if let Some(value) = value {
                    request = request.header(name, value);
                }
            }
            let mut request = request.body(Body::empty()).unwrap();
            let peer: SocketAddr = peer.parse().unwrap();
            request.extensions_mut().insert(ConnectInfo(peer));
            check_rebinding(&request).is_ok()
        };
        let page = Some("http://evil.example");
        for host in ["127.0.0.1:8888", "[::1]:8888", "localhost:8888", "dui"] {
            assert!(verdict(LOCAL, Some(host), None), "{host}");
            assert!(!verdict(LOCAL, Some(host), page), "{host}");
        }
        assert!(verdict(LOCAL, None, None) && !verdict(LOCAL, None, page));
        assert!(!verdict(LOCAL, Some("evil.example:8888"), None));
        assert!(verdict(
            "10.0.0.9:50000",
            Some("dui.default.svc:8888"),
            None
        ));
    }

    #[test]
    fn an_open_node_is_still_not_driven_by_web_pages() {
        let named = verdict(true, "10.0.0.9:50000", &[("host", "evil.example")]);
        assert_eq!(named.as_deref(), Some("forbidden_host"));
    }

    #[test]
    fn grpc_has_any_name_for_the_node_but_only_where_no_browser_speaks_it() {
        let verdict = |version, content_type: &str| {
            let request = Request::post("http://evil.example/etcdserverpb.KV/Put");
            let request = request.header("content-type", content_type);
            let mut request = request.version(version).body(Body::empty()).unwrap();
            let peer: SocketAddr = LOCAL.parse().unwrap();
            request.extensions_mut().insert(ConnectInfo(peer));
            let call = Call::of(&request);
            check(&Policy::OwnHost, call.as_ref(), None, &request).is_ok()
        };
        for content_type in ["application/grpc", "application/grpc+proto"] {
            assert!(verdict(Version::HTTP_2, content_type), "{content_type}");
            assert!(!verdict(Version::HTTP_11, content_type), "{content_type}");
        }
        for content_type in ["application/grpc-web", "application/json", ""] {
            assert!(!verdict(Version::HTTP_2, content_type), "{content_type}");
        }
    }

    #[test]
    fn a_request_of_http_2_names_its_host_in_the_target() {
        let verdict = |target: &str| {
            let request = Request::get(target).version(Version::HTTP_2);
            let mut request = request.body(Body::empty()).unwrap();
            let peer: SocketAddr = LOCAL.parse().unwrap();
            request.extensions_mut().insert(ConnectInfo(peer));
            check(&Policy::OwnHost, None, None, &request).is_ok()
        };
        assert!(verdict("http://127.0.0.1:7777/v1/self"));
        assert!(!verdict("http://evil.example/v1/self"));
    }

    #[test]
    fn a_token_opens_the_node_by_any_name_and_from_any_host() {
        let line = Token::new(Role::Read, "ann", "abc").unwrap().to_string();
        let policy = Policy::Tokens(Arc::new(Tokens::parse(&line).unwrap()));
        for (authorization, code) in [
            ("Bearer abc", None),
            ("bearer  abc", None),
            ("Bearer abcd", Some("wrong_token")),
            ("Bearer ", Some("wrong_token")),
            ("Basic abc", Some("no_token")),
            ("abc", Some("no_token")),
        ] {
            for peer in [LOCAL, "10.0.0.9:50000"] {
                for host in ["127.0.0.1:7777", "dui.default.svc:7777"] {
                    let headers = [("host", host), ("authorization", authorization)];
                    let verdict = verdict_of(&policy, peer, &headers);
                    assert_eq!(verdict.as_deref(), code, "{authorization} {peer} {host}");
                }
            }
        }
        let valid = ("authorization", "Bearer abc");
        let twice = verdict_of(&policy, LOCAL, &[valid, valid]);
        assert_eq!(twice.as_deref(), Some("no_token"));
        let page = [valid, ("host", "dui"), ("origin", "http://evil.example")];
        let page = verdict_of(&policy, LOCAL, &page);
        assert_eq!(page.as_deref(), Some("forbidden_origin"));
    }
}
