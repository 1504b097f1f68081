//! Run: `dui service run` lists a process as an instance for as long as it runs.
//!
//! This process holds the instance by an open request. So whatever ends this process removes the
//! instance, and the kernel then kills the command too.

use std::cell::Cell;
use std::convert::Infallible;
use std::io::{self, IsTerminal};
use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;
use std::time::{Duration, Instant};

use dui_client::{Client, Code, Error, Registration};
use dui_node::addresses_of;
use dui_services::catalog::Definition;
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use super::crash;
use super::list::place;
use crate::args::{Ask, ServiceRunArgs};
use crate::ask::client_of_owner;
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
    let client = client_of_owner(&args.instance.ask)?;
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
    let (passing, id) = (signals.pass_on(child.id()), definition.id());
    tokio::select! {
        biased;
        code = serve(args, &client, (&registration, &id), child, &mut signals) => code,
        never = passing => match never {},
    }
}

async fn serve(
    args: &ServiceRunArgs,
    client: &Client,
    (registration, id): (&Registration, &str),
    mut child: Child,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    let mut group = Group::of(&child);
    let was_listed = Cell::new(false);
    // Each branch drops the others, and with them the instance.
    let refusal = tokio::select! {
        ended = child.wait() => {
            let end = End::from(ended.map_err(failed)?);
            if crash::is_crash(end) {
                tokio::select! {
                    // A supervisor can send its signal to both processes.
                    biased;
                    () = signals.leave() => {}
                    () = leave_down(&args.instance.ask, (registration, id), end, was_listed.get()) => {}
                }
            }
            return Ok(end.code());
        }
        Err(refusal) = keep_listed(client.clone(), &args.instance.ask, (registration, id), &was_listed) => Some(refusal),
        () = signals.leave() => None,
    };
    if was_listed.get() {
        say(&format!("{id} is removed; stopping it in {:?}", args.drain));
        let _ = timeout(args.drain, child.wait()).await;
    }
    group
        .end_by(signals.stop_signal(), &mut child, args.stop_timeout)
        .await;
    let code = End::from(child.wait().await.map_err(failed)?).code();
    refusal.map_or(Ok(code), |refusal| Err(refusal.into()))
}

async fn leave_down(
    ask: &Ask,
    (registration, id): (&Registration, &str),
    end: End,
    was_listed: bool,
) {
    // The token may have changed since the start.
    let recording = async {
        let client = client_of_owner(ask).ok()?;
        if !was_listed && let Some(id) = crash::predecessor(&client, &registration.name, id).await {
            _ = client.deregister(&id).await;
        }
        crash::record(&client, registration, id, end).await.ok()
    };
    say(&match timeout(TAKEN_MAX, recording).await {
        Ok(Some(())) => format!(
            "{id} has ended with {end}, and is down until it returns: \"dui service deregister\" dismisses it"
        ),
        _ => format!("{id} has ended with {end}, and the node has not recorded that"),
    });
}

/// Ends only if the node refuses the first registration. Once the command has served, nothing that
/// happens to the node stops it.
async fn keep_listed(
    mut client: Client,
    ask: &Ask,
    (registration, id): (&Registration, &str),
    was_listed: &Cell<bool>,
) -> Result<Infallible, Error> {
    let (mut told, mut first_refusal) = (String::new(), None);
    loop {
        let error = match hold(&client, (registration, id), was_listed).await {
            Ok(()) => {
                told.clear();
                None
            }
            Err(error) => Some(error),
        };
        if let Some(error) = error {
            if let (Error::Problem(problem), false) = (&error, was_listed.get()) {
                let waited = first_refusal.get_or_insert_with(Instant::now).elapsed();
                let may_pass = matches!(problem.status, 429 | 503)
                    || problem.is(Code::InstanceTaken) && waited < TAKEN_MAX;
                if !may_pass {
                    return Err(error);
                }
            }
            // The token file may have changed, or the host has joined anew.
            if error.is(Code::WrongToken)
                || error.is(Code::NoToken)
                || matches!(error, Error::Untrusted { .. })
            {
                let is_same = |new: &Client| new.address() == client.address();
                client = client_of_owner(ask).ok().filter(is_same).unwrap_or(client);
            }
            let text = format!("cannot register, and keeps trying: {error}");
            if text != told {
                say(&text);
                told = text;
            }
        }
        sleep(RETRY).await;
    }
}

/// Holds the instance until the node ends that.
async fn hold(
    client: &Client,
    (registration, id): (&Registration, &str),
    was_listed: &Cell<bool>,
) -> Result<(), Error> {
    // Later, the port is not tried again: a busy process must not lose its place.
    if !was_listed.get() {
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
    let before = was_listed.replace(true);
    let predecessor = match before {
        true => None,
        false => crash::predecessor(client, &registration.name, id).await,
    };
    // A second run with the same id is a mistake, and its crash would count for the first one.
    let held = client.hold_alone(registration).await;
    let mut held = held.inspect_err(|_| was_listed.set(before))?;
    let it = held.instance();
    say(&format!(
        "{} is registered at {}, as {}",
        it.id,
        it.node,
        place(&it.address, it.port)
    ));
    if let Some(id) = predecessor {
        _ = client.deregister(&id).await;
    }
    held.ended().await;
    Ok(())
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
        if let Ok(Ok(_)) = timeout(PROBE_TIMEOUT, TcpStream::connect((ip, port))).await {
            return true;
        }
    }
    false
}

fn say(text: &str) {
    stderr::write(Text::line(format!("dui: {text}")).as_str());
}
