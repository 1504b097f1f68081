//! No HTTP: takes the place of the module `http` in a build without that feature.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use dui_node::core::ManagersKeys;
use dui_node::{Handle, HostIp, Location, Node};
use dui_services::Services;

use crate::config::Config;
use crate::error::NotStarted;
use crate::reload::Reloader;

/// Keys come by HTTP, so no host is enrolled.
pub(crate) enum Host {}

pub(crate) struct Settled {
    pub(crate) managers_keys: ManagersKeys,
}

impl Host {
    pub(crate) async fn find(config: &mut Config) -> Result<Option<Self>, NotStarted> {
        let config = config.clone();
        match tokio::task::spawn_blocking(move || config.is_enrolled()).await {
            Ok(Ok(true)) => {
                let why = "a data directory of \"dui init\" or \"dui join\" needs the feature http";
                Err(why.to_owned().into())
            }
            Ok(Err(why)) => Err(why.into()),
            _ => Ok(None),
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        match *self {}
    }

    pub(crate) async fn settle(self, _: &mut Config, _: &Location) -> Result<Settled, NotStarted> {
        match self {}
    }
}

pub(crate) async fn check_files(_: &Config) -> Result<(), String> {
    Ok(())
}

pub(crate) struct Opened;

pub(crate) type Guarded = Http;

pub(crate) struct Http {
    pub(crate) is_enrolled: bool,
    node: Handle,
    drain: Duration,
}

impl Opened {
    pub(crate) async fn open(_: &Config, _: HostIp) -> Result<Self, String> {
        Ok(Self)
    }

    pub(crate) fn ports(&self) -> Vec<(&'static str, SocketAddr)> {
        Vec::new()
    }

    pub(crate) async fn guard(
        self,
        config: &Config,
        _: Option<Settled>,
        node: &Handle,
        _: &mut Reloader,
    ) -> Result<Http, String> {
        Ok(Http {
            is_enrolled: false,
            node: node.clone(),
            drain: config.drain,
        })
    }
}

impl Http {
    pub(crate) fn serve(self, _: &Node, _: &Services) -> Self {
        self
    }

    pub(crate) fn dashboard(&self, _: &Config) -> Option<String> {
        None
    }

    pub(crate) async fn expelled(&self) -> String {
        std::future::pending().await
    }

    pub(crate) fn backup_metrics(&self) -> fn(SystemTime, u64) {
        |_, _| {}
    }

    pub(crate) async fn drain(&self) {
        self.node.begin_drain();
        tracing::info!(target: "dui", event = "leaving", drain_ms = self.drain.as_millis() as u64);
        tokio::time::sleep(self.drain).await;
    }

    pub(crate) async fn finish_requests(&mut self) {}

    pub(crate) async fn close(self) {}
}
