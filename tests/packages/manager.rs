//! Manager: the program that embed.py builds. It prints anonymous memory in KiB.
//!
//! Its argument is a data directory. It measures the whole process, once its node leads and has
//! stored an entry.

use std::error::Error;
use std::time::Duration;
use std::{env, fs};

use dui_kv::{Change, PutRequest};
use dui_node::core::Role;
use dui_node::{Node, Options};

type Kib = Result<u64, Box<dyn Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = env::args().nth(1).ok_or("name a data directory")?;
    println!("{}", manager(&directory).await?);
    Ok(())
}

async fn manager(directory: &str) -> Kib {
    let options = Options {
        role: Role::Manager,
        expect: Some(1),
        data_dir: Some(directory.into()),
        ..Options::default()
    };
    let node = Node::start(options).await?;
    let entries = node.handle().consistent();
    entries.leader(Duration::from_secs(60)).await?;
    let before = entries.read().await?.revision();
    let put = PutRequest {
        key: b"greeting".to_vec(),
        value: b"hello".to_vec(),
        ..PutRequest::default()
    };
    entries.write(Change::Put(put)).await?;
    assert!(entries.read().await?.revision() > before);
    let kib = anonymous();
    node.stop().await;
    kib
}

fn anonymous() -> Kib {
    let text = fs::read_to_string("/proc/self/smaps_rollup")?;
    let mut words = text.split_whitespace().skip_while(|it| *it != "Anonymous:");
    Ok(words.nth(1).ok_or("no line Anonymous")?.parse()?)
}
