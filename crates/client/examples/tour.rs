//! Tour: makes twenty different API calls, and prints the result of each call on one line.
//!
//! ```sh
//! cargo run -p dui-client --example tour -- 127.0.0.1:7777
//! ```
//!
//! The cluster needs a member with the name `bo`.

use std::error::Error;

use dui_client::{
    Ack, Client, Entry, MemberState, Operation, WatchEvent, WatchFilter, WriteOptions,
};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::of(&std::env::args().skip(1).collect::<Vec<_>>())?;

    println!("this: {}", client.this().await?.cluster);
    let members = client.members(&[MemberState::Alive]).await?;
    println!("members: {}", joined(members.iter().map(|m| &m.name)));
    println!("member: {}", client.member("bo").await?.state);
    println!("why: {}", client.why("bo").await?.member.name);
    println!("keys: {}", client.keys().await?.members.len());
    let providers = client.discovery().await?.providers;
    println!("discovery: {}", joined(providers.iter().map(|p| &p.name)));
    println!("leader: {}", client.leader().await?.state);
    println!("managers: {}", client.managers().await?.managers.len());
    println!("views: {}", client.views(None).await?.members.len());

    let everywhere = WriteOptions::default().ack(Ack::All);
    let written = client.put("tour/a", "10", &everywhere).await?;
    println!("put: {}", written.acked);
    println!("entry: {}", value(client.entry("tour/a").await?));
    let operations = vec![
        Operation::put("tour/b", "11"),
        Operation::get("tour/a"),
        Operation::get("tour/c"),
    ];
    let results = client.batch(operations, &everywhere).await?;
    println!("batch: {}", joined(results.iter().map(|r| r.status)));
    let page = client.page("tour/", Some(1), None).await?.entries;
    println!("page: {}", joined(page.iter().map(|entry| &entry.key)));
    let mut entries = client.entries("tour/");
    let mut keys = Vec::new();
    while let Some(entry) = entries.next().await? {
        keys.push(entry.key);
    }
    println!("entries: {}", joined(keys));
    if let Some(deleted) = client.delete("tour/b", &everywhere).await? {
        println!("delete: {}", deleted.key);
    }
    println!("deleted entry: {}", value(client.entry("tour/b").await?));

    let published = client.publish("tour", b"v42".to_vec()).await?;
    println!("publish: {}", published.name);
    let events = client.events(Some("tour")).await?;
    let last = events.last().ok_or("the node keeps no event")?;
    println!("events: {}", text(last.payload.as_bytes()));
    println!("watch: {}", joined(present(&client).await?));
    if let Err(refused) = client.member("nobody").await {
        println!("refused: {}", refused.code().unwrap_or("no answer"));
    }
    Ok(())
}

/// The keys that exist when the watch begins.
async fn present(client: &Client) -> Result<Vec<String>, Box<dyn Error>> {
    let mut watch = client.watch(&WatchFilter::shared("tour/"), None).await?;
    let mut keys = Vec::new();
    while let Some(watched) = watch.next().await {
        match watched?.event {
            WatchEvent::SharedChanged(now) => keys.push(now.entry.key),
            WatchEvent::Complete => return Ok(keys),
            _ => {}
        }
    }
    Err("the node is leaving".into())
}

fn joined(words: impl IntoIterator<Item = impl ToString>) -> String {
    let words: Vec<_> = words.into_iter().map(|word| word.to_string()).collect();
    words.join(" ")
}

fn value(entry: Option<Entry>) -> String {
    entry.map_or_else(|| "none".into(), |entry| text(entry.value.as_bytes()))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
