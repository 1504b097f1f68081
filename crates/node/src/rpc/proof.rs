//! Proof: how each side of a connection shows that it is a manager.
//!
//! ```text
//! caller   hello, with its proof if it is a manager, and perhaps a request for the callee's
//! callee   only on request: one frame with its proof, or an empty one
//! ```
//!
//! A proof is a signature of the handshake hash, the side and the node's id. An older callee would
//! never answer the request. So a caller asks only if it demands the proof, or has seen the callee
//! sign. The second case keeps connections open when the demand begins.

use std::net::SocketAddr;
use std::sync::Arc;

use dui_core::managers_key::{Side, Signature, Statement};
use dui_core::{KeyFingerprint, ManagersKeys, NodeId, Unsigned};

use crate::event_loop::core_handle::CoreHandle;
use crate::streams::{Sealing, Security};

/// Makes and checks the proofs of one node. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct Prover {
    pub(crate) me: NodeId,
    pub(crate) security: Arc<Security>,
    pub(crate) core: CoreHandle,
}

/// What the other side of a connection has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    Nothing,
    /// A signature of a key that this node does not have.
    OtherKey(KeyFingerprint),
    /// A valid signature of this key.
    Manager(KeyFingerprint),
}

impl Prover {
    pub(super) fn demands(&self) -> bool {
        self.security.managers.borrow().demands_proof()
    }

    /// This node's proof for its side of a stream. It is empty if the node cannot sign.
    pub(super) fn prove(&self, sealing: &Sealing, side: Side) -> Vec<u8> {
        let keys = self.security.managers.borrow();
        let sign = |hash| keys.sign(Statement::of_stream(hash, side, self.me));
        let signature = sealing.handshake_hash().and_then(sign);
        signature.map(|it| it.to_bytes()).unwrap_or_default()
    }

    /// Checks the proof of the node `peer`. `None` if it is forged or was made for another stream.
    pub(super) fn check(
        &self,
        sealing: &Sealing,
        side: Side,
        peer: NodeId,
        proof: &[u8],
    ) -> Option<Shown> {
        let Some((hash, signature)) = sealing.handshake_hash().zip(Signature::from_slice(proof))
        else {
            return Some(Shown::Nothing);
        };
        let keys = self.security.managers.borrow();
        if !keys.has(signature.key()) {
            return Some(Shown::OtherKey(signature.key()));
        }
        let holds = keys.verifies(Statement::of_stream(hash, side, peer), &signature);
        holds.then_some(Shown::Manager(signature.key()))
    }

    /// Counts and logs a refusal.
    pub(crate) async fn refuse(&self, what: Unsigned, from: SocketAddr) {
        let refused = self
            .core
            .ask(move |peer, now| peer.refuse_unsigned(now, what, from));
        // This fails only if the node has stopped.
        let _ = refused.await;
    }

    /// Waits until this node has a private half.
    pub(super) async fn can_sign(&self) {
        let mut keys = self.security.managers.subscribe();
        // The channel cannot be closed here, because `self` owns its sender.
        let _ = keys.wait_for(|keys| keys.signer().is_some()).await;
    }

    /// Waits until the managers' keys change so that the connection must end. `needed` says whether
    /// the other side has to be a manager under a demand.
    pub(super) async fn outdated(&self, shown: Shown, needed: bool) {
        let mut keys = self.security.managers.subscribe();
        // The channel cannot be closed here, because `self` owns its sender.
        let _ = keys.wait_for(|keys| shown.is_outdated(keys, needed)).await;
    }
}

impl Shown {
    pub(super) fn is_manager(self) -> bool {
        matches!(self, Self::Manager(_))
    }

    fn is_outdated(self, keys: &ManagersKeys, needed: bool) -> bool {
        match self {
            Self::Manager(key) => !keys.has(key),
            // The next connection can be proven. This one would be refused for as long as it lasts.
            Self::OtherKey(key) if keys.has(key) => true,
            Self::OtherKey(_) | Self::Nothing => needed && keys.demands_proof(),
        }
    }
}
