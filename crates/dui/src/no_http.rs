//! No HTTP: takes the place of the module `http` in a build without that feature.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use dui_node::{Handle, HostIp, Node};
use dui_services::Services;

use crate::config::Config;
use crate::reload::Reloader;

pub(crate) struct Opened;

pub(crate) struct Http {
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

    pub(crate) fn guard(self, config: &Config, node: &Handle, _: &mut Reloader) -> Http {
        Http {
            node: node.clone(),
            drain: config.drain,
        }
    }
}

impl Http {
    pub(crate) fn serve(self, _: &Node, _: &Services) -> Self {
        self
    }

    pub(crate) fn dashboard(&self, _: &Config) -> Option<String> {
        None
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
