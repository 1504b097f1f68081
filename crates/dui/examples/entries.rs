//! Shared entries: an example in which the Rust client writes and watches shared
//! entries in a cluster of two nodes.
//!
//! Two nodes run in this process. They serve their API on loopback, as `dui run`
//! does.

use std::time::Duration;

use dui::{Config, Server};
use dui_client::{Client, Operation, WatchEvent, WatchFilter, WriteOptions};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let config = Config::new().isolated();
    let ann = Server::start(config.clone()).await?;
    let bo = Server::start(config.join([ann.member().await?.address.into()])).await?;

    // The client uses one of these nodes. If that node fails, the client switches to the other
    // node.
    let client = Client::of(&[&ann, &bo].map(|it| it.client_address().to_string()))?;
    let written = client
        .put("config/limit", "80", &WriteOptions::default())
        .await?;
    println!("wrote {} as {}", written.key, written.version);

    // The entry expires after a minute.
    let brief = WriteOptions::default().ttl(Duration::from_secs(60));
    client.put("lease/worker-1", "busy", &brief).await?;

    // A batch sends many operations in one request. The node runs the writes first, and
    // then the reads.
    let operations = vec![
        Operation::put("config/colour", "green"),
        Operation::put("config/blob", vec![0xff, 0x00]),
        Operation::get("config/limit"),
    ];
    for result in client.batch(operations, &WriteOptions::default()).await? {
        println!("batch: status {}", result.status);
    }

    // A watch first sends all existing entries. After that, it sends every change.
    let mut watch = client.follow(WatchFilter::shared("config/"));
    let mut known = 0;
    loop {
        match watch.next().await?.event {
            WatchEvent::SharedChanged(_) => known += 1,
            WatchEvent::Complete => break,
            _ => {}
        }
    }
    println!("{known} entries under config/");
    client
        .delete("config/colour", &WriteOptions::default())
        .await?;
    if let WatchEvent::SharedChanged(change) = watch.next().await?.event {
        println!("{} is {:?}", change.entry.key, change.change);
    }

    let mut entries = client.entries("config/");
    while let Some(entry) = entries.next().await? {
        println!("{} has {} bytes", entry.key, entry.value.as_bytes().len());
    }
    Ok(())
}
