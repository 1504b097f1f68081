//! A manager and a worker in one process. The worker's program writes, watches, locks and leads,
//! without HTTP.
//!
//! Run it with `cargo run -p dui --example service`.

use std::error::Error;
use std::time::Duration;

use dui::consistent::{Operation, PutRequest, Record, RequestOp, TxnRequest};
use dui::{Config, Role, Server};

const TTL: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let config = Config::new().isolated();
    let manager = Server::start(config.clone()).await?;
    let seed = manager.member().await?.address;
    let worker = Server::start(config.role(Role::Worker).join([seed.into()])).await?;
    worker.ready().await?;
    let service = worker.consistent();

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
    if let Some(leader) = manager.consistent().elected("primary").await?.leader() {
        println!("the primary is {}", text(&leader));
    }
    leadership.release().await?;

    worker.shutdown().await?;
    Ok(manager.shutdown().await?)
}

fn text(entry: &Record) -> String {
    String::from_utf8_lossy(entry.fields().value).into()
}
