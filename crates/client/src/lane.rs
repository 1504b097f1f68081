//! Lane: a dedicated connection for load tests. It sends requests that are prepared in
//! advance.
//!
//! [`Client`] builds each request from scratch, and deserializes each response. With [`Client`], a
//! load generator would use more CPU time than the node under test. A lane sends the same bytes
//! each time, except for a number at the end of the key. A lane checks the status of each response.
//! It parses the body only if the status is an error.

use std::fmt;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use hyper::Method;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::Client;
use crate::connect::{IDLE_TIMEOUT, Stream};
use crate::consistent;
use crate::error::Error;
use crate::sending::{no_answer, refused, within};
use crate::shared::{self, WriteOptions};

/// Maximum number of headers in an answer. A node sends fewer, but a proxy may add
/// some.
const HEADERS_MAX: usize = 64;
/// The initial size of the receive buffer. Most responses fit into it.
const BUFFER_BYTES: usize = 16 * 1024;

/// A template for requests. The requests differ only in the number at the end of the key.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The start of the HTTP request, up to the number at the end of the key.
    before: Vec<u8>,
    /// The rest of the request line after the key's number, and the headers. Some headers are the
    /// same for all requests on a connection. They are not part of this field.
    after: Vec<u8>,
    body: Bytes,
    /// The options of a write.
    options: Option<WriteOptions>,
}

impl Prepared {
    /// Prepares requests that write `value`. The key of each request is `prefix` followed by a
    /// number.
    pub fn put(prefix: &str, value: impl Into<Bytes>, options: &WriteOptions) -> Self {
        Self::new(
            Method::PUT,
            &shared::path_of(&first(prefix)),
            value.into(),
            Some(options),
        )
    }

    /// Prepares requests that read an entry. The key of each request is `prefix` followed by a
    /// number.
    pub fn get(prefix: &str) -> Self {
        Self::new(
            Method::GET,
            &shared::path_of(&first(prefix)),
            Bytes::new(),
            None,
        )
    }

    /// Prepares requests that delete an entry. The key of each request is `prefix` followed by a
    /// number.
    pub fn delete(prefix: &str, options: &WriteOptions) -> Self {
        Self::new(
            Method::DELETE,
            &shared::path_of(&first(prefix)),
            Bytes::new(),
            Some(options),
        )
    }

    /// The same as [`Self::put`], for consistent entries.
    pub fn put_consistent(prefix: &str, value: impl Into<Bytes>) -> Self {
        Self::consistent(Method::PUT, prefix, value.into())
    }

    /// The same as [`Self::get`], for consistent entries.
    pub fn get_consistent(prefix: &str) -> Self {
        Self::consistent(Method::GET, prefix, Bytes::new())
    }

    /// The same as [`Self::delete`], for consistent entries.
    pub fn delete_consistent(prefix: &str) -> Self {
        Self::consistent(Method::DELETE, prefix, Bytes::new())
    }

    fn consistent(method: Method, prefix: &str, body: Bytes) -> Self {
        // Pass write options even for a read. They extend the timeout, so that the request does not
        // time out while the managers elect a new leader.
        let options = WriteOptions::default();
        Self::new(
            method,
            &consistent::path_of(&first(prefix)),
            body,
            Some(&options),
        )
    }

    /// Creates the template. `path` is the URL path of a sample key, and must end with the digit 0.
    /// Each request replaces this digit with its own number.
    fn new(method: Method, path: &str, body: Bytes, options: Option<&WriteOptions>) -> Self {
        let whole = options.map_or_else(|| path.to_owned(), |options| options.query(path));
        let (before, after) = (&path[..path.len() - 1], &whole[path.len()..]);
        let header = match method {
            Method::PUT => format!("content-length: {}\r\n", body.len()),
            Method::GET => "accept: application/octet-stream\r\n".into(),
            _ => String::new(),
        };
        Self {
            before: format!("{method} {before}").into(),
            after: format!("{after} HTTP/1.1\r\n{header}").into(),
            body,
            options: options.cloned(),
        }
    }
}

/// The key with the number 0.
fn first(prefix: &str) -> String {
    format!("{prefix}0")
}

/// Sends one request after another on one connection.
///
/// The first request opens the connection. After an error, the next request opens a new connection.
/// A request is never repeated.
pub struct Lane {
    client: Client,
    open: Option<Box<Connection>>,
}

impl Client {
    /// Creates a `Lane`: a dedicated connection for load tests.
    ///
    /// ```no_run
    /// # async fn example(client: dui_client::Client) -> Result<(), dui_client::Error> {
    /// let puts = dui_client::Prepared::put("load/", "value", &Default::default());
    /// let mut lane = client.lane();
    /// for number in 0..1_000 {
    ///     lane.send(&puts, number).await?; // load/0 to load/999
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn lane(&self) -> Lane {
        Lane {
            client: self.clone(),
            open: None,
        }
    }
}

impl Lane {
    /// Sends `request` with `number` at the end of its key, and waits for the answer.
    ///
    /// # Errors
    /// See [`Error`]. If there was no answer, the client uses another node for the
    /// next request.
    pub async fn send(&mut self, request: &Prepared, number: u32) -> Result<(), Error> {
        let kept = self.open.take().filter(|open| open.is_idle());
        let open = match kept {
            Some(open) => open,
            None => Box::new(Connection::open(&self.client).await?),
        };
        let open = self.open.insert(open);
        let usual = self.client.timeout;
        let options = request.options.as_ref();
        let timeout = options.map_or(usual, |options| options.patience(usual));
        let done = open.ask(request, number, timeout).await;
        if let Err(
            Error::Timeout { address, .. }
            | Error::Broken { address, .. }
            | Error::Untrusted { address, .. },
        ) = &done
        {
            self.client.turn_from(address);
        }
        done
    }
}

impl fmt::Debug for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lane = f.debug_struct("Lane");
        lane.field("client", &self.client).finish_non_exhaustive()
    }
}

struct Connection {
    address: String,
    /// When the last request finished. `None` if the connection cannot be used now. That is
    /// the case if a request is in progress, if the last request got no response, or if the
    /// node is closing the connection.
    idle_since: Option<Instant>,
    wire: Wire,
}

impl Connection {
    async fn open(client: &Client) -> Result<Self, Error> {
        let (stream, address) = client.connect().await?;
        let host = address.split_once("://").map_or("", |(_, host)| host);
        let mut headers = format!("host: {host}\r\n").into_bytes();
        if let Some(token) = client.authorization() {
            headers.extend_from_slice(b"authorization: ");
            headers.extend_from_slice(token.as_bytes());
            headers.extend_from_slice(b"\r\n");
        }
        headers.extend_from_slice(b"\r\n");
        let wire = Wire {
            stream,
            headers,
            head: Vec::new(),
            received: Vec::with_capacity(BUFFER_BYTES),
        };
        Ok(Self {
            address,
            idle_since: Some(Instant::now()),
            wire,
        })
    }

    fn is_idle(&self) -> bool {
        let since = self.idle_since;
        since.is_some_and(|since| since.elapsed() < IDLE_TIMEOUT)
    }

    async fn ask(
        &mut self,
        request: &Prepared,
        number: u32,
        timeout: Duration,
    ) -> Result<(), Error> {
        self.idle_since = None;
        let (address, wire) = (self.address.as_str(), &mut self.wire);
        let exchange = async {
            let answer = wire.exchange(request, number).await;
            answer.map_err(|error| no_answer(address, &error, true))
        };
        let answer = within(timeout, address, exchange).await?;
        if !answer.closes {
            self.idle_since = Some(Instant::now());
        }
        match answer.status {
            200..300 => Ok(()),
            status => {
                let body = &self.wire.received[answer.bytes..];
                Err(refused(&self.address, status, body))
            }
        }
    }
}

struct Wire {
    stream: Stream,
    /// The headers that are the same for all requests of this connection. They are sent after the
    /// other headers.
    headers: Vec<u8>,
    /// The request line and the headers of the current request.
    head: Vec<u8>,
    /// The part of the answer that has arrived.
    received: Vec<u8>,
}

impl Wire {
    /// Sends a request, and receives the answer. If the node has refused the
    /// request, the body of the answer is in `received`.
    async fn exchange(&mut self, request: &Prepared, number: u32) -> io::Result<Head> {
        self.head.clear();
        self.head.extend_from_slice(&request.before);
        write!(self.head, "{number}")?;
        self.head.extend_from_slice(&request.after);
        self.head.extend_from_slice(&self.headers);
        let mut whole = Buf::chain(&self.head[..], &request.body[..]);
        self.stream.write_all_buf(&mut whole).await?;
        self.stream.flush().await?;

        self.received.clear();
        let head = loop {
            self.receive().await?;
            if let Some(head) = Head::read(&self.received)? {
                break head;
            }
        };
        let mut arrived = self.received.len() - head.bytes;
        while arrived < head.body_bytes {
            if head.status < 300 {
                // Discard the body of a successful response, because the caller does not
                // need it.
                self.received.clear();
            }
            arrived += self.receive().await?;
        }
        Ok(head)
    }

    async fn receive(&mut self) -> io::Result<usize> {
        match self.stream.read_buf(&mut self.received).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            bytes => Ok(bytes),
        }
    }
}

/// The data from the head (the status line and the headers) of a response.
#[derive(Debug, PartialEq, Eq)]
struct Head {
    status: u16,
    /// The total length of the status line and the headers, in bytes.
    bytes: usize,
    body_bytes: usize,
    /// Whether the node closes the connection after this answer.
    closes: bool,
}

impl Head {
    /// Parses the status line and the headers of a response. Returns `None` if they have not
    /// arrived completely yet.
    fn read(received: &[u8]) -> io::Result<Option<Self>> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut answer = httparse::Response::new(&mut headers);
        let parsed = answer.parse(received).map_err(io::Error::other)?;
        let httparse::Status::Complete(bytes) = parsed else {
            return Ok(None);
        };
        let header = |name: &str| {
            let mut all = answer.headers.iter();
            all.find(|header| header.name.eq_ignore_ascii_case(name))
                .map(|header| header.value.trim_ascii())
        };
        let length = header("content-length").and_then(|value| str::from_utf8(value).ok());
        let length = length.and_then(|length| length.parse().ok());
        Ok(Some(Self {
            status: answer.code.unwrap_or_default(),
            bytes,
            body_bytes: length.ok_or_else(|| io::Error::other("an answer without a length"))?,
            closes: header("connection").is_some_and(|value| value.eq_ignore_ascii_case(b"close")),
        }))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;
    use crate::shared::Ack;
    use crate::{Code, Problem};

    /// Starts a server that sends these responses. Each inner list is for one connection.
    /// When the server task finishes, it returns the requests that it has received.
    async fn node(connections: Vec<Vec<String>>) -> (Client, JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
        let serving = tokio::spawn(async move {
            let mut requests = Vec::new();
            for answers in connections {
                let (mut stream, _) = listener.accept().await.unwrap();
                for answer in answers {
                    let mut request = [0; 4096];
                    let length = stream.read(&mut request).await.unwrap();
                    requests.push(String::from_utf8_lossy(&request[..length]).into_owned());
                    stream.write_all(answer.as_bytes()).await.unwrap();
                }
            }
            requests
        });
        (client, serving)
    }

    fn answer(head: &str, body: &str) -> String {
        let length = body.len();
        format!("HTTP/1.1 {head}\r\nContent-Length: {length}\r\n\r\n{body}")
    }

    #[tokio::test]
    async fn requests_differ_in_their_number_and_share_a_connection() {
        let (client, asked) = node(vec![vec![answer("200 OK", "{}"); 3]]).await;
        let client = client.with_token("secret").unwrap();
        let options = WriteOptions::default().ack(Ack::Members(2));
        let mut lane = client.lane();
        let put = Prepared::put("a/", "value", &options);
        lane.send(&put, 7).await.unwrap();
        lane.send(&Prepared::get("b"), 12).await.unwrap();
        lane.send(&Prepared::delete("c//", &options), 0)
            .await
            .unwrap();
        let host = client.address().trim_start_matches("http://");
        let end = format!("host: {host}\r\nauthorization: Bearer secret\r\n\r\n");
        let accept = "accept: application/octet-stream";
        assert_eq!(
            asked.await.unwrap(),
            [
                format!("PUT /v1/shared/a%2F7?ack=2 HTTP/1.1\r\ncontent-length: 5\r\n{end}value"),
                format!("GET /v1/shared/b12 HTTP/1.1\r\n{accept}\r\n{end}"),
                format!("DELETE /v1/shared?key=c%2F%2F0&ack=2 HTTP/1.1\r\n{end}"),
            ]
        );
    }

    #[tokio::test]
    async fn a_connection_serves_until_the_node_closes_it() {
        let problem = Problem::new(Code::UnknownKey, "there is none");
        let refusal = answer("404 Not Found", &serde_json::to_string(&problem).unwrap());
        // This answer is longer than the buffer.
        let long = answer("200 OK", &"x".repeat(5 * BUFFER_BYTES));
        let last = answer("200 OK\r\nConnection: close", "");
        let next = answer("201 Created", "");
        let (client, asked) = node(vec![vec![refusal, long, last], vec![next]]).await;
        let (get, mut lane) = (Prepared::get("a"), client.lane());
        let refused = lane.send(&get, 0).await.unwrap_err();
        assert!(refused.is(Code::UnknownKey), "{refused:?}");
        for number in 1..4 {
            lane.send(&get, number).await.unwrap();
        }
        assert_eq!(asked.await.unwrap().len(), 4);
    }

    #[tokio::test]
    async fn a_request_without_an_answer_is_an_error_and_the_next_one_connects_again() {
        let answers = vec![vec![String::new()], vec![answer("200 OK", "")]];
        let (client, asked) = node(answers).await;
        let (get, mut lane) = (Prepared::get("a"), client.lane());
        let broken = lane.send(&get, 0).await.unwrap_err();
        assert!(matches!(broken, Error::Broken { .. }), "{broken:?}");
        lane.send(&get, 1).await.unwrap();
        assert_eq!(asked.await.unwrap().len(), 2);
        let gone = lane.send(&get, 2).await.unwrap_err();
        assert!(matches!(gone, Error::Broken { .. }), "{gone:?}");
        let gone = lane.send(&get, 3).await.unwrap_err();
        assert!(matches!(gone, Error::Unreachable { .. }), "{gone:?}");
    }

    #[test]
    fn a_head_is_read_when_it_is_complete_and_says_how_long_the_answer_is() {
        let whole = answer("200 OK", "abc");
        let head = Head::read(whole.as_bytes()).unwrap().unwrap();
        assert_eq!((head.status, head.body_bytes), (200, 3));
        assert_eq!(&whole[head.bytes..], "abc");
        assert_eq!(Head::read(&whole.as_bytes()[..20]).unwrap(), None);
        for bad in ["HTTP/1.1 200 OK\r\n\r\n", "SSH-2.0-OpenSSH\r\n"] {
            assert!(Head::read(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
