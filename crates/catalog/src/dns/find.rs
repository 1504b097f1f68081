//! Find: what the catalog has for a subject.

use super::endpoint::{Endpoint, Finding};
use super::subject::Subject;
use crate::catalog::{Catalog, Listed, Presence};

impl Subject {
    /// What the catalog has. The leaders of elections are not in it.
    pub fn find(&self, catalog: &Catalog) -> Finding {
        match self {
            Self::Zone | Self::Branch => Finding::Endpoints(Vec::new()),
            Self::Service(..) | Self::Near(_) => self
                .of_service()
                .map_or(Finding::Nothing, |(full, is_near)| {
                    service(catalog, &full, is_near)
                }),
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

    /// The tag and the name of a service, and whether near instances are preferred.
    pub(super) fn of_service(&self) -> Option<(String, bool)> {
        match self {
            Self::Service(name, None) => Some((name.clone(), false)),
            Self::Service(name, Some(tag)) => Some((format!("{tag}.{name}"), false)),
            Self::Near(full) => Some((full.clone(), true)),
            _ => None,
        }
    }
}

/// Both a tag and a name can have dots. The longest name of a service wins, because it takes a right
/// to register a name, but anybody can choose a tag.
pub(super) fn service_in<'a>(catalog: &Catalog, full: &'a str) -> (&'a str, Option<&'a str>) {
    match tagged(full).find(|(_, name)| catalog.has(name)) {
        Some((tag, name)) if !catalog.has(full) => (name, Some(tag)),
        _ => (full, None),
    }
}

fn tagged(full: &str) -> impl Iterator<Item = (&str, &str)> {
    full.match_indices('.')
        .map(|(at, _)| (&full[..at], &full[at + 1..]))
}

fn service(catalog: &Catalog, full: &str, is_near: bool) -> Finding {
    let (name, tag) = service_in(catalog, full);
    let mut all = catalog.look_up(name, |it| tag.is_none_or(|tag| it.has_tag(tag)));
    if is_near {
        catalog.prefer_near(&mut all);
    }
    let healthy = all.iter().filter(|it| it.is_healthy());
    finding(healthy.map(Endpoint::of).collect(), || {
        let by_tag = tagged(full).map(|(tag, name)| {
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
