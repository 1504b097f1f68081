//! Own keys: replaces the cluster keys of a running node, and publishes their
//! fingerprints.
//!
//! If each member has a single key, all members that can communicate must have the same key. So no
//! fingerprints are needed in that case. As soon as one node has several keys or gets a new key,
//! every node publishes the fingerprints of its keys.
//!
//! Each node writes its fingerprints to its [own entry](crate::own::own_entry) `dui/keys/ID`, as a JSON
//! object such as `{"keys":["41aa07c2","9f2c11d0"]}`. The first key is used for encryption. The
//! fingerprints show whether the next step of a key rotation is safe: see [`dui_core::rotation`].
//! The keys themselves are never sent.
//!
//! A host of `dui init` or `dui join` publishes nothing. Its leader changes the key on all hosts at
//! once, so each of N hosts would receive N entries at each step. And no operator needs them to
//! decide on a step. Such a host tells its fingerprints when it is
//! [asked](crate::own::managers_keys). To a node of an older release, its keys are unknown.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::keyring::KEYS_MAX;
use dui_core::rotation::{MemberKeys, have_contact};
use dui_core::{KeyError, KeyFingerprint, Keyring, Member, MemberState, NodeId};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::health::Duty;
use crate::own::own_entry::{Kind, LOOK_EVERY, OwnEntry};

const KEYS: Kind = Kind {
    prefix: "dui/keys/",
    not_stored: "keys_not_told",
    remedy: "\"dui keys\" shows no keys of this node until its shared entries can be written; it keeps trying",
};

/// How often this node checks whether another node has published key fingerprints. If this node
/// finds such fingerprints, it publishes the fingerprints of its own keys too.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The JSON value of the shared entry in which a node publishes the fingerprints of its keys.
#[derive(Serialize, Deserialize)]
struct Told {
    keys: Vec<String>,
}

impl Handle {
    /// Whether the node uses exactly these cluster keys, in this order.
    pub fn has_keys(&self, keys: &Keyring) -> bool {
        self.security.keys() == *keys
    }

    /// Replaces the cluster keys. The first key encrypts, and all keys decrypt. If a key is
    /// removed, the streams that were opened with it are closed. Returns the live members that can
    /// no longer communicate with this node after the change. Members that have not published their
    /// keys are left out of the result. Two nodes can communicate only if each node has the key with
    /// which the other node encrypts.
    ///
    /// # Errors
    /// [`HandleError::Keys`] if the change would turn encryption on or off. In that case, the keys
    /// stay unchanged. [`HandleError::Stopped`].
    pub async fn replace_keys(&self, keys: Keyring) -> Result<Vec<Member>, HandleError> {
        let others = match self.kit.is_enrolled {
            true => Vec::new(),
            false => self.live_others().await?,
        };
        let ids: Vec<NodeId> = others.iter().map(|member| member.id).collect();
        let told = self.published_keys(&ids, |_| true).await?;
        let ours = keys.fingerprints();
        let security = self.security.clone();
        let replaced = self.core.ask(move |peer, now| {
            peer.replace_keys(now, keys.clone())?;
            security.replace_keys(keys);
            Ok::<_, KeyError>(())
        });
        replaced.await??;
        if let Some(rpc) = &self.rpc {
            rpc.reconnect();
        }
        let lost = others.into_iter().zip(told).filter(|(_, told)| {
            let theirs = told.keys.as_ref();
            theirs.is_some_and(|theirs| !have_contact(&ours, theirs))
        });
        Ok(lost.map(|(member, _)| member).collect())
    }

    /// The fingerprints of these members' keys, in the order of `ids`. The fingerprints of a member
    /// are unknown if it has just started, or runs an older version. In a cluster of `dui init`,
    /// this asks the live members, and the keys of those that do not answer are unknown.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn member_keys(&self, ids: &[NodeId]) -> Result<Vec<MemberKeys>, HandleError> {
        if !self.kit.is_enrolled {
            return self.published_keys(ids, |_| true).await;
        }
        let wanted: BTreeSet<_> = ids.iter().collect();
        let live = self.live_others().await?.into_iter().map(|it| it.id);
        let asked = live.filter(|id| wanted.contains(id)).collect();
        let answers = self.survey_keys(asked).await?;
        // An older release answers without its cluster keys, but publishes them.
        let has_answered = |id: &NodeId| answers.contains_key(id);
        let mut all = self.published_keys(ids, has_answered).await?;
        for member in &mut all {
            let answer = answers.get(&member.id);
            if let Some(keys) = answer.and_then(|it| it.cluster_keys.as_deref()) {
                member.keys = fingerprints(keys);
            }
        }
        Ok(all)
    }

    async fn live_others(&self) -> Result<Vec<Member>, HandleError> {
        let me = self.this().await?.member.id;
        let mut others = self.members().await?;
        others.retain(|it| {
            it.id != me && matches!(it.state, MemberState::Alive | MemberState::Suspect)
        });
        Ok(others)
    }

    /// What the shared entries say. The lack of entries says something only about a member that
    /// `would_publish` several keys.
    async fn published_keys(
        &self,
        ids: &[NodeId],
        would_publish: impl Fn(&NodeId) -> bool,
    ) -> Result<Vec<MemberKeys>, HandleError> {
        let ours = self.security.keys().fingerprints();
        let me = self.this().await?.member.id;
        // In two cases, this node can conclude that all members have the same keys. (1) This node
        // has no key, so it can communicate only with other nodes without a key. (2) This node has
        // one key, and no member has published the fingerprints of its keys.
        let all_alike = ours.is_empty() || ours.len() == 1 && !self.keys_are_told().await?;
        let entries = self.entries(ids.iter().map(|id| KEYS.key_of(*id)).collect());
        let told = ids.iter().zip(entries.await?).map(|(id, entry)| {
            let keys = if *id == me || all_alike && would_publish(id) {
                Some(ours.clone())
            } else {
                entry.and_then(|it| parse(it.entry.value()))
            };
            MemberKeys { id: *id, keys }
        });
        Ok(told.collect())
    }

    /// Whether any member has published the fingerprints of its keys.
    async fn keys_are_told(&self) -> Result<bool, HandleError> {
        let page = self.page(KEYS.prefix.into(), None, 1).await?;
        Ok(!page.entries.is_empty())
    }
}

/// Publishes the fingerprints of this node's cluster keys when they are needed, and keeps them up
/// to date. Runs until the node stops.
pub(crate) async fn keep(handle: Handle, duty: Duty) -> Result<(), HandleError> {
    let entry = OwnEntry::of(&handle, duty, &KEYS).await?;
    let mut keys = handle.security.follow_keys();
    let mut have_changed = false;
    loop {
        let ours = keys.borrow_and_update().fingerprints();
        let mut pause = ANSWER_WITHIN;
        if handle.kit.is_enrolled {
            // An older release has written it. After a change of the keys, it would be false.
            if entry.read().await?.is_some() {
                entry.delete().await?;
            }
            pause = LOOK_EVERY;
        } else if have_changed || ours.len() > 1 || handle.keys_are_told().await? {
            let value = format(&ours);
            let present = entry.read().await?;
            if present.is_none_or(|present| present.is_due() || present.value != value) {
                entry.put(value).await?;
            }
        }
        tokio::select! {
            () = sleep(pause) => {}
            // The channel cannot be closed here, because the handle owns its sender.
            _ = keys.changed() => have_changed = true,
        }
    }
}

pub(super) fn texts(keys: &[KeyFingerprint]) -> Vec<String> {
    keys.iter().map(ToString::to_string).collect()
}

fn format(keys: &[KeyFingerprint]) -> Vec<u8> {
    let keys = texts(keys);
    serde_json::to_vec(&Told { keys }).expect("texts are JSON")
}

/// Reads the key fingerprints from the value of a shared entry. Returns `None` if the value is
/// invalid. That can happen, because any client can write such an entry.
fn parse(value: &[u8]) -> Option<Vec<KeyFingerprint>> {
    fingerprints(&serde_json::from_slice::<Told>(value).ok()?.keys)
}

fn fingerprints(texts: &[String]) -> Option<Vec<KeyFingerprint>> {
    if !(1..=KEYS_MAX).contains(&texts.len()) {
        return None;
    }
    let keys = texts.iter().map(|text| KeyFingerprint::parse(text));
    keys.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_read_back_as_written_and_junk_tells_nothing() {
        let keys = [KeyFingerprint([1, 2, 3, 4]), KeyFingerprint([0xff; 4])];
        assert_eq!(format(&keys), br#"{"keys":["01020304","ffffffff"]}"#);
        assert_eq!(parse(&format(&keys)), Some(keys.to_vec()));
        let newer = br#"{"keys":["01020304"],"mood":"good"}"#;
        assert_eq!(parse(newer), Some(keys[..1].to_vec()));
        let many = format(&[keys[0]; KEYS_MAX + 1]);
        for junk in [&b"[]"[..], br#"{"keys":[]}"#, br#"{"keys":["key"]}"#, &many] {
            assert_eq!(parse(junk), None, "{}", String::from_utf8_lossy(junk));
        }
    }
}
