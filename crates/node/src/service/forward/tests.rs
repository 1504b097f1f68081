//! Tests: runs both sides of a link over a pipe, in virtual time.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{sleep, timeout};

use super::link::{Channel, Link, WINDOW_BYTES};
use super::method::Method;
use crate::service::{Encoded, Error};

const HOUR: Duration = Duration::from_secs(3_600);

fn caller() -> (Arc<Link>, DuplexStream) {
    let ((here, there), link) = (duplex(4_096), Link::new());
    let running = link.clone();
    tokio::spawn(async move { running.run(here, None).await });
    (link, there)
}

fn pair() -> (Arc<Link>, UnboundedReceiver<(Channel, Vec<u8>)>) {
    let ((link, there), (accepts, accepted)) = (caller(), unbounded_channel());
    tokio::spawn(async move {
        let accept = |channel, _, client: &[u8]| accepts.send((channel, client.to_vec())).unwrap();
        Link::new().run(there, Some(&accept)).await;
    });
    (link, accepted)
}

async fn ask(link: &Arc<Link>, is_impatient: bool) -> Channel {
    let channel = link.clone().open(Method::Put, &[], is_impatient);
    channel.request(b"hi").await.unwrap();
    channel
}

#[tokio::test(start_paused = true)]
async fn the_frames_of_a_request_never_change() {
    let (link, mut there) = caller();
    drop(ask(&link, false).await);
    let head = |kind, number: u64, length: u32| {
        [
            &[kind][..],
            &1_u64.to_be_bytes(),
            &number.to_be_bytes(),
            &length.to_be_bytes(),
        ]
        .concat()
    };
    let mut sent = [0; 100];
    let length = there.read(&mut sent).await.unwrap();
    assert_eq!(
        sent[..length],
        [head(1, 2, 0), head(2, 0, 2), b"hi".into(), head(4, 0, 0)].concat()
    );
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_holds_one_window_and_stops_no_other_request() {
    let (link, mut accepted) = pair();
    let slow = ask(&link, false).await;
    let (answering, _) = accepted.recv().await.unwrap();
    for round in 0..3 {
        let large = vec![round; 5 * WINDOW_BYTES + 1];
        let (sent, got) = tokio::join!(answering.send(&large, 0), slow.message());
        assert!(sent.is_ok() && got.unwrap() == large);
    }
    let mut unread = 0;
    while timeout(HOUR, answering.send(&[7; 1_024], 0)).await.is_ok() {
        unread += 1_024;
        assert!(unread <= WINDOW_BYTES);
    }
    let quick = ask(&link, false).await;
    accepted
        .recv()
        .await
        .unwrap()
        .0
        .send(b"done", 0)
        .await
        .unwrap();
    assert_eq!(quick.message().await.unwrap(), "done");
}

#[tokio::test(start_paused = true)]
async fn the_leader_learns_the_client_and_each_side_learns_of_the_end() {
    let (link, mut accepted) = pair();
    drop(link.clone().open(Method::Wait, b"ann", false));
    let (cancelled, client) = accepted.recv().await.unwrap();
    assert_eq!(client, b"ann");
    timeout(Duration::from_secs(1), cancelled.ended())
        .await
        .unwrap();
    let refused = ask(&link, false).await;
    accepted.recv().await.unwrap().0.fail(Error::NotLeader);
    assert_eq!(refused.message().await, Err(Error::NotLeader));
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_request_keeps_its_share_until_it_is_answered_or_overdue() {
    let (link, mut accepted) = pair();
    let shares = Arc::new(tokio::sync::Semaphore::new(1));
    for (is_answered, hours) in [(true, 0), (false, 2)] {
        let share = shares.clone().try_acquire_owned().unwrap();
        let call = ask(&link, false).await.holding(share, 2 * HOUR);
        assert!(timeout(HOUR, call).await.is_err());
        assert_eq!(shares.available_permits(), 0);
        let (answering, _) = accepted.recv().await.unwrap();
        if is_answered {
            answering.send(b"late", 0).await.unwrap();
        }
        let soon = hours * HOUR + Duration::from_secs(1);
        timeout(soon, answering.ended()).await.unwrap();
        assert_eq!(shares.available_permits(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_harmless_request_leaves_a_replaced_leader_before_it_counts_as_dead() {
    let (link, _silent) = caller();
    let (read, write) = (ask(&link, true).await, ask(&link, false).await);
    link.abandon();
    assert_eq!(read.message().await, Err(Error::LeaderLost));
    let lost = timeout(Duration::from_millis(4_500), write.message()).await;
    assert_eq!(lost.unwrap(), Err(Error::ConnectionLost));
    assert!(
        link.open(Method::Put, &[], false)
            .send(b"", 0)
            .await
            .is_err()
    );
}

#[tokio::test(start_paused = true)]
async fn a_link_closes_when_it_is_idle_or_gets_no_frame() {
    let ((idle, _accepted), (broken, mut there)) = (pair(), caller());
    there.write_all(&[0xff; 21]).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert!(broken.is_closed() && !idle.is_closed());
    sleep(HOUR).await;
    assert!(idle.is_closed());
}

#[tokio::test(start_paused = true)]
async fn a_replaced_leader_finishes_a_large_answer() {
    let (link, mut accepted) = pair();
    let (read, large) = (ask(&link, true).await, vec![7; 3 * WINDOW_BYTES]);
    let (answering, _) = accepted.recv().await.unwrap();
    answering.send(&[], large.len()).await.unwrap();
    let begun = Encoded::receive(read).await.unwrap();
    link.abandon();
    let (sent, got) = tokio::join!(answering.send(&large, 0), begun.whole());
    assert!(sent.is_ok() && got.unwrap() == large);
}

#[tokio::test(start_paused = true)]
async fn requests_that_gather_wait_for_no_ping() {
    let ((link, mut accepted), began) = (pair(), tokio::time::Instant::now());
    let _first = ask(&link, false).await;
    let _answering = accepted.recv().await;
    let _others = tokio::join!(ask(&link, false), ask(&link, false));
    for _ in 0..2 {
        let (channel, _) = accepted.recv().await.unwrap();
        assert_eq!(channel.message().await.unwrap(), "hi");
    }
    assert_eq!(began.elapsed(), Duration::ZERO);
}
