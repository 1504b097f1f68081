//! Names: finds the names of members, because some answers have only their ids.

use std::collections::BTreeMap;

use dui_client::{Client, Error, Member, View, ViewList};

/// The names of members, by their ids.
#[derive(Default)]
pub(crate) struct Names(BTreeMap<String, String>);

impl Names {
    /// Reads the names of all members from a node.
    pub(crate) async fn of_members(client: &Client) -> Result<Self, Error> {
        let members = client.members(&[]).await?.into_iter();
        Ok(Self(members.map(|it| (it.id, it.name)).collect()))
    }

    pub(crate) fn know(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    pub(crate) fn learn(&mut self, list: &ViewList) {
        for view in &list.views {
            self.learn_view(view);
        }
    }

    pub(crate) fn learn_view(&mut self, view: &View) {
        let joined = view.joined.iter();
        self.0
            .extend(joined.map(|it| (it.id.clone(), it.name.clone())));
    }

    pub(crate) fn learn_member(&mut self, member: &Member) {
        self.0.insert(member.id.clone(), member.name.clone());
    }

    /// Returns the name of the member with this id. If the name is unknown, returns the first
    /// digits of the id.
    pub(crate) fn of<'a>(&'a self, id: &'a str) -> &'a str {
        let name = self.0.get(id).map(String::as_str);
        name.unwrap_or_else(|| id.get(..8).unwrap_or(id))
    }
}
