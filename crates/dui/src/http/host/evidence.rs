//! Evidence: gathers the facts of [`dui_trust::host::evidence`] until this manager has a leader.
//!
//! They can change meanwhile: DNS learns the address of a new container, or an operator moves the
//! backups away.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use dui_node::{Handle, LeaderState, own_addresses};
use dui_trust::host::evidence::{Bar, Evidence};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::founding::looked_up;
use super::setup::Settled;
use crate::backup::backups_in;
use crate::config::Config;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A manager that has lost only its own disk finds its cluster within this time.
const GRACE: Duration = Duration::from_secs(10);
/// A resolver can need several tries of 5 s.
const LOOKUP_MAX: Duration = Duration::from_secs(30);
const WITNESS: &str = "founding";

struct Founder {
    node: Handle,
    founders: u32,
    named: Vec<String>,
    backup_dir: Option<PathBuf>,
}

/// Call this before the node starts. It founds nothing until the result has run.
pub(crate) fn weigh_evidence(
    host: &Settled,
    config: &Config,
    node: &Handle,
) -> Option<impl Future<Output = ()> + use<>> {
    let founder = Founder {
        founders: config.node.expect.filter(|_| host.host_file.is_waiting())?,
        node: node.clone(),
        named: host.named.clone(),
        backup_dir: config.backup_dir.clone(),
    };
    let why = "this manager is looking up --join, and reading --backup-dir";
    node.bar_founding(Some(why.into()));
    Some(founder.run())
}

impl Founder {
    async fn run(self) {
        let (node, consistent) = (&self.node, self.node.consistent());
        loop {
            let bar = self.look().await;
            let leader = node.leader().await;
            let is_lost = |it: &&(Bar, String)| {
                it.0 == Bar::Backups && leader.iter().any(|it| it.state == LeaderState::Unformed)
            };
            let loss = bar.as_ref().filter(is_lost).map(|it| &*it.1);
            node.note_earlier_life(WITNESS, loss, GRACE);
            node.bar_founding(bar.map(|it| it.1));
            let led = timeout(LOOK_EVERY, consistent.other_leader(None));
            if led.await.is_ok() {
                return node.note_earlier_life(WITNESS, None, GRACE);
            }
        }
    }

    async fn look(&self) -> Option<(Bar, String)> {
        let (backups, names) = tokio::join!(self.backups(), looked_up(&self.named, LOOKUP_MAX));
        let given = self.named.iter().filter_map(|it| it.parse().ok());
        let addresses: BTreeSet<IpAddr> = given.chain(names).collect();
        let (advertised, own) = (self.node.this().await, own_addresses());
        let advertised = advertised.ok().map(|it| it.member.address.ip());
        let is_own = |it: &IpAddr| it.is_loopback() || own.contains(it) || advertised == Some(*it);
        // A host can have an address of each family.
        let of_family = |it: &&IpAddr| advertised.is_some_and(|own| own.is_ipv4() == it.is_ipv4());
        let evidence = Evidence {
            has_backups: backups.is_some(),
            named: addresses
                .iter()
                .filter(of_family)
                .count()
                .max(self.named.len()),
            is_named: addresses.iter().any(is_own),
        };
        let bar = evidence.bar(self.founders)?;
        let why = backups.unwrap_or_else(|| {
            format!(
                "this host is not among the managers in its settings ({}), so it only joins their cluster: let it reach one of them. If it is one of them behind another address, add its own to --join",
                self.named.join(", ")
            )
        });
        Some((bar, why))
    }

    /// Describes the backups, if there may be any.
    async fn backups(&self) -> Option<String> {
        let dir = self.backup_dir.clone()?;
        let place = dir.display().to_string();
        match spawn_blocking(move || backups_in(&dir)).await.ok()? {
            Ok(files) if files.is_empty() => None,
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Ok(_) => Some(format!(
                "{place} has backups of an earlier cluster, so this manager founds no empty one: run \"dui restore {place}\" on one manager. To begin anew, pass --backup-dir {place}/new"
            )),
            Err(error) => Some(format!(
                "{place} may have backups of an earlier cluster, but cannot be read ({error}), so this manager founds no empty one"
            )),
        }
    }
}
