//! Many lives: starts and stops many nodes in one process, and shows that the memory usage does not
//! grow.
//!
//! Run it with `cargo run -p dui-node --example many_lives -- 1000`. Each node is alone,
//! creates a cluster in memory, and leaves before the next one starts. After every 100
//! nodes, the example prints the resident memory of the process. The long test `many-lives`
//! compares these numbers.

use std::error::Error;
use std::time::Duration;

use dui_node::{LeaderState, Node, Options};
use tokio::time::{sleep, timeout};

/// How many nodes start and stop between two lines of output.
const STEP: usize = 100;
/// How long to wait until a node becomes the leader of its cluster. Normally this takes
/// milliseconds.
const PATIENCE: Duration = Duration::from_secs(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let lives = match std::env::args().nth(1) {
        Some(count) => count.parse()?,
        None => 1_000,
    };
    for life in 1..=lives {
        live().await?;
        if life % STEP == 0 || life == lives {
            println!("{life} nodes: {} KiB", resident_kib()?);
        }
    }
    Ok(())
}

/// Starts a node, and stops it after it has become the leader.
async fn live() -> Result<(), Box<dyn Error>> {
    let options = Options {
        cluster: format!("many-lives-{}", std::process::id()).parse()?,
        ..Options::default()
    };
    let node = Node::start(options).await?;
    let handle = node.handle();
    timeout(PATIENCE, async {
        while handle.leader().await?.state != LeaderState::Led {
            sleep(Duration::from_millis(2)).await;
        }
        Ok::<_, Box<dyn Error>>(())
    })
    .await??;
    handle.leave().await?;
    node.stop().await;
    Ok(())
}

/// The resident memory of this process, as Linux counts it.
fn resident_kib() -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|rest| rest.split_whitespace().next());
    Ok(kib.ok_or("no VmRSS in /proc/self/status")?.parse()?)
}
