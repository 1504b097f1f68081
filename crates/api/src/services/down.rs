//! Down: the condition for services without a healthy instance.
//!
//! It is no condition of the node's own model, because clients differ in the services they may see.

use dui_client::HealthCondition;
use dui_kv::Level;
use dui_services::catalog::{Catalog, Listed};

use super::access::may;
use crate::access::auth::Principal;
use crate::app::App;

const NAMES_MAX: usize = 10;

pub(crate) fn condition(app: &App, client: &Principal) -> Option<HealthCondition> {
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
    let mut it = HealthCondition::default();
    it.remedy = format!("\"dui services {}\" says why", names.first()?);
    it.cause = match &names[..] {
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
    (it.name, it.severity) = ("service_down".into(), "warning".into());
    it.node = services.read_own(|_, node| node.name.clone()).ok()?;
    Some(it)
}
