//! Top: who is busy, and what is large.
//!
//! Each node counts for its own clients, and sends nothing until somebody looks. Then one voter asks
//! all members, and adds what its copy of the store says.

mod holders;
mod measure;
pub(crate) mod pressure;
mod rows;
mod survey;

use dui_kv::Level;
use dui_kv::usage::largest_prefixes;

pub use self::pressure::Gauges;
pub(crate) use self::rows::Latest;
pub use self::rows::{Row, Top};
pub(crate) use self::survey::answer;
use super::access::Service;
use super::error::Error;
use super::forward::method::Method;
use super::route::{Call, Effect, Needs, Plan};

const CLIENTS_MAX: usize = 100;
const PREFIXES_MAX: usize = 10;

#[derive(Clone)]
pub(super) struct Ask;

impl Service {
    /// A caller that is no administrator gets only its own row, and prefixes that it may read.
    #[doc(hidden)]
    pub async fn top(&self) -> Result<Top, Error> {
        serde_json::from_slice(&self.call(Ask).await?).map_err(Error::internal)
    }
}

impl Call for Ask {
    type Output = Vec<u8>;

    fn plan(&self) -> Plan {
        Plan::new(Method::Top, Needs::Copy, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        Vec::new()
    }

    async fn run(self, service: &Service) -> Result<Vec<u8>, Error> {
        let granted = service.permit(&service.copy()?, |it| it.level() >= Level::Read)?;
        let (mut top, store) = (service.survey().await?, service.copy()?);
        let own = (
            if granted.is_user { "user" } else { "token" },
            granted.name.as_deref(),
        );
        let is_admin = granted.rights.level() == Level::Admin;
        top.clients
            .retain(|it| is_admin || own == (&*it.kind, Some(&*it.name)));
        top.clients.truncate(CLIENTS_MAX);
        let largest = service.pass(move || largest_prefixes(&store, granted.rights.readable()));
        let largest = largest.await.into_iter().take(PREFIXES_MAX);
        top.prefixes
            .extend(largest.map(|it| (it.prefix, it.keys, it.bytes)));
        serde_json::to_vec(&top).map_err(Error::internal)
    }
}
