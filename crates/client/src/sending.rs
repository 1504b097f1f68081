//! Sending: takes a call to a node, turns to the next node if that fails, and reads the answer.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::client::{Call, Client};
use crate::connect::{Payload, Stream};
use crate::error::{Error, not_understood, of_consul};
use crate::request_id::REQUEST_ID;
use crate::{Problem, clock};

/// With these, a client that waits leaves a silent node within 6 s.
const SHORT_ROUND: Duration = Duration::from_secs(3);
const SHORT_ROUND_MAX: Duration = Duration::from_millis(5_500);

/// The maximum size of a response, in bytes. It is enough for 1,024 events of 8 KiB, even if JSON
/// has to escape every byte.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

impl Client {
    pub(crate) fn authorization(&self) -> Option<HeaderValue> {
        self.token.header()
    }

    /// Opens a connection to the node that the client uses now. Also returns the
    /// base URL of that node.
    pub(crate) async fn connect(&self) -> Result<(Stream, String), Error> {
        let address = self.address().to_owned();
        let connecting = async {
            let stream = self.reach.connect(&address).await;
            stream.map_err(|error| no_answer(&address, &*error, false))
        };
        let stream = within(self.timeout, &address, connecting).await;
        if stream.is_err() {
            self.turn_from(&address);
        }
        Ok((stream?, address))
    }

    /// Switches from the node at `address` to the next node, for all later requests.
    pub(crate) fn turn_from(&self, address: &str) {
        self.nodes.turn_from(address);
    }

    /// The wait and the time limit of a request that asks the node to wait. A client with other nodes
    /// to turn to keeps both short. Otherwise it waits for `longest`, and allows `slack` more.
    pub(crate) fn round(&self, longest: Duration, slack: Duration) -> (Duration, Duration) {
        match self.nodes.count() {
            1 => (longest, longest.saturating_add(slack)),
            _ => (longest.min(SHORT_ROUND), SHORT_ROUND_MAX),
        }
    }

    pub(crate) fn silent_for(&self, after: Duration) -> Error {
        let address = self.address().into();
        Error::Timeout { address, after }
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.json(Call::get(path), self.timeout).await
    }

    /// Sends a request, with failover to other nodes, and parses the response body as JSON.
    pub(crate) async fn json<T: DeserializeOwned>(
        &self,
        call: Call,
        timeout: Duration,
    ) -> Result<T, Error> {
        let parse = |body: Bytes, address: &str| {
            serde_json::from_slice(&body).map_err(|why| not_understood(address, why))
        };
        self.parsed(call, timeout, parse).await
    }

    /// Sends a request, with failover to other nodes, and returns the raw response body.
    pub(crate) async fn bytes(&self, call: Call, timeout: Duration) -> Result<Bytes, Error> {
        self.parsed(call, timeout, |body, _| Ok(body)).await
    }

    async fn parsed<T>(
        &self,
        mut call: Call,
        timeout: Duration,
        parse: impl Fn(Bytes, &str) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut tries = self.nodes.tries();
        loop {
            let turn = self.turn_to_connect(&call).await;
            // The managers know a request id only together with its caller.
            let keeps_token =
                tries.are_in_doubt() && call.headers.iter().any(|it| it.0 == REQUEST_ID);
            if !keeps_token {
                call.token = self.token.header();
            }
            let address = self.nodes.current().to_owned();
            let answer = async {
                let response = match (call.purpose(), turn) {
                    (Some(it), _) => {
                        return self.exchange_small(&call, it, &address, timeout).await;
                    }
                    (None, Some(turn)) => self.send_in(turn, &call, &address).await?,
                    (None, None) => self.send(&call, &address).await?,
                };
                body(response, &address).await
            };
            let answer = match within(timeout, &address, answer).await {
                Ok(body) => parse(body, &address),
                Err(error) => Err(error),
            };
            let now = clock::now();
            match answer {
                Err(error) if !keeps_token && self.token.has_replaced(&call.token, &error) => {}
                Err(error) if call.method != Method::GET && tries.are_too_late(&error, now) => {
                    return Err(tries.result(error));
                }
                Err(error) if tries.go_on(&address, &error, call.repeatable).await => {}
                Err(error) if call.method != Method::GET => return Err(tries.result(error)),
                answer => return answer.map_err(|error| tries.result_of_read(error)),
            }
        }
    }

    /// Sends a request whose response is a stream. Returns the response with its unread body, and
    /// the address of the node.
    pub(crate) async fn answer(
        &self,
        call: &Call,
        timeout: Duration,
    ) -> Result<(Response<Incoming>, String), Error> {
        let mut tries = self.nodes.tries();
        tries.rounds = self.stream_rounds;
        loop {
            let (address, token) = (self.nodes.current().to_owned(), self.token.header());
            match within(timeout, &address, self.send(call, &address)).await {
                Err(error) if self.token.has_replaced(&token, &error) => {}
                Err(error) if tries.go_on(&address, &error, true).await => {}
                Err(error) => return Err(tries.result_of_read(error)),
                Ok(response) => return Ok((response, address)),
            }
        }
    }

    /// Sends a request to the node at `address`. Returns the response if its status is 2xx. For any
    /// other status, converts the response body to an error.
    pub(crate) async fn send(
        &self,
        call: &Call,
        address: &str,
    ) -> Result<Response<Incoming>, Error> {
        let payload = Payload::Left(call.body.clone().into());
        self.send_with(payload, call, address).await
    }

    /// The same as [`Self::send`], but `payload` is the body of the request.
    pub(crate) async fn send_with(
        &self,
        payload: Payload,
        call: &Call,
        address: &str,
    ) -> Result<Response<Incoming>, Error> {
        let response = self.round_trip(payload, call, address).await?;
        self.success(response, call, address).await
    }

    /// Converts a response whose status is not 2xx to an error.
    pub(crate) async fn success(
        &self,
        response: Response<Incoming>,
        call: &Call,
        address: &str,
    ) -> Result<Response<Incoming>, Error> {
        if response.status().is_success() {
            return Ok(response);
        }
        let status = response.status();
        self.note_refusal(status).await;
        let body = body(response, address).await?;
        Err(match &*call.path {
            "/v1/txn" => of_consul(address, status.as_u16(), &body),
            _ => refused(address, status, &body),
        })
    }

    /// Returns the response, whatever its status is.
    pub(crate) async fn round_trip(
        &self,
        payload: Payload,
        call: &Call,
        address: &str,
    ) -> Result<Response<Incoming>, Error> {
        self.transmit(call.request(payload, address)?, call, address)
            .await
    }

    /// Adds the token to the request of `call`, and sends it.
    pub(crate) async fn transmit(
        &self,
        mut request: Request<Payload>,
        call: &Call,
        address: &str,
    ) -> Result<Response<Incoming>, Error> {
        if let Some(token) = call.token.clone().or_else(|| self.token.header()) {
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        let response = self.http.request(request).await;
        response.map_err(|error| no_answer(address, &error, !error.is_connect()))
    }

    pub(crate) async fn note_refusal(&self, status: StatusCode) {
        // Consul's routes refuse a token with 403.
        if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            self.token.reload().await;
        }
    }
}

/// Waits for an answer of the node at `address`, for at most `timeout`.
pub(crate) async fn within<T>(
    timeout: Duration,
    address: &str,
    answer: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let late = |_| Error::Timeout {
        address: address.into(),
        after: timeout,
    };
    tokio::time::timeout(timeout, answer).await.map_err(late)?
}

pub(crate) async fn body(response: Response<Incoming>, address: &str) -> Result<Bytes, Error> {
    if response.body().size_hint().lower() > ANSWER_BYTES_MAX as u64 {
        return Err(too_long(address));
    }
    let limited = Limited::new(response.into_body(), ANSWER_BYTES_MAX);
    let collected = limited.collect().await;
    let collected = collected.map_err(|why| match why.is::<LengthLimitError>() {
        true => too_long(address),
        false => Error::Broken {
            address: address.into(),
            why: why.to_string(),
        },
    })?;
    Ok(collected.to_bytes())
}

pub(crate) fn too_long(address: &str) -> Error {
    let why = format!("an answer of more than {ANSWER_BYTES_MAX} bytes");
    not_understood(address, why)
}

/// Builds the error for a request that got no response. `sent` is true if the node may
/// have received the request.
pub(crate) fn no_answer(
    address: &str,
    error: &(dyn std::error::Error + 'static),
    sent: bool,
) -> Error {
    let address = address.to_owned();
    #[cfg(feature = "tls")]
    if let Some(why) = crate::trust::explain(error) {
        return Error::Untrusted { address, why };
    }
    let why = root_cause(error);
    match sent {
        true => Error::Broken { address, why },
        false => Error::Unreachable { address, why },
    }
}

/// Converts the body of an error response to an `Error`.
pub(crate) fn refused(address: &str, status: impl Display, body: &[u8]) -> Error {
    if let Ok(problem) = serde_json::from_slice::<Problem>(body) {
        return Error::Problem(Box::new(problem));
    }
    match serde_json::from_slice::<OfEtcd>(body) {
        Ok(OfEtcd { code, message }) => Error::Etcd {
            address: address.into(),
            code,
            why: message,
        },
        Err(_) => not_understood(address, format_args!("status {status}")),
    }
}

/// The body of an error response from etcd's JSON gateway.
#[derive(Deserialize)]
struct OfEtcd {
    code: i32,
    message: String,
}

/// The message of the innermost error, which states the cause. The outer errors say that something
/// failed, but not why.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    let text = cause.to_string();
    // Remove the OS error code, because the message already says the same.
    let end = text.rfind(" (os error ").unwrap_or(text.len());
    text[..end].to_owned()
}
