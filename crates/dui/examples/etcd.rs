//! Etcd: an example in which a program embeds a manager and serves etcd's API.
//!
//! It prints the address for `etcdctl --endpoints`, and runs until ^C.

use dui::{Config, Server};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let server = Server::start(Config::new().isolated()).await?;
    println!("http://{}", server.client_address());
    tokio::signal::ctrl_c().await?;
    Ok(server.shutdown().await?)
}
