//! Consistent entries: the methods that read, write and list them.

use std::collections::VecDeque;
use std::time::Duration;

use hyper::Method;
use hyper::header::{CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::call::Purpose;
use crate::client::{Call, Client, MARGIN};
use crate::consistent_entry::{
    ConsistentEntry, ConsistentList, ConsistentWritten, Revision, VersionList,
};
use crate::error::{Error, unless_unknown};
use crate::path::{key_path, query};
use crate::request_id::REQUEST_ID;
use crate::txn::{Txn, TxnResult};

/// Which state to read. By default, a read returns the newest state: it includes
/// every write that was complete before the request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    stale: bool,
    revision: Option<u64>,
}

impl ReadOptions {
    /// Allows any manager to answer from its local copy, which may be out of date. Such
    /// a read also works without a leader.
    #[must_use]
    pub fn stale(mut self) -> Self {
        self.stale = true;
        self
    }

    /// Reads the state at an earlier revision. Nodes keep the revisions of the last
    /// hour.
    #[must_use]
    pub fn revision(mut self, revision: u64) -> Self {
        self.revision = Some(revision);
        self
    }
}

/// Options for writing a consistent entry, such as conditions and a lease.
///
/// ```
/// use dui_client::ConsistentOptions;
///
/// let only_if_new = ConsistentOptions::default().if_absent();
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsistentOptions {
    if_revision: Option<u64>,
    if_absent: bool,
    lease: Option<String>,
    previous: bool,
    /// The key and the fencing token of a lock. If set, the write succeeds only while this lock is
    /// held.
    guard: Option<(String, String)>,
}

impl ConsistentOptions {
    /// Writes only if the entry was last modified at this revision.
    #[must_use]
    pub fn if_revision(mut self, revision: u64) -> Self {
        self.if_revision = Some(revision);
        self
    }

    /// Writes only if the entry does not exist.
    #[must_use]
    pub fn if_absent(mut self) -> Self {
        self.if_absent = true;
        self
    }

    /// Attaches the entry to this lease, so that the entry is deleted when the lease ends. This
    /// option is only for puts.
    #[must_use]
    pub fn lease(mut self, lease: impl Into<String>) -> Self {
        self.lease = Some(lease.into());
        self
    }

    /// Writes only if the client still holds the lock with this key and fencing token. This also
    /// works for elections, because they use locks. Take the key and the token from
    /// [`Lock`](crate::Lock).
    #[must_use]
    pub fn guarded(mut self, key: impl Into<String>, token: u64) -> Self {
        self.guard = Some((key.into(), token.to_string()));
        self
    }

    /// Makes the response include the entry as it was before the write.
    #[must_use]
    pub fn previous(mut self) -> Self {
        self.previous = true;
        self
    }

    fn call(&self, method: Method, key: &str) -> Call {
        let parameters = [
            ("lease", self.lease.as_deref()),
            ("prev", self.previous.then_some("true")),
            ("lock", self.guard.as_ref().map(|(key, _)| key.as_str())),
            (
                "token",
                self.guard.as_ref().map(|(_, token)| token.as_str()),
            ),
        ];
        let mut call = Call::new(method, query(&path_of(key), &parameters)).batched(Purpose::Write);
        if let Some(revision) = self.if_revision {
            call = call.with(IF_MATCH, format!("\"{revision}\""));
        }
        if self.if_absent {
            call = call.with(IF_NONE_MATCH, "*");
        }
        call
    }
}

impl Client {
    /// The consistent entry of a key, or `None` if there is none.
    ///
    /// # Errors
    /// See [`Error`]. The methods below can return the same errors.
    pub async fn get_consistent(
        &self,
        key: &str,
        options: &ReadOptions,
    ) -> Result<Option<ConsistentEntry>, Error> {
        let revision = options.revision.map(|revision| revision.to_string());
        let parameters = [
            ("stale", options.stale.then_some("true")),
            ("rev", revision.as_deref()),
        ];
        let purpose = if options.stale {
            Purpose::StaleRead
        } else {
            Purpose::Read
        };
        let call = Call::get(query(&path_of(key), &parameters)).batched(purpose);
        unless_unknown(self.json(call, self.consistent_timeout()).await)
    }

    /// Sets the value of a key. Returns when a majority of the managers has stored the value.
    ///
    /// If the client has several nodes ([`Client::of`]) and one node does not answer,
    /// the client sends the request to the next node. Even then, the managers write the
    /// value only once.
    pub async fn put_consistent(
        &self,
        key: &str,
        value: impl Into<Vec<u8>>,
        options: &ConsistentOptions,
    ) -> Result<ConsistentWritten, Error> {
        let call = options.call(Method::PUT, key).body(value.into());
        self.write_once(call).await
    }

    /// Deletes a key. Returns `None` if the key had no value.
    pub async fn delete_consistent(
        &self,
        key: &str,
        options: &ConsistentOptions,
    ) -> Result<Option<ConsistentWritten>, Error> {
        unless_unknown(self.write_once(options.call(Method::DELETE, key)).await)
    }

    /// A page of the consistent entries whose keys begin with `prefix`. A page has at most
    /// 1,000 entries. `cursor` comes from the previous page. All pages show the state at
    /// the same revision.
    pub async fn list_consistent(
        &self,
        prefix: &str,
        limit: Option<u16>,
        cursor: Option<&str>,
        options: &ReadOptions,
    ) -> Result<ConsistentList, Error> {
        let limit = limit.map(|limit| limit.to_string());
        let revision = options.revision.map(|revision| revision.to_string());
        let parameters = [
            ("prefix", (!prefix.is_empty()).then_some(prefix)),
            ("limit", limit.as_deref()),
            ("cursor", cursor),
            ("stale", options.stale.then_some("true")),
            ("rev", revision.as_deref()),
        ];
        let call = Call::get(query("/v1/consistent", &parameters));
        self.json(call, self.consistent_timeout()).await
    }

    /// All consistent entries whose keys begin with `prefix`, at one revision.
    pub fn consistent_entries(&self, prefix: &str, options: &ReadOptions) -> ConsistentEntries {
        ConsistentEntries {
            client: self.clone(),
            prefix: prefix.into(),
            options: *options,
            page: VecDeque::new(),
            cursor: None,
            revision: None,
        }
    }

    /// A page of the versions of a key, newest first, or `None` if the key does not exist. A page
    /// has at most 100 versions. With `before`, all have a lower revision.
    pub async fn versions(
        &self,
        key: &str,
        limit: Option<u16>,
        before: Option<u64>,
    ) -> Result<Option<VersionList>, Error> {
        let limit = limit.map(|limit| limit.to_string());
        let before = before.map(|revision| revision.to_string());
        let parameters = [
            ("key", Some(key)),
            ("limit", limit.as_deref()),
            ("before", before.as_deref()),
        ];
        let call = Call::get(query("/v1/consistent:versions", &parameters));
        unless_unknown(self.json(call, self.consistent_timeout()).await)
    }

    /// Executes a transaction atomically. All its writes get the same revision.
    pub async fn txn(&self, txn: &Txn) -> Result<TxnResult, Error> {
        // This cannot fail, because every `Txn` can be serialized as JSON.
        let body = serde_json::to_vec(txn).unwrap_or_default();
        let call = Call::new(Method::POST, "/v1/consistent:txn")
            .with(CONTENT_TYPE, "application/json")
            .body(body);
        self.write_once(call.batched(Purpose::Write)).await
    }

    /// Executes a transaction in the form of etcd's JSON gateway, which can express more than
    /// [`Txn`]. The client sends it to another node only if no node has executed it.
    pub async fn etcd_txn<T: DeserializeOwned>(&self, txn: &impl Serialize) -> Result<T, Error> {
        let body = serde_json::to_vec(txn).unwrap_or_default();
        let call = Call::new(Method::POST, "/v3/kv/txn")
            .with(CONTENT_TYPE, "application/json")
            .body(body);
        self.json(call, self.consistent_timeout()).await
    }

    /// Deletes the history before `revision`, to free memory. By default, the cluster also deletes
    /// old history automatically.
    pub async fn compact(&self, revision: u64) -> Result<Revision, Error> {
        let revision = revision.to_string();
        let path = query("/v1/consistent:compact", &[("rev", Some(&revision))]);
        self.write_once(Call::new(Method::POST, path)).await
    }

    /// Sends a write, and returns the answer. Even if the client sends the write several times, the
    /// managers apply it only once.
    pub(crate) async fn write_once<T: DeserializeOwned>(&self, call: Call) -> Result<T, Error> {
        // The request id is released when this function returns, or when the caller drops this
        // future.
        let id = self.request_ids.take();
        let call = call.with(REQUEST_ID, id.to_string()).repeatable();
        self.json(call, self.consistent_timeout()).await
    }

    /// The timeout for requests that the leader must handle.
    pub(crate) fn consistent_timeout(&self) -> Duration {
        self.timeout + MARGIN
    }
}

/// Consistent entries in the order of their keys. They are fetched one page at a time.
#[derive(Debug)]
pub struct ConsistentEntries {
    client: Client,
    prefix: String,
    options: ReadOptions,
    page: VecDeque<ConsistentEntry>,
    cursor: Option<String>,
    /// `None` before the first page.
    pub(crate) revision: Option<u64>,
}

impl ConsistentEntries {
    /// The next entry, or `None` after the last one.
    ///
    /// # Errors
    /// See [`Error`]. The next call resumes at the same position, which fails with
    /// [`Code::Compacted`](crate::Code::Compacted) once the revision is no longer kept.
    pub async fn next(&mut self) -> Result<Option<ConsistentEntry>, Error> {
        while self.page.is_empty() && (self.revision.is_none() || self.cursor.is_some()) {
            let cursor = self.cursor.as_deref();
            let page = self
                .client
                .list_consistent(&self.prefix, Some(1_000), cursor, &self.options)
                .await?;
            self.page = page.entries.into();
            self.cursor = page.cursor;
            self.revision = Some(page.revision);
        }
        Ok(self.page.pop_front())
    }
}

pub(crate) fn path_of(key: &str) -> String {
    key_path("/v1/consistent", key)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::TcpListener;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// A request id consists of a series and a number. If a caller stops waiting for a write, the
    /// next write must use the same series with the next number. With a different series, a node
    /// could apply the abandoned write after the newer write.
    #[tokio::test]
    async fn the_next_write_ends_one_whose_caller_has_stopped_waiting() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = Client::new(&silent.local_addr().unwrap().to_string()).unwrap();
        let options = ConsistentOptions::default();
        {
            let mut put = pin!(client.put_consistent("a", "1", &options));
            let mut context = Context::from_waker(Waker::noop());
            assert!(put.as_mut().poll(&mut context).is_pending());
        }
        let next = client.request_ids.take();
        assert!(next.to_string().ends_with("-2"), "{next}");
    }
}
