//! Run: `dui service run` lists a process as an instance for as long as it runs.
//!
//! This process holds the instance by an open request. So whatever ends this process removes the
//! instance, and the kernel then kills the command too.

use std::convert::Infallible;
use std::io::{self, IsTerminal};
use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;
use std::time::{Duration, Instant};

use dui_client::{Code, Error, Registration};
use dui_node::{addresses_of, unless_looped};
use dui_services::catalog::Definition;
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use super::crash;
use super::list::place;
use super::nodes::Nodes;
use crate::args::ServiceRunArgs;
use crate::exec::{End, Group};
use crate::failure::Failure;
use crate::signals::{Children, Signals};
use crate::tenure::failed;
use crate::text::Text;
use crate::{parent, stderr};

const PROBE_EVERY: Duration = Duration::from_millis(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time, the user is told that the port is still closed.
const SLOW_START: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(100);
/// How long the node gets to notice that an earlier holder of the id has ended.
const TAKEN_MAX: Duration = Duration::from_secs(2);

/// Returns the exit code of the command.
pub(super) async fn run(args: &ServiceRunArgs, registration: Registration) -> Result<u8, Failure> {
    let definition: Definition = serde_json::from_value(serde_json::to_value(&registration)?)?;
    definition
        .validate()
        .map_err(|why| Failure::usage(why.to_string()))?;
    if registration.port == 0 {
        return Err(Failure::usage(
            "--port must be the port that the command opens, and not 0",
        ));
    }
    let mut signals = Signals::install(Children::Server)?;
    let nodes = Nodes::new(&args.instance.ask)?;
    let host = registration.address.as_deref().unwrap_or("127.0.0.1");
    if accepts(host, registration.port).await {
        let place = place(host, registration.port);
        say(&format!(
            "another process listens at {place} already, and may be listed in place of the command"
        ));
    }
    let mut command = parent::child(&args.command);
    // A process group in the background is suspended when it reads from the terminal.
    if io::stdin().is_terminal() {
        command.stdin(Stdio::null());
    }
    let child = command.process_group(0).spawn().map_err(failed)?;
    let passing = signals.pass_on(child.id());
    let mut listing = Listing {
        nodes,
        definition,
        registration,
        is_remote: None,
        was_listed: false,
    };
    tokio::select! {
        biased;
        code = serve(args, &mut listing, child, &mut signals) => code,
        never = passing => match never {},
    }
}

async fn serve(
    args: &ServiceRunArgs,
    listing: &mut Listing,
    mut child: Child,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    let mut group = Group::of(&child);
    // Each branch drops the others, and with them the instance.
    let refusal = tokio::select! {
        ended = child.wait() => {
            let end = End::from(ended.map_err(failed)?);
            if crash::is_crash(end) {
                tokio::select! {
                    // A supervisor can send its signal to both processes.
                    biased;
                    () = signals.leave() => {}
                    () = listing.leave_down(end) => {}
                }
            }
            return Ok(end.code());
        }
        Err(refusal) = listing.keep() => Some(refusal),
        () = signals.leave() => None,
    };
    if listing.was_listed {
        let id = listing.definition.id();
        say(&format!("{id} is removed; stopping it in {:?}", args.drain));
        let _ = timeout(args.drain, child.wait()).await;
    }
    group
        .end_by(signals.stop_signal(), &mut child, args.stop_timeout)
        .await;
    let code = End::from(child.wait().await.map_err(failed)?).code();
    refusal.map_or(Ok(code), |refusal| Err(refusal.into()))
}

/// The instance of the command.
struct Listing {
    nodes: Nodes,
    definition: Definition,
    registration: Registration,
    /// Whether the node is on another host. `None` until its name is looked up.
    is_remote: Option<bool>,
    was_listed: bool,
}

impl Listing {
    async fn leave_down(&mut self, end: End) {
        let recording = async {
            let is_remote = self.locate().await.ok()?;
            // The token may have changed since the start.
            self.nodes.go_on(true);
            let (client, id) = (&self.nodes.client, self.definition.id());
            if !self.was_listed
                && let Some(id) = crash::predecessor(client, &self.registration.name, &id).await
            {
                _ = client.deregister(&id).await;
            }
            crash::record(client, (&self.registration, &id), end, is_remote)
                .await
                .ok()
        };
        let (recorded, id) = (timeout(TAKEN_MAX, recording).await, self.definition.id());
        say(&match recorded {
            Ok(Some(())) => format!(
                "{id} has ended with {end}, and is down until it returns: \"dui service deregister\" dismisses it"
            ),
            _ => format!("{id} has ended with {end}, and the node has not recorded that"),
        });
    }

    /// Ends only if the node refuses the first registration. Once the command has served, nothing
    /// that happens to the node stops it.
    async fn keep(&mut self) -> Result<Infallible, Error> {
        let (mut told, mut first_refusal) = (String::new(), None);
        loop {
            let error = self.hold().await.err();
            if let (Some(Error::Problem(problem)), false) = (&error, self.was_listed) {
                let waited = first_refusal.get_or_insert_with(Instant::now).elapsed();
                let may_pass = matches!(problem.status, 429 | 503)
                    || problem.is(Code::InstanceTaken) && waited < TAKEN_MAX;
                if !may_pass {
                    return Err(Error::Problem(problem.clone()));
                }
            }
            // The token file may have changed, or the host has joined anew.
            self.nodes.go_on(error.as_ref().is_some_and(|it| {
                it.is(Code::WrongToken)
                    || it.is(Code::NoToken)
                    || matches!(it, Error::Untrusted { .. })
            }));
            let text = error.map(|it| format!("cannot register, and keeps trying: {it}"));
            if let Some(text) = text.as_ref().filter(|it| **it != told) {
                say(text);
            }
            told = text.unwrap_or_default();
            sleep(RETRY).await;
        }
    }

    /// Returns whether the node is on another host. The instance then gets an address and an id of
    /// its own.
    async fn locate(&mut self) -> Result<bool, Error> {
        if let Some(is_remote) = self.is_remote {
            return Ok(is_remote);
        }
        let own = self.nodes.own_address().await.map_err(|why| {
            let address = self.nodes.client.address().into();
            Error::Unreachable { address, why }
        })?;
        if let Some(ip) = own {
            self.definition.place_at(ip);
            self.registration.id.clone_from(&self.definition.id);
            self.registration
                .address
                .clone_from(&self.definition.address);
        }
        Ok(*self.is_remote.insert(own.is_some()))
    }

    /// Holds the instance until the node ends that.
    async fn hold(&mut self) -> Result<(), Error> {
        let is_remote = self.locate().await?;
        let (client, registration) = (&self.nodes.client, &self.registration);
        // Later, the port is not tried again: a busy process must not lose its place.
        if !self.was_listed {
            let host = match &registration.address {
                Some(host) => host.clone(),
                None => {
                    let address = client.this().await?.member.address;
                    address
                        .parse()
                        .map_or(address, |it: SocketAddr| it.ip().to_string())
                }
            };
            if timeout(SLOW_START, opened(&host, registration.port))
                .await
                .is_err()
            {
                let place = place(&host, registration.port);
                say(&format!(
                    "waiting until {place} accepts connections: the command must listen there"
                ));
                opened(&host, registration.port).await;
            }
        }
        // Other nodes can list the instance before the answer is here, so a signal meanwhile drains too.
        let before = std::mem::replace(&mut self.was_listed, true);
        let predecessor = match before {
            true => None,
            false => crash::predecessor(client, &registration.name, &self.definition.id()).await,
        };
        // A second run with the same id is a mistake, and its crash would count for the first one.
        let held = client.hold_alone(registration).await;
        let mut held = held.inspect_err(|_| self.was_listed = before)?;
        let it = held.instance().clone();
        say(&format!(
            "{} is registered at {}, as {}",
            it.id,
            it.node,
            place(&it.address, it.port)
        ));
        if let Some(id) = predecessor {
            _ = client.deregister(&id).await;
        }
        tokio::select! {
            () = held.ended() => {}
            () = self.nodes.down(&it.node_id), if is_remote => {}
        }
        Ok(())
    }
}

async fn opened(host: &str, port: u16) {
    // A name costs a lookup each time.
    let pause = if host.parse::<IpAddr>().is_ok() {
        PROBE_EVERY
    } else {
        RETRY
    };
    while !accepts(host, port).await {
        sleep(pause).await;
    }
}

async fn accepts(host: &str, port: u16) -> bool {
    let addresses = match host.parse::<IpAddr>() {
        Ok(ip) => vec![ip],
        Err(_) => addresses_of(host).await.unwrap_or_default(),
    };
    for ip in addresses {
        let connected = timeout(PROBE_TIMEOUT, TcpStream::connect((ip, port))).await;
        if connected.is_ok_and(|it| it.and_then(unless_looped).is_ok()) {
            return true;
        }
    }
    false
}

fn say(text: &str) {
    stderr::write(Text::line(format!("dui: {text}")).as_str());
}
