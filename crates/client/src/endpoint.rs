//! Endpoints: the URLs at which clients reach the members.

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::member::Role;
use crate::path::query;

/// The client URLs of members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct EndpointList {
    /// The live members that have answered, sorted by name.
    pub endpoints: Vec<Endpoint>,
}

/// Where clients reach a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Endpoint {
    /// The id of the member.
    pub id: String,
    /// The name of the member.
    pub name: String,
    /// The member's `--advertise-client-url`, or else its IP address with its client port.
    #[cfg_attr(feature = "openapi", schema(example = "http://10.0.0.2:7777"))]
    pub url: String,
}

impl Client {
    /// The client URLs of the live members. `member` selects one, as in [`Client::member`], and
    /// `role` selects those with this role. A member that does not answer is left out.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn endpoints(
        &self,
        member: Option<&str>,
        role: Option<Role>,
    ) -> Result<EndpointList, Error> {
        let parameters = [("member", member), ("role", role.map(Role::as_str))];
        self.get(&query("/v1/endpoints", &parameters)).await
    }
}
