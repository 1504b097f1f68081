//! Instances: the metrics of the instances that are registered at this node.

use dui_services::Services;
use dui_services::catalog::Status;

use super::page::Page;

#[derive(Debug, Default)]
pub(crate) struct Instances {
    statuses: Vec<Status>,
    unpublished: usize,
}

impl Instances {
    pub(crate) fn of(services: &Services) -> Option<Self> {
        let statuses =
            services.read_own(|owner, _| owner.instances().map(|it| it.status()).collect());
        Some(Self {
            statuses: statuses.ok()?,
            unpublished: services.unpublished(),
        })
    }
}

impl Page {
    pub(super) fn instances(&mut self, instances: &Instances) {
        let name = "dui_instances";
        self.family(
            name,
            "gauge",
            "Instances that are registered at this node, by status.",
        );
        for status in [Status::Passing, Status::Warning, Status::Critical] {
            let count = instances
                .statuses
                .iter()
                .filter(|it| **it == status)
                .count();
            self.sample(name, &[("status", status.as_str())], count);
        }
        let help = "Changes of this node's instances that it could not publish.";
        self.one(
            "dui_instances_unpublished",
            "gauge",
            help,
            instances.unpublished,
        );
    }
}
