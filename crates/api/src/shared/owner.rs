//! Owner: finds the node to which an entry under `dui/` belongs.
//!
//! Nodes publish data about themselves in such entries: their tags in `dui/tags/ID`, and the
//! fingerprints of their cluster keys in `dui/keys/ID`. Other nodes rely on this data, so writes to
//! these entries are restricted.
//!
//! A client with the role `write` can change only the tags of the node that receives its request.
//! The fingerprints of a node can be changed only by that node, or by a client with the role
//! `admin`. This stricter rule is needed because operators rely on the fingerprints when they
//! remove a cluster key.

use dui_client::Code;
use dui_kv::Level;
use dui_node::core::EntryKey;

use crate::access::auth::{Principal, Role};
use crate::access::permission::check_key;
use crate::app::App;
use crate::exchange::ask::ask;
use crate::exchange::refusal::Refusal;

/// The key prefix of the entries in which nodes publish data about themselves.
const PREFIX: &str = "dui/";
/// The key prefix of the entries that store the fingerprints of cluster keys.
const FINGERPRINTS: &str = "dui/keys/";

/// Returns a refusal if the entry belongs to a node, and the client is not allowed to write it.
pub(super) async fn check(app: &App, client: &Principal, key: &EntryKey) -> Result<(), Refusal> {
    check_key(app, client, Level::Write, key.as_str())?;
    if client.role() == Role::Admin || !key.as_str().starts_with(PREFIX) {
        return Ok(());
    }
    if key.as_str().starts_with(FINGERPRINTS) {
        let detail = "only the node itself writes the fingerprints of its cluster keys: to correct them, use a token with the role admin";
        return Err(Refusal::new(Code::NotOwner, detail));
    }
    if key.as_str().starts_with(dui_services::catalog::PREFIX) {
        let detail = "only the node itself writes the entries of its instances: use /v1/services";
        return Err(Refusal::new(Code::NotOwner, detail));
    }
    let id = ask(app.handle().this()).await?.member.id.to_string();
    if owner(key.as_str()) == Some(id.as_str()) {
        return Ok(());
    }
    let detail = "keys under dui/ belong to nodes, and this key does not belong to this node: write it on the node that owns it, or use a token with the role admin";
    Err(Refusal::new(Code::NotOwner, detail))
}

/// The id in a key `dui/KIND/ID`. More text may follow after a slash.
fn owner(key: &str) -> Option<&str> {
    key.split('/').nth(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owner_stands_behind_the_kind() {
        for (key, id) in [
            ("dui/tags/7f3a", Some("7f3a")),
            ("dui/keys/7f3a", Some("7f3a")),
            ("dui/tags/7f3a/more", Some("7f3a")),
            ("dui/tags", None),
            ("dui//7f3a", Some("7f3a")),
            ("dui/tags/x/7f3a", Some("x")),
        ] {
            assert_eq!(owner(key), id, "{key}");
        }
    }
}
