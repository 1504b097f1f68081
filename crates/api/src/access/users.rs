//! Users: remembers what the managers have said about the clients that the token file does not know.
//!
//! This only opens the door, and gives the rights to what a node does by itself, such as shared
//! entries. The managers judge each request for consistent entries anew. A node with a copy of the
//! users needs no verdict of another node.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use dui_node::core::mutex::lock;
use dui_node::service::{Error, Identity, Service};
use tokio::time::Instant;

use crate::access::auth::{Credential, User};

/// How long a verdict counts. A busy user gets a new one after half of this, without waiting.
pub(crate) const VERDICT_MAX: Duration = Duration::from_secs(2);
/// How long a request waits for a verdict.
const ASK_MAX: Duration = Duration::from_secs(3);
/// With more users than this, those without a current verdict are forgotten.
const IDLE_MAX: usize = 4_096;

impl Credential {
    fn identity(&self) -> Arc<Identity> {
        Arc::new(match self {
            Self::Login(token) => Identity::unknown().with_token(token),
            Self::Certificate(name) => Identity::unknown().with_certificate(name),
        })
    }
}

/// What this node remembers of a credential.
pub(crate) enum Remembered {
    Current(Arc<User>),
    /// It has been valid, so its holder is no stranger.
    Outdated,
    Nothing,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Users(Arc<Mutex<HashMap<Credential, CachedUser>>>);

#[derive(Debug)]
struct CachedUser {
    user: Arc<User>,
    at: Instant,
    is_renewed: bool,
}

impl Users {
    /// Never waits. It may ask the managers in the background.
    pub(crate) fn recall(&self, credential: &Credential, service: &Service) -> Remembered {
        let identity = credential.identity();
        let here = service.clone().acting_for(identity.clone()).rights_here();
        if let Some(Ok(granted)) = here {
            let credential = credential.clone();
            return Remembered::Current(
                User {
                    granted,
                    identity,
                    credential,
                }
                .into(),
            );
        }
        let mut all = self.all();
        let Some(verdict) = all.get_mut(credential) else {
            return Remembered::Nothing;
        };
        let age = verdict.at.elapsed();
        // If this node's copy refuses, only the leader can tell whether that copy is behind.
        if age > VERDICT_MAX || here.is_some() {
            return Remembered::Outdated;
        }
        if age > VERDICT_MAX / 2 && !std::mem::replace(&mut verdict.is_renewed, true) {
            let (users, credential, service) = (self.clone(), credential.clone(), service.clone());
            tokio::spawn(async move { users.ask(credential, service).await });
        }
        Remembered::Current(verdict.user.clone())
    }

    /// Asks the managers, and remembers their answer.
    pub(crate) async fn ask(
        &self,
        credential: Credential,
        service: Service,
    ) -> Result<Arc<User>, Error> {
        let identity = credential.identity();
        let (at, service) = (Instant::now(), service.acting_for(identity.clone()));
        let asked = service.with_timeout(ASK_MAX).rights().await;
        let mut all = self.all();
        if let Err(Error::Denied(_)) = asked {
            all.remove(&credential);
        }
        let granted = asked?;
        let user = Arc::new(User {
            granted,
            identity,
            credential: credential.clone(),
        });
        if all.len() >= IDLE_MAX && !all.contains_key(&credential) {
            all.retain(|_, verdict| verdict.at.elapsed() <= VERDICT_MAX);
        }
        let verdict = CachedUser {
            user: user.clone(),
            at,
            is_renewed: false,
        };
        all.insert(credential, verdict);
        Ok(user)
    }

    fn all(&self) -> MutexGuard<'_, HashMap<Credential, CachedUser>> {
        lock(&self.0)
    }
}
