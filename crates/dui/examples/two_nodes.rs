//! Two nodes: starts two nodes in one process. They find each other, and then one node leaves.
//!
//! Run it with `cargo run -p dui --example two_nodes`. Neither node is given the
//! address of the other. They discover each other by beacons on loopback.

use std::error::Error;

use dui::{Config, Event, Events, MemberState, Server};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    // With a cluster name of their own, the two do not join other nodes of this machine.
    let config = Config::new().cluster(format!("two-nodes-{}", std::process::id()).parse()?);
    let ann = Server::start(config.clone().name("ann".parse()?)).await?;
    let mut events = ann.events();

    let bo = Server::start(config.name("bo".parse()?)).await?;
    wait_for(&mut events, "bo", MemberState::Alive).await?;
    println!("bo is alive");

    bo.ready().await?;
    bo.shutdown().await?;
    wait_for(&mut events, "bo", MemberState::Left).await?;
    println!("bo left");
    Ok(ann.shutdown().await?)
}

async fn wait_for(events: &mut Events, name: &str, state: MemberState) -> Result<(), dui::Error> {
    loop {
        let event = events.next().await.ok_or(dui::Error::Stopped)?;
        if matches!(event, Event::Member(it) if it.name.as_str() == name && it.state == state) {
            return Ok(());
        }
    }
}
