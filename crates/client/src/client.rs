//! The client: the HTTP API of a node, as async methods.
//!
//! Clones of a client share their connections, which stay open between requests.
//!
//! A node with neither a token file nor TLS refuses URLs with a host name. The URL must contain an
//! IP address. This rule prevents DNS rebinding. In that attack, a web page controls the node
//! through a domain that resolves to the node's address. Because of this rule, the client replaces
//! `localhost` with 127.0.0.1 in `http` URLs.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderName};
use serde::de::DeserializeOwned;

use crate::address::base_url;
pub(crate) use crate::call::Call;
use crate::connect::{Http, Names, Reach};
use crate::error::Error;
use crate::keepers::Keepers;
use crate::path::{percent_encode, query};
use crate::request_id::RequestIds;
use crate::retry::{Nodes, ROUNDS};
use crate::token::Token;
use crate::watch::{Watch, WatchFilter};
use crate::{
    Discovery, EventList, KeyList, Leader, LeaveOutcome, Manager, ManagerList, Member, MemberList,
    MemberState, SelfInfo, UserEvent, ViewList, Why,
};

/// Default time to wait for an answer.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for a leave request. The node itself limits the duration of a leave with
/// its options `--drain` and `--leave-timeout`.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(120);

/// The timeout for a request that the leader executes. The node has its own, shorter timeout for
/// such a request. So the node responds before the client gives up.
pub(crate) const OPERATE_TIMEOUT: Duration = Duration::from_secs(20);

/// Extra time for network delay. For some requests, such as writes and queries, the node has its
/// own timeout. The client waits for that timeout plus this margin.
pub(crate) const MARGIN: Duration = Duration::from_secs(4);

/// A client of one node, or of several nodes that can replace one another. A clone
/// is cheap, and shares the connections.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) http: Http,
    pub(crate) reach: Reach,
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) timeout: Duration,
    /// How many times it asks each node for a stream.
    pub(crate) stream_rounds: usize,
    pub(crate) request_ids: Arc<RequestIds>,
    /// `Bearer TOKEN`, if there is a token. The value is marked as sensitive, so
    /// debug output does not show it.
    pub(crate) token: Token,
    pub(crate) keepers: Arc<Keepers>,
    pub(crate) advise: fn(&str),
    /// See [`Self::with_tied_leases`].
    pub(crate) ties: Option<bool>,
    pub(crate) share_tie: fn(&tokio::net::TcpStream) -> io::Result<()>,
}

/// A kind of health check that a node answers on its health port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// `/healthz`: whether the main loop runs.
    Live,
    /// `/startupz`: whether the sockets are bound.
    Started,
    /// `/readyz`: whether the node can take work. See docs/health.md.
    Ready,
}

impl Client {
    /// A client of the node at `address`. The address is `http://IP:PORT` or `http://NAME:PORT`.
    /// The prefix `http://` is optional. With the feature `tls`, the address can also begin with
    /// `https://`. This method sends nothing.
    ///
    /// # Errors
    /// [`Error::BadAddress`] if the address has another form.
    pub fn new(address: &str) -> Result<Self, Error> {
        Self::of(&[address])
    }

    /// A client of the nodes at these addresses. Each address has the same form as in
    /// [`Client::new`]. The client sends its requests to one node. If this node does not answer,
    /// leaves or fails, the client tries the next node. The client goes through the list of nodes a
    /// few times, and waits longer after each round. The client retries a non-idempotent request
    /// only if it knows that no node has executed the request. All requests are idempotent, except
    /// [`publish`](Self::publish), [`query`](Self::query), [`leave`](Self::leave),
    /// [`forget`](Self::forget), `doctor`, `next_query`, `answer_query`, `abandon_bootstrap`, the
    /// `recover_…` methods and [`restore`](Self::restore).
    ///
    /// # Errors
    /// [`Error::BadAddress`] if an address has another form, or if there is no
    /// address.
    pub fn of(addresses: &[impl AsRef<str>]) -> Result<Self, Error> {
        let bases = addresses.iter().map(|address| base_url(address.as_ref()));
        let mut nodes = Nodes::new(bases.collect::<Result<_, _>>()?)?;
        nodes.note_given(addresses);
        let reach = Reach::default();
        Ok(Self {
            http: reach.http(),
            reach,
            nodes: Arc::new(nodes),
            timeout: TIMEOUT,
            stream_rounds: ROUNDS,
            request_ids: Arc::default(),
            token: Token::default(),
            keepers: Arc::default(),
            advise: |_| (),
            ties: None,
            share_tie: |_| Ok(()),
        })
    }

    /// Makes the client start with the first address in its list. By default, a client
    /// starts with a random node, so that many clients are spread over all nodes.
    #[must_use]
    pub fn in_order(self) -> Self {
        self.nodes.begin_with_first();
        self
    }

    /// Sets the token that the client sends with each request. Nodes with a token file require a
    /// token, and `dui token generate` creates one. Spaces and line breaks around the token are
    /// removed, so the text of a file can be used without changes.
    ///
    /// # Errors
    /// [`Error::BadToken`] if the token is empty, or has characters that a header
    /// cannot have.
    pub fn with_token(mut self, token: &str) -> Result<Self, Error> {
        self.token = Token::bearer(token)?;
        self.keepers = Arc::default();
        Ok(self)
    }

    /// If a node refuses the token, calls `read` for the present one, and repeats the request with
    /// that. Call this after [`Self::with_token`].
    #[must_use]
    pub fn with_token_source(
        mut self,
        read: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        self.token.source = Some(Arc::new(read));
        self.keepers = Arc::default();
        self
    }

    /// Sets the certificate authorities for nodes at `https://` addresses. The client accepts a
    /// node only if one of these authorities has signed the node's certificate. `pem` is the
    /// content of a file such as `ca.pem`. It can also be the node's own self-signed certificate.
    /// An address without a scheme then uses TLS, unless it is on loopback.
    ///
    /// # Errors
    /// [`Error::BadCertificate`] if the text has no certificate.
    #[cfg(feature = "tls")]
    pub fn with_ca(mut self, pem: &[u8]) -> Result<Self, Error> {
        self.reach.trust.set_authorities(pem)?;
        self.nodes = self.nodes.secured(false).into();
        Ok(self.reconnected())
    }

    /// Sets the client certificate and its private key. Nodes can be configured to accept such a
    /// certificate instead of a token. Both arguments are in PEM format. Only TLS can show a
    /// certificate, so an address without a scheme then uses TLS, also on loopback.
    ///
    /// # Errors
    /// [`Error::BadCertificate`] if the certificate or the key is not valid, or if the
    /// key does not match the certificate. [`Error::BadAddress`] for an address with `http://`.
    #[cfg(feature = "tls")]
    pub fn with_certificate(mut self, certificate: &[u8], key: &[u8]) -> Result<Self, Error> {
        self.reach.trust.set_identity(certificate, key)?;
        self.nodes = self.nodes.secured(true).into();
        self.nodes.require_tls()?;
        Ok(self.reconnected())
    }

    /// Sets the function that resolves the host names of nodes. By default, the client uses the
    /// system resolver, but a static binary cannot rely on that resolver.
    #[must_use]
    pub fn with_names<F>(mut self, look_up: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        self.reach.names = Names::new(look_up);
        self.reconnected()
    }

    /// Replaces the connection pool, so that later requests use the current connection
    /// settings.
    pub(crate) fn reconnected(mut self) -> Self {
        self.http = self.reach.http();
        self.keepers = Arc::default();
        self
    }

    /// For a program without a log: `advise` gets the advice if a key blocks the wait for a lock.
    #[doc(hidden)]
    #[must_use]
    pub fn with_advice(self, advise: fn(&str)) -> Self {
        Self { advise, ..self }
    }

    /// Sets the longest wait for each answer. Default [`TIMEOUT`] (5 s).
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// The base URL of the node that the client uses now, such as
    /// `http://HOST:PORT`.
    pub fn address(&self) -> &str {
        self.nodes.current()
    }

    /// The state of the node that answers.
    ///
    /// # Errors
    /// See [`Error`]. The methods below can return the same errors.
    pub async fn this(&self) -> Result<SelfInfo, Error> {
        self.get("/v1/self").await
    }

    /// Returns the members in these states, sorted by name. Returns all members if
    /// `states` is empty.
    pub async fn members(&self, states: &[MemberState]) -> Result<Vec<Member>, Error> {
        let words: Vec<_> = states.iter().map(|state| state.as_str()).collect();
        let state = (!words.is_empty()).then(|| words.join(","));
        let path = query("/v1/members", &[("state", state.as_deref())]);
        Ok(self.get::<MemberList>(&path).await?.members)
    }

    /// Returns one member. `id_or_name` can be the member's id, its name, or a prefix of its id. A
    /// prefix needs at least 4 digits, and must match only one id. All methods that take a member
    /// accept these three forms. If several members have the given name, the result is the member
    /// that is alive.
    pub async fn member(&self, id_or_name: &str) -> Result<Member, Error> {
        self.get(&member_path(id_or_name, "")).await
    }

    /// Explains why a member has its current state, according to the node that answers. If several
    /// members have the given name, the answer is about the member that is alive. The other members
    /// with that name are listed in `namesakes`.
    pub async fn why(&self, id_or_name: &str) -> Result<Why, Error> {
        self.get(&member_path(id_or_name, "/why")).await
    }

    /// The results of each discovery provider.
    pub async fn discovery(&self) -> Result<Discovery, Error> {
        self.get("/v1/discovery").await
    }

    /// The fingerprints of the members' cluster keys, and which steps of a key rotation are
    /// safe now.
    pub async fn keys(&self) -> Result<KeyList, Error> {
        self.get("/v1/keys").await
    }

    /// The same as [`Client::keys`], with the managers' keys.
    pub async fn all_keys(&self) -> Result<crate::keys::AllKeys, Error> {
        self.get("/v1/keys").await
    }

    /// The leader, as the node knows it.
    pub async fn leader(&self) -> Result<Leader, Error> {
        self.get("/v1/leader").await
    }

    /// Returns the numbered views that the node still has, the oldest first. If `after`
    /// is set, returns only views with a higher number.
    pub async fn views(&self, after: Option<u64>) -> Result<ViewList, Error> {
        let after = after.map(|number| number.to_string());
        self.get(&query("/v1/views", &[("after", after.as_deref())]))
            .await
    }

    /// The managers, each with its Raft role (`part`) and its position in the log.
    pub async fn managers(&self) -> Result<ManagerList, Error> {
        self.get("/v1/managers").await
    }

    /// Allows a demoted manager to vote again. Returns the manager in its new state: a
    /// voter if there is room for another voter, and a stand-by otherwise.
    pub async fn promote(&self, id_or_name: &str) -> Result<Manager, Error> {
        self.operate(manager_path(id_or_name, "/promote")).await
    }

    /// Makes a manager a stand-by, and returns the manager in its new state. The node waits up to 3
    /// s for another manager to replace this voter. If that does not happen, the result still shows
    /// the demoted manager as a voter.
    pub async fn demote(&self, id_or_name: &str) -> Result<Manager, Error> {
        self.operate(manager_path(id_or_name, "/demote")).await
    }

    /// Transfers the leadership to the voter `to`, and waits until the transfer is complete. If
    /// several members have the name `to`, the member that is alive is chosen. `promote` and
    /// `demote` choose in the same way.
    pub async fn move_leader(&self, to: &str) -> Result<Leader, Error> {
        self.operate(query("/v1/leader", &[("to", Some(to))])).await
    }

    /// Publishes an event to every node. `name` has 1 to 128 bytes without control characters, and
    /// `payload` has at most 8 KiB. The client never sends an event twice. After some errors, such
    /// as a timeout, it is unknown whether the event was published.
    pub async fn publish(&self, name: &str, payload: Vec<u8>) -> Result<UserEvent, Error> {
        let call = Call::new(Method::POST, event_path(name))
            .with(CONTENT_TYPE, "application/octet-stream")
            .body(payload);
        self.json(call, self.timeout).await
    }

    /// Returns the events that the node still has, the oldest first. If `name` is set,
    /// returns only events with this name.
    pub async fn events(&self, name: Option<&str>) -> Result<Vec<UserEvent>, Error> {
        let path = name.map_or_else(|| "/v1/events".into(), event_path);
        Ok(self.get::<EventList>(&path).await?.events)
    }

    /// Watches the events from now on. To resume an earlier watch, pass the `id` of its last event
    /// as `last_event_id`. The new watch then begins with the next event. To resume, the client
    /// must reach the same node process. That process must also still have all later events.
    pub async fn watch(
        &self,
        filter: &WatchFilter,
        last_event_id: Option<&str>,
    ) -> Result<Watch, Error> {
        const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
        let mut call = Call::get(filter.path());
        if let Some(id) = last_event_id {
            call = call.with(LAST_EVENT_ID, id);
        }
        if self.nodes.count() > 1 {
            call = call.with(crate::event_stream::PULSE, "true");
        }
        let (response, address) = self.answer(&call, self.timeout).await?;
        Ok(Watch::new(response, address))
    }

    /// Makes the node leave its cluster. Waits up to two minutes until the node has left. The
    /// node's process keeps running in the state `left` until somebody stops it. It is safe to call
    /// this method again.
    pub async fn leave(&self) -> Result<LeaveOutcome, Error> {
        let call = Call::new(Method::POST, "/v1/leave");
        self.json(call, LEAVE_TIMEOUT).await
    }

    /// Removes a member permanently, and returns its last known state. To remove a member that is
    /// alive or suspect, set `force`. If several members have the given name, the node removes the
    /// member that has failed or left.
    pub async fn forget(&self, id_or_name: &str, force: bool) -> Result<Member, Error> {
        let path = member_path(id_or_name, "/forget");
        let path = query(&path, &[("force", force.then_some("true"))]);
        self.json(Call::new(Method::POST, path), self.timeout).await
    }

    /// Sends a health probe. The client must have been created with the address of the
    /// health port.
    ///
    /// # Errors
    /// [`Error::Problem`] with the reason, if the probe fails.
    pub async fn probe(&self, probe: Probe) -> Result<(), Error> {
        let path = match probe {
            Probe::Live => "/healthz",
            Probe::Started => "/startupz",
            Probe::Ready => "/readyz",
        };
        self.get::<crate::Health>(path).await.map(|_| ())
    }

    /// Sends an administrative request, such as `promote`. The request must be idempotent, because
    /// the client can repeat it.
    async fn operate<T: DeserializeOwned>(&self, path: String) -> Result<T, Error> {
        let call = Call::new(Method::POST, path).repeatable();
        self.json(call, OPERATE_TIMEOUT).await
    }
}

fn member_path(id_or_name: &str, rest: &str) -> String {
    format!("/v1/members/{}{rest}", percent_encode(id_or_name))
}

fn manager_path(id_or_name: &str, rest: &str) -> String {
    format!("/v1/managers/{}{rest}", percent_encode(id_or_name))
}

fn event_path(name: &str) -> String {
    format!("/v1/events/{}", percent_encode(name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_address_may_be_written_as_people_write_it() {
        for (given, base) in [
            ("http://127.0.0.1:7777", "http://127.0.0.1:7777"),
            ("http://127.0.0.1:7777/", "http://127.0.0.1:7777"),
            ("127.0.0.1:7777", "http://127.0.0.1:7777"),
            ("localhost:7777", "http://127.0.0.1:7777"),
            ("http://[::1]:7777", "http://[::1]:7777"),
            ("dui.default.svc:7777", "http://dui.default.svc:7777"),
            ("http://tasks.STACK_dui:7777", "http://tasks.STACK_dui:7777"),
        ] {
            assert_eq!(base_url(given).unwrap(), base);
        }
    }

    #[test]
    fn an_address_that_cannot_work_is_refused_with_one_that_does() {
        for given in [
            "",
            "127.0.0.1",
            "ftp://127.0.0.1:7777",
            "http://[example.org]:7777",
            "http://ann@127.0.0.1:7777",
            "http://127.0.0.1:7777/v1",
            "http://127.0.0.1:70000",
            "not an address",
        ] {
            let error = base_url(given).unwrap_err().to_string();
            assert!(error.contains("http://127.0.0.1:7777"), "{given}: {error}");
        }
    }

    #[test]
    #[cfg(feature = "tls")]
    fn an_address_with_tls_keeps_the_name_that_the_certificate_has() {
        for base in ["https://localhost:7777", "https://dui.default.svc:7777"] {
            assert_eq!(base_url(base).unwrap(), base);
        }
    }

    #[test]
    fn a_token_is_sent_and_never_shown() {
        let client = Client::new("127.0.0.1:7777").unwrap();
        let client = client.with_token(" c2VjcmV0\r\n").unwrap();
        let header = client.authorization().clone().unwrap();
        assert_eq!(header, "Bearer c2VjcmV0");
        assert!(!format!("{client:?}").contains("c2VjcmV0"));
        for token in ["", "two words", "two\nlines", "gr\u{fc}n"] {
            let refused = client.clone().with_token(token).unwrap_err();
            assert_eq!(refused, Error::BadToken, "{token:?}");
        }
    }

    #[tokio::test]
    async fn nobody_home_says_where_and_how_to_start_a_node() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let client = Client::new(&address.to_string()).unwrap();
        let error = client.this().await.unwrap_err();
        assert!(matches!(error, Error::Unreachable { .. }), "{error:?}");
        let text = error.to_string();
        assert!(
            text.contains(&format!("{address} (Connection refused): ")) && text.contains("dui run"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn a_node_that_never_answers_is_given_up() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let client = Client::new(&address.to_string()).unwrap();
        let client = client.with_timeout(Duration::from_millis(50));
        let error = client.this().await.unwrap_err();
        assert!(matches!(error, Error::Timeout { .. }), "{error:?}");
    }
}
