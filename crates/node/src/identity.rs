//! Identity: who a starting node is, and what it has promised, according to its data directory.

use std::net::SocketAddr;
use std::path::Path;

use dui_core::{Incarnation, NodeId};

use crate::error::StartError;
use crate::managers::record_file::{self, Lost, Written};
use crate::storage::{State, StorageError, Store};
use crate::{clock, entries};

/// Reads the id of this node from the data directory, or creates a new id. The node's incarnation
/// number increases at each start. The incarnation is written to disk before it is sent to any
/// other node. `address` is stored only if the directory has none yet.
pub(crate) fn remember(
    dir: Option<&Path>,
    manager: bool,
    address: SocketAddr,
) -> Result<(State, Option<Store>, Written), StartError> {
    let (store, kept) = match dir {
        Some(dir) => {
            let (store, kept) = Store::open(dir)?;
            (Some(store), kept)
        }
        None => (None, None),
    };
    let kept = kept.filter(|it| address.ip().is_loopback() || !may_be_from_image(it));
    let last = kept.as_ref().map(|state| state.incarnation);
    let incarnation = Incarnation::at_start(clock::wall_ms(), last);
    let mut state = match kept {
        Some(kept) => State {
            incarnation,
            address: kept.address.or(Some(address)),
            ..kept
        },
        None => State {
            id: fresh_id()?,
            incarnation,
            founding: false,
            address: Some(address),
            known: Vec::new(),
            forgotten: Vec::new(),
            contacts: Vec::new(),
            reckoning: None,
        },
    };
    let mut written = Written::default();
    if let Some(store) = &store {
        if manager {
            written = promises(store, &mut state)?;
        }
        save(store, &state, &written)?;
        if manager {
            let failed = |source| StorageError::of(store.dir(), source);
            record_file::begun_anew(store).map_err(failed)?;
        }
    }
    Ok((state, store, written))
}

/// Writes the state. If the disk is full, the cause may be a large temporary file that a killed
/// process left behind. In that case, this function removes such files and tries again.
fn save(store: &Store, state: &State, written: &Written) -> Result<(), StorageError> {
    let saved = store.save_at_start(state);
    let Err(StorageError::Full { .. }) = saved else {
        return saved;
    };
    let failed = |source| StorageError::of(store.dir(), source);
    let mut removed = entries::remove_unfinished(store).map_err(failed)?;
    if let Some(group) = written.group {
        removed += record_file::remove_unfinished(store, group).map_err(failed)?;
    }
    match removed {
        0 => saved,
        _ => store.save_at_start(state),
    }
}

/// Whether the state is of a worker that was always alone on loopback, as that of a new package is.
/// Many machines can have a copy of it, and no other node knows its id.
fn may_be_from_image(state: &State) -> bool {
    let is_unknown = !state.founding && state.known.is_empty() && state.forgotten.is_empty();
    is_unknown && state.address.is_some_and(|it| it.ip().is_loopback())
}

fn fresh_id() -> Result<NodeId, StartError> {
    Ok(NodeId(clock::fresh_u128().map_err(StartError::Entropy)?))
}

/// Reads the promises that this manager has made to other managers during the bootstrap. If a file
/// in the data directory is missing or belongs to another node, the promises are unknown. In that
/// case, the node gets a new id.
fn promises(store: &Store, state: &mut State) -> Result<Written, StartError> {
    let dir = store.dir();
    let failed = |source| StorageError::of(dir, source);
    let given_up = record_file::is_given_up(dir).map_err(failed)?;
    let lost = match record_file::read(store, state.id).map_err(failed)? {
        _ if given_up => Lost::GivenUp,
        Ok(written) => return Ok(written),
        Err(lost) => lost,
    };
    if lost == Lost::GivenUp {
        let old = std::mem::replace(&mut state.id, fresh_id()?);
        tracing::warn!(
            target: "dui", event = "new_id", old = %old, id = %state.id,
            reason = "this manager was reset: it starts as a new node, without its earlier votes",
        );
    } else if state.founding {
        let old = std::mem::replace(&mut state.id, fresh_id()?);
        tracing::warn!(
            target: "dui", event = "new_id", old = %old, id = %state.id, lost = lost.word(),
            reason = "a part of the data directory is missing, damaged or from another node: \
                      this manager no longer knows how it voted, so it starts as a new node",
        );
    }
    record_file::put_aside(dir, clock::wall_ms()).map_err(failed)?;
    let written = Written::default();
    // Write the record file before the caller saves the state. In the saved state, `founding` is
    // `true`, which means that the record file must exist.
    record_file::write(store, state.id, &written).map_err(failed)?;
    state.founding = true;
    Ok(written)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::{IpAddr, Ipv4Addr};

    use dui_managers::ids::ClusterId;

    use super::*;

    const HERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7781);

    #[test]
    fn an_id_lives_as_long_as_its_directory_and_its_incarnation_only_grows() {
        let dir = tempfile::tempdir().unwrap();
        let mut last = None;
        for _ in 0..3 {
            let (state, _store, _) = remember(Some(dir.path()), true, HERE).unwrap();
            let (id, incarnation) = *last.get_or_insert((state.id, Incarnation(0)));
            assert_eq!(state.id, id);
            assert!(state.incarnation > incarnation);
            last = Some((id, state.incarnation));
        }
    }

    #[test]
    fn if_the_disk_is_full_a_start_removes_what_a_crash_has_left_unfinished() {
        let dir = tempfile::tempdir().unwrap();
        let (state, store, mut written) = remember(Some(dir.path()), true, HERE).unwrap();
        let (store, group) = (store.unwrap(), ClusterId(6));
        written.group = Some(group);
        let place = record_file::group_dir(dir.path(), group);
        std::fs::create_dir_all(&place).unwrap();
        std::fs::create_dir_all(dir.path().join("entries")).unwrap();
        let left = [
            place.join("snapshot.new"),
            dir.path().join("entries/checkpoint-0000000007.new"),
        ];
        let other = place.join("notes.new");
        for file in left.iter().chain([&other]) {
            std::fs::write(file, "half").unwrap();
        }
        save(&store, &state, &written).unwrap();
        assert!(left.iter().all(|file| file.exists()), "there is space");
        store.root().fill(true);
        let refused = save(&store, &state, &written).unwrap_err();
        assert!(matches!(refused, StorageError::Full { .. }), "{refused}");
        assert!(!left.iter().any(|file| file.exists()));
        assert!(other.exists());
    }

    #[test]
    fn without_a_directory_every_start_is_a_new_node() {
        let (first, ..) = remember(None, true, HERE).unwrap();
        let (second, ..) = remember(None, true, HERE).unwrap();
        assert_ne!(first.id, second.id);
    }
}
