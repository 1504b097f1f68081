//! State: stores whether each provider works. This information can explain why a node finds no
//! other nodes.

use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;

/// The current state of one provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderState {
    /// `multicast`, `broadcast`, `static`, `dns` or `file`.
    pub name: &'static str,
    /// Where the provider looks for peers: a multicast group, DNS names, or the path of a file.
    pub detail: String,
    /// Why the provider does not work, and what to do; `None` if it works.
    pub error: Option<String>,
    /// Whether the provider has made at least one attempt. Before the first attempt, `error` is
    /// always `None`.
    pub tried: bool,
}

/// The states of all providers. Each provider updates its own state, and the node's `Handle` reads
/// all states. Clones are cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Board(Arc<Mutex<Vec<ProviderState>>>);

impl Board {
    /// The states of all chosen providers, in the order of the options.
    pub(crate) fn read(&self) -> Vec<ProviderState> {
        self.lines().clone()
    }

    /// Adds a provider.
    pub(super) fn add(&self, name: &'static str, detail: String) -> Line {
        let mut lines = self.lines();
        lines.push(ProviderState {
            name,
            detail,
            error: None,
            tried: false,
        });
        Line {
            board: self.clone(),
            place: lines.len() - 1,
        }
    }

    fn lines(&self) -> std::sync::MutexGuard<'_, Vec<ProviderState>> {
        lock(&self.0)
    }
}

/// A handle with which one provider updates its `ProviderState`. Each change is logged once.
#[derive(Debug)]
pub(super) struct Line {
    board: Board,
    place: usize,
}

impl Line {
    /// Records that the provider works, as far as the provider can detect.
    pub(super) fn works(&self) {
        let mut lines = self.board.lines();
        let line = &mut lines[self.place];
        line.tried = true;
        if line.error.take().is_some() {
            tracing::info!(
                target: "dui", event = "provider_available", provider = line.name,
                detail = line.detail,
            );
        }
    }

    /// Records that the provider now looks for peers in another place.
    pub(super) fn looks_at(&self, detail: String) {
        self.board.lines()[self.place].detail = detail;
    }

    /// Records that the provider has failed with this error. The other providers continue.
    pub(super) fn fails(&self, error: String) {
        let mut lines = self.board.lines();
        let line = &mut lines[self.place];
        line.tried = true;
        if line.error.as_ref() != Some(&error) {
            tracing::warn!(
                target: "dui", event = "provider_unavailable", provider = line.name,
                detail = line.detail, error,
                remedy = "fix this error, or name a peer with --join; the other providers keep running",
            );
            line.error = Some(error);
        }
    }
}
