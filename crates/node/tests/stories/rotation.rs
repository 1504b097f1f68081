//! Rotation: tests that running nodes stay in contact while their cluster key is replaced.

use std::time::Duration;

use dui_node::core::{Acks, EntryKey, Event, Key, KeyError, Keyring, MemberState};
use dui_node::{Handle, HandleError, Node, NodeEvent, Options, SharedWrite};
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt;

use crate::town::{PATIENCE, Town, sees};

fn keys(bytes: &[u8]) -> Keyring {
    let keys = bytes.iter().map(|byte| Key::from_slice(&[*byte; 32]));
    Keyring::new(keys.collect::<Result<_, _>>().unwrap()).unwrap()
}

/// Starts nodes with cluster key 1. Waits until each node knows all other nodes and their key
/// fingerprints.
async fn nodes(names: &[&str]) -> Vec<Node> {
    let town = Town::new();
    let mut nodes = Vec::new();
    for name in names {
        let options = Options {
            keys: keys(&[1]),
            ..town.options(name)
        };
        nodes.push(Node::start(options).await.unwrap());
    }
    for node in &nodes {
        for name in names {
            sees(&node.handle(), name, MemberState::Alive).await;
        }
        all_tell(&node.handle(), &keys(&[1])).await;
    }
    nodes
}

/// Waits until `node` knows that all members have these keys.
async fn all_tell(node: &Handle, keys: &Keyring) {
    let told = async {
        loop {
            let members = node.members().await.unwrap();
            let ids: Vec<_> = members.iter().map(|member| member.id).collect();
            let told = node.member_keys(&ids).await.unwrap();
            if told.iter().all(|it| it.keys == Some(keys.fingerprints())) {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, told).await.unwrap();
}

#[tokio::test]
async fn three_nodes_change_their_key_under_writes_and_none_is_lost() {
    let nodes = nodes(&["ann", "bo", "cy"]).await;
    let mut news = nodes[0].handle().subscribe(None).await.unwrap();
    for step in [&[1, 2][..], &[2, 1], &[2]] {
        for node in &nodes {
            let lost = node.handle().replace_keys(keys(step)).await;
            assert_eq!(lost, Ok(Vec::new()));
            assert!(node.handle().has_keys(&keys(step)));
            let write = SharedWrite::Put {
                key: EntryKey::new("count").unwrap(),
                value: step.to_vec(),
                content_type: None,
                ttl: None,
            };
            let written = node.handle().write(vec![write], Acks::All, PATIENCE).await;
            assert!(written.unwrap()[0].is_ok());
        }
        for node in &nodes {
            all_tell(&node.handle(), &keys(step)).await;
        }
    }
    while let Ok(Some(item)) = timeout(Duration::from_millis(500), news.next()).await {
        let failed = matches!(item.event, NodeEvent::Core(Event::MemberFailed(_)));
        assert!(!failed, "{:?}", item.event);
    }
}

#[tokio::test]
async fn a_step_that_comes_too_early_names_the_members_that_it_cuts_off() {
    let nodes = nodes(&["ann", "bo"]).await;
    let [ann, bo] = [nodes[0].handle(), nodes[1].handle()];
    let refused = ann.replace_keys(Keyring::default()).await;
    assert_eq!(refused, Err(HandleError::Keys(KeyError::Restart)));
    assert!(ann.has_keys(&keys(&[1])));

    let lost = ann.replace_keys(keys(&[2])).await.unwrap();
    let names: Vec<_> = lost.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["bo"]);
    bo.replace_keys(keys(&[2])).await.unwrap();
    all_tell(&ann, &keys(&[2])).await;
    sees(&ann, "bo", MemberState::Alive).await;
}
