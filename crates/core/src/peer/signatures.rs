//! Signatures: the managers' signatures that this node has verified or made.
//!
//! A statement arrives many times, and leaves many times. With this store, a node verifies or signs
//! it once, and can pass the proof on to nodes that join later.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::bugs::{Bug, Bugs};
use crate::clock::Mono;
use crate::id::ClusterName;
use crate::managers_key::{ManagersKeys, Signature, Statement};
use crate::wire::{Packet, Proof, Signed};

/// How long a signature stays if its statement is not part of this node's state. Peers can ask for
/// a rumor for half of this time.
const KEPT: Duration = Duration::from_secs(10);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Signatures {
    cluster: ClusterName,
    keys: ManagersKeys,
    held: BTreeMap<Statement, (Signature, Mono)>,
    bugs: Bugs,
}

/// The proofs that came with one packet.
#[derive(Debug, Default)]
pub(super) struct Offer {
    proofs: Vec<Proof>,
    /// Whether a proof was false. No further proof is then verified, so a packet of forgeries costs
    /// one verification.
    pub(super) forged: bool,
}

impl Signatures {
    pub(super) fn new(cluster: ClusterName, bugs: Bugs) -> Self {
        Self {
            cluster,
            keys: ManagersKeys::default(),
            held: BTreeMap::new(),
            bugs,
        }
    }

    pub(super) fn keys(&self) -> &ManagersKeys {
        &self.keys
    }

    pub(super) fn has(&self, signed: Signed<'_>) -> bool {
        self.held.contains_key(&signed.statement(&self.cluster))
    }

    /// Reads the proofs in the bytes of a packet, if this node can verify any.
    pub(super) fn offered_in(&self, bytes: &[u8]) -> Offer {
        let proofs = (!self.keys.is_empty()).then(|| Proof::all_in(bytes));
        Offer {
            proofs: proofs.unwrap_or_default(),
            forged: false,
        }
    }

    /// The bytes of `packet`, with the proofs that this node has for it.
    pub(super) fn encode(&self, packet: &Packet) -> Vec<u8> {
        let mut bytes = packet.encode(&self.cluster);
        if !self.held.is_empty() {
            for statement in Signed::all_in(packet).map(|it| it.statement(&self.cluster)) {
                if let Some((signature, _)) = self.held.get(&statement) {
                    Proof::new(statement, *signature).append_to(&mut bytes);
                }
            }
        }
        bytes
    }

    /// Whether a manager has signed `signed`, according to this store or to `offer`.
    pub(super) fn verify(&mut self, now: Mono, signed: Signed<'_>, offer: &mut Offer) -> bool {
        let statement = signed.statement(&self.cluster);
        if self.held.contains_key(&statement) {
            return true;
        }
        let offered = offer.proofs.iter().find_map(|proof| proof.of(statement));
        let Some(signature) = offered.filter(|it| self.keys.has(it.key()) && !offer.forged) else {
            return false;
        };
        let holds = self.keys.verifies(statement, &signature) || self.bugs.has(Bug::AnySignature);
        if holds {
            self.held.insert(statement, (signature, now));
        }
        offer.forged = !holds;
        holds
    }

    /// Signs, unless there is a signature already, or no private half.
    pub(super) fn sign(&mut self, now: Mono, signed: Signed<'_>) {
        let statement = signed.statement(&self.cluster);
        if !self.held.contains_key(&statement)
            && let Some(signature) = self.keys.sign(statement)
        {
            self.held.insert(statement, (signature, now));
        }
    }

    /// Drops the signatures of removed keys. A manager keeps only those of the key with which it
    /// signs, so that it passes on nothing that the next step of a rotation makes void.
    pub(super) fn replace_keys(&mut self, keys: ManagersKeys) {
        let stays = |key| keys.signer().map_or(keys.has(key), |signer| signer == key);
        self.held.retain(|_, (signature, _)| stays(signature.key()));
        self.keys = keys;
    }

    /// Drops the signatures that are older than [`KEPT`], except those for `needed`.
    pub(super) fn keep_only<'a>(&mut self, now: Mono, needed: impl Iterator<Item = Signed<'a>>) {
        let needed: BTreeSet<_> = needed.map(|it| it.statement(&self.cluster)).collect();
        self.held
            .retain(|statement, (_, since)| now < *since + KEPT || needed.contains(statement));
    }
}
