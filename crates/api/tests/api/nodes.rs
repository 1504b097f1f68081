//! Nodes: starts real nodes with their APIs on loopback. The kernel chooses the
//! ports.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::Request;
use dui_api::{App, Settings, client_router, health_router, serve};
use dui_client::{Client, Problem, Watch, Watched};
use dui_node::core::ClusterName;
use dui_node::service::Service;
use dui_node::{Node, Options, Port, Provider};
use http_body_util::BodyExt;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tower::ServiceExt;

/// The timeout for each step of a test. Every step is faster than this, even on a busy machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

const ANY_PORT: Port = Port {
    number: 0,
    asked: true,
};

/// A node and its API.
pub(crate) struct TestNode {
    pub(crate) node: Node,
    pub(crate) app: App,
    pub(crate) settings: Settings,
    /// A client for the client port.
    pub(crate) client: Client,
    /// A client for the health port.
    pub(crate) health: Client,
    stop: oneshot::Sender<()>,
    server: JoinHandle<()>,
}

impl TestNode {
    /// Starts a node with this name. The node discovers peers only through the
    /// addresses in `join`.
    pub(crate) async fn start(name: &str, join: &[SocketAddr]) -> Self {
        Self::start_with(name, join, |_| {}).await
    }

    /// Starts a node like [`Self::start`], but with custom options.
    pub(crate) async fn start_with(
        name: &str,
        join: &[SocketAddr],
        change: impl FnOnce(&mut Options),
    ) -> Self {
        let mut options = Options {
            cluster: cluster(),
            name: Some(name.parse().unwrap()),
            peer_port: ANY_PORT,
            discovery: vec![Provider::Static(
                join.iter().copied().map(Into::into).collect(),
            )],
            probe_interval: Duration::from_millis(200),
            ..Options::default()
        };
        change(&mut options);
        let node = Node::start(options).await.unwrap();
        let client_port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let health_port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let settings = Settings {
            open: false,
            // This has no effect until a test requires tokens.
            metrics_token: true,
            insecure: false,
            requests_per_second: None,
            max_concurrent_streams: None,
            client_address: client_port.local_addr().unwrap(),
            health_address: health_port.local_addr().unwrap(),
            drain: Duration::ZERO,
        };
        let app = App::new(node.handle(), settings);
        // If this node is the leader, other nodes forward their requests for consistent entries to
        // it. Serve these requests.
        tokio::spawn(app.clone().serve_tunnels());
        let (stop, stopping) = oneshot::channel();
        let stopping = async {
            let _ = stopping.await;
        };
        let server = tokio::spawn(serve(client_port, client_router(app.clone()), stopping));
        let forever = std::future::pending();
        tokio::spawn(serve(health_port, health_router(app.clone()), forever));
        let client = |at: SocketAddr| Client::new(&at.to_string()).unwrap().with_timeout(DEADLINE);
        Self {
            node,
            app,
            settings,
            client: client(settings.client_address),
            health: client(settings.health_address),
            stop,
            server,
        }
    }

    /// The service of the node, with a timeout that is long enough for a busy machine.
    pub(crate) fn service(&self) -> Service {
        self.node.handle().service().with_timeout(DEADLINE)
    }

    /// Starts several nodes that join the first one. Waits until each of them sees
    /// all others.
    pub(crate) async fn start_all<const N: usize>(names: [&str; N]) -> [Self; N] {
        let mut nodes: Vec<Self> = Vec::new();
        for name in names {
            let seed = nodes.first().map(|seed: &Self| seed.node.peer_address());
            nodes.push(Self::start(name, seed.as_slice()).await);
        }
        for node in &nodes {
            eventually("all see all", async || {
                node.alive().await.len() == names.len()
            })
            .await;
        }
        nodes
            .try_into()
            .unwrap_or_else(|_| unreachable!("one node per name"))
    }

    /// The names of the members that are alive according to this node.
    pub(crate) async fn alive(&self) -> Vec<String> {
        let alive = self.client.members(&[dui_client::MemberState::Alive]).await;
        alive
            .unwrap()
            .into_iter()
            .map(|member| member.name)
            .collect()
    }

    pub(crate) fn router(&self) -> Router {
        client_router(self.app.clone())
    }

    /// The page with the metrics of this node.
    pub(crate) async fn metrics(&self) -> String {
        let request = Request::get("/metrics").body(Body::empty()).unwrap();
        let answer = answer(health_router(self.app.clone()), request).await;
        String::from_utf8(answer.body).unwrap()
    }

    /// Closes the client port, as a shutdown does.
    pub(crate) async fn stop_serving(self) {
        self.stop.send(()).unwrap();
        self.server.await.unwrap();
    }
}

/// A cluster name that is unique to this test. This is needed because only one cluster
/// with a given name can bootstrap on a host. The name is derived from the thread name,
/// which the test harness sets to the name of the test.
pub(crate) fn cluster() -> ClusterName {
    let mut hasher = DefaultHasher::new();
    std::thread::current().name().hash(&mut hasher);
    let name = format!("api-{}-{:016x}", std::process::id(), hasher.finish());
    name.parse().unwrap()
}

/// Waits until `condition` is true.
pub(crate) async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !condition().await {
        assert!(
            start.elapsed() < DEADLINE,
            "{what}: not within {DEADLINE:?}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The next event of a watch.
pub(crate) async fn next(watch: &mut Watch) -> Watched {
    let next = tokio::time::timeout(DEADLINE, watch.next()).await;
    next.expect("an event in time")
        .expect("no end yet")
        .unwrap()
}

/// The answer of a router to a request from this host. No socket is used.
pub(crate) async fn answer(router: Router, request: Request<Body>) -> Answer {
    let local = "127.0.0.1:50000".parse().unwrap();
    answer_to(router, request, local).await
}

/// The answer of a router to a request from this address.
pub(crate) async fn answer_to(
    router: Router,
    mut request: Request<Body>,
    peer: SocketAddr,
) -> Answer {
    request.extensions_mut().insert(ConnectInfo(peer));
    let response = router.oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let header = |name: &str| {
        let value = response.headers().get(name)?;
        Some(value.to_str().unwrap().to_owned())
    };
    let (content_type, allow) = (header("content-type"), header("allow"));
    let endless = content_type.as_deref() == Some("text/event-stream");
    let body = if endless {
        Vec::new()
    } else {
        response
            .into_body()
            .collect()
            .await
            .unwrap()
            .to_bytes()
            .into()
    };
    Answer {
        status,
        content_type: content_type.unwrap_or_default(),
        allow,
        body,
    }
}

/// A complete answer.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) content_type: String,
    pub(crate) allow: Option<String>,
    pub(crate) body: Vec<u8>,
}

impl Answer {
    /// Parses the body as an error response (`application/problem+json`). Returns `None` if the
    /// answer is not a valid error response.
    pub(crate) fn problem(&self) -> Option<Problem> {
        let problem: Problem = serde_json::from_slice(&self.body).ok()?;
        let consistent = self.content_type == "application/problem+json";
        (consistent && problem.status == self.status).then_some(problem)
    }

    pub(crate) fn code(&self) -> Option<String> {
        self.problem().map(|problem| problem.code)
    }
}
