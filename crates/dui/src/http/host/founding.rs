//! Founding: the secrets of a cluster, and the file of a manager that needs no invitation.
//!
//! All that is not async here waits for the disk.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use dui_api::trust::{new_key, now, random, sign};
use dui_node::core::{Key, Keyring};
use dui_node::kv::roster::Host;
use dui_trust::ca;
use dui_trust::certificate::pem;
use dui_trust::host::file::secrets_word;
use dui_trust::host::join::Wish;
use dui_trust::host::{HostFile, Join};
use dui_trust::issuer::Issuer;
use dui_trust::join_token::{JoinToken, Kind};
use dui_trust::messages::Credentials;
use dui_trust::secrets::{Secrets, digest};
use futures_util::future::join_all;
use tokio::time::timeout;

use super::home::CA_FILE;
use super::host_file::{read_secrets, secrets_text};
use super::managers::Managers;
use crate::config::{Config, Way, has_file};
use crate::files::access::create;
use crate::files::keys;

const SECRETS_FILE: &str = "dui.secrets";
const LINE_FILE: &str = "worker.join";
/// Enough to pass two managers that are down.
const CATCH_UP_MAX: Duration = Duration::from_millis(4_500);
const LOOKUP_MAX: Duration = Duration::from_secs(3);

/// Writes the secrets of a cluster, a line for its workers, and its CA. It replaces no file.
pub fn prepare(dir: &Path, config: &Config) -> Result<(), String> {
    let mut ways = HostFile::default();
    ways.remember(
        &[],
        &config.named_hosts(&config.join),
        config.http.client_port.number,
    );
    if ways.addresses.is_empty() {
        return Err("the line for workers must name the managers: pass --join HOST,HOST,HOST, or one DNS name of all".into());
    }
    fs::create_dir_all(dir).map_err(|why| format!("cannot create {}: {why}", dir.display()))?;
    if !has_file(dir, SECRETS_FILE)? {
        if has_file(dir, LINE_FILE)? || has_file(dir, CA_FILE)? {
            let dir = dir.display();
            return Err(format!(
                "{dir} has files of a cluster, but no {SECRETS_FILE}: put that back, or choose another directory"
            ));
        }
        create(
            &dir.join(SECRETS_FILE),
            &secrets_text(&secrets_word(new_secrets(config)?)),
        )?;
    }
    let secrets = read_secrets(&dir.join(SECRETS_FILE))?
        .secrets
        .unwrap_or_default();
    let token = JoinToken {
        kind: Kind::Worker,
        pin: Some(digest(secrets.ca())),
        secret: secrets.first_invitation(),
        addresses: ways.addresses,
    };
    if !has_file(dir, LINE_FILE)? {
        create(
            &dir.join(LINE_FILE),
            &format!("dui join {}\n", token.text()),
        )?;
    }
    if !has_file(dir, CA_FILE)? {
        // It is no secret.
        let written = fs::write(dir.join(CA_FILE), pem("CERTIFICATE", secrets.ca()));
        written.map_err(|why| format!("cannot write to {}: {why}", dir.display()))?;
    }
    Ok(())
}

/// How many managers there are, if `--join` has `named` so many. One name can stand for all.
pub(super) fn expected(given: Option<u32>, named: usize) -> u32 {
    given.unwrap_or(named.clamp(3, 15) as u32)
}

/// Asks the other managers once for the present keys, before the node uses those of its file. An
/// expelled host may have those, and with them this node would not hear its cluster.
pub(super) async fn catch_up(file: HostFile) -> Option<HostFile> {
    let wish = Wish {
        invitation: [0; 20],
        host: file.credentials.as_ref()?.standing.host.clone(),
        may_rename: false,
        cluster: None,
        timeout: Duration::ZERO,
    };
    let (key, managers) = (
        ca::public_key(&file.tls_key).ok()?,
        Managers::new(file.pin.clone(), None),
    );
    let asking = super::join::run(
        Join::new(now().mono, file, true, key, wish, 0),
        managers,
        None,
    );
    Some(timeout(CATCH_UP_MAX, asking).await.ok()?.ok()?.0)
}

/// Whether the names of the managers lead to enough others for a cluster without these `founders`.
/// After a change of the key, this host would not hear that cluster in time.
pub(super) async fn may_be_second(founders: u32, hosts: Vec<String>, own: IpAddr) -> bool {
    let all = looked_up(&hosts, LOOKUP_MAX).await.into_iter();
    let all = BTreeSet::from_iter(
        all.filter(|it| it.is_ipv4() == own.is_ipv4() && !it.is_loopback())
            .chain([own]),
    );
    let are_many = all.len() >= 2 * founders as usize;
    if are_many {
        tracing::warn!(
            target: "dui", event = "many_managers", found = all.len(), expect = founders,
            remedy = "this manager only joins: for a new cluster, --expect must be the number of all managers in DNS",
        );
    }
    are_many
}

/// The addresses of the names among `hosts`.
pub(super) async fn looked_up(hosts: &[String], time_max: Duration) -> Vec<IpAddr> {
    let names = hosts.iter().filter(|it| it.parse::<IpAddr>().is_err());
    let lookups = names.map(|it| timeout(time_max, dui_node::addresses_of(it)));
    let found = join_all(Vec::from_iter(lookups)).await;
    found.into_iter().flatten().flatten().flatten().collect()
}

/// Also warns of an open file. A refusal would stop a node whose platform sets the mode.
pub(super) fn pin_of(secrets: &Path) -> Result<[u8; 16], String> {
    let pin = digest(read_secrets(secrets)?.secrets.unwrap_or_default().ca());
    let found =
        fs::metadata(secrets).map_err(|it| format!("cannot read {}: {it}", secrets.display()))?;
    if let Some(reason) = keys::judge(secrets, &found).unwrap_or_else(Some) {
        tracing::warn!(target: "dui", event = "key_file_open", reason = format!("--secrets: {reason}"));
    }
    Ok(pin)
}

pub(super) fn found(config: &Config, mut said: Host) -> Result<HostFile, String> {
    let mut file = new_file([0; 16])?;
    let saved = match &config.http.way {
        Some(Way::Restore(Some(path)) | Way::Prepared(path)) => {
            file.has_saved_secrets = true;
            read_secrets(path)?
        }
        _ => new_secrets(config)?,
    };
    match config.http.way {
        Some(Way::Prepared(_)) => said.invitation = Host::PREPARED.into(),
        Some(Way::Restore(_)) => file.restores = true,
        _ => {}
    }
    let issuer = issuer(saved.secrets.unwrap_or_default(), saved.cluster, config);
    let public_key = ca::public_key(&file.tls_key).map_err(text)?;
    let founded = file.found(&issuer, saved.standing, said, public_key, now().wall_ms);
    founded.map(|()| file).map_err(text)
}

pub(super) fn issuer(secrets: Secrets, cluster: String, config: &Config) -> Issuer {
    Issuer {
        secrets,
        cluster,
        certificate_life: config.http.certificate_life,
        common_names: config.http.tls_names.clone(),
        sign,
    }
}

pub(super) fn new_file(pin: [u8; 16]) -> Result<HostFile, String> {
    Ok(HostFile::new(
        random().map_err(text)?,
        new_key().map_err(text)?,
        pin,
    ))
}

/// Keys that no other node has.
pub(super) fn random_keys() -> Result<Keyring, String> {
    let key = Key::from_slice(&random().map_err(text)?).map_err(text)?;
    Keyring::new(vec![key]).map_err(text)
}

fn new_secrets(config: &Config) -> Result<Credentials, String> {
    let secrets = ca::found(random().map_err(text)?, new_key().map_err(text)?);
    Ok(Credentials {
        cluster: config.node.cluster.to_string(),
        secrets: Some(secrets.map_err(text)?),
        ..Credentials::default()
    })
}

pub(super) fn text(error: impl ToString) -> String {
    error.to_string()
}
