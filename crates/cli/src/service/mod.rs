//! Service: `dui service` changes the instances of one node, and `dui services` lists all.

mod check;
mod crash;
mod list;
mod nodes;
mod run;

use std::time::Duration;

use dui_client::{Instance, Registration, ServiceCheck};

use crate::args::{InstanceArgs, ServiceCommand};
use crate::ask::client_of_owner;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;
pub(crate) use check::run_command;
pub(crate) use list::{place, services};

/// Returns the exit code.
pub(crate) async fn service(command: ServiceCommand) -> Result<u8, Failure> {
    let (instance, json, done) = match command {
        ServiceCommand::Run(args) => {
            return run::run(&args, registration(&args.instance, None)).await;
        }
        ServiceCommand::Register(args) => {
            let registration = registration(&args.instance, args.deregister_after);
            let instance = client_of_owner(&args.instance.ask)?
                .register(&registration)
                .await?;
            (instance, args.json, Some("is registered"))
        }
        ServiceCommand::Deregister(own) => {
            let instance = client_of_owner(&own.ask)?.deregister(&own.id).await?;
            (instance, own.json, Some("is removed"))
        }
        ServiceCommand::Maintenance(args) if args.off => {
            let instance = client_of_owner(&args.own.ask)?
                .end_maintenance(&args.own.id)
                .await?;
            (instance, args.own.json, Some("is out of maintenance"))
        }
        ServiceCommand::Maintenance(args) => {
            let (client, reason) = (
                client_of_owner(&args.own.ask)?,
                args.reason.unwrap_or_default(),
            );
            let instance = client.begin_maintenance(&args.own.id, &reason).await?;
            (instance, args.own.json, Some("is in maintenance"))
        }
        ServiceCommand::Heartbeat(args) => {
            let (client, note) = (
                client_of_owner(&args.own.ask)?,
                args.note.unwrap_or_default(),
            );
            let instance = client.heartbeat(&args.own.id, &args.status, &note).await?;
            (instance, args.own.json, None)
        }
    };
    let Instance {
        id, node, status, ..
    } = &instance;
    let done = done.map_or_else(|| format!("is {status}"), Into::into);
    Screen::stdout().answer(json, &instance, || {
        Text::line(format!("{id} at {node} {done}"))
    })?;
    Ok(0)
}

fn registration(args: &InstanceArgs, deregister_after: Option<Duration>) -> Registration {
    let text = |duration: Option<Duration>| duration.map(|it| format!("{it:?}"));
    let mut base = ServiceCheck::default();
    base.deregister_after = text(deregister_after);
    let [mut http, mut tcp, mut grpc, mut ttl] = [(); 4].map(|()| base.clone());
    (http.http, tcp.tcp, ttl.ttl) = (args.http.clone(), args.tcp.clone(), text(args.ttl));
    grpc.grpc = args.grpc.clone();
    let mut it = Registration::new(&args.name, args.port.unwrap_or(0));
    it.checks = [http, tcp, grpc, ttl]
        .into_iter()
        .filter(|check| *check != base)
        .collect();
    for check in it.checks.iter_mut().filter(|check| check.ttl.is_none()) {
        (check.interval, check.timeout) = (text(args.interval), text(args.timeout));
        check.failures_before_critical = args.failures_before_critical;
    }
    (it.id, it.address, it.weight) = (args.id.clone(), args.host.clone(), args.weight);
    (it.tags, it.meta) = (args.tag.clone(), args.meta.iter().cloned().collect());
    it
}
