//! Report: hands an [`Incident`] to the node's API, which logs it.

use dui_flow::client_shares::Consumer;

use super::access::Service;
use super::error::Error;
use super::incident::{Cause, Incident, Subject, brief};

impl Service {
    /// Counts and logs `error`, if it refuses the caller.
    pub(super) fn report(&self, subject: Subject<'_>, error: &Error) {
        match (error, error.denial()) {
            (Error::Limited(_, why), _) => self.tell(subject, Cause::Limited(why)),
            (_, Some(code)) => self.tell(subject, Cause::Denied(code)),
            _ => {}
        }
    }

    pub(super) fn tell(&self, (operation, key): Subject<'_>, cause: Cause<'_>) {
        let principal = match self.client() {
            Some(Consumer::Named(name)) => Some(&**name),
            _ => self.identity().name(),
        };
        if let Some(doorkeeper) = self.state().rules.doorkeeper() {
            let (client, key) = (self.identity(), brief(key));
            doorkeeper.note(&Incident {
                cause,
                principal,
                client,
                operation,
                key,
            });
        }
    }
}
