//! UI: `dui ui` serves the dashboard of a cluster on loopback, with the rights of this command.
//!
//! Every user and every web page on this host can reach that port. So the link has a secret, which
//! the page sends like a token. A cookie would also go to all other ports of the host.

use std::convert::Infallible;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use dui_client::{Client, Code, Problem};
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::time::sleep;

use crate::args::UiArgs;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;
use crate::{ask, stderr, token};

/// More than a node takes in one request.
const BODY_BYTES_MAX: usize = 32 << 20;
/// Less than the page waits, so that a silent node is left.
const ANSWER_MAX: Duration = Duration::from_secs(15);
const WAITING_MAX: Duration = Duration::from_secs(120);
/// How long a browser has to read the file with the link.
const OPENING_MAX: Duration = Duration::from_secs(60);
/// The pause after a failure to accept, such as a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(100);
/// These describe the way from the browser to this process.
const NOT_PASSED: [&str; 5] = [
    "connection",
    "cookie",
    "host",
    "origin",
    "transfer-encoding",
];

type Answer = Response<Either<Incoming, Full<Bytes>>>;

struct Door {
    client: Client,
    /// That of the right header. Hashes are compared in constant time.
    hash: blake3::Hash,
}

pub(crate) async fn ui(args: UiArgs) -> Result<(), Failure> {
    let client = ask::client(&args.ask)?;
    client.this().await?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port.unwrap_or(0))).await;
    let listener =
        listener.map_err(|why| Failure::failed(format!("cannot open the port: {why}")))?;
    let secret = token::random()?;
    let link = format!("http://{}/ui/#login={}", listener.local_addr()?, *secret);
    stderr::write("This link works until ^C. Whoever has it on this host has your rights:\n");
    Screen::stdout().print(&Text::line(&link))?;
    if !args.no_open
        && let Ok(file) = open(&link)
    {
        tokio::spawn(async move {
            sleep(OPENING_MAX).await;
            drop(file);
        });
    }
    let door = Arc::new(Door {
        client,
        hash: blake3::hash(format!("Bearer {}", *secret).as_bytes()),
    });
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        let door = door.clone();
        let service = service_fn(move |request| {
            let door = door.clone();
            async move { Ok::<_, Infallible>(door.pass(request).await.unwrap_or_else(refusal)) }
        });
        tokio::spawn(
            http1::Builder::new()
                .timer(TokioTimer::new())
                .serve_connection(TokioIo::new(stream), service),
        );
    }
}

impl Door {
    async fn pass(&self, request: Request<Incoming>) -> Result<Answer, (Code, String)> {
        let (mut head, body) = request.into_parts();
        let header = |name| {
            head.headers
                .get(name)
                .map_or(&[][..], HeaderValue::as_bytes)
        };
        // A tunnel of ssh can have another port.
        if !matches!(
            header(HOST).split(|it| *it == b':').next(),
            Some(b"127.0.0.1" | b"localhost")
        ) {
            return Err((
                Code::ForbiddenHost,
                "use the link that \"dui ui\" has printed".into(),
            ));
        }
        let is_known = blake3::hash(header(AUTHORIZATION)) == self.hash;
        let path = head.uri.path();
        let is_file = head.method == Method::GET
            && path.starts_with("/ui/")
            && !path.contains("..")
            && !path.contains('%');
        if !is_known && !is_file {
            return Err((
                Code::WrongToken,
                "open the link that \"dui ui\" has printed".into(),
            ));
        }
        let body = Limited::new(body, if is_known { BODY_BYTES_MAX } else { 0 })
            .collect()
            .await;
        let body = body
            .map_err(|why| (Code::BodyTooLarge, why.to_string()))?
            .to_bytes();
        NOT_PASSED
            .iter()
            .for_each(|it| _ = head.headers.remove(*it));
        if !is_known {
            head.headers.remove(AUTHORIZATION);
        }
        let waits = head
            .uri
            .query()
            .is_some_and(|it| it.contains("wait=") || it.contains("timeout="));
        let client = self
            .client
            .clone()
            .with_timeout(if waits { WAITING_MAX } else { ANSWER_MAX });
        let answer = client.relay(Request::from_parts(head, body)).await;
        Ok(answer
            .map_err(|why| (Code::NotReady, why.to_string()))?
            .map(Either::Left))
    }
}

fn refusal((code, detail): (Code, String)) -> Answer {
    let problem = Problem::new(code, detail);
    let mut answer = Response::new(Either::Right(
        serde_json::to_vec(&problem).unwrap_or_default().into(),
    ));
    *answer.status_mut() = problem.status.try_into().unwrap_or_default();
    answer.headers_mut().insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/problem+json"),
    );
    answer
}

/// The browser gets a private file that leads to the link, because `ps` shows its arguments to all.
fn open(link: &str) -> io::Result<NamedTempFile> {
    let desktop = || {
        token::variable("DISPLAY")
            .or(token::variable("WAYLAND_DISPLAY"))
            .map(|_| "xdg-open".into())
    };
    let browser = token::variable("BROWSER")
        .or_else(desktop)
        .ok_or(io::ErrorKind::NotFound)?;
    let mut file = NamedTempFile::with_suffix("-dui.html")?;
    write!(
        file,
        "<!doctype html><meta http-equiv=\"refresh\" content=\"0;url={link}\">"
    )?;
    let mut command = Command::new(browser);
    command
        .arg(file.path())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    // ^C must not end the browser.
    command.process_group(0).spawn()?;
    Ok(file)
}
