//! Gateway: a client for etcd's JSON gateway. Both etcd and dui nodes serve this API.
//!
//! This module is for programs that work with both etcd and dui, such as `dui migrate`. In the
//! gateway's JSON format, numbers are encoded as strings, and bytes as base64.

use http_body_util::BodyExt;
use hyper::Method;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::{Call, Client};
use crate::error::{Error, not_understood};
use crate::sending::no_answer;
use crate::token::Token;

/// The maximum size of a message in a stream, in bytes. A message can contain several changes. Each
/// change has up to 1.5 MiB, or 2 MiB when it is encoded as base64.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A response stream from etcd's JSON gateway. It returns the messages in order.
#[derive(Debug)]
pub struct Messages {
    body: Incoming,
    address: String,
    /// The bytes that have arrived and were not read yet.
    received: Vec<u8>,
    /// How many bytes of `received` were already searched for the newline that ends a message.
    searched: usize,
}

impl Client {
    /// Sends `token` with each request in the form that etcd expects, which is without the word
    /// `Bearer`. The method `auth/authenticate` returns such a token.
    ///
    /// # Errors
    /// [`Error::BadToken`] if the token has characters that a header cannot have.
    pub fn with_gateway_token(mut self, token: &str) -> Result<Self, Error> {
        self.keepers = Default::default();
        self.token = Token::new(HeaderValue::from_str(token).map_err(|_| Error::BadToken)?);
        Ok(self)
    }

    /// Sends a request to a method of etcd's JSON gateway, such as `kv/range`. After an error, the
    /// client might automatically send the request again, to another node.
    ///
    /// # Errors
    /// [`Error::Etcd`] with the message of etcd. See also [`Error`].
    pub async fn gateway<T: DeserializeOwned>(
        &self,
        method: &str,
        request: &impl Serialize,
    ) -> Result<T, Error> {
        let call = call(method, request);
        self.json(call, self.consistent_timeout()).await
    }

    /// Runs a transaction of Consul's API that may be repeated. A refusal is [`Error::Etcd`].
    #[doc(hidden)]
    pub async fn consul_txn(&self, operations: &impl Serialize) -> Result<(), Error> {
        let call = Call::new(Method::PUT, "/v1/txn")
            .body(serde_json::to_vec(operations).unwrap_or_default());
        self.bytes(call, self.consistent_timeout()).await.map(drop)
    }

    /// Opens a stream of the JSON gateway, such as `watch`, with one request.
    ///
    /// # Errors
    /// The same as for [`Self::gateway`].
    pub async fn gateway_stream(
        &self,
        method: &str,
        request: &impl Serialize,
    ) -> Result<Messages, Error> {
        let call = call(method, request);
        let (response, address) = self.answer(&call, self.consistent_timeout()).await?;
        Ok(Messages {
            body: response.into_body(),
            address,
            received: Vec::new(),
            searched: 0,
        })
    }
}

fn call(method: &str, request: &impl Serialize) -> Call {
    // This cannot fail, because all request types can be serialized as JSON.
    let body = serde_json::to_vec(request).unwrap_or_default();
    Call::new(Method::POST, format!("/v3/{method}"))
        .with(CONTENT_TYPE, "application/json")
        .body(body)
        .repeatable()
}

impl Messages {
    /// The next message, or `None` at the end of the stream. If a caller drops the future,
    /// no message is lost.
    ///
    /// # Errors
    /// If the connection breaks, or if a message is not valid.
    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, Error> {
        loop {
            // Each message is one line.
            let new = &self.received[self.searched..];
            if let Some(end) = new.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.received.drain(..=self.searched + end).collect();
                self.searched = 0;
                let message = serde_json::from_slice(&line);
                return message
                    .map(Some)
                    .map_err(|why| not_understood(&self.address, why));
            }
            self.searched = self.received.len();
            if self.searched > MESSAGE_BYTES_MAX {
                return Err(not_understood(&self.address, "a message that is too long"));
            }
            match self.body.frame().await {
                None => return Ok(None),
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.received.extend_from_slice(&data);
                    }
                }
                Some(Err(error)) => return Err(no_answer(&self.address, &error, true)),
            }
        }
    }
}
