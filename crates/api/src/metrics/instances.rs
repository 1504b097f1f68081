//! Instances: the metrics of the instances at this node, and on a voter those of each service.

use dui_services::Services;
use dui_services::catalog::{Catalog, Status};

use super::page::Page;

/// So many services get a series: those with the fewest healthy instances.
const SERVICES_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Instances {
    statuses: Vec<Status>,
    unpublished: usize,
    healthy: Vec<(usize, String)>,
}

impl Instances {
    pub(crate) fn of(services: &Services, is_voter: bool) -> Option<Self> {
        let statuses =
            services.read_own(|owner, _| owner.instances().map(|it| it.status()).collect());
        Some(Self {
            statuses: statuses.ok()?,
            unpublished: services.unpublished(),
            healthy: if is_voter {
                services.read(healthy).ok()?
            } else {
                Vec::new()
            },
        })
    }
}

fn healthy(catalog: &Catalog) -> Vec<(usize, String)> {
    let count = |name: &str| {
        let all = catalog.look_up(name, |_| true);
        let healthy = all.iter().filter(|it| it.is_healthy()).count();
        (!all.is_empty()).then(|| (healthy, name.to_owned()))
    };
    let mut all = Vec::from_iter(catalog.names().filter_map(count));
    all.sort();
    all.truncate(SERVICES_MAX);
    all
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
        let name = "dui_service_healthy_instances";
        self.family(
            name,
            "gauge",
            "Healthy instances of each service in the cluster.",
        );
        for (count, service) in &instances.healthy {
            // The Prometheus Operator sets a label `service` of its own.
            self.sample(name, &[("name", service)], count);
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
