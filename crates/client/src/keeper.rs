//! Keeper: the one task that renews all leases of a client, and watches all its locks.
//!
//! A [`Schedule`] decides what is due. This module sends the requests, and brings back the answers.
//! The task lives as long as its leases.

use std::sync::Arc;

use hyper::Method;
use hyper::header::CONTENT_TYPE;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::client::{Call, Client};
use crate::clock;
use crate::error::Error;
use crate::event_stream::{EventStream, PULSE};
use crate::holdings::{FailedLease, FailedLeases, Holding, Holdings};
use crate::keepers::{Command, Keeper};
use crate::problem::Code;
use crate::retry::Nodes;
use crate::schedule::{Renewal, Schedule, Task};

impl Client {
    pub(crate) fn keeper(&self) -> Arc<Keeper> {
        self.keepers.get(|commands| keep(self.clone(), commands))
    }
}

async fn keep(client: Client, mut commands: mpsc::UnboundedReceiver<Command>) {
    let mut schedule = Schedule::new(client.nodes.clone());
    let (mut renewals, mut watching) = (JoinSet::new(), JoinSet::new());
    let (tell, mut news) = mpsc::unbounded_channel();
    loop {
        tokio::select! {
            biased;
            Some(Ok((renewal, answer))) = renewals.join_next() => {
                schedule.handle_answer(clock::now(), renewal, answer);
            }
            Some(failed) = news.recv() => schedule.handle_news(&failed),
            Some(Ok(error)) = watching.join_next() => {
                schedule.handle_end_of_watch(clock::now(), &error);
            }
            () = clock::sleep_until(schedule.wakes_at()) => {
                for task in schedule.poll(clock::now()) {
                    let client = client.clone();
                    match task {
                        Task::Renew(renewal) => drop(renewals.spawn(renew(client, renewal))),
                        Task::Watch(leases) => {
                            watching = JoinSet::new();
                            if !leases.is_empty() {
                                watching.spawn(watch(client, leases, tell.clone()));
                            }
                        }
                    }
                }
            }
            command = commands.recv() => match command {
                Some(Command::Keep(id, ttl, certainty)) => schedule.keep(id, ttl, certainty),
                Some(Command::Hold(id, key, token)) => schedule.hold(clock::now(), &id, key, token),
                Some(Command::Forget(id)) => schedule.forget(&id),
                None => return,
            },
        }
    }
}

/// Asks only the node that the schedule has chosen.
async fn renew(mut node: Client, renewal: Renewal) -> (Renewal, Result<Vec<FailedLease>, Error>) {
    node.nodes = Nodes::one(&renewal.address).into();
    let answer = match &renewal.leases[..] {
        [Holding { id, .. }] if renewal.is_single => match node.renew(id, renewal.ttl).await {
            Err(Error::Problem(problem)) if problem.is(Code::UnknownLease) => {
                let (id, code) = (id.clone(), problem.code);
                Ok(vec![FailedLease { id, code }])
            }
            renewed => renewed.map(|_| Vec::new()),
        },
        leases => {
            let call = naming("/v1/leases:renew", leases.to_vec());
            let answer = node.json::<FailedLeases>(call, renewal.ttl).await;
            answer.map(|it| it.failed)
        }
    };
    (renewal, answer)
}

/// Passes on the losses that a node reports. Returns why the stream has ended.
async fn watch(
    client: Client,
    leases: Vec<Holding>,
    tell: mpsc::UnboundedSender<FailedLease>,
) -> Error {
    let call = naming("/v1/leases:watch", leases).with(PULSE, "true");
    let mut stream = match client.answer(&call, client.timeout).await {
        Ok((response, address)) => EventStream::new(response, address),
        Err(error) => return error,
    };
    loop {
        match stream.next().await {
            Ok(message) if message.event == "failed" => {
                if let Ok(failed) = serde_json::from_str(&message.data) {
                    let _ = tell.send(failed);
                }
            }
            Ok(_) => {}
            Err(error) => {
                client.turn_from(stream.address());
                return error;
            }
        }
    }
}

fn naming(path: &str, leases: Vec<Holding>) -> Call {
    let body = serde_json::to_vec(&Holdings { leases }).unwrap_or_default();
    let call = Call::new(Method::POST, path).with(CONTENT_TYPE, "application/json");
    call.body(body).repeatable()
}
