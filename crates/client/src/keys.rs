//! Keys: the fingerprints of the members' cluster keys.

use serde::{Deserialize, Serialize};

use crate::member::MemberState;

/// The cluster keys of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberKeys {
    /// The id of the node. It never changes.
    pub id: String,
    /// The human-readable name of the node.
    pub name: String,
    /// The state of the member, as the responding node sees it.
    pub state: MemberState,
    /// The fingerprints of the member's keys. The first key encrypts, and every key decrypts.
    /// Empty: the member does not encrypt. `null`: the keys are not known, because the member has
    /// just started, was absent from the cluster for a day, or runs an older version of dui.
    pub keys: Option<Vec<String>>,
}

/// How the live members use one key. If the keys of a member are unknown, any key change might
/// disconnect that member. So such a member is listed in both `first_on` and `missing_on`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyUse {
    /// The fingerprint of the key.
    pub key: String,
    /// The ids of the live members that encrypt with this key.
    pub first_on: Vec<String>,
    /// The ids of the live members that do not have this key.
    pub missing_on: Vec<String>,
    /// Whether it is safe to make this key the first key, which encrypts. This is true if
    /// every live member has the key.
    pub may_be_first: bool,
    /// Whether it is safe to remove this key. This is true if no live member encrypts with
    /// the key.
    pub may_be_removed: bool,
}

/// The cluster keys of all members, and which steps of a key rotation are safe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyList {
    /// All members, in any state, sorted by name.
    pub members: Vec<MemberKeys>,
    /// All keys of the live members.
    pub keys: Vec<KeyUse>,
}
