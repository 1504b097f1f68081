//! Failures: counts requests with a wrong token, and connections with a wrong certificate. Each
//! failure reason has its own counter.
//!
//! If an attacker tries many tokens, there are thousands of failures. All of them
//! are counted, but only some of them are logged.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use dui_client::Code;
use dui_node::core::NodeId;
use dui_node::service::Identity;
use dui_node::service::incident::{Cause, Incident};
use tracing::field::display;

use crate::exchange::refusal::{Refusal, short};
use crate::log_limit::LogLimit;

/// The failure code for an invalid certificate. A connection with such a certificate is
/// closed before its first request, so this code never appears in a response.
const BAD_CERTIFICATE: &str = "bad_certificate";

/// The error codes of the authentication failures that are counted.
const REASONS: [&str; 7] = [
    "no_token",
    "wrong_token",
    "unknown_certificate",
    BAD_CERTIFICATE,
    "role_too_low",
    "bad_invitation",
    "expelled",
];

/// Counts the authentication failures at one node, separately for each reason.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    reasons: [Reason; 7],
    limited: LogLimit<Source>,
    slow: LogLimit<Source>,
}

/// Who has asked for what, as far as it is known.
#[derive(Clone, Copy, Default)]
pub(crate) struct Asked<'a> {
    pub(crate) principal: Option<&'a str>,
    pub(crate) operation: Option<&'a str>,
    pub(crate) key: Option<&'a str>,
}

/// The address of a client, and the node that has forwarded its request.
type Origin = (Option<IpAddr>, Option<NodeId>);
/// An origin, with the name of its token, or of a certificate that the node does not know.
type Source = (Origin, Option<String>);

#[derive(Debug, Default)]
struct Reason {
    count: AtomicU64,
    log: LogLimit<Source>,
}

impl Failures {
    /// Counts this refusal if its cause is a missing or invalid token, or an unknown certificate.
    /// Logs only some of these failures.
    pub(crate) fn note(&self, refusal: &Refusal, client: Option<IpAddr>) {
        self.note_with(refusal, client, None);
    }

    /// The same as [`Self::note`], for a client whose certificate has this name. The log shows the
    /// name if it is the cause of the refusal.
    pub(crate) fn note_with(&self, refusal: &Refusal, client: Option<IpAddr>, name: Option<&str>) {
        let name = name.filter(|_| refusal.problem().is(Code::UnknownCertificate));
        self.count(
            &refusal.problem().code,
            (client, None),
            name.map(short),
            None,
            Asked::default(),
        );
    }

    /// Counts a client that this manager has refused. It may be the client of another node.
    pub(crate) fn note_judged(&self, reason: &str, client: &Identity) {
        self.count(
            reason,
            (client.address(), client.forwarder()),
            None,
            None,
            Asked::default(),
        );
    }

    /// Counts a known client that lacks a right.
    pub(crate) fn note_forbidden(&self, client: Option<IpAddr>, asked: Asked<'_>) {
        self.count(Code::RoleTooLow.as_str(), (client, None), None, None, asked);
    }

    /// Logs some of the requests that the service has refused or answered slowly.
    pub(crate) fn note_incident(&self, it: &Incident<'_>) {
        let origin = (it.client.address(), it.client.forwarder());
        let (operation, key) = (
            format!("{:?}", it.operation),
            String::from_utf8_lossy(it.key),
        );
        let (principal, operation, key) = (
            it.principal,
            Some(&*operation),
            (!key.is_empty()).then_some(&*key),
        );
        let (address, via) = (origin.0.map(display), origin.1.map(display));
        let due = |log: &LogLimit<Source>| log.note(Instant::now(), (origin, principal.map(short)));
        match it.cause {
            Cause::Denied(code) => self.count(
                code,
                origin,
                None,
                None,
                Asked {
                    principal,
                    operation,
                    key,
                },
            ),
            Cause::Limited(reason) if let Some(times) = due(&self.limited) => tracing::warn!(
                target: "dui", event = "request_limited", principal, address, via, operation, key,
                reason, times,
            ),
            Cause::Slow(took) if let Some(times) = due(&self.slow) => tracing::info!(
                target: "dui", event = "request_slow", principal, address, via, operation, key,
                took_ms = took.as_millis() as u64, times,
            ),
            Cause::Limited(_) | Cause::Slow(_) => {}
        }
    }

    /// Counts a connection whose client certificate is not valid. Logs only some of
    /// these failures.
    pub(crate) fn note_certificate(&self, client: IpAddr, why: &impl Display) {
        let (client, why) = (client.to_canonical(), why.to_string());
        self.count(
            BAD_CERTIFICATE,
            (Some(client), None),
            None,
            Some(&why),
            Asked::default(),
        );
    }

    fn count(
        &self,
        code: &str,
        client: Origin,
        name: Option<String>,
        why: Option<&str>,
        asked: Asked<'_>,
    ) {
        let mut reasons = REASONS.into_iter().zip(&self.reasons);
        let Some((code, reason)) = reasons.find(|(known, _)| *known == code) else {
            return;
        };
        reason.count.fetch_add(1, Ordering::Relaxed);
        let Asked {
            principal,
            operation,
            key,
        } = asked;
        let source = (client, name.clone().or(principal.map(short)));
        if let Some(times) = reason.log.note(Instant::now(), source) {
            tracing::warn!(
                target: "dui", event = "auth_failed", reason = code,
                address = client.0.map(display), via = client.1.map(display),
                certificate = name.as_deref(), why, principal, operation, key, times,
            );
        }
    }

    /// The codes of all reasons, and how often each of them was counted.
    pub(crate) fn counts(&self) -> Vec<(&'static str, u64)> {
        let reasons = REASONS.into_iter().zip(&self.reasons);
        reasons
            .map(|(code, reason)| (code, reason.count.load(Ordering::Relaxed)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_but_that_of_a_handshake_is_a_code_of_the_api() {
        let codes: Vec<_> = Code::ALL.iter().map(|code| code.as_str()).collect();
        for reason in REASONS {
            assert_eq!(codes.contains(&reason), reason != BAD_CERTIFICATE);
        }
    }
}
