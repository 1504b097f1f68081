//! Instances: the JSON of the catalog of services.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// An instance to register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Registration {
    /// The name of the service: up to 255 letters, digits, `-`, `_`, `.` and `:`.
    #[cfg_attr(feature = "openapi", schema(example = "web"))]
    pub name: String,
    /// The port of the instance, or 0.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(maximum = 65_535))]
    pub port: u16,
    /// Unique on its node. Default: `NAME-PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// An IP address or a host name. Default: the address of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Words by which lookups can select the instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Any further facts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
    /// Its share of the requests. Default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
    /// Its share while a check warns. Default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning_weight: Option<u16>,
    /// At most 16. Without any, the instance is healthy while its node is up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ServiceCheck>,
}

/// How a node checks an instance. It has exactly one of `http`, `tcp`, `grpc` and `ttl`.
/// Durations are texts such as `10s`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct ServiceCheck {
    /// Unique on its node. Default: `service:ID`, with a number if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// A URL, or a path at the instance. The status 2xx passes, and 429 warns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// `HOST:PORT`, or an empty text for the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp: Option<String>,
    /// The longest time between two heartbeats.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
    /// The time between two runs. Default 10s, at least 500ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// The longest time of one run. Default 5s, at most 1m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// `GET`, the default, `HEAD`, `POST` or `OPTIONS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Headers of the request. They stay on the node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The status before the first result. Default: `critical`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// The instance is removed when the check has been critical for this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deregister_after: Option<String>,
    /// As `tcp`, for gRPC's health protocol. `/SERVICE` can follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<String>,
    /// The body of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Whether a redirect fails. Otherwise one within the same host and port is followed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disable_redirects: Option<bool>,
    /// Whether a check by `tcp` or `grpc` uses TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
    /// The name by which TLS asks for the server. Default: the host of the target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_server_name: Option<String>,
    /// Whether an authority of the node's host must vouch for the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_verify: Option<bool>,
    /// So many runs in a row must fail before it warns. Default: failures do not make it warn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures_before_warning: Option<u16>,
    /// So many runs in a row must fail before it is critical. Default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures_before_critical: Option<u16>,
    /// So many runs in a row must succeed before it recovers. Default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successes_before_passing: Option<u16>,
}

/// An instance of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Instance {
    /// The name of the service.
    pub name: String,
    /// Unique on its node.
    pub id: String,
    /// The name of its node. Namesakes have a part of their id appended.
    pub node: String,
    /// The id of its node.
    pub node_id: String,
    /// Its IP address or host name.
    pub address: String,
    /// Its port, or 0.
    pub port: u16,
    /// Its tags.
    pub tags: Vec<String>,
    /// Any further facts.
    pub meta: BTreeMap<String, String>,
    /// Its share of the requests now.
    pub weight: u16,
    /// `passing`, `warning` or `critical`. A critical instance must get no requests.
    pub status: String,
    /// What is wrong with it, for people.
    pub why: Option<String>,
    /// The reason, while it or its node is in maintenance.
    pub maintenance: Option<String>,
    /// The state of each check.
    pub checks: Vec<InstanceCheck>,
}

/// The state of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct InstanceCheck {
    /// Unique on its node.
    pub id: String,
    /// `http`, `tcp`, `grpc`, `ttl` or `command`.
    pub kind: String,
    /// `passing`, `warning` or `critical`.
    pub status: String,
    /// Why it does not pass.
    pub reason: String,
}

/// Instances, as one node sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct InstanceList {
    /// The instances, sorted by service.
    pub instances: Vec<Instance>,
    /// A hash of the instances. Pass it to any node, to wait until they differ.
    pub index: u64,
}

impl Registration {
    /// An instance without checks, at the address of its node.
    pub fn new(name: impl Into<String>, port: u16) -> Self {
        Self {
            name: name.into(),
            port,
            ..Self::default()
        }
    }
}

impl Instance {
    /// Whether it should get requests.
    pub fn is_healthy(&self) -> bool {
        matches!(self.status.as_str(), "passing" | "warning")
    }
}
