//! State: the tokens and certificates of a node, which come from its files and from its cluster.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use axum::http::HeaderValue;
use dui_kv::roster::TokenList;
use dui_node::core::mutex::lock;
use dui_trust::host::renewer::Stored;
use dui_trust::issuer::Issuer;
use tokio::sync::{Notify, watch};

use crate::access::auth::{Policy, Token, Tokens};
use crate::server::tls::Tls;

/// What the API knows on a host that `dui init` or `dui join` has set up.
#[derive(Debug)]
pub struct Enrolment {
    /// The certificate of the authority, as DER.
    pub ca: Vec<u8>,
    /// `None` on a worker.
    pub issuer: Option<Issuer>,
    /// Whether the secrets were saved to go with a backup.
    pub has_saved_secrets: bool,
    /// What the host has on its disk. Its node uses the keys of that step, or newer ones.
    pub stored: watch::Receiver<Stored>,
    /// Tells the renewer that a restore begins, or has failed.
    pub restores: watch::Sender<bool>,
}

impl Enrolment {
    /// Runs a restore. A manager that waits for others first gives up its keys.
    pub(crate) async fn restore<T, E>(
        &self,
        restoring: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let begins = self.stored.borrow().is_waiting && !self.restores.send_replace(true);
        _ = self.stored.clone().wait_for(|it| !it.is_waiting).await;
        let restored = restoring.await;
        if begins && restored.is_err() {
            self.restores.send_replace(false);
        }
        restored
    }
}

#[derive(Debug, Default)]
pub(crate) struct Trust {
    pub(crate) enrolment: OnceLock<Enrolment>,
    /// `None` until the node has got one.
    pub(crate) token_list: watch::Sender<Option<Arc<TokenList>>>,
    /// There may be a newer token list.
    pub(crate) outdated: Notify,
    /// The header for programs on this host that send no token.
    pub(crate) default_token: watch::Sender<Option<HeaderValue>>,
    sources: Mutex<Sources>,
}

#[derive(Debug, Default)]
pub(crate) struct Sources {
    pub(crate) has_token_file: bool,
    pub(crate) file_tokens: Option<Tokens>,
    pub(crate) cluster_tokens: Vec<Arc<Token>>,
    /// That of the commands on an enrolled host.
    pub(crate) local_token: Option<Arc<Token>>,
    pub(crate) file_tls: Option<Tls>,
    pub(crate) issued_tls: Option<Tls>,
}

impl Trust {
    pub(crate) fn sources(&self) -> MutexGuard<'_, Sources> {
        lock(&self.sources)
    }
}

impl Sources {
    /// `is_open` says whether other hosts need no token.
    pub(crate) fn policy(&self, is_open: bool) -> Policy {
        let others = self.cluster_tokens.iter().chain(&self.local_token);
        let tokens = Arc::new(Tokens::joined(self.file_tokens.as_ref(), others.cloned()));
        match (
            self.has_token_file || self.local_token.is_some(),
            tokens.count(),
        ) {
            (true, 0) => Policy::Nobody,
            (true, _) => Policy::Tokens(tokens),
            (false, 0) if is_open => Policy::Everybody,
            (false, 0) => Policy::OwnHost,
            (false, _) => Policy::Optional { tokens, is_open },
        }
    }

    pub(crate) fn tls(&self) -> Option<Tls> {
        match (&self.file_tls, &self.issued_tls) {
            (Some(own), Some(issued)) => Some(own.beside(issued)),
            (own, issued) => own.as_ref().or(issued.as_ref()).cloned(),
        }
    }
}
