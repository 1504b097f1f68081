//! Migrator: adopts entries and adds users while the managers are upgraded. Only the newest binary
//! knows how.

use std::sync::Arc;

use dui_kv::roster::Patch;
use dui_kv::{Adoption, AuthChange, Entry, KeyValue, User};
use dui_managers::version::ClusterVersion;

use crate::world::{FOUNDERS, World};

/// The longest pause between two changes, in ms.
const EVERY_MS: u64 = 1_500;

/// Sends such changes until the trial is over. The comparison of the copies judges their effect.
pub(crate) async fn work(world: Arc<World>) {
    while !world.is_over() {
        world.wait(EVERY_MS).await;
        let Some(leader) = world.leader() else {
            continue;
        };
        // Some revisions lie within the store's history, which the store must then give up.
        let revision = 1 + world.below(2 * leader.copy().revision() as u64) as i64;
        let mut adoption = Adoption::default();
        adoption.entries.push(Entry::from(KeyValue {
            key: b"moved",
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            ..KeyValue::default()
        }));
        let user = User::new(format!("user {revision}"), None);
        let (change, needed) = match world.below(3) {
            1 => (
                Patch {
                    revision: 1,
                    ..Patch::default()
                }
                .to_change(),
                ClusterVersion::ROSTER,
            ),
            0 => (adoption.into_change(), ClusterVersion::ADOPTION),
            _ => (AuthChange::AddUser(user).to_change(), ClusterVersion::USERS),
        };
        let is_done = leader.write(change).await.is_ok();
        if is_done && FOUNDERS.into_iter().any(|id| world.binary(id) < needed) {
            let what = format!("a change of version {needed} was made before all voters knew it");
            world.record().complain("versions", what);
        }
    }
}
