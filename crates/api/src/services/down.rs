//! Down: the condition for services without a healthy instance.
//!
//! The node does not find it by itself, because clients differ in the services they may see.

use dui_kv::Level;
use dui_node::health::{Condition, Kind, Severity};
use dui_services::catalog::{Catalog, Listed};

use super::access::may;
use crate::access::auth::Principal;
use crate::app::App;

const NAMES_MAX: usize = 10;

pub(crate) fn condition(app: &App, client: &Principal) -> Option<Condition> {
    let services = app.services().ok()?;
    let down = |catalog: &Catalog| {
        let is_down = |name: &&str| {
            let all = catalog.look_up(name, |_| true);
            !all.is_empty() && !all.iter().any(Listed::is_healthy)
        };
        let visible = catalog
            .names()
            .filter(|it| may(client, Level::Read, Some(it)));
        visible
            .filter(is_down)
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let names = services.read(down).ok()?;
    let first = names.first()?;
    let cause = match &names[..] {
        [one] => format!("the service {one} has no healthy instance"),
        _ => {
            let shown = names[..names.len().min(NAMES_MAX)].join(", ");
            let more = if names.len() > NAMES_MAX { ", …" } else { "" };
            format!(
                "{} services have no healthy instance: {shown}{more}",
                names.len()
            )
        }
    };
    let mut it = Kind::ServiceDown.of(Severity::Warning, cause).about(first);
    it.node = services.read_own(|_, node| node.name.clone()).ok()?;
    Some(it)
}
