//! Keys: the fingerprints of the members' cluster keys and managers' keys.

use serde::{Deserialize, Serialize};

use crate::member::{MemberState, Role};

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

/// The keys of all members, and which steps of a key rotation are safe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = KeyList))]
pub struct AllKeys {
    /// All members, in any state, sorted by name.
    pub members: Vec<MemberKeys>,
    /// All cluster keys of the live members.
    pub keys: Vec<KeyUse>,
    /// The managers' keys. Absent if the responding node has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub managers: Option<ManagersKeyList>,
}

/// The managers' keys of all members, and which steps of an adoption or a rotation are safe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ManagersKeyList {
    /// All members, in any state, sorted by name.
    pub members: Vec<MemberManagersKeys>,
    /// All managers' keys of the live members.
    pub keys: Vec<ManagersKeyUse>,
    /// Whether it is safe to demand the proof: every live manager signs, and every live member has
    /// the keys that sign.
    pub may_demand: bool,
    /// Whether every live member demands the proof.
    pub demanded: bool,
}

/// The managers' keys of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberManagersKeys {
    /// The id of the node.
    pub id: String,
    /// The human-readable name of the node.
    pub name: String,
    /// Manager or worker.
    pub role: Role,
    /// The state of the member, as the responding node sees it.
    pub state: MemberState,
    /// Whether the member has answered. If not, it is away or runs an older version, and the
    /// following fields are empty.
    pub known: bool,
    /// The fingerprint of the key with which the member signs.
    pub signs: Option<String>,
    /// The fingerprints of the keys whose signatures the member accepts.
    pub keys: Vec<String>,
    /// Whether the member demands the proof.
    pub demands: bool,
}

/// How the live members use one managers' key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ManagersKeyUse {
    /// The fingerprint of the key.
    pub key: String,
    /// The ids of the live members that sign with this key.
    pub signs_on: Vec<String>,
    /// The ids of the live members that are not known to have this key.
    pub missing_on: Vec<String>,
    /// Whether it is safe to sign with this key: every live member has it.
    pub may_sign: bool,
    /// Whether it is safe to remove this key: every live manager signs with another one.
    pub may_be_removed: bool,
}
