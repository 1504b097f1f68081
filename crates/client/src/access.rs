//! Access: the tokens, the invitations and the protections of a cluster.

use std::net::IpAddr;

use hyper::Method;
use hyper::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};

use crate::client::{Call, Client, OPERATE_TIMEOUT};
use crate::error::Error;
use crate::path::percent_encode;
use crate::sending::{body, within};

/// How a node and its cluster are protected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Protection {
    /// Whether the traffic between nodes is encrypted.
    pub cluster_key: bool,
    /// Whether the node demands that managers prove their role.
    pub managers_key: bool,
    /// Whether each request needs a token.
    pub tokens: bool,
    /// Whether the client port has TLS.
    pub tls: bool,
    /// The certificate of the cluster's own authority, as PEM. `null` without `dui init`.
    pub ca: Option<String>,
    /// The URL of this node's dashboard.
    pub dashboard: String,
    /// How many managers vote.
    pub voters: u64,
    /// How many more voters may fail. `null` if no majority is alive.
    pub survives: Option<u64>,
}

/// The request for a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewToken {
    /// 1 to 64 letters, digits, `.`, `_` and `-`. The logs show it.
    pub name: String,
    /// `read`, `write` or `admin`.
    pub role: String,
    /// Limits the token to the keys with these prefixes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<String>,
    /// Limits the token to these services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<String>,
    /// Prefixes that it may only read. An empty one stands for all keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_prefixes: Vec<String>,
    /// Services that it may only look up. `*` stands for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_services: Vec<String>,
    /// A client certificate whose issuer has the common name `dui token`, as PEM. It stands for the
    /// token, which then has no secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Limits the size of the consistent entries with its prefixes. It needs the role `write`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// How long the token lasts, such as `90d`: 1 s to 10 years. Default: until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
}

/// A token that the cluster keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ApiToken {
    /// The name.
    pub name: String,
    /// `read`, `write` or `admin`.
    pub role: String,
    /// The prefixes of keys to which it is limited.
    pub prefixes: Vec<String>,
    /// The services to which it is limited.
    pub services: Vec<String>,
    /// Prefixes that it may only read. An empty one stands for all keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_prefixes: Vec<String>,
    /// Services that it may only look up. `*` stands for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_services: Vec<String>,
    /// Only if it has one: the limit for the consistent entries with its prefixes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// When it was made, in RFC 3339 format.
    pub created_at: String,
    /// When it ends. `null` if it lasts until it is revoked.
    pub expires_at: Option<String>,
    /// Only when it is made: the secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Only when it is made: the secret with the way to the cluster, for `dui context add`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// The tokens that the cluster keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TokenList {
    /// The tokens that have not expired, sorted by name.
    pub tokens: Vec<ApiToken>,
}

/// The request for an invitation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewInvitation {
    /// `manager`, or by default `worker`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// How long hosts can join with it: 1 s to 10 years. Default `24h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
    /// How many hosts can join with it. Default: any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<u32>,
    /// Up to 8 more host names or IP addresses for the certificates of these hosts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tls_names: Vec<String>,
}

/// The right to join a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Invitation {
    /// Names the invitation. It is no secret.
    pub id: String,
    /// `manager` or `worker`.
    pub role: String,
    /// When it was made, in RFC 3339 format.
    pub created_at: String,
    /// When it ends.
    pub expires_at: String,
    /// How many hosts have joined with it.
    pub used: u32,
    /// How many can. `null` for any number.
    pub uses: Option<u32>,
    /// More names for their certificates.
    pub tls_names: Vec<String>,
    /// Only when it is made: the secret argument of `dui join`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

/// The invitations with which a host can still join.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct InvitationList {
    /// The oldest comes first.
    pub invitations: Vec<Invitation>,
    /// How many others have expired, are used up or were revoked.
    pub ended: u64,
}

/// The hosts that can get the cluster key, whether their nodes run or not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct HostList {
    /// In the order in which they joined.
    pub hosts: Vec<JoinedHost>,
}

/// How far the latest change of the tokens or of the cluster key has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Rollout {
    /// How many steps remain until no expelled host has a cluster key. A change of the key has three.
    pub steps_left: u64,
    /// The names of the live members that have not confirmed the change yet.
    pub waiting: Vec<String>,
    /// The same for members that have failed or left. They get it when they return.
    pub absent: Vec<String>,
}

/// A host that has joined a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct JoinedHost {
    /// Names the host for `dui expel`. It is not the id of its node.
    pub id: String,
    /// Its name when it joined.
    pub name: String,
    /// `manager` or `worker`.
    pub role: String,
    /// Its last address.
    pub ip: String,
    /// When it joined, in RFC 3339 format.
    pub joined_at: String,
    /// The id of its invitation. `null` for the host of `dui init`.
    pub invitation: Option<String>,
}

/// The result of expelling a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Expulsion {
    /// The host, once for each time that it has joined. Its invitations are revoked.
    pub expelled: Vec<JoinedHost>,
    /// The other hosts that have joined with those invitations, the latest first.
    pub same_invitation: Vec<JoinedHost>,
}

impl Client {
    /// How the node and its cluster are protected.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn protection(&self) -> Result<Protection, Error> {
        self.get("/v1/protection").await
    }

    /// Makes a token that all nodes accept.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn create_token(&self, new: &NewToken) -> Result<ApiToken, Error> {
        self.json(post("/v1/tokens", new), OPERATE_TIMEOUT).await
    }

    /// The tokens that the cluster keeps.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn tokens(&self) -> Result<TokenList, Error> {
        self.json(Call::get("/v1/tokens"), OPERATE_TIMEOUT).await
    }

    /// Ends a token, and its open requests.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn revoke_token(&self, name: &str) -> Result<Rollout, Error> {
        self.json(delete("/v1/tokens", name), OPERATE_TIMEOUT).await
    }

    /// Makes an invitation. The node must be a manager.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn invite(&self, new: &NewInvitation) -> Result<Invitation, Error> {
        self.json(post("/v1/invitations", new), OPERATE_TIMEOUT)
            .await
    }

    /// The invitations with which a host can still join.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn invitations(&self) -> Result<InvitationList, Error> {
        self.json(Call::get("/v1/invitations"), OPERATE_TIMEOUT)
            .await
    }

    /// Ends an invitation. The hosts that have joined with it stay.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn revoke_invitation(&self, id: &str) -> Result<Invitation, Error> {
        self.json(delete("/v1/invitations", id), OPERATE_TIMEOUT)
            .await
    }

    /// The hosts that have joined, and are not expelled.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn hosts(&self) -> Result<HostList, Error> {
        self.json(Call::get("/v1/hosts"), OPERATE_TIMEOUT).await
    }

    /// Shuts a host out, and begins a change of the cluster key: see [`Self::rollout`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn expel(&self, id_or_name: &str) -> Result<Expulsion, Error> {
        let path = format!("/v1/members/{}/expel", percent_encode(id_or_name));
        self.json(Call::new(Method::POST, path).repeatable(), OPERATE_TIMEOUT)
            .await
    }

    /// How far the latest change of the tokens or of the cluster key has come.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn rollout(&self) -> Result<Rollout, Error> {
        self.json(Call::get("/v1/rollout"), OPERATE_TIMEOUT).await
    }

    /// Begins a change of the cluster key, in a cluster of `dui init`. See [`Self::rollout`].
    ///
    /// # Errors
    /// Any [`Error`].
    pub async fn rotate_key(&self) -> Result<Rollout, Error> {
        let call = Call::new(Method::POST, "/v1/keys/rotate").repeatable();
        self.json(call, OPERATE_TIMEOUT).await
    }

    /// Accepts only a node whose certificate has `name`, and is signed by an authority that the node
    /// sends along and that `is_ours` recognises. Dates do not count, so no clock matters.
    #[cfg(feature = "tls")]
    #[doc(hidden)]
    #[must_use]
    pub fn pinned(
        mut self,
        name: &'static str,
        is_ours: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.reach.trust.pin(std::sync::Arc::new(is_ours));
        self.reach.server_name = name.try_into().ok();
        self.reconnected()
    }

    /// Connects from this address of the host.
    #[doc(hidden)]
    #[must_use]
    pub fn with_source(mut self, ip: IpAddr) -> Self {
        self.reach.source = Some(ip);
        self.reconnected()
    }

    /// The request with which a node gets its keys. It is sent once.
    #[doc(hidden)]
    pub async fn visit(&self, request: Vec<u8>) -> Result<bytes::Bytes, Error> {
        let (call, address) = (
            Call::new(Method::POST, "/join").body(request),
            self.address(),
        );
        let answer = async { body(self.send(&call, address).await?, address).await };
        within(self.timeout, address, answer).await
    }
}

fn post(path: &str, request: &impl Serialize) -> Call {
    let body = serde_json::to_vec(request).expect("texts and numbers are JSON");
    Call::new(Method::POST, path)
        .with(CONTENT_TYPE, "application/json")
        .body(body)
}

fn delete(path: &str, name: &str) -> Call {
    Call::new(Method::DELETE, format!("{path}/{}", percent_encode(name)))
}
