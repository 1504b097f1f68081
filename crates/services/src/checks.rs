//! Checks: runs the checks of one instance. Each has a task of its own, so one that hangs delays
//! no other.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use dui_catalog::{Check, Definition, Forbidden, Origin, Probe, Registered, Status, Target};
use dui_node::{addresses_of, is_out_of_files, unless_looped};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::options::Outcome;
use crate::state::State;
use crate::{grpc, http, tls};

/// As in Go's client.
const REDIRECTS_MAX: usize = 10;

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Starts the checks. They end when the result is dropped.
pub(crate) fn start(state: &Arc<State>, registered: &Registered) -> JoinSet<()> {
    let definition = &registered.definition;
    let checks = definition.check_ids().zip(&definition.checks);
    let runners = checks
        .filter(|(_, check)| check.ttl.is_none())
        .filter_map(|(id, check)| {
            Some(Runner {
                state: state.clone(),
                registered: registered.clone(),
                probe: check.probe().ok()?,
                check: check.clone(),
                id,
            })
        });
    runners.map(Runner::repeat).collect()
}

/// Refuses a client's definition whose checks name an address that is not allowed. A name is
/// tested each time that it is resolved.
pub(crate) fn allow(state: &State, definition: &Definition) -> Result<(), Forbidden> {
    for probe in definition.checks.iter().flat_map(Check::probe) {
        if let Some(target) = probe.target()
            && let (host, port) = place(state, definition, target)
            && let Ok(ip) = host.parse()
        {
            state.allow(SocketAddr::new(ip, port))?;
        }
    }
    Ok(())
}

fn place(state: &State, definition: &Definition, target: &Target) -> (String, u16) {
    match target {
        Target::Host(host, port) => (host.clone(), *port),
        Target::Instance => {
            let own = || Some(state.address()?.to_string());
            (
                definition.address.clone().or_else(own).unwrap_or_default(),
                definition.port,
            )
        }
    }
}

struct Runner {
    state: Arc<State>,
    registered: Registered,
    id: String,
    check: Check,
    probe: Probe,
}

impl Runner {
    async fn repeat(self) {
        let mut ticks = interval(self.check.interval());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // Boxed, so that a waiting check does not keep the buffers of TLS.
            let Some((status, reason)) = Box::pin(self.run()).await else {
                continue;
            };
            let serial = self.registered.serial;
            self.state.input(|agent, now| {
                agent
                    .owner
                    .report(now.mono, &self.id, serial, status, &reason)
            });
        }
    }

    /// `None` if the node has no file for a socket. That says nothing about the instance.
    async fn run(&self) -> Option<Outcome> {
        let time_max = self.check.timeout();
        let failure = match (&self.probe, self.state.run_command, self.probe.target()) {
            (Probe::Command(command), Some(run), _) => {
                return Some(run(command.clone(), time_max).await);
            }
            (.., Some(target)) => match timeout(time_max, self.ask(target)).await {
                Ok(Ok(outcome)) => return Some(outcome),
                Ok(Err(error)) if is_out_of_files(&error) => return None,
                Ok(Err(error)) if error.raw_os_error().is_some() => error.kind().to_string(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("no answer within {time_max:?}"),
            },
            _ => "this node runs no commands".into(),
        };
        Some((Status::Critical, failure))
    }

    async fn ask(&self, target: &Target) -> io::Result<Outcome> {
        let (host, port) = place(&self.state, &self.registered.definition, target);
        let uses_tls = self.check.tls || matches!(self.probe, Probe::Http { uses_tls: true, .. });
        let open = || async {
            let stream = self.connect(&host, port).await?;
            io::Result::<Box<dyn Stream>>::Ok(match uses_tls {
                true => Box::new(tls::secure(stream, &host, &self.check).await?),
                false => Box::new(stream),
            })
        };
        let scheme = if uses_tls { "https" } else { "http" };
        let place = match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        };
        let mut request = match &self.probe {
            Probe::Http { path, .. } => http::Request::new(&self.check, (scheme, &place), path),
            Probe::Grpc(_, service) => {
                return Ok(grpc::ask(open().await?, &format!("{scheme}://{place}"), service).await);
            }
            _ => return open().await.map(|_| (Status::Passing, String::new())),
        };
        for _ in 0..=REDIRECTS_MAX {
            let http::Answer { code, location } = request.send(open().await?).await?;
            let Some(location) = location.filter(|_| !self.check.disable_redirects) else {
                let status = match code {
                    200..300 => Status::Passing,
                    429 => Status::Warning,
                    _ => Status::Critical,
                };
                return Ok((status, format!("status {code}")));
            };
            let away = || io::Error::other(format!("status {code}, to another host or port"));
            request = request.redirected(code, &location).ok_or_else(away)?;
        }
        Err(io::Error::other(format!(
            "more than {REDIRECTS_MAX} redirects"
        )))
    }

    /// Connects to the very address that was allowed, so that no second lookup can change it.
    async fn connect(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let addresses = match host.parse::<IpAddr>() {
            Ok(ip) => vec![ip],
            Err(_) => addresses_of(host).await.map_err(io::Error::other)?,
        };
        let mut first_error = None;
        for to in addresses.into_iter().map(|ip| SocketAddr::new(ip, port)) {
            let connected = match self.state.allow(to) {
                Err(why) if self.registered.origin != Origin::Config => Err(io::Error::other(why)),
                _ => TcpStream::connect(to).await.and_then(unless_looped),
            };
            match connected {
                Ok(stream) => return Ok(stream),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| io::Error::other("the name has no address")))
    }
}
