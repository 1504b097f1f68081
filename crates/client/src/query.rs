//! Queries: a query is a request that is sent to many members at the same time, to collect their
//! answers.

use std::time::Duration;

use hyper::Method;
use hyper::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};

use crate::binary::Payload;
use crate::client::{Call, Client, MARGIN};
use crate::error::Error;
use crate::path::{percent_encode, query};
use crate::status::NodeStatus;

/// The result of a query: the answers that the members have sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct QueryResult {
    /// The answers, in the order in which they came.
    pub answers: Vec<QueryAnswer>,
    /// The members that have not answered.
    pub silent: Vec<SilentMember>,
}

/// The answer of one member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct QueryAnswer {
    /// The id of the node.
    pub id: String,
    /// The human-readable name of the node.
    pub name: String,
    /// The time until the answer came, in milliseconds.
    pub after_ms: f64,
    /// The answer: up to 8 KiB of any bytes. In JSON it is `payload` or
    /// `payload_base64`.
    #[serde(flatten)]
    pub payload: Payload,
}

/// A member that was asked and has not answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SilentMember {
    /// The id of the node.
    pub id: String,
    /// The human-readable name of the node.
    pub name: String,
    /// Why there is no answer, as text for people.
    pub why: String,
}

/// A query that a program has to answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AskedQuery {
    /// The id of the query. It is valid only on the node from which the query was fetched.
    pub id: String,
    /// The name of the query.
    pub name: String,
    /// The id of the node that sent the query.
    pub from: String,
    /// The time that is left to answer the query, in milliseconds.
    pub time_ms: u64,
    /// The question: up to 8 KiB of any bytes. In JSON it is `payload` or
    /// `payload_base64`.
    #[serde(flatten)]
    pub payload: Payload,
}

/// The next query, if any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NextQuery {
    /// The query. `null`: no query arrived before the timeout.
    pub query: Option<AskedQuery>,
}

/// The status of each node, as the node itself reports it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterStatus {
    /// The nodes that have answered, sorted by name. Their `providers` are empty.
    pub nodes: Vec<NodeStatus>,
    /// The members that have not answered, sorted by name.
    pub silent: Vec<SilentMember>,
}

/// The options of a query: which members receive the query, and how long to wait for answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryOptions {
    tags: Vec<String>,
    timeout: Option<Duration>,
}

/// Longest wait for answers, if [`QueryOptions::timeout`] is not set.
const TIMEOUT: Duration = Duration::from_secs(5);

impl QueryOptions {
    /// Asks only members with this tag. If you set several tags, a member must have
    /// all of them.
    #[must_use]
    pub fn tag(mut self, key: &str, value: &str) -> Self {
        self.tags.push(format!("{key}={value}"));
        self
    }

    /// Sets the longest wait for answers. Default 5 s, at most 60 s.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }
}

impl Client {
    /// Sends a query to all live members, and waits for their answers. `payload` has at most 8 KiB.
    /// The answers come from programs that use the members' APIs. The client never repeats a query.
    ///
    /// # Errors
    /// See [`Error`]. The same is true for all methods below.
    pub async fn query(
        &self,
        name: &str,
        payload: Vec<u8>,
        options: &QueryOptions,
    ) -> Result<QueryResult, Error> {
        let tags = (!options.tags.is_empty()).then(|| options.tags.join(","));
        let timeout = options.timeout.unwrap_or(TIMEOUT);
        let ms = format!("{}ms", timeout.as_millis().max(1));
        let path = format!("/v1/queries/{}", percent_encode(name));
        let path = query(&path, &[("tag", tags.as_deref()), ("timeout", Some(&ms))]);
        let call = Call::new(Method::POST, path)
            .with(CONTENT_TYPE, "application/octet-stream")
            .body(payload);
        self.json(call, timeout + MARGIN).await
    }

    /// Fetches the next query with this name from the node, so that the caller can answer the
    /// query. Returns `None` if no query arrives within `wait` (at most 60 s). Call this method
    /// again within 30 s. Otherwise the node stops collecting queries with this name.
    pub async fn next_query(
        &self,
        name: &str,
        wait: Duration,
    ) -> Result<Option<AskedQuery>, Error> {
        let ms = format!("{}ms", wait.as_millis().max(1));
        let path = format!("/v1/queries/{}/next", percent_encode(name));
        let path = query(&path, &[("timeout", Some(&ms))]);
        let next: NextQuery = self
            .json(Call::new(Method::POST, path), wait + MARGIN)
            .await?;
        Ok(next.query)
    }

    /// Answers a query. The answer has at most 8 KiB.
    pub async fn answer_query(&self, id: &str, payload: Vec<u8>) -> Result<(), Error> {
        let path = format!("/v1/answers/{}", percent_encode(id));
        let call = Call::new(Method::POST, path)
            .with(CONTENT_TYPE, "application/octet-stream")
            .body(payload);
        self.bytes(call, self.timeout).await.map(drop)
    }

    /// The status of each live node, as the node itself reports it.
    pub async fn cluster(&self) -> Result<ClusterStatus, Error> {
        self.json(Call::get("/v1/cluster"), TIMEOUT + MARGIN).await
    }
}
