//! Top: who is busy, and what is large.
//!
//! Each node counts for its own clients, and sends nothing until somebody looks. Then one voter asks
//! all members, and adds what its copy of the store says.

mod holders;
pub(crate) mod pressure;
mod survey;

use dui_core::NodeId;
use dui_kv::Level;
use dui_kv::usage::largest_prefixes;
use serde::{Deserialize, Serialize};

pub use self::pressure::Gauges;
pub(crate) use self::survey::{Latest, answer};
use super::access::Service;
use super::error::Error;
use super::forward::method::Method;
use super::route::{Call, Effect, Needs, Plan};
use crate::limits::shares::Consumer;

const CLIENTS_MAX: usize = 100;
const PREFIXES_MAX: usize = 10;

/// Nodes send these types as JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Top {
    /// The costliest first.
    pub clients: Vec<Row>,
    /// Each with its keys and bytes.
    pub prefixes: Vec<(Vec<u8>, u64, u64)>,
    /// How many live members have not answered.
    pub silent: u64,
}

/// The fractions are rates for a second.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Row {
    pub kind: String,
    pub name: String,
    pub requests: f32,
    pub bytes: f32,
    /// Roughly microseconds.
    pub cost: f32,
    pub refusals: f32,
    pub watches: u64,
    pub leases: u64,
    pub stored_bytes: Option<u64>,
    pub quota_bytes: Option<u64>,
}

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
        Plan(Method::Top, Needs::Copy, Effect::Reads)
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

/// The kind of a client, and its name for people.
fn described(
    client: &Consumer,
    name_of: impl Fn(NodeId) -> Option<String>,
) -> (&'static str, String) {
    match client {
        Consumer::Host(ip) => ("address", ip.to_string()),
        Consumer::Named(name) => match name.split_once(':') {
            Some(("user", user)) => ("user", user.into()),
            Some(("node", id)) if let Ok(node) = id.parse() => {
                ("node", name_of(node).unwrap_or_else(|| id.into()))
            }
            _ => ("token", name.to_string()),
        },
    }
}
