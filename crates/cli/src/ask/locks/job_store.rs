//! Job store: lets `dui lock --cooldown` apply the [rule of jobs](dui_client::job) through its client.

use std::time::Duration;

use dui_client::job::{Put, Store};
use dui_client::{
    Client, ConsistentEntry, ConsistentOptions, Error, Lease, LeaseDetails, ReadOptions,
};

pub(super) struct JobStore<'a>(pub(super) &'a Client);

impl Store for JobStore<'_> {
    const IS_REPEATED: bool = false;

    async fn get(&self, key: &str) -> Result<Option<ConsistentEntry>, Error> {
        self.0.get_consistent(key, &ReadOptions::default()).await
    }

    async fn put(&self, put: Put<'_>) -> Result<u64, Error> {
        let options = ConsistentOptions::default().lease(put.lease);
        let options = match put.revision {
            0 => options.if_absent(),
            revision => options.if_revision(revision),
        };
        let options = match put.lock {
            Some((key, token)) => options.guarded(key, token),
            None => options,
        };
        let written = self.0.put_consistent(put.key, put.value, &options);
        Ok(written.await?.revision)
    }

    async fn grant(&self, ttl: Duration) -> Result<Lease, Error> {
        self.0.grant_lease(ttl).await
    }

    async fn renew(&self, lease: &str) -> Result<Lease, Error> {
        self.0.keep_alive(lease).await
    }

    async fn details(&self, lease: &str) -> Result<LeaseDetails, Error> {
        self.0.lease(lease).await
    }

    async fn revoke(&self, lease: &str) {
        let _ = self.0.revoke_lease(lease).await;
    }

    async fn cluster_version(&self) -> Result<Option<u32>, Error> {
        match self.0.health_report().await {
            // An older node has no such report.
            Err(error) if !error.may_pass() => Ok(None),
            report => Ok(report?.cluster_version),
        }
    }
}
