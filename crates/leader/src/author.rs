//! Author: names the caller of a write, for the history.

use std::net::IpAddr;
use std::sync::Arc;

use dui_core::NodeId;
use dui_managers::state::State;

pub struct Author {
    /// The token or user, as this leader has verified it.
    pub name: Option<Arc<str>>,
    pub is_user: bool,
    pub address: Option<IpAddr>,
    /// The node that the caller has asked.
    pub node: NodeId,
}

impl Author {
    /// Such as `deploy@10.0.0.7`. A caller on the host of its node has the name of that node instead.
    pub(crate) fn text(&self, state: &State) -> String {
        let address = self.address.map(|it| it.to_canonical());
        let host = match address.filter(|it| !it.is_loopback()) {
            Some(address) => &address.to_string(),
            None if let Some(member) = state.members().get(&self.node) => &member.name,
            None => &self.node.to_string(),
        };
        let kind = if self.is_user { "user:" } else { "" };
        [kind, self.name.as_deref().unwrap_or_default(), "@", host].concat()
    }
}
