//! Health: the response to a successful health probe.

use serde::{Deserialize, Serialize};

/// The response to a successful health probe. A failed probe gets an error response with
/// status 503.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// Always `ok`.
    #[cfg_attr(feature = "openapi", schema(example = "ok"))]
    pub status: String,
}
