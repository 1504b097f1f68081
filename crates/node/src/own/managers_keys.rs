//! Managers' keys: replaces them on a running node, and asks the members which ones they have.
//!
//! Each member answers the query `dui/managers-keys` with JSON such as
//! `{"keys":["41aa07c2"],"signs":"41aa07c2","demands":true}`. The answers only advise the operator.
//! No node changes what it demands because of them. The field `cluster_keys` has the fingerprints of
//! the member's [cluster keys](crate::own::own_keys). Older releases leave it out.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::keyring::KEYS_MAX;
use dui_core::{KeyFingerprint, ManagersKeys, NodeId, Role, Unsigned};
use serde::{Deserialize, Serialize};

use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::own::own_keys::texts;

const QUERY: &str = "dui/managers-keys";
/// How long a survey waits for the members.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// What each member adds to that time, because it needs a connection.
const EACH_MEMBER: Duration = Duration::from_millis(2);

/// The managers' keys of a member, by their fingerprints.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberManagersKeys {
    /// The id of the member.
    pub id: NodeId,
    /// The keys whose signatures the member accepts.
    pub keys: Vec<KeyFingerprint>,
    /// The key with which it signs.
    pub signs: Option<KeyFingerprint>,
    /// Whether it demands the proof.
    pub demands: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Told {
    keys: Vec<String>,
    signs: Option<String>,
    demands: bool,
    pub(super) cluster_keys: Option<Vec<String>>,
}

impl Handle {
    /// Whether this node refuses managers that do not prove the managers' key.
    pub fn demands_proof(&self) -> bool {
        self.security.managers.borrow().demands_proof()
    }

    /// Whether this node has the private half of the managers' key, and so can sign.
    pub fn holds_managers_key(&self) -> bool {
        self.security.managers.borrow().signer().is_some()
    }

    /// The managers' keys that this node uses.
    pub fn managers_keys(&self) -> ManagersKeys {
        self.security.managers.borrow().clone()
    }

    /// How often this node has refused something that lacked the proof of the managers' key.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn proofs_refused(&self) -> Result<Vec<(Unsigned, u64)>, HandleError> {
        self.core.ask(|peer, _| peer.proofs_refused()).await
    }

    /// Replaces the managers' keys. Streams end if their proof was made with a removed key, or if
    /// they lack a proof that is now demanded.
    ///
    /// # Errors
    /// [`HandleError::ManagersKey`]: the keys stay unchanged. [`HandleError::Stopped`].
    pub async fn replace_managers_keys(&self, keys: ManagersKeys) -> Result<(), HandleError> {
        let role = self.kit.options.role;
        keys.fit(role, &self.security.keys())?;
        warn_if_mute(role, &keys);
        let (security, rpc) = (self.security.clone(), self.rpc.clone());
        let replaced = self.core.ask(move |peer, now| {
            peer.replace_managers_keys(now, keys.clone());
            security.managers.send_replace(keys);
            // The open connections may have this node's proof by an old key, or none.
            rpc.inspect(|rpc| rpc.reconnect());
        });
        replaced.await.map(|()| self.review_rights())
    }

    /// Asks these members for their managers' keys, and waits at most 2 s, plus 2 ms for each member.
    /// The result lacks those that do not answer or run an older version.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn member_managers_keys(
        &self,
        ids: Vec<NodeId>,
    ) -> Result<Vec<MemberManagersKeys>, HandleError> {
        let answers = self.survey_keys(ids).await?.into_iter();
        Ok(answers.filter_map(|(id, told)| parse(id, &told)).collect())
    }

    /// The answers of those members that give one.
    pub(super) async fn survey_keys(
        &self,
        ids: Vec<NodeId>,
    ) -> Result<BTreeMap<NodeId, Told>, HandleError> {
        let time = ANSWER_MAX + EACH_MEMBER * ids.len() as u32;
        let answers = self.query(ids, QUERY.into(), Vec::new(), time).await?;
        let told = answers
            .into_iter()
            .filter_map(|it| Some((it.from, serde_json::from_slice(&it.payload.ok()?).ok()?)));
        Ok(told.collect())
    }
}

/// Warns of a manager that the others will refuse as soon as they demand the proof.
pub(crate) fn warn_if_mute(role: Role, keys: &ManagersKeys) {
    if role == Role::Manager && !keys.is_empty() && keys.signer().is_none() {
        tracing::warn!(
            target: "dui", event = "managers_key_missing",
            reason = "this manager has only the public half of the managers' key",
            remedy = "give it the private half before any node demands the proof",
        );
    }
}

/// Returns the task that answers the query until the node stops.
pub(crate) fn tell(handle: Handle) -> impl Future<Output = ()> {
    let mut queries = handle.answer_queries(Some(QUERY.into()));
    async move {
        while let Some(query) = queries.next().await {
            let keys = handle.managers_keys();
            let told = Told {
                keys: texts(&keys.fingerprints()),
                signs: keys.signer().map(|key| key.to_string()),
                demands: keys.demands_proof(),
                cluster_keys: Some(texts(&handle.security.keys().fingerprints())),
            };
            query.answer(serde_json::to_vec(&told).expect("texts are JSON"));
        }
    }
}

fn parse(id: NodeId, told: &Told) -> Option<MemberManagersKeys> {
    let keys = told.keys.iter().take(KEYS_MAX);
    Some(MemberManagersKeys {
        id,
        keys: keys
            .map(|key| KeyFingerprint::parse(key))
            .collect::<Option<_>>()?,
        signs: told.signs.as_deref().and_then(KeyFingerprint::parse),
        demands: told.demands,
    })
}
