//! State: the tables of the roster, and how a patch changes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::rotation::Rotation;
use super::rows::{Host, Invitation, Patch, Revoked, Standing, Token, TokenList};

/// How many expelled hosts a standing names.
pub(super) const RECALLED_MAX: usize = 64;
/// How many revoked invitations it names.
const REVOKED_MAX: usize = 8;

type Table<T> = BTreeMap<Arc<str>, Arc<T>>;

/// The tokens, invitations and hosts of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    pub(super) revision: u64,
    pub(super) authority: String,
    pub(super) rotation: Rotation,
    pub(super) tokens: Table<Token>,
    pub(super) invitations: Table<Invitation>,
    /// Expelled ones too.
    pub(super) hosts: Table<Host>,
    /// The ids of hosts, each with its place in the order of the expulsions.
    pub(super) expelled: BTreeMap<Arc<str>, usize>,
    /// Every node asks for it after a change, so it is made once.
    token_list: TokenList,
}

impl Roster {
    pub fn is_used(&self) -> bool {
        self.revision > 0
    }

    /// Names the secrets of the cluster. Empty if its operator keeps the files.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    pub fn rotation(&self) -> Rotation {
        self.rotation
    }

    pub fn token_list(&self) -> &TokenList {
        &self.token_list
    }

    pub fn invitations(&self) -> impl Iterator<Item = &Invitation> {
        self.invitations.values().map(|it| &**it)
    }

    /// The hosts that are not expelled.
    pub fn hosts(&self) -> impl Iterator<Item = &Host> {
        let all = self.hosts.values().map(|it| &**it);
        all.filter(|it| !self.is_expelled(&it.id))
    }

    pub fn expelled(&self) -> impl Iterator<Item = &Host> {
        self.expelled.keys().filter_map(|id| self.host(id))
    }

    /// What a host may know now. `None` if it is unknown or expelled.
    pub fn standing(&self, id: &str) -> Option<Standing> {
        let mut revoked = Vec::from_iter(self.invitations().filter(|it| it.is_revoked));
        revoked.sort_by_key(|it| it.created_ms);
        let revoked = revoked.into_iter().take(REVOKED_MAX).map(|it| Revoked {
            id: it.id.clone(),
            ended_ms: it.expires_ms,
        });
        Some(Standing {
            revoked: revoked.collect(),
            host: self.host(id).filter(|_| !self.is_expelled(id))?.clone(),
            step: self.rotation.step,
            expelled: self.last_expelled(RECALLED_MAX),
        })
    }

    /// How many hosts have a row although no invitation of this roster has admitted them. Their seals
    /// are of an earlier life of the cluster, or of the time after its backup.
    pub fn strangers(&self) -> usize {
        let is_invited = |it: &&Arc<Host>| !it.invitation.is_empty() && !it.is_prepared();
        let uses: usize = self.invitations().map(|it| it.uses as usize).sum();
        let invited = self.hosts.values().filter(is_invited);
        invited.count().saturating_sub(uses)
    }

    pub(super) fn host(&self, id: &str) -> Option<&Host> {
        self.hosts.get(id).map(|it| &**it)
    }

    pub(super) fn is_expelled(&self, id: &str) -> bool {
        self.expelled.contains_key(id)
    }

    pub(super) fn last_expelled(&self, count: usize) -> Vec<String> {
        let first = self.expelled.len().saturating_sub(count);
        let mut last: Vec<_> = self.expelled.iter().filter(|it| *it.1 >= first).collect();
        last.sort_by_key(|it| it.1);
        last.into_iter().map(|it| it.0.to_string()).collect()
    }

    /// How many rows a patch copies.
    pub(crate) fn rows(&self) -> usize {
        self.tokens.len() + self.invitations.len() + self.hosts.len()
    }

    /// `None` if another patch has come between the decision and this one.
    pub fn patched(&self, patch: Patch) -> Option<Self> {
        (patch.revision.checked_sub(1) == Some(self.revision)).then(|| self.clone().with(patch))
    }

    pub(crate) fn with(mut self, patch: Patch) -> Self {
        self.revision = patch.revision;
        self.rotation = patch.rotation.unwrap_or(self.rotation);
        if let Some(authority) = patch.authority {
            self.authority = authority;
            (self.hosts, self.invitations, self.expelled) = Default::default();
        }
        change(
            &mut self.tokens,
            &patch.removed_tokens,
            patch.tokens,
            |it| &it.name,
        );
        change(
            &mut self.invitations,
            &patch.removed_invitations,
            patch.invitations,
            |it| &it.id,
        );
        change(&mut self.hosts, &patch.removed_hosts, patch.hosts, |it| {
            &it.id
        });
        for id in patch.expelled {
            let place = self.expelled.len();
            self.expelled.entry(id.into()).or_insert(place);
        }
        self.token_list = TokenList {
            tokens: rows(&self.tokens),
            step: self.rotation.step,
            managers: self.hosts().filter(|it| it.is_manager).cloned().collect(),
        };
        self
    }

    /// `None` if there is nothing to store, so that older releases can read the snapshot.
    pub(crate) fn stored(&self) -> Option<Patch> {
        self.is_used().then(|| Patch {
            revision: self.revision,
            authority: Some(self.authority.clone()),
            rotation: Some(self.rotation),
            tokens: rows(&self.tokens),
            invitations: rows(&self.invitations),
            hosts: rows(&self.hosts),
            expelled: self.last_expelled(usize::MAX),
            ..Patch::default()
        })
    }
}

fn change<T>(table: &mut Table<T>, removed: &[String], added: Vec<T>, key: fn(&T) -> &str) {
    for key in removed {
        table.remove(&**key);
    }
    table.extend(added.into_iter().map(|row| (key(&row).into(), row.into())));
}

fn rows<T: Clone>(table: &Table<T>) -> Vec<T> {
    table.values().map(|row| T::clone(row)).collect()
}
