//! Tests: what `Shell` reports when the disk fails in the middle of a request.

#![allow(clippy::unwrap_used)]

use std::future::poll_fn;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::task::Poll;
use std::time::Instant;

use dui_core::{Acks, Config, EntryKey, Incarnation, Keyring, Role, RunId, SharedConfig, Write};
use dui_flow::budget::Budget;

use super::*;
use crate::event_loop::core_handle::CoreHandle;
use crate::rpc::{Prover, RpcServer};
use crate::storage::{State, Store};
use crate::streams::Security;

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const PATIENCE: Duration = Duration::from_secs(20);

fn known(number: u16) -> Known {
    Known {
        id: NodeId(number.into()),
        address: SocketAddr::new(HERE, number),
    }
}

/// Creates a `Peer` that has one entry. Its last contact with `other` was in 1970.
fn peer(me: Known, other: Known) -> Peer {
    let name = format!("node-{}", me.address.port());
    let config = Config {
        cluster: "town".parse().unwrap(),
        name: name.parse().unwrap(),
        role: Role::Manager,
        version: "1".into(),
        id: me.id,
        run: RunId(me.id.0),
        incarnation: Incarnation(1),
        address: me.address,
        keys: Keyring::default(),
        known: vec![other],
        forgotten: Vec::new(),
        probe_interval: Duration::from_millis(200),
        shared: SharedConfig {
            contacts: vec![(other.id, 1)],
            ..SharedConfig::default()
        },
    };
    let mut peer = Peer::new(config, clock::now(), clock::entropy().unwrap());
    peer.load(clock::now(), Vec::new());
    let put = Write::Put {
        key: &EntryKey::new(&name).unwrap(),
        value: b"1",
        content_type: None,
        ttl: None,
    };
    peer.write(clock::now(), put, Acks::Here).unwrap();
    peer
}

/// Runs the timers of `peer`, and delivers its packets and frames to `other`.
fn relay(peer: &mut Peer, other: &mut Peer) {
    let (now, from) = (clock::now(), peer.this().member.address);
    // The ids of opened streams are even, and the ids of accepted streams are odd.
    let far_end = |stream: StreamId| StreamId(stream.0 ^ 1);
    peer.handle(now, Input::Timeout);
    while let Some(output) = peer.poll_output() {
        match &output {
            Output::Send { bytes, .. } => other.handle(now, Input::Datagram { from, bytes }),
            Output::StreamOpen { stream, .. } => {
                let stream = far_end(*stream);
                other.handle(now, Input::StreamAccepted { stream, from });
            }
            Output::StreamSend { stream, bytes } => {
                let stream = far_end(*stream);
                other.handle(now, Input::StreamFrame { stream, bytes });
            }
            Output::Store { batch, .. } => peer.handle(now, Input::Stored { batch: *batch }),
            _ => {}
        }
    }
}

/// Returns a `Peer` that was separated from another node for too long. An operator must decide
/// which entries to keep.
fn parted_peer() -> Peer {
    let (mut ann, mut bo) = (peer(known(1), known(2)), peer(known(2), known(1)));
    let deadline = Instant::now() + PATIENCE;
    loop {
        relay(&mut bo, &mut ann);
        relay(&mut ann, &mut bo);
        if !ann.shared(clock::now()).parted.is_empty() {
            return ann;
        }
        assert!(Instant::now() < deadline, "the two nodes are not parted");
    }
}

fn shell(peer: Peer, store: &Arc<Store>) -> Shell {
    let this = peer.this();
    let state = State {
        id: this.member.id,
        incarnation: Incarnation(1),
        founding: false,
        address: None,
        known: Vec::new(),
        forgotten: Vec::new(),
        contacts: Vec::new(),
        reckoning: None,
    };
    let kept = entries::load(store).unwrap();
    let dir = DataDir {
        state: Writer::start(store.clone(), &state),
        entries: entries::Writer::start(kept, store.clone()).unwrap().0,
    };
    let udp = PeerSocket::new(UdpSocket::bind((HERE, 0)).unwrap(), HERE.into()).unwrap();
    let security = Arc::new(Security::new(this.cluster.clone(), Keyring::default()));
    let prover = Prover {
        me: state.id,
        security: security.clone(),
        core: CoreHandle::new().0,
    };
    let server = RpcServer::new(this.cluster, prover, Budget::new(1 << 20));
    let (streams, _) = Streams::new(HERE.into(), security, server.into());
    Shell::new(
        peer.into(),
        udp.into(),
        streams,
        Discovery::start(&[], HERE.into(), 0),
        Some(dir),
        Arc::default(),
        PATIENCE,
    )
}

#[tokio::test]
async fn a_decision_about_entries_that_misses_the_disk_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path()).unwrap().0);
    let mut shell = shell(parted_peer(), &store);
    let mut recovering = Box::pin(shell.recover_shared(SharedChoice::Keep));

    // Let the first write succeed: it stores the old state, without the decision. Then fill the
    // disk, so that the decision itself cannot be stored.
    let first = poll_fn(|context| Poll::Ready(recovering.as_mut().poll(context))).await;
    assert!(first.is_pending());
    let deadline = Instant::now() + PATIENCE;
    while !dir.path().join("node.state").exists() {
        assert!(Instant::now() < deadline, "the state was not written");
        tokio::task::yield_now().await;
    }
    store.root().fill(true);

    let error = recovering.await.unwrap_err();
    assert!(matches!(error, HandleError::NotDurable { .. }), "{error}");
    assert!(shell.peer.shared(clock::now()).parted.is_empty());
}

#[tokio::test]
async fn readers_of_events_learn_that_the_entries_are_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let mut shell = shell(parted_peer(), &Arc::new(Store::open(dir.path()).unwrap().0));
    let mut resets = shell
        .history
        .subscribe_to(|it| *it == crate::NodeEvent::Reset);
    shell.recover_shared(SharedChoice::Discard).await.unwrap();
    assert!(futures_util::FutureExt::now_or_never(resets.next_event()).is_some());
}

#[tokio::test]
async fn discarded_entries_that_stay_on_the_disk_are_reported() {
    for has_log in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(dir.path()).unwrap().0);
        let mut shell = shell(parted_peer(), &store);
        if !has_log {
            std::fs::remove_dir_all(dir.path().join("entries")).unwrap();
        }
        let recovered = shell.recover_shared(SharedChoice::Discard).await;
        match has_log {
            true => assert_eq!(recovered.unwrap(), 1),
            false => {
                let error = recovered.unwrap_err().to_string();
                assert!(error.ends_with("logs entries_stored"), "{error}");
            }
        }
    }
}
