//! Shared entries: the methods that read, write and list them.

use std::collections::VecDeque;
use std::time::Duration;

use hyper::Method;
use hyper::header::CONTENT_TYPE;

use crate::client::{Call, Client, MARGIN};
use crate::entry::{Batch, BatchResult, BatchResults, Entry, EntryList, Operation, Written};
use crate::error::{Error, unless_unknown};
use crate::path::{key_path, query};

/// The options of a write: how many members have to store it, and how long the
/// entry exists.
///
/// ```
/// use dui_client::{Ack, WriteOptions};
/// use std::time::Duration;
///
/// let careful = WriteOptions::default()
///     .ack(Ack::Members(2))
///     .ttl(Duration::from_secs(60));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteOptions {
    ack: Ack,
    timeout: Option<Duration>,
    ttl: Option<Duration>,
    content_type: Option<String>,
}

/// How many members have to store a write durably before the node answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ack {
    /// Only the responding node.
    #[default]
    Node,
    /// This number of members, including the responding node.
    Members(u64),
    /// All members that are alive.
    All,
}

impl WriteOptions {
    /// Sets how many members have to store the write.
    #[must_use]
    pub fn ack(mut self, ack: Ack) -> Self {
        self.ack = ack;
        self
    }

    /// Sets the longest wait for the acks of other members. The default is 5 s, and the
    /// maximum is 60 s.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Makes the entry expire after this time. Only for puts.
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Sets the content type of the value. Only for puts.
    #[must_use]
    pub fn content_type(mut self, content_type: impl Into<String>) -> Self {
        self.content_type = Some(content_type.into());
        self
    }

    /// Adds the options to the path, as parameters.
    pub(crate) fn query(&self, path: &str) -> String {
        let ms = |time: &Duration| format!("{}ms", time.as_millis().max(1));
        let ack = match self.ack {
            Ack::Node => None,
            Ack::Members(count) => Some(count.to_string()),
            Ack::All => Some("all".into()),
        };
        let timeout = self.timeout.as_ref().map(ms);
        let ttl = self.ttl.as_ref().map(ms);
        let parameters = [
            ("ack", ack.as_deref()),
            ("timeout", timeout.as_deref()),
            ("ttl", ttl.as_deref()),
        ];
        query(path, &parameters)
    }

    /// Returns how long the client waits for the response to a write. `usual` is the
    /// client's normal timeout.
    pub(crate) fn patience(&self, usual: Duration) -> Duration {
        usual.max(self.timeout.unwrap_or(usual) + MARGIN)
    }
}

impl Client {
    /// Returns the shared entry with this key, as the answering node has stored it.
    /// Returns `None` if there is no such entry.
    ///
    /// # Errors
    /// See [`Error`]. The same is true for all methods below.
    pub async fn entry(&self, key: &str) -> Result<Option<Entry>, Error> {
        unless_unknown(self.json(Call::get(path_of(key)), self.timeout).await)
    }

    /// Sets the value of a key. If a key is written twice, the later write wins on every
    /// node.
    ///
    /// If the client has several nodes ([`Client::of`]) and one node does not answer, the client
    /// sends the request to the next node. In that case, the value can be written twice, with
    /// different versions.
    pub async fn put(
        &self,
        key: &str,
        value: impl Into<Vec<u8>>,
        options: &WriteOptions,
    ) -> Result<Written, Error> {
        let mut call = Call::new(Method::PUT, options.query(&path_of(key))).body(value.into());
        if let Some(content_type) = &options.content_type {
            call = call.with(CONTENT_TYPE, content_type.as_str());
        }
        self.json(call, options.patience(self.timeout)).await
    }

    /// Deletes a key. Returns `None` if the key had no value.
    pub async fn delete(
        &self,
        key: &str,
        options: &WriteOptions,
    ) -> Result<Option<Written>, Error> {
        let call = Call::new(Method::DELETE, options.query(&path_of(key)));
        unless_unknown(self.json(call, options.patience(self.timeout)).await)
    }

    /// A page of the entries whose keys begin with `prefix`. A page has at most 1,000
    /// entries. `cursor` comes from the previous page.
    pub async fn page(
        &self,
        prefix: &str,
        limit: Option<u16>,
        cursor: Option<&str>,
    ) -> Result<EntryList, Error> {
        let limit = limit.map(|limit| limit.to_string());
        let prefix = (!prefix.is_empty()).then_some(prefix);
        let parameters = [
            ("prefix", prefix),
            ("limit", limit.as_deref()),
            ("cursor", cursor),
        ];
        let call = Call::get(query("/v1/shared", &parameters));
        self.json(call, self.timeout).await
    }

    /// All entries whose keys begin with `prefix`, in the order of their keys. There is no limit on
    /// the number of entries.
    pub fn entries(&self, prefix: &str) -> Entries {
        Entries {
            client: self.clone(),
            prefix: prefix.into(),
            page: VecDeque::new(),
            cursor: None,
            begun: false,
        }
    }

    /// Executes up to 1,000 operations in one request. The node executes all writes first, and then
    /// all reads. The results are in the order of the operations.
    pub async fn batch(
        &self,
        operations: Vec<Operation>,
        options: &WriteOptions,
    ) -> Result<Vec<BatchResult>, Error> {
        let body = serde_json::to_vec(&Batch { operations }).unwrap_or_default();
        let call = Call::new(Method::POST, options.query("/v1/batch"))
            .with(CONTENT_TYPE, "application/json")
            .body(body)
            .repeatable();
        let results: BatchResults = self.json(call, options.patience(self.timeout)).await?;
        Ok(results.results)
    }
}

/// Entries in the order of their keys. They are fetched one page at a time.
#[derive(Debug)]
pub struct Entries {
    client: Client,
    prefix: String,
    page: VecDeque<Entry>,
    cursor: Option<String>,
    begun: bool,
}

impl Entries {
    /// The next entry, or `None` after the last one.
    ///
    /// # Errors See [`Error`]. After an error, the next call resumes at the same position.
    pub async fn next(&mut self) -> Result<Option<Entry>, Error> {
        while self.page.is_empty() {
            if self.begun && self.cursor.is_none() {
                return Ok(None);
            }
            let cursor = self.cursor.as_deref();
            let page = self.client.page(&self.prefix, Some(1_000), cursor).await?;
            self.page = page.entries.into();
            self.cursor = page.cursor;
            self.begun = true;
        }
        Ok(self.page.pop_front())
    }
}

/// The path of a shared entry.
pub(crate) fn path_of(key: &str) -> String {
    key_path("/v1/shared", key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_goes_where_it_arrives_as_it_is() {
        assert_eq!(path_of("a/b"), "/v1/shared/a%2Fb");
        assert_eq!(path_of("ü ?"), "/v1/shared/%C3%BC%20%3F");
        for key in ["..", "a/../b", "a//b", "/a", "a/", "."] {
            assert!(path_of(key).starts_with("/v1/shared?key="), "{key}");
        }
    }

    #[test]
    fn options_are_asked_for_as_documented() {
        let options = WriteOptions::default()
            .ack(Ack::All)
            .timeout(Duration::from_secs(7))
            .ttl(Duration::from_micros(10));
        assert_eq!(
            options.query("/v1/shared/a"),
            "/v1/shared/a?ack=all&timeout=7000ms&ttl=1ms"
        );
        let two = WriteOptions::default().ack(Ack::Members(2));
        assert_eq!(two.query("/v1/shared?key=."), "/v1/shared?key=.&ack=2");
        assert_eq!(
            options.patience(Duration::from_secs(5)),
            Duration::from_secs(11)
        );
    }
}
