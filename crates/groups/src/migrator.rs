//! Migrator: adopts entries while the managers are upgraded. Only the newest binary knows how.

use std::sync::Arc;

use dui_kv::{Adoption, Entry, KeyValue};
use dui_managers::version::ClusterVersion;

use crate::world::{FOUNDERS, World};

/// The longest pause between two adoptions, in ms.
const EVERY_MS: u64 = 1_500;

/// Sends adoptions until the trial is over. The comparison of the copies judges their effect.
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
        let is_adopted = leader.write(adoption.into_change()).await.is_ok();
        let is_old = |id| world.binary(id) < ClusterVersion::ADOPTION;
        if is_adopted && FOUNDERS.into_iter().any(is_old) {
            let what = "an entry was adopted before all voters knew how".into();
            world.record().complain("versions", what);
        }
    }
}
