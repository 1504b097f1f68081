//! Rules: what a manager needs to judge clients, apart from the replicated users.

use std::sync::{Arc, RwLock, Weak};

use dui_core::mutex::unpoisoned;
use dui_flow::client_shares::Consumer;
use dui_kv::Level;

use super::identity::{Granted, Identity};
use crate::service::incident::{Cause, Incident};

/// The API of this node: it has the token file, and it reports refusals.
pub trait Doorkeeper: Send + Sync {
    /// Whether the node has a token file.
    fn demands_tokens(&self) -> bool;

    /// The line of this token in the token file.
    fn token(&self, secret: &str) -> Option<Granted>;

    /// Counts and logs a refusal. `reason` is an error code of the API.
    fn refused(&self, reason: &'static str, client: &Identity);

    /// All tokens that the node accepts.
    #[doc(hidden)]
    fn tokens(&self) -> Vec<Granted> {
        Vec::new()
    }

    /// How many streams each client has open.
    #[doc(hidden)]
    fn streams(&self) -> Vec<(Option<Consumer>, usize)> {
        Vec::new()
    }

    #[doc(hidden)]
    fn note(&self, incident: &Incident<'_>) {
        if let Cause::Denied(reason) = incident.cause {
            self.refused(reason, incident.client);
        }
    }
}

#[derive(Default)]
pub(crate) struct Rules {
    doorkeeper: RwLock<Option<Weak<dyn Doorkeeper>>>,
    forwarded_role: RwLock<Option<Level>>,
}

impl Rules {
    pub(crate) fn doorkeeper(&self) -> Option<Arc<dyn Doorkeeper>> {
        read(&self.doorkeeper)?.upgrade()
    }

    pub(crate) fn tokens(&self) -> Vec<Granted> {
        self.doorkeeper().map(|it| it.tokens()).unwrap_or_default()
    }

    pub(crate) fn set_doorkeeper(&self, doorkeeper: Weak<dyn Doorkeeper>) {
        set(&self.doorkeeper, doorkeeper);
    }

    pub(crate) fn forwarded_role(&self) -> Option<Level> {
        read(&self.forwarded_role)
    }

    pub(crate) fn set_forwarded_role(&self, level: Level) {
        set(&self.forwarded_role, level);
    }
}

fn read<T: Clone>(lock: &RwLock<Option<T>>) -> Option<T> {
    unpoisoned(lock.read()).clone()
}

fn set<T>(lock: &RwLock<Option<T>>, value: T) {
    *unpoisoned(lock.write()) = Some(value);
}
