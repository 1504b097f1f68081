//! News: puts the changes of instances into the node's timeline, and those of its own into the log.

use dui_catalog::{News, Node, Status};
use dui_node::Handle;

pub(crate) fn log(
    News {
        service,
        id,
        status,
        why,
    }: &News,
) {
    let (service, instance) = (service.as_deref(), id.as_str());
    let reason = Some(why.as_str()).filter(|it| !it.is_empty());
    match status {
        None => {
            tracing::info!(target: "dui", event = "instance_removed", service, instance, reason)
        }
        Some(Status::Passing) => {
            tracing::info!(target: "dui", event = "instance_changed", service, instance, status = "passing");
        }
        Some(status) => {
            let status = status.as_str();
            tracing::warn!(target: "dui", event = "instance_changed", service, instance, status, reason);
        }
    }
}

pub(crate) fn note(
    handle: &Handle,
    owner: &Node,
    News {
        service,
        id,
        status,
        why,
    }: News,
) {
    let kind = match status {
        Some(Status::Passing) => "instance_passing",
        Some(Status::Warning) => "instance_warning",
        Some(Status::Critical) => "instance_critical",
        None => "instance_removed",
    };
    let what = service.as_ref().map_or_else(
        || format!("the node's check {id}"),
        |it| format!("{id} of {it}"),
    );
    let detail = if why.is_empty() {
        what
    } else {
        format!("{what}: {why}")
    };
    handle.note_instance(kind, (owner.id, owner.name.clone()), service, detail);
}
