//! A manager and a worker in one process. The worker's program writes, watches, locks and leads,
//! without HTTP.
//!
//! Run it with `cargo run -p dui-node --example service`.

use std::error::Error;
use std::time::Duration;

use dui_node::core::Role;
use dui_node::kv::{Operation, PutRequest, Record, RequestOp, TxnRequest};
use dui_node::{Node, Options, Port, Provider};

const TTL: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let manager = start(Role::Manager, Vec::new()).await?;
    let join = Provider::Static(vec![manager.peer_address().into()]);
    let worker = start(Role::Worker, vec![join]).await?;
    // A new cluster must first elect its leader.
    worker
        .handle()
        .consistent()
        .leader(Duration::from_secs(30))
        .await?;
    let service = worker.handle().service();

    let mut changes = service.watch("config/").await?;
    service.put("config/color", "red").await?;
    println!("the color is now {}", text(&changes.next().await?.change));

    // The transaction writes only while the lock is held, even if this program was paused.
    let lock = service.lock("painting", TTL).await?;
    let blue = Operation::Put(PutRequest {
        key: "config/color".into(),
        value: "blue".into(),
        ..PutRequest::default()
    });
    let paint = TxnRequest {
        compare: vec![lock.condition()],
        success: vec![RequestOp {
            request: Some(blue),
        }],
        failure: Vec::new(),
    };
    tokio::select! {
        painted = service.txn(paint) => println!("token {} paints: {}", lock.token(), painted?.succeeded),
        () = lock.lost() => println!("the lock is lost"),
    }
    lock.release().await?;

    let leadership = service.elect("primary", "10.0.0.7:5432", TTL).await?;
    if let Some(leader) = manager
        .handle()
        .service()
        .elected("primary")
        .await?
        .leader()
    {
        println!("the primary is {}", text(&leader));
    }
    leadership.release().await?;

    worker.stop().await;
    manager.stop().await;
    Ok(())
}

async fn start(role: Role, discovery: Vec<Provider>) -> Result<Node, Box<dyn Error>> {
    let options = Options {
        cluster: format!("service-{}", std::process::id()).parse()?,
        peer_port: Port {
            number: 0,
            asked: true,
        },
        role,
        discovery,
        ..Options::default()
    };
    Ok(Node::start(options).await?)
}

fn text(entry: &Record) -> String {
    String::from_utf8_lossy(entry.fields().value).into()
}
