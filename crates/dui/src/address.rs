//! Address: finds the address of a starting node, and waits for one that has not come yet.
//!
//! The wait has no limit, since a supervisor does not start a node again after a wrong setting.
//! Only a program that asks for it waits: others get the error, and decide for themselves.

use std::time::Duration;

use dui_node::core::{Keyring, ManagersKeys};
use dui_node::{HostIp, Location, Options};
use tokio::time::{Instant, sleep};

use crate::config::Config;
use crate::http;

const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How often the same reason is told again.
const REMINDER: Duration = Duration::from_secs(60);

/// The keys are those of the node's own files.
pub(crate) async fn locate(
    config: &Config,
    keys: Keyring,
    managers_keys: &ManagersKeys,
) -> Result<Location, String> {
    let options = config.options(keys)?;
    if options.insecure && options.keys.primary().is_none() {
        tracing::warn!(
            target: "dui", event = "insecure", remedy = "pass --key-file",
            reason = "--insecure: anybody on the network can join this cluster and read everything",
        );
    }
    let (mut pause, mut told) = (PAUSE_FIRST, None::<(String, Instant)>);
    let location = loop {
        let Some(tell) = config.on_wait else {
            break options.locate().await.map_err(|it| it.to_string())?;
        };
        let why = match look(config, &options).await? {
            Ok(location) => break location,
            Err(why) => why,
        };
        if told.is_none() {
            let fits = managers_keys.fit(options.role, &options.keys);
            fits.map_err(|it| it.to_string())?;
            http::check_files(config).await?;
        }
        if told
            .as_ref()
            .is_none_or(|(before, at)| *before != why || at.elapsed() >= REMINDER)
        {
            tell(&why);
            told = Some((why, Instant::now()));
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    };
    for reason in location.skipped() {
        tracing::warn!(
            target: "dui", event = "address_rule_skipped", reason,
            address = %location.advertise(), instead = location.reason(),
        );
    }
    Ok(location)
}

/// The inner error says what the node must wait for.
async fn look(config: &Config, options: &Options) -> Result<Result<Location, String>, String> {
    let found = options.locate_or_await().await;
    let found = found.map_err(|it| it.to_string())?;
    if found.is_err() {
        options.check_disk().map_err(|it| it.to_string())?;
    }
    let dns = config.dns_port.map(|_| config.dns_bind);
    let absent = dns.filter(|it| !it.is_loopback() && HostIp::from(*it).is_absent());
    Ok(found.and_then(|location| match absent {
        Some(ip) => Err(format!("this machine does not have {ip}, for --dns-bind")),
        None => Ok(location),
    }))
}
