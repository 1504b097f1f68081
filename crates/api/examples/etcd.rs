//! Etcd: an example in which a program embeds a manager and serves etcd's API.
//!
//! It prints the address for `etcdctl --endpoints`, and runs until ^C.

use std::time::Duration;

use dui_api::{App, Port, Settings, serve, tell_status};
use dui_node::{Node, Options, Provider};
use tokio::net::TcpListener;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let options = Options {
        cluster: "etcd-example".parse()?,
        discovery: vec![Provider::Static(Vec::new())],
        ..Options::default()
    };
    let node = Node::start(options).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let client_address = listener.local_addr()?;
    let settings = Settings {
        open: false,
        metrics_token: false,
        insecure: false,
        requests_per_second: None,
        max_concurrent_streams: None,
        client_address,
        // This example has no health port, so the value of this address does not matter.
        health_address: client_address,
        drain: Duration::ZERO,
    };
    let app = App::new(node.handle(), settings);
    // While this node leads, other nodes forward the calls of their clients to it.
    tokio::spawn(app.clone().serve_tunnels());
    tokio::spawn(tell_status(app.clone()));

    println!("http://{client_address}");
    let stop = async { tokio::signal::ctrl_c().await.unwrap_or_default() };
    serve(listener, Port::clients(app), stop).await;
    node.stop().await;
    Ok(())
}
