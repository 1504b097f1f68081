//! History: who has changed which keys and when, and what was there before.

use dui_kv::history::{Ask, Moment, Page};
use dui_kv::{KeySet, Rights};
use dui_leader::Author;
use prost::Message;

use super::access::Service;
use super::error::Error;
use super::forward::method::Method;
use super::rights::identity::Granted;
use super::route::{Call, Effect, Needs, Plan};
use crate::clock;

impl Service {
    #[doc(hidden)]
    pub async fn history(&self, ask: Ask) -> Result<Page, Error> {
        self.call(ask).await
    }

    pub(super) fn author(&self, granted: &Granted) -> Author {
        Author {
            name: granted.name.clone(),
            is_user: granted.is_user,
            address: self.identity().address(),
            node: self.identity().forwarder().unwrap_or(self.replica().me),
        }
    }
}

impl Call for Ask {
    type Output = Page;

    fn plan(&self) -> Plan {
        let needs = match self.at {
            Some(Moment::UnixMs(_) | Moment::AgoMs(_)) => Needs::Leader,
            Some(Moment::Revision(_)) | None => Needs::CurrentCopy,
        };
        Plan::new(Method::History, needs, Effect::Reads)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::History, self.key.as_bytes())
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Page, Error> {
        let (store, span) = (service.consistent.read_here().await?, self.span());
        let are_enough = |it: &Rights| match self.at {
            Some(_) => it.readable().covers(span.keys()),
            None => !KeySet::from_iter([span.clone()])
                .within(it.readable())
                .spans()
                .is_empty(),
        };
        let rights = service.permit(&store, are_enough)?.rights;
        let visits = store.index_visits(span.keys());
        let read = move || store.history(&self, rights.readable(), clock::wall_ms());
        Ok(service.visiting(visits, read).await)
    }
}
