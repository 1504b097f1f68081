//! Token: what a client sends, and how it gets a new token when a node refuses the old one.

use std::sync::{Arc, Mutex, PoisonError};

use hyper::header::HeaderValue;

use crate::error::Error;
use crate::problem::Code;

type Source = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// Clones share the present token.
#[derive(Clone, Default)]
pub(crate) struct Token {
    header: Arc<Mutex<Option<HeaderValue>>>,
    pub(crate) source: Option<Source>,
}

impl Token {
    pub(crate) fn new(mut header: HeaderValue) -> Self {
        header.set_sensitive(true);
        Self {
            header: Mutex::new(Some(header)).into(),
            source: None,
        }
    }

    pub(crate) fn bearer(token: &str) -> Result<Self, Error> {
        let token = token.trim();
        let is_text = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let header = HeaderValue::from_str(&format!("Bearer {token}"));
        header
            .ok()
            .filter(|_| is_text)
            .map(Self::new)
            .ok_or(Error::BadToken)
    }

    pub(crate) fn header(&self) -> Option<HeaderValue> {
        self.header
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Whether a node has refused the token that was `sent`, and there is another one now.
    pub(crate) fn has_replaced(&self, sent: &Option<HeaderValue>, error: &Error) -> bool {
        // gRPC's codes for "permission denied" and "unauthenticated".
        let is_refused =
            error.is(Code::WrongToken) || matches!(error, Error::Etcd { code: 7 | 16, .. });
        is_refused && self.header() != *sent
    }

    /// Asks the source again. A hanging file must not stop the caller's thread.
    pub(crate) async fn reload(&self) -> Option<()> {
        let source = self.source.clone()?;
        let text = tokio::task::spawn_blocking(move || source()).await.ok()??;
        *self.header.lock().unwrap_or_else(PoisonError::into_inner) =
            Self::bearer(&text).ok()?.header();
        Some(())
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.header().fmt(f)
    }
}
