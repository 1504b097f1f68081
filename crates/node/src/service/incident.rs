//! Incident: tells the log whose request was slow or refused. It has the key, but never a value.

use std::time::Duration;

use tokio::time::Instant;

use super::access::Service;
use super::error::Error;
use super::forward::method::Method;
use super::rights::identity::Identity;
use super::route::Call;
use crate::limits::shares::Consumer;

const SLOW: Duration = Duration::from_secs(1);
const KEY_BYTES_MAX: usize = 128;

pub struct Incident<'a> {
    pub cause: Cause<'a>,
    /// The name of the token or user, as the client's node knows it.
    pub principal: Option<&'a str>,
    pub client: &'a Identity,
    pub operation: Method,
    /// The beginning of its first key. Empty if it has none.
    pub key: &'a [u8],
}

#[derive(Clone, Copy)]
pub enum Cause<'a> {
    /// With an error code of the API.
    Denied(&'static str),
    Limited(&'a str),
    Slow(Duration),
}

/// The operation of a request, and its first key.
pub(super) type Subject<'a> = (Method, &'a [u8]);

pub(super) fn brief(key: &[u8]) -> &[u8] {
    &key[..key.len().min(KEY_BYTES_MAX)]
}

impl Service {
    /// Counts and logs `error`, if it refuses the caller.
    pub(super) fn report(&self, subject: Subject<'_>, error: &Error) {
        match (error, error.denial()) {
            (Error::Limited(_, why), _) => self.tell(subject, Cause::Limited(why)),
            (_, Some(code)) => self.tell(subject, Cause::Denied(code)),
            _ => {}
        }
    }

    fn tell(&self, (operation, key): Subject<'_>, cause: Cause<'_>) {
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

/// Reports a slow request when it ends, also if its client has given up.
pub(super) struct Timed<'a, C: Call>(pub(super) &'a Service, pub(super) &'a C, pub(super) Instant);

impl<C: Call> Drop for Timed<'_, C> {
    fn drop(&mut self) {
        let (Self(service, call, _), took) = (&*self, self.2.elapsed());
        let method = call.plan().0;
        // The roster waits for all members, and the node's own tasks have no address.
        let waits = method.is_long() || method == Method::Roster;
        if took > SLOW && !waits && service.identity().address().is_some() {
            service.tell(call.subject(), Cause::Slow(took));
        }
    }
}
