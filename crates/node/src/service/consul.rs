//! Consul: the calls for its keys and sessions, on any node.

use std::time::Duration;

use dui_kv::client_limits::check_session;
use dui_kv::consul::{Listing, Outcome, Pages, Request, Verb};
use dui_kv::{AuthError, Change, KeySet, Keys, Level, RangeRequest, Span, Store};
use prost::{Message, Oneof};
use tokio::time::timeout;

use super::access::Service;
use super::decode::malformed;
use super::error::Error;
use super::forward::method::Method;
pub use super::listed::Listed;
use super::rights::owner::Owner;
use super::route::{Call, Effect, Needs, Plan};

/// No listing is larger.
pub const ANSWER_BYTES_MAX: u64 = 256 << 20;
/// A manager that has lost the lead may hear of no further session.
const SESSIONS_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Message)]
pub struct Read {
    #[prost(oneof = "Subject", tags = "1, 2, 3, 4")]
    pub subject: Option<Subject>,
    /// For a tree: lists only the names, up to this separator unless it is empty.
    #[prost(string, optional, tag = "5")]
    pub separator: Option<String>,
    #[prost(bool, tag = "6")]
    pub is_stale: bool,
    /// The contents are left out unless their index is higher.
    #[prost(uint64, tag = "7")]
    pub after: u64,
    /// Between nodes that cannot send a listing in pieces, the contents are left out if they are
    /// larger. 0 always leaves them out.
    #[prost(uint64, tag = "8")]
    pub bytes_max: u64,
}

#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Subject {
    #[prost(string, tag = "1")]
    Key(String),
    /// As in Consul, a caller gets the keys that it may read.
    #[prost(string, tag = "2")]
    Tree(String),
    #[prost(int64, tag = "3")]
    Session(i64),
    /// Those of the node with this name, or all.
    #[prost(string, tag = "4")]
    Sessions(String),
}

#[derive(Clone, Message)]
pub(super) struct Txn {
    #[prost(message, required, tag = "1")]
    request: Request,
    #[prost(bool, tag = "2")]
    is_stale: bool,
}

#[derive(Clone, Message)]
pub(super) struct NextSession {
    #[prost(uint64, tag = "1")]
    after: u64,
}

impl Service {
    /// Returns at the latest when the index of the sessions is above `after`.
    #[doc(hidden)]
    pub async fn next_session(&self, after: u64) -> Result<(), Error> {
        self.call(NextSession { after }).await
    }

    #[doc(hidden)]
    pub async fn consul_read(&self, read: Read) -> Result<Listing, Error> {
        Ok(self.call(read).await?.begin(usize::MAX).await?.0)
    }

    /// Like [`Self::consul_read`], for a caller that passes the answer on.
    #[doc(hidden)]
    pub async fn consul_list(&self, read: Read) -> Result<Listed, Error> {
        self.call(read).await
    }

    /// `is_stale` counts only if the request does not write.
    #[doc(hidden)]
    pub async fn consul(&self, request: Request, is_stale: bool) -> Result<Outcome, Error> {
        self.call(Txn { request, is_stale }).await
    }

    async fn to_read(&self, is_stale: bool) -> Result<Store, Error> {
        if is_stale {
            self.copy()
        } else {
            Ok(self.consistent.read_here().await?)
        }
    }
}

fn reading(method: Method, is_stale: bool) -> Plan {
    Plan::new(
        method,
        if is_stale {
            Needs::Copy
        } else {
            Needs::CurrentCopy
        },
        Effect::Reads,
    )
}

impl Call for Txn {
    type Output = Outcome;

    fn plan(&self) -> Plan {
        match self.request.writes() {
            true => Plan::new(Method::ConsulTxn, Needs::Leader, Effect::Writes),
            false => reading(Method::ConsulTxn, self.is_stale),
        }
    }

    fn subject(&self) -> (Method, &[u8]) {
        (
            Method::ConsulTxn,
            self.request.ops.first().map_or(&[], |it| &it.key),
        )
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Outcome, Error> {
        let Self {
            mut request,
            is_stale,
        } = self;
        if !request.writes() {
            let store = service.to_read(is_stale).await?;
            let visits = store.check_consul(&request, service.limits())?;
            service.permit(&store, |it| store.permits_consul(it, &request))?;
            return Ok(service
                .visiting(visits, move || store.read_consul(&request))
                .await);
        }
        let change = request.to_change();
        let permit = |store: &Store, change: &mut Change| {
            store.check_consul(&request, service.limits())?;
            let granted = service.permit(store, |it| store.permits_consul(it, &request))?;
            let owner = Owner::of(&granted, service);
            let mut locks = request.ops.iter().filter(|it| it.verb() == Verb::Lock);
            if !granted.rights.writable().is_all()
                && locks.any(|it| owner.is_foreign(store, it.session))
            {
                return Err(AuthError::Forbidden.into());
            }
            if let Some(session) = &mut request.session {
                check_session(store, |id| owner.has(id))?;
                session.lease = owner.new_lease(store)?;
                *change = request.to_change();
            }
            Ok((
                service.author(&granted),
                service.claim_share(store, &granted, change)?,
            ))
        };
        Outcome::of(
            service
                .replica()
                .write_for(service.writer(), change, permit)
                .await?,
        )
        .ok_or_else(malformed)
    }
}

impl Call for NextSession {
    type Output = ();

    fn plan(&self) -> Plan {
        reading(Method::ConsulWait, true)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<(), Error> {
        service.permit(&service.copy()?, |it| it.level() >= Level::Read)?;
        let mut changes = service.replica().changes();
        let has_risen = || {
            service
                .copy()
                .map_or(true, |it| it.sessions_index() > self.after)
        };
        let waiting = async { while !has_risen() && changes.changed().await.is_ok() {} };
        _ = timeout(SESSIONS_WAIT, waiting).await;
        Ok(())
    }
}

impl Call for Read {
    type Output = Listed;

    fn plan(&self) -> Plan {
        reading(Method::ConsulRead, self.is_stale)
    }

    fn subject(&self) -> (Method, &[u8]) {
        match &self.subject {
            Some(Subject::Key(key) | Subject::Tree(key)) => (Method::ConsulRead, key.as_bytes()),
            _ => (Method::ConsulRead, &[]),
        }
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(mut self, service: &Service) -> Result<Listed, Error> {
        if self.bytes_max > 0 && !service.has_older_sender() {
            self.bytes_max = ANSWER_BYTES_MAX;
        }
        let store = service.to_read(self.is_stale).await?;
        let granted = service.permit(&store, |it| it.level() >= Level::Read)?;
        let readable = granted.rights.readable();
        Ok(match self.subject.take().ok_or_else(malformed)? {
            Subject::Key(key) => {
                let keys = Keys::One(key.as_bytes());
                readable
                    .covers(keys)
                    .then_some(())
                    .ok_or(AuthError::Forbidden)?;
                let (index, set) = (store.index_of(keys), KeySet::from_iter([keys.into()]));
                let range = RangeRequest {
                    key: key.into(),
                    ..RangeRequest::default()
                };
                self.listed(store, index, vec![range], |it| {
                    Pages::of_keys(it, &set, None)
                })
            }
            Subject::Tree(prefix) => {
                let keys = KeySet::from_iter([Span::prefix(prefix.as_bytes())]).within(readable);
                let visits = keys
                    .spans()
                    .iter()
                    .map(|it| store.index_visits(it.keys()))
                    .sum();
                service
                    .visiting(visits, move || self.tree(store, &keys, prefix.len()))
                    .await
            }
            Subject::Session(lease) => self.sessions(store, vec![lease]),
            Subject::Sessions(node) => {
                let owner = Owner::of(&granted, service);
                service
                    .visiting(usize::MAX, move || {
                        let keys = granted.rights.readable();
                        let is_shown = |id| {
                            keys.is_all()
                                || store.is_lease_within(id, keys) && !owner.is_foreign(&store, id)
                        };
                        let all = store
                            .sessions()
                            .filter(|it| node.is_empty() || it.node.eq_ignore_ascii_case(&node));
                        let leases = all.map(|it| it.lease).filter(|id| is_shown(*id)).collect();
                        self.sessions(store, leases)
                    })
                    .await
            }
        })
    }
}

impl Read {
    fn tree(&self, store: Store, keys: &KeySet, skipped: usize) -> Listed {
        let spans = keys.spans();
        let index = spans.iter().map(|it| store.index_of(it.keys())).max();
        let ranges = spans.into_iter().map(|it| RangeRequest {
            key: it.start,
            range_end: it.end.max(vec![0]),
            ..RangeRequest::default()
        });
        let names = self.separator.clone().map(|it| (skipped, it));
        self.listed(store, index.unwrap_or(1), ranges.collect(), |it| {
            Pages::of_keys(it, keys, names)
        })
    }

    fn sessions(&self, store: Store, leases: Vec<i64>) -> Listed {
        let index = store.sessions_index();
        self.listed(store, index, Vec::new(), |it| {
            Pages::of_sessions(it, leases)
        })
    }

    fn listed(
        &self,
        store: Store,
        index: u64,
        ranges: Vec<RangeRequest>,
        pages: impl FnOnce(Store) -> Pages,
    ) -> Listed {
        let revision = store.revision();
        let head = Listing {
            index,
            revision,
            ranges,
            ..Listing::default()
        };
        Listed::new(
            head,
            (index > self.after).then(|| pages(store)),
            self.bytes_max,
        )
    }
}
