//! Functions: the player's commands for `lead`, `once` and mirrors.

use std::sync::Arc;
use std::time::Duration;

use dui_client::{Client, LockOptions, Snapshot};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;

use crate::{Failure, Held, Holder, Orders, fail, of_client, plain, say, text, told, yes};

/// Plays `lead` until `cancel`.
pub(crate) async fn lead(
    holder: Holder,
    name: String,
    ttl: Duration,
    mode: String,
    orders: Orders,
) {
    let (cancel, holder) = (Notify::new(), &holder);
    let (sender, received) = tokio::sync::mpsc::unbounded_channel();
    let (received, is_working) = (Mutex::new(received), Mutex::new(()));
    let work = async |held: Held| {
        let _working = is_working.lock().await;
        say("held", &name, held.token());
        if mode == "fails" {
            return Err("the work has failed");
        }
        obey(&held, &name, mode == "deaf", &mut *received.lock().await).await;
        if mode == "deaf" {
            let written = held.put(holder, &format!("{name}.late")).await;
            say(
                "wrote",
                &name,
                written.map_or_else(|it| it.0, |()| "yes".into()),
            );
        }
        say("idle", &name, "");
        Ok(())
    };
    let leading = async {
        let stop = cancel.notified();
        match holder {
            Holder::Client(client) => {
                let options = LockOptions::default().ttl(ttl);
                let led = client.lead(&name, &options, stop, |it| work(Held::Leading(it)));
                led.await.map_err(of_client)
            }
            Holder::Embedded(store, _) => {
                let work = |it| work(Held::LeadingEmbedded(it));
                store
                    .lead(&name, "player", ttl, stop, work)
                    .await
                    .map_err(plain)
            }
        }
    };
    let listening = async {
        let mut orders = orders;
        while let Some(order) = orders.recv().await {
            match (&*order[0], is_working.try_lock().is_err()) {
                ("cancel", _) => cancel.notify_one(),
                (_, true) => _ = sender.send(order),
                ("check", false) => say("certain", &name, "no"),
                ("tied", false) => say("tied", &name, "no"),
                _ => {}
            }
        }
        std::future::pending().await
    };
    tokio::select! {
        led = leading => match led {
            Ok(()) => say("ended", &name, ""),
            Err(failure) => fail(&name, failure),
        },
        () = listening => {}
    }
}

/// The work: it answers questions until it is released or, unless it is deaf, asked to stop.
async fn obey(held: &Held, name: &str, is_deaf: bool, orders: &mut UnboundedReceiver<Vec<String>>) {
    let mut is_ending = false;
    while is_deaf || !is_ending {
        tokio::select! {
            biased;
            () = held.ending(), if !is_ending => is_ending = told("stop", name),
            Some(order) = orders.recv() => match &*order[0] {
                "check" => say("certain", name, yes(held.is_certain())),
                "tied" => say("tied", name, yes(held.is_tied())),
                _ => return,
            },
        }
    }
}

pub(crate) async fn once(
    client: Client,
    name: String,
    [cooldown, time]: [Duration; 2],
    fails: bool,
) {
    let work = async |lock: Arc<dui_client::Lock>| {
        say("held", &name, lock.token());
        let _ = timeout(time, lock.ending()).await;
        match fails {
            true => Err(Failed(plain("the work has failed"))),
            false => Ok(()),
        }
    };
    match client
        .once(&name, cooldown, &LockOptions::default(), work)
        .await
    {
        Ok(has_run) => say("ran", &name, yes(has_run)),
        Err(Failed(failure)) => fail(&name, failure),
    }
}

struct Failed(Failure);

impl From<dui_client::Error> for Failed {
    fn from(error: dui_client::Error) -> Self {
        Self(of_client(error))
    }
}

pub(crate) async fn mirror(client: Client, prefix: String, mut orders: Orders) {
    let mut mirror = match client.mirror(&prefix).await {
        Ok(mirror) => mirror,
        Err(error) => return fail(&prefix, of_client(error)),
    };
    say("state", &prefix, shown(&mirror.snapshot()));
    loop {
        let order = tokio::select! {
            snapshot = mirror.changed() => {
                say("state", &prefix, shown(&snapshot));
                continue;
            }
            order = orders.recv() => order.unwrap_or_default(),
        };
        match &Vec::from_iter(order.iter().map(String::as_str))[..] {
            ["age", _] => say("age", &prefix, mirror.age().as_secs_f64()),
            ["await", _, revision] => {
                let (mirror, prefix) = (mirror.clone(), prefix.clone());
                let revision = revision.parse().unwrap_or(0);
                tokio::spawn(async move {
                    say("awaited", &prefix, shown(&mirror.wait_for(revision).await));
                });
            }
            _ => return say("ended", &prefix, ""),
        }
    }
}

fn shown(snapshot: &Snapshot) -> String {
    let entries = snapshot.entries();
    let pairs = entries.map(|it| format!("{}={}", it.key, text(it.value.as_bytes())));
    format!(
        "{} {}",
        snapshot.revision(),
        Vec::from_iter(pairs).join(",")
    )
}

pub(crate) async fn pick(client: Client, name: String, mut orders: Orders) {
    let mirror = match client.mirror_service(&name, None).await {
        Ok(mirror) => mirror,
        Err(error) => return fail(&name, of_client(error)),
    };
    loop {
        let port = mirror.pick().map_or("-".into(), |it| it.port.to_string());
        say("picked", &name, port);
        if orders.recv().await.is_none() {
            return;
        }
    }
}
