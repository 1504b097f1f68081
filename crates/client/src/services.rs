//! Services: lists instances, and changes those of one node.

use std::time::Duration;

use http_body_util::BodyExt;
use hyper::Method;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, IF_NONE_MATCH};
use tokio::time::timeout;

use crate::client::{Call, Client};
use crate::error::{Error, not_understood};
use crate::instance::{Instance, InstanceList, Registration};
use crate::path::{percent_encode, query};
use crate::sending::within;

/// The node writes a line every 15 s. After a longer silence, its host is gone.
const SILENCE_MAX: Duration = Duration::from_secs(50);
const LINE_BYTES_MAX: usize = 1 << 20;
const HOLD: &str = "/v1/services:hold";

/// Which instances [`Client::services`] returns. The default is all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceQuery {
    /// Only those of this service.
    pub name: Option<String>,
    /// Only those with this tag.
    pub tag: Option<String>,
    /// Only those that should get requests.
    pub healthy: bool,
    /// Waits until the answer has another index than this one, but at most this long (up to 10 min).
    pub after: Option<(u64, Duration)>,
}

impl ServiceQuery {
    /// The healthy instances of one service.
    pub fn healthy(name: impl Into<String>) -> Self {
        Self {
            name: Some(name.into()),
            healthy: true,
            ..Self::default()
        }
    }
}

/// An instance that is registered until this value is dropped, or its process ends.
#[derive(Debug)]
#[must_use = "the instance is removed when this value is dropped"]
pub struct HeldInstance {
    instance: Instance,
    body: Incoming,
}

impl HeldInstance {
    /// The instance at the time of its registration.
    pub fn instance(&self) -> &Instance {
        &self.instance
    }

    /// Resolves when the node no longer holds the instance, as when it restarts.
    /// [`Client::keep_instance`] holds it again then.
    pub async fn ended(&mut self) {
        while let Ok(Some(Ok(_))) = timeout(SILENCE_MAX, self.body.frame()).await {}
    }
}

impl Client {
    /// The instances of the catalog.
    ///
    /// # Errors
    /// See [`Error`]. The methods below can return the same errors. They change the instances of one
    /// node, so a client with several addresses refuses them with [`Error::BadAddress`].
    pub async fn services(&self, wanted: &ServiceQuery) -> Result<InstanceList, Error> {
        let wait = wanted.after.map(|after| after.1).unwrap_or_default();
        let time = self.timeout.saturating_add(wait);
        self.services_within(wanted, time).await
    }

    pub(crate) async fn services_within(
        &self,
        wanted: &ServiceQuery,
        time: Duration,
    ) -> Result<InstanceList, Error> {
        let path = match &wanted.name {
            Some(name) => format!("/v1/services/{}", percent_encode(name)),
            None => "/v1/services".into(),
        };
        let (index, wait_ms) = wanted
            .after
            .map(|it| (it.0.to_string(), format!("{}ms", it.1.as_millis())))
            .unzip();
        let parameters = [
            ("tag", wanted.tag.as_deref()),
            ("healthy", wanted.healthy.then_some("true")),
            ("index", index.as_deref()),
            ("wait", wait_ms.as_deref()),
        ];
        self.json(Call::get(query(&path, &parameters)), time).await
    }

    /// Registers an instance at the node, or replaces the one with the same id.
    pub async fn register(&self, registration: &Registration) -> Result<Instance, Error> {
        self.change(registering("/v1/services", registration)).await
    }

    /// Registers an instance for as long as the result lives. Equal holds share the instance.
    pub async fn hold(&self, registration: &Registration) -> Result<HeldInstance, Error> {
        self.held(registering(HOLD, registration)).await
    }

    /// As [`Client::hold`], but it shares the instance with no equal hold.
    #[doc(hidden)]
    pub async fn hold_alone(&self, registration: &Registration) -> Result<HeldInstance, Error> {
        let call = registering(HOLD, registration).with(IF_NONE_MATCH, "*");
        self.held(call).await
    }

    async fn held(&self, call: Call) -> Result<HeldInstance, Error> {
        self.check_one_node()?;
        let (response, address) = self.answer(&call, self.timeout).await?;
        let (mut body, mut line) = (response.into_body(), Vec::new());
        let first_line = async {
            while !line.contains(&b'\n') && line.len() < LINE_BYTES_MAX {
                let frame = body.frame().await.and_then(Result::ok);
                let frame =
                    frame.ok_or_else(|| not_understood(&address, "the answer has ended"))?;
                line.extend(frame.into_data().unwrap_or_default());
            }
            serde_json::from_slice(&line).map_err(|why| not_understood(&address, why))
        };
        let instance = within(self.timeout, &address, first_line).await?;
        Ok(HeldInstance { instance, body })
    }

    /// Removes an instance of the node. Returns its last state.
    pub async fn deregister(&self, id: &str) -> Result<Instance, Error> {
        self.change(Call::new(Method::DELETE, path_of(id, "")))
            .await
    }

    /// Takes an instance of the node out of all answers.
    pub async fn begin_maintenance(&self, id: &str, reason: &str) -> Result<Instance, Error> {
        let path = query(&path_of(id, "/maintenance"), &[("reason", Some(reason))]);
        self.change(Call::new(Method::PUT, path)).await
    }

    /// Ends the maintenance of an instance of the node.
    pub async fn end_maintenance(&self, id: &str) -> Result<Instance, Error> {
        self.change(Call::new(Method::DELETE, path_of(id, "/maintenance")))
            .await
    }

    /// Renews the TTL checks of an instance. `status` is `passing`, `warning` or `critical`.
    pub async fn heartbeat(&self, id: &str, status: &str, note: &str) -> Result<Instance, Error> {
        let parameters = [("status", Some(status)), ("note", Some(note))];
        let path = query(&path_of(id, "/heartbeat"), &parameters);
        self.change(Call::new(Method::POST, path).repeatable())
            .await
    }

    async fn change(&self, call: Call) -> Result<Instance, Error> {
        self.check_one_node()?;
        self.json(call, self.timeout).await
    }

    fn check_one_node(&self) -> Result<(), Error> {
        match self.nodes.count() {
            1 => Ok(()),
            count => Err(Error::BadAddress {
                given: format!("{count} addresses"),
                why: "an instance belongs to one node, so give only the address of that one",
            }),
        }
    }
}

fn registering(path: &str, registration: &Registration) -> Call {
    // This cannot fail, because all keys of its maps are strings.
    let body = serde_json::to_vec(registration).unwrap_or_default();
    Call::new(Method::POST, path)
        .with(CONTENT_TYPE, "application/json")
        .body(body)
        .repeatable()
}

fn path_of(id: &str, rest: &str) -> String {
    format!("/v1/instances/{}{rest}", percent_encode(id))
}
