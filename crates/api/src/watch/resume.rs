//! Resume: reads the id of the last event that a client has, and decides where its stream begins.
//!
//! Each event has an id of the form `RUN-SEQUENCE`. `RUN` identifies the node's process, and
//! changes at each restart. `SEQUENCE` numbers the events of that process. If the client watches
//! the leader, the id also has the suffix `-LEADER`, which identifies the last leader that was sent
//! to the client.
//!
//! If the client reconnects to the same process, the stream continues after the last event that the
//! client has received. If the client reaches another process, or has missed too many events, the
//! stream begins with the current state (a `reset` event).
//!
//! If consistent entries are watched, the id ends with `~CLUSTER@PLACE`. `CLUSTER` is the cluster
//! id, and `PLACE` is a position in the history of these entries. All nodes of a cluster have the
//! same history. So a client can resume watching consistent entries at any node.

use axum::http::HeaderMap;
use dui_client::Code;
use dui_node::core::RunId;

use super::consistent_feed::Place;
use super::filter::Filter;
use crate::exchange::refusal::Refusal;

/// A stream that begins after this sequence number begins with a `reset`.
pub(super) const NEVER_KEPT: u64 = u64::MAX;

/// Parses `Last-Event-ID`. The id has two parts: a position in the events of a node,
/// and a position in the changes of consistent entries.
pub(super) fn seen(headers: &HeaderMap) -> Result<(Option<&str>, Option<Place>), Refusal> {
    let Some(last) = headers.get("last-event-id") else {
        return Ok((None, None));
    };
    // An unrecognized string is treated as an event id from another node.
    let last = last.to_str().unwrap_or_default();
    let Some((node, place)) = last.split_once('@') else {
        return Ok((Some(last), None));
    };
    let mut place: Place = place.parse().map_err(|()| {
        let detail = "Last-Event-ID: the part after @ is not a valid position: send the id unchanged, or omit the header";
        Refusal::new(Code::BadParameter, detail)
    })?;
    // An id without `~CLUSTER` comes from an older version of dui.
    let (node, cluster) = node.split_once('~').unwrap_or((node, ""));
    place.cluster = u64::from_str_radix(cluster, 16).unwrap_or_default();
    Ok(((!node.is_empty()).then_some(node), Some(place)))
}

/// Where a stream begins.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// The client has not received any event yet.
    Fresh,
    /// The client has received all events up to `sequence` from this node, and the node has not
    /// restarted since then.
    After {
        sequence: u64,
        /// A hash that identifies the last leader that the client has received.
        leader: Option<u64>,
    },
    /// The client's last event comes from another node, or from before this node's restart.
    Elsewhere,
}

impl Start {
    pub(super) fn new(seen: Option<&str>, run: RunId) -> Self {
        let Some(id) = seen else {
            return Self::Fresh;
        };
        Self::place(id, run).unwrap_or(Self::Elsewhere)
    }

    fn place(id: &str, run: RunId) -> Option<Self> {
        let (of, place) = id.split_once('-')?;
        if of.parse() != Ok(run) {
            return None;
        }
        let (sequence, leader) = match place.split_once('-') {
            Some((sequence, leader)) => (sequence, Some(u64::from_str_radix(leader, 16).ok()?)),
            None => (place, None),
        };
        let sequence = sequence.parse().ok()?;
        Some(Self::After { sequence, leader })
    }

    /// Returns the sequence number after which the stream begins, or `None` if the client wants
    /// only new events.
    ///
    /// A client needs a `reset` event if it is new and wants the current state, or if it cannot
    /// resume. To force the `reset`, this function returns a number that is never in the node's
    /// event history.
    pub(super) fn after(&self, filter: &Filter) -> Option<u64> {
        match self {
            Self::Fresh if !filter.members && !filter.leader && filter.shared.is_none() => None,
            Self::Fresh | Self::Elsewhere => Some(NEVER_KEPT),
            Self::After { sequence, .. } => Some(*sequence),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::watch::filter::tests::filter;

    fn after(sequence: u64, leader: Option<u64>) -> Start {
        Start::After { sequence, leader }
    }

    fn start(last: &str) -> Start {
        let mut headers = HeaderMap::new();
        headers.insert("last-event-id", last.parse().unwrap());
        Start::new(seen(&headers).unwrap().0, RunId(7))
    }

    #[test]
    fn a_client_resumes_only_on_the_run_it_comes_from() {
        let run = RunId(7).to_string();
        assert_eq!(start(&format!("{run}-42")), after(42, None));
        assert_eq!(start(&format!("{run}-42-ff")), after(42, Some(255)));
        assert_eq!(start(&format!("{run}-present")), Start::Elsewhere);
        assert_eq!(start(&format!("{run}-42-x")), Start::Elsewhere);
        assert_eq!(start(&format!("{}-42", RunId(8))), Start::Elsewhere);
        assert_eq!(start(&format!("{run}-x")), Start::Elsewhere);
        assert_eq!(start("garbage"), Start::Elsewhere);
        for place in ["@9.0", "~2a@9.0"] {
            assert_eq!(start(&format!("{run}-42{place}")), after(42, None));
            assert_eq!(start(place), Start::Fresh);
        }
        assert_eq!(Start::new(None, RunId(7)), Start::Fresh);
    }

    #[test]
    fn an_id_with_a_broken_place_is_refused_since_changes_would_be_missing() {
        let mut headers = HeaderMap::new();
        headers.insert("last-event-id", "@9".parse().unwrap());
        assert!(seen(&headers).unwrap_err().problem().is(Code::BadParameter));
    }

    #[test]
    fn the_present_comes_first_unless_the_past_goes_on_or_nobody_needs_it() {
        let (all, events_only) = (filter(None, None), filter(None, Some("")));
        assert_eq!(after(42, None).after(&all), Some(42));
        assert_eq!(Start::Fresh.after(&events_only), None);
        for start in [Start::Fresh, Start::Elsewhere] {
            assert_eq!(start.after(&all), Some(u64::MAX));
        }
        assert_eq!(Start::Elsewhere.after(&events_only), Some(u64::MAX));
    }
}
