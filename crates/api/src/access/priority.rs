//! Priority: looks up the priority of a request in the table of routes. The router runs only after
//! the limits of the client are checked, so it cannot tell.

use axum::extract::Request;
use dui_node::Priority;

/// A row of the table of routes: its method, its path and its priority.
pub(crate) type Row = (&'static str, &'static str, Priority);

/// The priority of a request that is not for etcd's API.
pub(super) fn of_route(rows: &[Row], request: &Request) -> Priority {
    let (method, path) = (request.method().as_str(), request.uri().path());
    let mut raised = rows.iter().filter(|row| row.2 != Priority::Normal);
    let found = raised.find(|row| row.0.eq_ignore_ascii_case(method) && fits(row.1, path));
    found.map_or(Priority::Normal, |row| row.2)
}

/// `{name}` stands for one segment, and `{*name}` for the rest.
fn fits(pattern: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    for wanted in pattern.split('/') {
        match segments.next() {
            Some(_) if wanted.starts_with("{*") => return true,
            Some(it) if it == wanted || wanted.starts_with('{') => {}
            _ => return false,
        }
    }
    segments.next().is_none()
}
