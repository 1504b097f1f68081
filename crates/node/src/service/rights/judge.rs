//! Judge: gives the verdict on the caller of a service, and reports refusals and commands.

use std::sync::{Arc, Weak};

use dui_kv::{Auth, AuthError, Change, Keys, LeaseGrantRequest, Level, Response, Rights, Store};

use super::identity::{Granted, Identity, Knowledge, Sender, Treatment, Via};
use super::owner::Owner;
use super::rules::Doorkeeper;
use crate::handle::Handle;
use crate::service::access::Service;
use crate::service::error::Error;

static PROGRAM: Identity = Identity::PROGRAM;
/// How many characters of a command or a request are logged.
const LOGGED_CHARS_MAX: usize = 256;

impl Handle {
    /// Sets what this manager allows a call that a worker forwards without a valid credential. The
    /// default is nothing if the node demands the managers' proof or users are enabled, and
    /// otherwise everything. Give all managers the same value.
    pub fn set_forwarded_role(&self, level: Level) {
        self.service.rules.set_forwarded_role(level);
        self.review_rights();
    }

    /// The value in force. See [`Self::set_forwarded_role`].
    pub fn forwarded_role(&self) -> Level {
        let store = self.consistent().copy().unwrap_or_default();
        Knowledge::forwarded_role(self, store.auth())
    }

    /// Lets this manager know the tokens of its API, for as long as `doorkeeper` lives.
    pub fn set_doorkeeper(&self, doorkeeper: Weak<dyn Doorkeeper>) {
        self.service.rules.set_doorkeeper(doorkeeper);
    }

    /// Judges all open watches again. Call this when the tokens have changed.
    pub fn review_rights(&self) {
        self.service.feeds.review();
    }
}

impl Knowledge for Handle {
    fn token(&self, secret: &str) -> Option<Granted> {
        self.service.rules.doorkeeper()?.token(secret)
    }

    fn is_manager(&self, via: Via) -> bool {
        if via.is_relay || via.is_proven || self.demands_proof() {
            return via.is_proven && !via.is_relay;
        }
        // Without the managers' key, any member could make itself a manager anyway.
        self.managers.group().is_some_and(|group| {
            let agreed = group.agreed();
            let viewed = agreed
                .borrow()
                .state
                .members()
                .get(&via.node)
                .map(|it| it.manager);
            viewed.unwrap_or_else(|| group.watch_status().status().voters.contains(&via.node))
        })
    }

    fn forwarded_role(&self, auth: &Auth) -> Level {
        let default = match auth.is_enabled() || self.demands_proof() {
            true => Level::None,
            false => Level::Admin,
        };
        self.service.rules.forwarded_role().unwrap_or(default)
    }
}

impl Service {
    /// Makes all requests on behalf of a client. Without this, they are those of the program: on a
    /// manager they have all rights, and on a worker [the forwarded
    /// role](Handle::set_forwarded_role).
    #[must_use]
    pub fn acting_for(self, identity: Arc<Identity>) -> Self {
        let identity = Some(identity);
        Self { identity, ..self }
    }

    /// Makes all requests with a token of the managers' token file, or of [`Self::login`].
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        self.acting_for(Identity::unknown().with_token(token).into())
    }

    /// What another node needs to serve a request for this service's caller. It has the token.
    pub fn credentials(&self) -> Vec<u8> {
        self.identity().encode(Treatment {
            client: self.client.clone(),
            timeout: Some(self.timeout),
            priority: self.priority,
        })
    }

    /// The service for a request that `sender` has forwarded with these [`Self::credentials`].
    #[must_use]
    pub fn forwarded_by(self, sender: Sender, credentials: &[u8]) -> Self {
        let (identity, treatment) = Identity::decode(credentials, sender);
        let service = Self {
            client: treatment.client,
            senders_timeout: treatment.timeout,
            priority: treatment.priority,
            ..self.forwarded()
        };
        service.acting_for(identity.into())
    }

    pub(in crate::service) fn identity(&self) -> &Identity {
        self.identity.as_deref().unwrap_or(&PROGRAM)
    }

    /// The verdict on the caller, with these users.
    pub(in crate::service) fn judge(&self, auth: &Auth) -> Result<Granted, AuthError> {
        self.identity().judge(auth, self.node())
    }

    /// The caller's rights, if they are enough.
    pub(in crate::service) fn permit(
        &self,
        store: &Store,
        are_enough: impl FnOnce(&Rights) -> bool,
    ) -> Result<Granted, Error> {
        let granted = self.judge(store.auth())?;
        match are_enough(&granted.rights) {
            true => Ok(granted),
            false => Err(AuthError::Forbidden.into()),
        }
    }

    pub(in crate::service) fn permit_read(
        &self,
        store: &Store,
        keys: Keys<'_>,
    ) -> Result<(), Error> {
        let permitted = self.permit(store, |rights| rights.readable().covers(keys));
        permitted.map(drop)
    }

    /// The id for a lease that this leader grants to the caller.
    pub(in crate::service) fn new_lease(&self) -> Result<i64, Error> {
        let store = self.copy()?;
        Owner::of(&self.judge(store.auth())?, self).new_lease(&store)
    }

    /// Writes on this leader, if the caller may.
    pub(in crate::service) async fn write_permitted(
        &self,
        change: Change,
    ) -> Result<Response, Error> {
        let permit = |store: &Store, change: &mut Change| {
            let granted = self.permit(store, |rights| store.permits(rights, change))?;
            let owner = || Owner::of(&granted, self);
            if !granted.rights.writable().is_all() {
                owner().check(store, &granted.rights, change)?;
            }
            if let Some(grant) = grant_in(change).filter(|it| it.id == 0) {
                grant.id = owner().new_lease(store)?;
            }
            match change {
                Change::Once(once) if !granted.rights.has_all_keys() => {
                    once.id.series = owner().series(once.id.series, store.auth());
                }
                Change::Alarm(_) => self.audit_forwarded("alarm", &granted, "allowed"),
                _ if change.is_adoption() => self.audit_forwarded("adopt", &granted, "allowed"),
                _ => {}
            }
            Ok((
                self.author(&granted),
                self.claim_share(store, &granted, change)?,
            ))
        };
        self.replica()
            .write_for(self.writer(), change, permit)
            .await
    }

    /// The API logs the commands of its own clients, so this logs only those of other nodes.
    pub(super) fn audit_forwarded(&self, command: &str, granted: &Granted, result: &str) {
        if self.identity().via().is_some() {
            self.audit(command, granted, result);
        }
    }

    /// `request` begins with the name of the command.
    pub(super) fn audit(&self, request: &str, granted: &Granted, result: &str) {
        let request: String = request.chars().take(LOGGED_CHARS_MAX).collect();
        let (client, command) = (self.identity(), request.split(' ').next());
        tracing::info!(
            target: "dui", event = "audit", command, principal = granted.name.as_deref(),
            address = client.address().map(display), via = client.forwarder().map(display),
            request, result,
        );
    }
}

pub(in crate::service) fn grant_in(change: &mut Change) -> Option<&mut LeaseGrantRequest> {
    match change {
        Change::Grant(grant) => Some(grant),
        Change::Once(once) => grant_in(once.change.as_mut()?),
        _ => None,
    }
}
