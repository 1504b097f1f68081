//! Health: the response to a successful health probe.

use serde::{Deserialize, Serialize};

/// The answer if there is no problem. Otherwise the answer is a problem with status
/// 503.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// Always `ok`.
    #[cfg_attr(feature = "openapi", schema(example = "ok"))]
    pub status: String,
}
