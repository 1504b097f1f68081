//! Two nodes: starts two nodes in one process. They find each other, and then one node leaves.
//!
//! Run it with `cargo run -p dui-node --example two_nodes`. Neither node is given the
//! address of the other. They discover each other by beacons on loopback.

use std::error::Error;
use std::time::Duration;

use dui_node::core::Event;
use dui_node::{EventStream, Node, NodeEvent, Options};
use tokio::time::timeout;
use tokio_stream::StreamExt;

/// The timeout for each expected event. An event normally arrives within milliseconds.
const PATIENCE: Duration = Duration::from_secs(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let ann = Node::start(options("ann")?).await?;
    let bo = Node::start(options("bo")?).await?;
    println!(
        "ann is at {}, bo at {}",
        ann.peer_address(),
        bo.peer_address()
    );

    // Start each subscription at the first event, so that it also delivers the events from before
    // this call.
    let mut news_of_ann = ann.handle().subscribe(Some(0)).await?;
    let mut news_of_bo = bo.handle().subscribe(Some(0)).await?;
    timeout(PATIENCE, hear(&mut news_of_ann, "bo is alive")).await?;
    timeout(PATIENCE, hear(&mut news_of_bo, "ann is alive")).await?;

    let goodbye = bo.handle().leave().await?;
    println!(
        "bo left, {} of {} peers confirmed",
        goodbye.acked, goodbye.wanted
    );
    timeout(PATIENCE, hear(&mut news_of_ann, "bo left")).await?;

    // After a node has left the cluster, it keeps running until the program stops it.
    bo.stop().await;
    ann.handle().leave().await?;
    ann.stop().await;
    Ok(())
}

/// Returns the options for a node. The cluster name is unique to this process, so that the two
/// nodes do not join other nodes on this machine.
fn options(name: &str) -> Result<Options, Box<dyn Error>> {
    Ok(Options {
        cluster: format!("two-nodes-{}", std::process::id()).parse()?,
        name: Some(name.parse()?),
        ..Options::default()
    })
}

/// Prints events until the expected event has arrived.
async fn hear(news: &mut EventStream, expected: &str) {
    while let Some(item) = news.next().await {
        let text = match &item.event {
            NodeEvent::Core(Event::MemberAlive(member)) => format!("{} is alive", member.name),
            NodeEvent::Core(Event::MemberLeft(member)) => format!("{} left", member.name),
            other => format!("{other:?}"),
        };
        println!("#{}: {text}", item.sequence);
        if text == expected {
            return;
        }
    }
}
