//! Callers: many tasks put through one client, which sends the calls that wait together.
//!
//! ```sh
//! cargo run -p dui-client --example callers -- 64 2
//! ```
//!
//! For each line on stdin, 64 tasks put for 2 seconds. The program then prints the number of puts.

use std::time::{Duration, Instant};
use std::{env, io};

use dui_client::{Client, ConsistentOptions, Error};
use tokio::task::JoinSet;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [tasks, seconds] = [1, 2].map(|it| env::args().nth(it).unwrap_or_default());
    let (tasks, time) = (tasks.parse()?, Duration::from_secs_f64(seconds.parse()?));
    let client = Client::from_env()?;
    for _ in io::stdin().lines() {
        let end = Instant::now() + time;
        let all: JoinSet<_> = (0..tasks).map(|it| put(client.clone(), it, end)).collect();
        let puts: Result<u64, _> = all.join_all().await.into_iter().sum();
        println!("{}", puts?);
    }
    Ok(())
}

async fn put(client: Client, task: usize, end: Instant) -> Result<u64, Error> {
    let (key, options, mut puts) = (format!("callers/{task}"), ConsistentOptions::default(), 0);
    while Instant::now() < end {
        client.put_consistent(&key, [b'x'; 256], &options).await?;
        puts += 1;
    }
    Ok(puts)
}
