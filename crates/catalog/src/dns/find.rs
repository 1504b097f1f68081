//! Find: what the catalog has for a subject.

use super::endpoint::{Endpoint, Finding};
use super::subject::Subject;
use crate::catalog::{Catalog, Listed, Presence};

impl Subject {
    /// What the catalog has. The leaders of elections are not in it.
    pub fn find(&self, catalog: &Catalog) -> Finding {
        match self {
            Self::Zone | Self::Branch => Finding::Endpoints(Vec::new()),
            Self::Service(name, None) => service(catalog, name),
            Self::Service(name, Some(tag)) => service(catalog, &format!("{tag}.{name}")),
            Self::Node(name) => {
                let up = catalog.named(name).filter(|it| it.presence == Presence::Up);
                finding(up.map(|it| Endpoint::at(it.address.ip())).collect(), || {
                    let mut all = catalog.nodes();
                    all.any(|it| it.presence == Presence::Up && is_below(&it.name, name))
                })
            }
            Self::Address(ip) => Finding::Endpoints(vec![Endpoint::at(*ip)]),
            Self::Leader(_) | Self::Server | Self::Unknown => Finding::Nothing,
        }
    }
}

/// Both a tag and a name can have dots. The longest name of a service wins, because it takes a right
/// to register a name, but anybody can choose a tag.
fn service(catalog: &Catalog, full: &str) -> Finding {
    let tagged = || {
        full.match_indices('.')
            .map(|(at, _)| (&full[..at], &full[at + 1..]))
    };
    let all = match tagged().find(|(_, name)| catalog.has(name)) {
        Some((tag, name)) if !catalog.has(full) => catalog.look_up(name, |it| it.has_tag(tag)),
        _ => catalog.look_up(full, |_| true),
    };
    let healthy = all.iter().filter(|it| it.is_healthy());
    finding(healthy.map(Endpoint::of).collect(), || {
        let by_tag = tagged().map(|(tag, name)| {
            catalog.look_up(name, |it| it.tags.iter().any(|own| is_below(own, tag)))
        });
        let by_name = catalog.names().filter(|name| is_below(name, full));
        let by_name = by_name.map(|name| catalog.look_up(name, |_| true));
        by_tag
            .chain(by_name)
            .any(|all| all.iter().any(Listed::is_healthy))
    })
}

/// NXDOMAIN would also deny the names below (RFC 8020).
fn finding(found: Vec<Endpoint>, has_names_below: impl FnOnce() -> bool) -> Finding {
    match found.is_empty() && !has_names_below() {
        true => Finding::Nothing,
        false => Finding::Endpoints(found),
    }
}

fn is_below(name: &str, parent: &str) -> bool {
    let at = name.len().checked_sub(parent.len() + 1);
    let end = at.and_then(|at| name.get(at..)?.strip_prefix('.'));
    end.is_some_and(|end| end.eq_ignore_ascii_case(parent))
}
