//! Player: the Rust programs of the test in `tests/contract`, which also has their commands.
//!
//! `player client` uses the crate `dui-client`. `player embedded DIRECTORY JOIN_TOKEN` runs a worker.

mod functions;

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::fmt::{Debug, Display};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{env, io, process, thread};

use dui::consistent::{self, Refusal, Service};
use dui::services::Definition;
use dui::{Config, Server};
use dui_client::{Client, ConsistentOptions, LockOptions, Registration, Update};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{Event, Level, Metadata, span};

/// The code and the text of an error.
type Failure = (String, String);
/// The later commands for one name, each with its words.
type Orders = mpsc::UnboundedReceiver<Vec<String>>;

#[derive(Clone)]
enum Holder {
    Client(Box<Client>),
    Embedded(Service, dui::services::Services),
}

enum Held {
    Client(dui_client::Lock),
    Leader(dui_client::Leadership),
    Embedded(consistent::Lock),
    Leading(Arc<dui_client::Leadership>),
    LeadingEmbedded(Arc<consistent::Lock>),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing::subscriber::set_global_default(Warnings)?;
    let (holder, server) = match &Vec::from_iter(env::args().skip(1))[..] {
        [_, directory, token] => {
            let server = Server::start(Config::new().data_dir(directory).join_token(token)).await?;
            server.ready().await?;
            let token = std::fs::read_to_string(env::var("DUI_TOKEN_FILE")?)?;
            let store = server.consistent().with_token(token.trim());
            (
                Holder::Embedded(store, server.services().clone()),
                Some(server),
            )
        }
        _ => (Holder::Client(Client::from_env()?.into()), None),
    };
    let (sender, mut lines) = mpsc::unbounded_channel();
    thread::spawn(move || {
        io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|it| sender.send(it))
    });
    say("ready", "-", "");
    let (mut tasks, mut ends) = (JoinSet::new(), HashMap::<String, Arc<Notify>>::new());
    let mut listeners = HashMap::<String, mpsc::UnboundedSender<Vec<String>>>::new();
    while let Some(line) = lines.recv().await {
        let words = Vec::from_iter(line.split(' '));
        let (holder, name) = (holder.clone(), words[1].to_owned());
        let seconds = |at| {
            Some(Duration::from_secs_f64(
                words.get(at).and_then(|it: &&str| it.parse().ok())?,
            ))
        };
        let is_order =
            ["cancel", "release", "check", "tied", "await", "age", "pick"].contains(&words[0]);
        let order = Vec::from_iter(words.iter().map(|it| it.to_string()));
        if is_order
            && listeners
                .get(&name)
                .is_some_and(|it| it.send(order).is_ok())
        {
            continue;
        }
        let end = ends.entry(name.clone()).or_default().clone();
        let mut orders = || {
            let (listener, orders) = mpsc::unbounded_channel();
            listeners.insert(words[1].into(), listener);
            orders
        };
        let client = || match &holder {
            Holder::Client(client) => Ok(Client::clone(client)),
            Holder::Embedded(..) => Err("only a client has this command"),
        };
        match words[0] {
            "lead" => {
                let (ttl, mode) = (seconds(2).ok_or("no ttl")?, words[3..].concat());
                tasks.spawn(functions::lead(holder, name, ttl, mode, orders()));
            }
            "once" => {
                let times = seconds(2).zip(seconds(3)).ok_or("no times")?;
                tasks.spawn(functions::once(
                    client()?,
                    name,
                    times.into(),
                    words.len() > 4,
                ));
            }
            "mirror" => drop(tasks.spawn(functions::mirror(client()?, name, orders()))),
            "pick" => drop(tasks.spawn(functions::pick(client()?, name, orders()))),
            "lock" | "elect" => {
                let wanted = (words[0] == "elect", seconds(2).ok_or("no ttl")?, seconds(3));
                tasks.spawn(hold(holder, name, wanted, orders()));
            }
            "many" => {
                let ttl = seconds(3).ok_or("no ttl")?;
                tasks.spawn(hold_many(holder, name, words[2].parse()?, ttl));
            }
            "follow" => drop(tasks.spawn(until(end, name.clone(), follow(holder, name)))),
            "observe" => drop(tasks.spawn(until(end, name.clone(), observe(holder, name)))),
            "hold" => drop(tasks.spawn(until(end, name.clone(), keep_instance(holder, name)))),
            "cancel" | "release" => end.notify_one(),
            "check" | "tied" | "await" | "age" => {}
            "fork" => say("forked", "-", process::Command::new("true").status()?),
            _ => break,
        }
    }
    // The tasks still have their locks. They end with the node, or with the runtime.
    if let Some(server) = server {
        server.shutdown().await?;
    }
    Ok(())
}

async fn hold(
    holder: Holder,
    name: String,
    wanted: (bool, Duration, Option<Duration>),
    mut orders: Orders,
) {
    let cancelled = async {
        while orders
            .recv()
            .await
            .is_some_and(|it| ["check", "tied"].contains(&&*it[0]))
        {}
    };
    let held = tokio::select! {
        held = take(&holder, &name, wanted) => held,
        () = cancelled => Err(("cancelled".into(), "the future is dropped".into())),
    };
    let held = match held {
        Ok(held) => held,
        Err(failure) => return fail(&name, failure),
    };
    say("held", &name, held.token());
    let (mut is_ending, mut is_lost) = (false, false);
    loop {
        tokio::select! {
            biased;
            order = orders.recv() => match order.as_ref().map(|it| &*it[0]) {
                Some("check") => say("certain", &name, yes(held.is_certain())),
                Some("tied") => say("tied", &name, yes(held.is_tied())),
                _ => break,
            },
            () = held.ending(), if !is_ending => is_ending = told("stop", &name),
            () = held.lost(), if !is_lost => is_lost = told("lost", &name),
        }
    }
    // A release takes the lock by value, so nothing can still wait for it.
    for (event, was_told) in [("stop", is_ending), ("lost", is_lost)] {
        _ = was_told || told(event, &name);
    }
    match held.release().await {
        Ok(()) => say("released", &name, ""),
        Err(failure) => fail(&name, failure),
    }
}

async fn hold_many(holder: Holder, prefix: String, count: usize, ttl: Duration) {
    let (mut tasks, (sender, mut taken)) = (JoinSet::new(), mpsc::unbounded_channel());
    for number in 0..count {
        let (holder, name, sender) = (holder.clone(), format!("{prefix}{number}"), sender.clone());
        tasks.spawn(async move {
            match take(&holder, &name, (false, ttl, None)).await {
                Ok(held) if sender.send(()).is_ok() => held.lost().await,
                Ok(_) => return,
                Err(failure) => return fail(&name, failure),
            }
            say("lost", &name, "");
        });
    }
    for _ in 0..count {
        taken.recv().await;
    }
    say("held", &prefix, count);
    tasks.join_all().await;
}

async fn take(
    holder: &Holder,
    name: &str,
    (is_election, ttl, wait): (bool, Duration, Option<Duration>),
) -> Result<Held, Failure> {
    match holder {
        Holder::Client(client) => {
            let options = LockOptions::default().ttl(ttl);
            let options = wait.into_iter().fold(options, LockOptions::wait);
            let held = match is_election {
                true => client
                    .campaign(name, "player", &options)
                    .await
                    .map(Held::Leader),
                false => client.lock(name, &options).await.map(Held::Client),
            };
            held.map_err(of_client)
        }
        Holder::Embedded(store, _) => {
            let value = if is_election { "player" } else { "" };
            let held = timeout(wait.unwrap_or(Duration::MAX), store.elect(name, value, ttl)).await;
            held.map_err(plain)?.map(Held::Embedded).map_err(plain)
        }
    }
}

impl Held {
    fn lock(&self) -> Result<&dui_client::Lock, &consistent::Lock> {
        match self {
            Self::Client(lock) => Ok(lock),
            Self::Leader(leadership) => Ok(leadership),
            Self::Leading(leadership) => Ok(leadership),
            Self::Embedded(lock) => Err(lock),
            Self::LeadingEmbedded(lock) => Err(lock),
        }
    }

    fn token(&self) -> u64 {
        self.lock()
            .map_or_else(|it| it.token().unsigned_abs(), |it| it.token())
    }

    fn is_certain(&self) -> bool {
        self.lock()
            .map_or_else(|it| !it.is_lost(), |it| !it.certain_for().is_zero())
    }

    fn is_tied(&self) -> bool {
        self.lock().is_ok_and(dui_client::Lock::is_tied)
    }

    /// A guarded write.
    async fn put(&self, holder: &Holder, key: &str) -> Result<(), Failure> {
        match (self.lock(), holder) {
            (Ok(lock), Holder::Client(client)) => {
                let options = ConsistentOptions::default().guarded(lock.key(), lock.token());
                let written = client.put_consistent(key, "late", &options).await;
                written.map(drop).map_err(of_client)
            }
            (Err(lock), _) => lock
                .put(key, "late")
                .await
                .map(drop)
                .map_err(|it| match it {
                    consistent::Error::LockLost => ("lock_lost".into(), it.to_string()),
                    _ => plain(it),
                }),
            (Ok(_), Holder::Embedded(..)) => Err(plain("this lock is not its own")),
        }
    }

    async fn ending(&self) {
        match self.lock() {
            Ok(lock) => lock.ending().await,
            Err(lock) => lock.ending().await,
        }
    }

    async fn lost(&self) {
        match self.lock() {
            Ok(lock) => lock.lost().await,
            Err(lock) => lock.lost().await,
        }
    }

    async fn release(self) -> Result<(), Failure> {
        match self {
            Self::Client(lock) => lock.release().await.map_err(of_client),
            Self::Leader(leadership) => leadership.resign().await.map_err(of_client),
            Self::Embedded(lock) => lock.release().await.map_err(plain),
            Self::Leading(_) | Self::LeadingEmbedded(_) => Err(plain("lead releases by itself")),
        }
    }
}

async fn until(end: Arc<Notify>, name: String, work: impl Future<Output = Result<(), Failure>>) {
    tokio::select! {
        Err(failure) = work => fail(&name, failure),
        () = end.notified() => {}
    }
    say("ended", &name, "");
}

async fn follow(holder: Holder, prefix: String) -> Result<(), Failure> {
    let client = match holder {
        Holder::Client(client) => client,
        Holder::Embedded(store, _) => return follow_embedded(store, prefix).await,
    };
    let (mut revisions, mut state) = (client.follow_revisions(&prefix), BTreeMap::new());
    loop {
        match revisions.next().await {
            Ok(updates) => {
                for update in updates {
                    match update {
                        Update::Put(it) => state.insert(it.key, text(it.value.as_bytes())),
                        Update::Deleted(it) => state.remove(&it.key),
                        _ => None,
                    };
                }
                say_state(&prefix, &state);
            }
            Err(error) if error.may_pass() => say("behind", &prefix, ""),
            Err(error) => return Err(of_client(error)),
        }
    }
}

async fn follow_embedded(store: Service, prefix: String) -> Result<(), Failure> {
    loop {
        let (entries, revision) = store.list(&*prefix).await.map_err(plain)?;
        let pairs = entries
            .iter()
            .map(|it| (text(it.key()), text(it.fields().value)));
        let mut state: BTreeMap<_, _> = pairs.collect();
        let mut changes = store
            .watch_from(&*prefix, revision + 1)
            .await
            .map_err(plain)?;
        say_state(&prefix, &state);
        loop {
            match changes.next_revision().await {
                Ok(events) => {
                    for change in events.into_iter().map(|it| it.change) {
                        match change.is_deletion() {
                            true => state.remove(&text(change.key())),
                            false => state.insert(text(change.key()), text(change.fields().value)),
                        };
                    }
                    say_state(&prefix, &state);
                }
                Err(consistent::Error::Refused(Refusal::Compacted)) => break,
                Err(error) if error.may_pass() => say("behind", &prefix, ""),
                Err(error) => return Err(plain(error)),
            }
        }
    }
}

async fn observe(holder: Holder, name: String) -> Result<(), Failure> {
    let Holder::Client(client) = holder else {
        return Err(plain("only a client observes"));
    };
    let mut leaders = client.observe(&name);
    loop {
        match leaders.next().await {
            Ok(leader) => say(
                "leader",
                &name,
                leader.map_or("-".into(), |it| it.token.to_string()),
            ),
            Err(error) if error.may_pass() => {}
            Err(error) => return Err(of_client(error)),
        }
    }
}

async fn keep_instance(holder: Holder, name: String) -> Result<(), Failure> {
    let _held: Box<dyn Send> = match holder {
        Holder::Client(_) => {
            // An instance belongs to one node.
            let read =
                |name| std::fs::read_to_string(env::var(name).map_err(plain)?).map_err(plain);
            let (ca, token) = (read("DUI_CA_FILE")?, read("DUI_TOKEN_FILE")?);
            let first = Client::new(Client::from_env().map_err(of_client)?.address());
            let client = first.and_then(|it| it.with_ca(ca.as_bytes())?.with_token(&token));
            let (client, registration) =
                (client.map_err(of_client)?, Registration::new(&*name, 80));
            Box::new(
                client
                    .keep_instance(&registration)
                    .await
                    .map_err(of_client)?,
            )
        }
        Holder::Embedded(_, services) => Box::new(
            services
                .hold(Definition::new(&*name, 80))
                .await
                .map_err(plain)?,
        ),
    };
    say("held", &name, 0);
    std::future::pending().await
}

fn say(event: &str, name: &str, rest: impl Display) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    println!(
        "{:.6} {event} {name} {rest}",
        now.unwrap_or_default().as_secs_f64()
    );
}

fn say_state(prefix: &str, state: &BTreeMap<String, String>) {
    let pairs = Vec::from_iter(state.iter().map(|(key, value)| format!("{key}={value}")));
    say("state", prefix, pairs.join(","));
}

fn yes(is_so: bool) -> &'static str {
    if is_so { "yes" } else { "no" }
}

fn told(event: &str, name: &str) -> bool {
    say(event, name, "");
    true
}

fn fail(name: &str, (code, text): Failure) {
    say("failed", name, format_args!("{code} {text}"));
}

fn of_client(error: dui_client::Error) -> Failure {
    (error.code().unwrap_or("-").into(), error.to_string())
}

fn plain(error: impl Display) -> Failure {
    ("-".into(), error.to_string())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into()
}

/// Prints the warnings of the libraries as events.
struct Warnings;

impl tracing::Subscriber for Warnings {
    fn enabled(&self, of: &Metadata<'_>) -> bool {
        *of.level() <= Level::WARN && of.target().starts_with("dui")
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = Vec::new();
        event.record(&mut |_: &_, value: &dyn Debug| fields.push(format!("{value:?}")));
        say("log", "-", fields.join(" "));
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}
