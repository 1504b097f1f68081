//! Reading: brings a shared order up to date. Any prefix can be named as a queue, so a large one
//! is sorted in a pass.

use dui_flow::passes::VISITS_HERE_MAX;
use dui_kv::{Query, Store};

use super::order::{Order, SharedOrder, places};
use crate::service::access::Service;
use crate::service::error::Error;

impl SharedOrder<'_> {
    /// Updates the order from this node's copy of the store. Then calls `read` with the
    /// order and that copy.
    pub(crate) async fn read<T>(
        &self,
        service: &Service,
        read: impl FnOnce(&Order, &Store) -> T,
    ) -> Result<T, Error> {
        let mut used = self.used.clone().lock_owned().await;
        // Clone the store while the mutex is held. Otherwise another request could update the
        // shared order, and the order would be newer than this clone.
        let (cluster, store) = service.node().managers.copy().ok_or(Error::NotLeader)?;
        if used.cluster != Some(cluster)
            || used
                .order
                .follow(&store, self.name, VISITS_HERE_MAX)
                .is_none()
        {
            let visits =
                store.query_visits(&Query::Range(places(self.name)))? + used.order.all().len();
            let (store, name) = (store.clone(), self.name.to_vec());
            let update = move || {
                used.update(cluster, &store, &name);
                used
            };
            used = service.visiting(visits, update).await;
        }
        Ok(read(&used.order, &store))
    }
}
