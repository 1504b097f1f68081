//! Played workers: one process that has the links, leases and watches of thousands of workers.
//!
//! Run it as `played_workers SEED WORKERS WATCHES`, beside keyless managers on loopback. It joins
//! as one worker, and each played worker uses a worker's real code on links of its own. After each
//! line of input, it prints a line of JSON. The long test `played-workers` drives it.
//!
//! Each worker watches the key `news`, which is written each second, and a quiet key for each
//! further watch. A line of input changes all those keys, and waits until each watch has reported it.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use dui_node::core::Role;
use dui_node::service::{self, Lease, Service, Watch};
use dui_node::{Handle, Node, Options, Provider};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use serde_json::json;
use tokio::runtime;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

/// That of real workers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TTL: Duration = Duration::from_secs(10);
const NEWS_EVERY: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(60);
/// So many workers start at a time.
const STARTING: usize = 50;

/// How far the watches of one key have come.
#[derive(Default)]
struct Key {
    name: String,
    /// For each worker, the last version that it has got.
    versions: Vec<AtomicUsize>,
    /// How often a version was skipped or repeated.
    wrong: AtomicUsize,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let [_, seed, workers, watches] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: played_workers SEED WORKERS WATCHES".into());
    };
    let (workers, watches): (usize, usize) = (workers.parse()?, watches.parse()?);
    let discovery = vec![Provider::Static(vec![seed.parse::<SocketAddr>()?.into()])];
    let options = Options {
        role: Role::Worker,
        discovery,
        ..Options::default()
    };
    let node = runtime()?.spawn(Node::start(options)).await??;
    let handle = node.handle();
    let writer = handle.service().with_timeout(PATIENCE);
    handle.consistent().leader(PATIENCE).await?;

    let key = |number| {
        Arc::new(Key {
            name: if number == 0 {
                "news".into()
            } else {
                format!("quiet/{number}/")
            },
            versions: (0..workers).map(|_| AtomicUsize::new(0)).collect(),
            ..Key::default()
        })
    };
    let keys: Vec<_> = (0..watches.max(1)).map(key).collect();
    let readers = runtime()?;
    let starts = stream::iter(0..workers).map(|at| begin(&handle, &readers, at, &keys));
    let leases: Vec<Lease> = starts.buffer_unordered(STARTING).try_collect().await?;
    tokio::spawn(write_news(writer.clone()));

    while spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await?? > 0 {
        let (one_ms, _) = change(&writer, &keys[..1]).await?;
        let (all_ms, late) = change(&writer, &keys).await?;
        let report = json!({
            "one_ms": one_ms,
            "all_ms": all_ms,
            "late": late,
            "wrong": keys.iter().map(|key| key.wrong.load(Relaxed)).sum::<usize>(),
            "held": leases.iter().filter(|lease| !lease.is_lost()).count(),
            "leases": writer.leases().await?.leases.len(),
        });
        println!("{report}");
    }
    Ok(())
}

/// Starts a runtime on another thread. The real worker has one, and so have the readers of the
/// watches, as the API of a node has. Neither then holds up the links.
fn runtime() -> std::io::Result<runtime::Handle> {
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let handle = runtime.handle().clone();
    std::thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
    Ok(handle)
}

async fn begin(
    node: &Handle,
    readers: &runtime::Handle,
    at: usize,
    keys: &[Arc<Key>],
) -> Result<Lease, service::Error> {
    let worker = node.played_worker([127, 1, (at >> 8) as u8, at as u8].into());
    let lease = worker.lease(TTL).await?;
    for key in keys {
        readers.spawn(follow(worker.watch(&*key.name).await?, at, key.clone()));
    }
    Ok(lease)
}

async fn follow(mut watch: Watch, at: usize, key: Arc<Key>) {
    loop {
        match watch.next().await {
            Ok(event) => {
                let version = event.change.fields().version as usize;
                let is_next = key.versions[at].swap(version, Relaxed) + 1 == version;
                key.wrong.fetch_add(usize::from(!is_next), Relaxed);
            }
            Err(_) => sleep(NEWS_EVERY).await,
        }
    }
}

async fn write_news(writer: Service) {
    loop {
        // A failed write does no harm: the versions count those that were applied.
        let _ = writer.put("news", "more").await;
        sleep(NEWS_EVERY).await;
    }
}

/// Writes the keys. Returns the time until all watches have that, in ms, and how many have not.
async fn change(writer: &Service, keys: &[Arc<Key>]) -> Result<(u128, usize), service::Error> {
    let began = Instant::now();
    let write = async |key: &Arc<Key>| {
        writer.put(&*key.name, "changed").await?;
        let entry = writer.get(&*key.name).await?;
        Ok::<_, service::Error>(entry.map_or(usize::MAX, |it| it.fields().version as usize))
    };
    let written = futures_util::future::try_join_all(keys.iter().map(write)).await?;
    loop {
        let lacking = |(key, version): (&Arc<Key>, &usize)| {
            key.versions
                .iter()
                .filter(|it| it.load(Relaxed) < *version)
                .count()
        };
        let late = keys.iter().zip(&written).map(lacking).sum();
        if late == 0 || began.elapsed() > PATIENCE {
            return Ok((began.elapsed().as_millis(), late));
        }
        sleep(Duration::from_millis(5)).await;
    }
}
