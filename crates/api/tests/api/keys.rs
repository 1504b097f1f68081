//! Keys: tests that the API reports the fingerprints of cluster keys, and which step of
//! a key rotation is safe.

use dui_client::KeyUse;
use dui_node::core::{Key, Keyring};

use crate::nodes::{TestNode, eventually};

fn keys(bytes: &[u8]) -> Keyring {
    let keys = bytes.iter().map(|byte| Key::from_slice(&[*byte; 32]));
    Keyring::new(keys.collect::<Result<_, _>>().unwrap()).unwrap()
}

#[tokio::test]
async fn a_step_is_safe_once_every_member_is_ready_for_it() {
    let with_key = |options: &mut dui_node::Options| options.keys = keys(&[1]);
    let ann = TestNode::start_with("ann", &[], with_key).await;
    let bo = TestNode::start_with("bo", &[ann.node.peer_address()], with_key).await;
    let new = keys(&[2]).fingerprint().to_string();
    let new_key = async || {
        let list = ann.client.keys().await.unwrap();
        let known = list.members.iter().all(|member| member.keys.is_some());
        let new_key = list.keys.into_iter().find(|it| it.key == new);
        (list.members.len() == 2 && known).then_some(new_key)
    };
    eventually("the keys of both are known", async || {
        new_key().await == Some(None)
    })
    .await;
    ann.node.handle().replace_keys(keys(&[1, 2])).await.unwrap();
    let id = |node: &TestNode| node.node.member().id.to_string();
    let early = KeyUse {
        key: new.clone(),
        first_on: vec![],
        missing_on: vec![id(&bo)],
        may_be_first: false,
        may_be_removed: true,
    };
    eventually("bo lacks the new key", async || {
        new_key().await == Some(Some(early.clone()))
    })
    .await;
    bo.node.handle().replace_keys(keys(&[1, 2])).await.unwrap();
    eventually("the new key may be first", async || {
        new_key().await.flatten().is_some_and(|it| it.may_be_first)
    })
    .await;
}

#[tokio::test]
async fn a_node_without_a_key_has_an_empty_list() {
    let ann = TestNode::start("ann", &[]).await;
    let list = ann.client.keys().await.unwrap();
    assert_eq!(list.members[0].keys, Some(vec![]));
    assert_eq!(list.keys, []);
}
