//! HTTP: checks that a node refuses the requests of a client without a token.
//!
//! The target runs a real node. The input is all the data that a client sends on one connection.
//! This connection goes to the node's client port. The node requires a token, and no input contains
//! this token. So the node reads the headers of each request, and refuses the request. The
//! exceptions are the dashboard and the few paths that need no token. If the node answers the last
//! request with 401, the fuzz target sends the input many times on a second connection. This tests
//! how the node handles several requests on the same connection.
//!
//! Two things make this fuzz target fast. First, the node runs on the fuzzer's thread, so
//! the system does not have to switch threads for each input. Second, the node is the
//! leader of its own cluster. Without a leader, each request for `/health` would take a
//! second.

#![no_main]

use std::future::pending;
use std::net::SocketAddr;
use std::process;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dui_api::{App, Port, Role, Settings, Token, Tokens, serve};
use dui_etcd::Etcd;
use dui_node::{Node, Options, Provider};
use http::Uri;
use libfuzzer_sys::fuzz_target;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::yield_now;

/// The calls of etcd's gateway that need no token, after `/v3/` or its older forms.
const OPEN_CALLS: [&str; 2] = ["auth/authenticate", "auth/status"];

/// How the status begins if an answer has no data: "continue", a refusal, or the hint for a call
/// of etcd that dui does not have.
const NO_DATA: [&str; 3] = ["100", "4", "501"];

/// Headers that only the dashboard sends: with its files, and with the redirect to it.
const DASHBOARD: [&str; 2] = [
    "content-security-policy: default-src 'none'; script-src 'self';",
    "location: ui/",
];

/// The longest time to wait until the node under test becomes the leader.
const START_MAX: Duration = Duration::from_secs(9);

/// How many times the input is repeated on the second connection.
const AGAIN: usize = 16;

/// The number of responses between two log lines. Each line reports the total number of responses.
const COUNTED: usize = 10_000;

/// The node under test. It exists until the process exits, but it runs only while the fuzz
/// target is inside `runtime.block_on`.
struct Server {
    runtime: Runtime,
    address: SocketAddr,
}

static SERVER: LazyLock<Server> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let address = runtime.block_on(start());
    Server { runtime, address }
});

async fn start() -> SocketAddr {
    // Rust programs normally ignore SIGPIPE, but the fuzzer has its own `main`. The node might
    // write to a connection that the client has closed. Without a signal handler, this write would
    // kill the process.
    drop(signal(SignalKind::pipe()).expect("a handler for SIGPIPE"));
    // Put the process id into the cluster name, so that each fuzzer process has its own cluster. If
    // all processes on one host had the same cluster name, only the first node would create a
    // cluster and become a leader.
    let cluster = format!("fuzz-{}", process::id());
    let options = Options {
        cluster: cluster.parse().expect("letters, digits and a dash"),
        discovery: vec![Provider::Static(Vec::new())],
        ..Options::default()
    };
    let node = Node::start(options).await.expect("a node on loopback");
    let leader = node.handle().consistent().leader(START_MAX).await;
    leader.expect("a single manager leads");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("a bound address");
    let settings = Settings {
        open: false,
        metrics_token: false,
        insecure: false,
        client_address: address,
        // This node has no health port.
        health_address: address,
        drain: Duration::ZERO,
        requests_per_second: None,
        max_concurrent_streams: None,
    };
    let app = App::new(node.handle(), settings);
    let token = Token::new(Role::Admin, "nobody", "a text that no input has");
    let line = token.expect("a valid name").to_string();
    app.require_tokens(Some(Tokens::parse(&line).expect("a valid line")));
    tokio::spawn(async move {
        serve(listener, Port::clients(app), pending()).await;
        drop(node);
    });
    address
}

fuzz_target!(|sent: &[u8]| {
    if refuses(sent) {
        refuses(&sent.repeat(AGAIN));
    }
});

/// Sends these bytes on a new connection, and checks that no answer gives data away. Returns
/// `true` if the node parsed the last request and rejected it with 401 (no valid token).
fn refuses(sent: &[u8]) -> bool {
    let answers = SERVER.runtime.block_on(exchange(sent));
    let (sent, answers) = (
        String::from_utf8_lossy(sent),
        String::from_utf8_lossy(&answers),
    );
    let responses: Vec<&str> = responses(&answers).collect();
    count(responses.len());
    // A request for an open path excuses one answer, and not those to other requests beside it.
    let open = sent.split(' ').filter(|word| is_open(word)).count();
    let is_harmless =
        |it: &str| NO_DATA.iter().any(|code| it.starts_with(code)) || is_dashboard(it);
    let served = responses.iter().filter(|it| !is_harmless(it)).count();
    assert!(served <= open, "{answers}");
    open == 0 && responses.last().is_some_and(|it| it.starts_with("401"))
}

/// Whether a request for this target needs no token.
fn is_open(target: &str) -> bool {
    let before_query = target.split(['?', '#']).next().unwrap_or_default();
    let Ok(uri) = before_query.parse::<Uri>() else {
        return false;
    };
    let versioned = uri.path().strip_prefix("/v3");
    let call = versioned.and_then(|rest| rest.split_once('/'));
    Etcd::is_page(uri.path()) || call.is_some_and(|(_, call)| OPEN_CALLS.contains(&call))
}

/// Judges the response and not the request, so a path such as `/ui/../v1/members` is checked too.
fn is_dashboard(response: &str) -> bool {
    let mut head = response.lines().take_while(|line| !line.is_empty());
    head.any(|line| DASHBOARD.iter().any(|header| line.starts_with(header)))
}

/// Sends these bytes on a new connection, and returns everything that the node sends.
async fn exchange(sent: &[u8]) -> Vec<u8> {
    let client = TcpStream::connect(SERVER.address).await;
    let mut client = client.expect("the node accepts connections");
    let (mut reader, mut writer) = client.split();
    let sending = async {
        // Ignore write errors, because the node can close the connection before it has read
        // everything.
        let _ = writer.write_all(sent).await;
        let _ = writer.shutdown().await;
    };
    let mut answers = Vec::new();
    let (_, _) = tokio::join!(sending, reader.read_to_end(&mut answers));
    // Yield, so that the node can free the memory of the connection. Otherwise the fuzzer
    // would suspect a memory leak, and would search for the leak.
    yield_now().await;
    answers
}

/// Returns each HTTP response in `answers`, from its status code on. An error message can also
/// contain `HTTP/1.`. Such a match is skipped, because no status code follows it.
fn responses(answers: &str) -> impl Iterator<Item = &str> {
    let versions = answers.split("HTTP/1.").skip(1);
    let behind = versions.filter_map(|rest| rest.get(1..)?.strip_prefix(' '));
    behind.filter(|rest| rest.bytes().take_while(u8::is_ascii_digit).count() == 3)
}

/// Adds `requests` to the count of answered requests. Logs the count periodically for the
/// script `tests/security/fuzz.py`.
fn count(requests: usize) {
    static ANSWERED: AtomicUsize = AtomicUsize::new(0);
    let before = ANSWERED.fetch_add(requests, Ordering::Relaxed);
    let answered = before + requests;
    if before / COUNTED < answered / COUNTED {
        eprintln!("stat::requests_answered: {answered}");
    }
}
