//! Definitions: a definition as it is saved, in a form that older releases can read too.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::check::Check;
use crate::definition::Definition;

/// An older release refuses the whole file if `definition` has a field that it does not know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Definitions {
    definition: Arc<Definition>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    whole: Option<Arc<Definition>>,
}

impl Definitions {
    pub(super) fn whole(self) -> Arc<Definition> {
        self.whole.unwrap_or(self.definition)
    }
}

impl From<Arc<Definition>> for Definitions {
    fn from(whole: Arc<Definition>) -> Self {
        let mut older = Definition::clone(&whole);
        (older.tagged_addresses, older.enable_tag_override) = Default::default();
        let checks = older.checks.into_iter().map(|it| Check {
            id: it.id,
            http: it.http,
            tcp: it.tcp,
            ttl: it.ttl,
            command: it.command,
            interval: it.interval,
            timeout: it.timeout,
            method: it.method,
            headers: it.headers,
            status: it.status,
            deregister_after: it.deregister_after,
            ..Check::default()
        });
        older.checks = checks.collect();
        let (definition, whole) = match older == *whole {
            true => (whole, None),
            false => (older.into(), Some(whole)),
        };
        Self { definition, whole }
    }
}
