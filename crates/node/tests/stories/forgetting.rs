//! Forgetting: tests that `forget` either removes a member durably, or fails and changes nothing.

use std::fs;
use std::path::Path;

use dui_node::core::{MemberState, NodeId};
use dui_node::{HandleError, Node};

use crate::town::{Town, sees};

/// Whether this id is in the list of forgotten members on disk.
fn keeps(dir: &Path, id: NodeId) -> bool {
    let state = fs::read_to_string(dir.join("node.state")).unwrap();
    let (_, forgotten) = state.split_once(r#""forgotten":["#).unwrap();
    let (forgotten, _) = forgotten.split_once(']').unwrap();
    forgotten.contains(&id.to_string())
}

#[tokio::test]
async fn an_id_is_on_the_disk_when_the_answer_comes() {
    let town = Town::new();
    let dir = tempfile::tempdir().unwrap();
    let ann = town.options_with_dir("ann", dir.path());
    let ann = Node::start(ann).await.unwrap();
    for id in (1..=50).map(NodeId) {
        assert_eq!(ann.handle().forget(id, true).await, Ok(None));
        assert!(keeps(dir.path(), id), "{id}");
    }
}

#[tokio::test]
async fn what_the_disk_does_not_take_is_refused_and_changes_nothing() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (dir, away) = (dirs.path().join("ann"), dirs.path().join("away"));
    let ann = Node::start(town.options_with_dir("ann", &dir))
        .await
        .unwrap();
    let bo = town.start("bo").await;
    let id = sees(&ann.handle(), "bo", MemberState::Alive).await.id;
    fs::rename(&dir, &away).unwrap();
    let refused = ann.handle().forget(id, true).await;
    assert!(
        matches!(refused, Err(HandleError::NotKept { .. })),
        "{refused:?}"
    );
    sees(&ann.handle(), "bo", MemberState::Alive).await;

    // Put the directory back. Writes succeed again, but they must not store Bo as forgotten,
    // because that request was refused.
    fs::rename(&away, &dir).unwrap();
    assert_eq!(ann.handle().forget(NodeId(7), true).await, Ok(None));
    assert!(keeps(&dir, NodeId(7)));
    assert!(!keeps(&dir, id));
    sees(&ann.handle(), "bo", MemberState::Alive).await;
    drop(bo);
}
