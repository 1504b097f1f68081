//! Failover: a program that keeps working when nodes of its cluster fail.
//!
//! ```sh
//! DUI_TOKEN=$(cat web.token) cargo run -p dui-client --features tls --example failover -- 60 10.0.0.7:7777 10.0.0.8:7777
//! ```
//!
//! For nodes at `https://` addresses, `DUI_CA_FILE` is the path of their CA certificate.
//! `DUI_CLIENT_CERT` and `DUI_CLIENT_KEY` are the paths of a client certificate and its key. If the
//! nodes accept client certificates, `DUI_TOKEN` is not needed.
//!
//! For 60 seconds, the program repeatedly changes an entry, and waits until a watch
//! shows the change. It has no code to handle a failed node, because the client
//! switches to another node by itself.

use std::env;
use std::fs;
use std::time::{Duration, Instant};

use dui_client::{Ack, Client, WatchEvent, WatchFilter, WriteOptions};

const KEY: &str = "failover/rust";
const PAUSE: Duration = Duration::from_millis(50);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = env::args().skip(1);
    let seconds = arguments
        .next()
        .ok_or("give the seconds and the addresses of nodes")?;
    let end = Instant::now() + Duration::from_secs(seconds.parse()?);
    let mut client = Client::of(&arguments.collect::<Vec<_>>())?;
    if let Ok(token) = env::var("DUI_TOKEN") {
        client = client.with_token(&token)?;
    }
    if let Ok(ca) = env::var("DUI_CA_FILE") {
        client = client.with_ca(&fs::read(ca)?)?;
    }
    if let Ok(certificate) = env::var("DUI_CLIENT_CERT") {
        let key = env::var("DUI_CLIENT_KEY")?;
        client = client.with_certificate(&fs::read(certificate)?, &fs::read(key)?)?;
    }

    // Require two members to store each write. With only one copy, the failure of one node could
    // lose the write.
    let safe = WriteOptions::default().ack(Ack::Members(2));
    let mut watch = client.follow(WatchFilter::shared(KEY));
    let (mut changes, mut slowest) = (0, Duration::ZERO);
    while Instant::now() < end {
        let value = changes.to_string();
        let began = Instant::now();
        client.put(KEY, value.as_str(), &safe).await?;
        loop {
            if let WatchEvent::SharedChanged(now) = watch.next().await?.event
                && now.entry.value.as_bytes() == value.as_bytes()
            {
                break;
            }
        }
        slowest = slowest.max(began.elapsed());
        changes += 1;
        tokio::time::sleep(PAUSE).await;
    }
    println!(
        "{changes} changes, the slowest took {} ms",
        slowest.as_millis()
    );
    Ok(())
}
