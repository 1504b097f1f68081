//! Views: numbered member lists on which the managers have agreed.
//!
//! In `GET /v1/members`, each node lists the members as it sees them. Views are the same on
//! all nodes, and in the same order. A view shows a change a little later than the member
//! list. New views are created only while there is a leader.

use serde::{Deserialize, Serialize};

use crate::member::Role;

/// A member of a view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ViewMember {
    /// The id of the node. It never changes.
    pub id: String,
    /// The human-readable name of the node.
    pub name: String,
    /// The peer address of the node.
    pub address: String,
    /// Manager or worker.
    pub role: Role,
}

/// A new view, described by its differences from the view before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct View {
    /// The id of the cluster. Together with `number`, it identifies the view.
    pub cluster_id: String,
    /// The number of the view. The first view has number 1, and there are no gaps.
    pub number: u64,
    /// The revision at which the managers agreed on this view.
    pub revision: u64,
    /// New members, and members with a new name, address or role. In a node's
    /// first view: all members.
    pub joined: Vec<ViewMember>,
    /// The ids of members that have left the cluster voluntarily.
    pub left: Vec<String>,
    /// The ids of members that have failed or that an operator has removed (`dui forget`).
    pub failed: Vec<String>,
}

/// The views that the node still has, the oldest first. A node keeps the last
/// 1,024.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ViewList {
    /// The id of the cluster. `null`: the managers have not created the cluster yet.
    pub cluster_id: Option<String>,
    /// The requested views.
    pub views: Vec<View>,
    /// All members of the newest view.
    pub members: Vec<ViewMember>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_view_reads_as_documented() {
        let text = r#"{"cluster_id":null,"views":[{"cluster_id":"c1","number":3,"revision":12,
            "joined":[{"id":"a1","name":"ann","address":"127.0.0.1:7781","role":"worker"}],
            "left":["b0"],"failed":[],"mood":"good"}],"members":[]}"#;
        let list: ViewList = serde_json::from_str(text).unwrap();
        let view = &list.views[0];
        assert_eq!((view.number, view.joined[0].role), (3, Role::Worker));
        let back = serde_json::to_value(&list).unwrap();
        assert!(back["cluster_id"].is_null());
        assert_eq!(back["views"][0]["left"][0], "b0");
    }
}
