//! Functions: a leader, a job and a mirror in the Rust client, and the tie of their leases.

use std::error::Error;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use dui_client::runs::Runs;
use dui_client::{
    Client, Code, ConsistentOptions, Leadership, Lock, LockOptions, Problem, ReadOptions, Txn,
    TxnOperation,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::nodes::{DEADLINE, TestNode, answer, eventually};
use crate::rights;

const HOUR: Duration = Duration::from_secs(3_600);

type Failure = Box<dyn Error + Send + Sync>;

async fn started() -> (TestNode, Client) {
    let [node] = TestNode::start_all(["ann"]).await;
    let client = node.client.clone();
    eventually("it leads", async || client.leases().await.is_ok()).await;
    (node, client)
}

async fn soon<T>(waiting: impl Future<Output = T>) -> T {
    timeout(DEADLINE, waiting).await.expect("it takes too long")
}

async fn put(client: &Client, key: &str, value: &str) -> u64 {
    let options = ConsistentOptions::default();
    let written = client.put_consistent(key, value, &options).await;
    written.unwrap().revision
}

async fn exit_codes(client: &Client, name: &str) -> Vec<Option<u8>> {
    let (key, options) = (format!("{name}.runs"), ReadOptions::default());
    let entry = client.get_consistent(&key, &options).await.unwrap();
    let runs = Runs::parse(entry.unwrap().value.as_bytes()).unwrap().runs;
    runs.iter().map(|it| it.exit_code).collect()
}

/// The program of the manual.
async fn serve(client: &Client, stop: impl Future) -> Result<(), Failure> {
    let settings = client.mirror("shop/").await?;
    let write = async |key, lock: &Lock| {
        let guarded = ConsistentOptions::default().guarded(lock.key(), lock.token());
        let title = settings.get("shop/title").unwrap_or_default();
        client.put_consistent(key, title, &guarded).await.map(drop)
    };
    let report = |lock: Arc<Lock>| async move { write("report", &lock).await };
    let index = |leader: Arc<Leadership>| async move {
        write("index", &leader).await?;
        leader.ending().await;
        Ok::<_, Failure>(())
    };
    let options = LockOptions::default();
    client.once("nightly", HOUR, &options, report).await?;
    Ok(client.lead("indexer", &options, stop, index).await?)
}

#[tokio::test]
async fn two_replicas_report_once_and_index_in_turn() {
    let (_node, client) = started().await;
    put(&client, "shop/title", "Hats").await;
    let written = client.mirror("").await.unwrap();
    let version = |key| written.snapshot().get(key).map(|it| it.version);
    let mut replicas = Vec::new();
    for count in 0..2 {
        let ((stop, stopped), own) = (oneshot::channel::<()>(), client.clone());
        let serving = tokio::spawn(async move { serve(&own, stopped).await });
        replicas.push((stop, serving));
        eventually("it stands, and is tied", async || {
            let elections = client.elections().await.unwrap();
            let tied = client.tied_leases().await.unwrap().len() as u64;
            elections
                .first()
                .is_some_and(|it| it.waiting_count == count)
                && tied == count + 1
        })
        .await;
    }
    for (count, (stop, serving)) in (1..).zip(replicas) {
        eventually("it indexes", async || version("index") == Some(count)).await;
        drop(stop);
        soon(serving).await.unwrap().unwrap();
    }
    assert_eq!(
        (version("report"), written.get("report")),
        (Some(1), Some("Hats".into()))
    );
    assert_eq!(exit_codes(&client, "nightly").await, [Some(0)]);
    assert_eq!(client.elections().await.unwrap(), []);
}

#[tokio::test]
async fn a_run_that_fails_panics_or_loses_its_lock_counts_and_is_no_success() {
    let (_node, client) = started().await;
    let once = async |cooldown, how| {
        let client = client.clone();
        tokio::spawn(async move {
            let client = &client;
            let work = |lock: Arc<Lock>| async move {
                assert_ne!(how, "panics");
                if how == "fails" {
                    return Err(Failure::from("no disk"));
                }
                client.revoke_lease(lock.lease()).await?;
                lock.ending().await;
                Ok(())
            };
            let ran = client
                .once("job", cooldown, &LockOptions::default(), work)
                .await;
            ran.map_err(|it| it.to_string())
        })
        .await
    };
    assert_eq!(once(HOUR, "fails").await.unwrap(), Err("no disk".into()));
    assert_eq!(once(HOUR, "panics").await.unwrap(), Ok(false));
    assert!(once(Duration::ZERO, "panics").await.unwrap_err().is_panic());
    let lost = once(Duration::ZERO, "is revoked").await.unwrap();
    assert!(lost.unwrap_err().contains("was lost"));
    assert_eq!(exit_codes(&client, "job").await, [None, Some(1), Some(1)]);
}

#[tokio::test]
async fn a_leader_stands_again_after_a_failure_and_gives_up_only_without_the_right() {
    let [ann, _bo] = rights::pair().await;
    ann.app.require_tokens(Some(rights::tokens()));
    let (client, options) = (rights::with(&ann, "shop"), LockOptions::default());
    let runs = AtomicUsize::new(0);
    let work = |_| async { Err::<(), _>(runs.fetch_add(1, Relaxed)) };
    let twice = eventually("a second run", async || runs.load(Relaxed) == 2);
    client.lead("shop/a", &options, twice, work).await.unwrap();
    let refused = soon(client.lead("other", &options, pending::<()>(), work)).await;
    assert!(refused.unwrap_err().is(Code::RoleTooLow));
}

#[tokio::test]
async fn a_mirror_shows_whole_revisions_and_reaches_one_that_changes_nothing_of_it() {
    let (_node, client) = started().await;
    let mut mirror = client.mirror("shop/").await.unwrap();
    let before = mirror.snapshot();
    let puts = ["shop/a", "shop/b"].map(|key| TxnOperation::put(key, "1"));
    let txn = Txn {
        success: puts.into(),
        ..Txn::default()
    };
    let revision = client.txn(&txn).await.unwrap().revision;
    let after = soon(mirror.changed()).await;
    assert_eq!((after.revision(), after.entries().len()), (revision, 2));
    assert_eq!(before.entries().len(), 0);
    let elsewhere = put(&client, "other", "2").await;
    assert_eq!(soon(mirror.wait_for(elsewhere)).await.entries().len(), 2);
    assert_eq!(mirror.error(), None);
}

/// Asks for a tie as a program in another language would. Returns the head of the answer.
async fn tie(node: &TestNode, token: &str, lease: &str) -> (TcpStream, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((dui_client::tie::SOURCE, 0).into()).unwrap();
    let address = node.client.address().trim_start_matches("http://");
    let mut socket = socket.connect(address.parse().unwrap()).await.unwrap();
    let request = format!(
        "POST /v1/leases/{lease}/tie?from={} HTTP/1.1\r\nhost: {address}\r\n\
         authorization: Bearer {token}\r\nconnection: upgrade\r\nupgrade: dui-tie\r\n\r\n",
        socket.local_addr().unwrap()
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let (mut lines, mut head) = (BufReader::new(&mut socket), String::new());
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(lines.read_line(&mut head).await.unwrap(), 0, "{head}");
    }
    (socket, head)
}

#[tokio::test]
async fn a_client_ties_only_its_own_leases_and_only_its_end_revokes_them() {
    let nodes = rights::pair().await;
    let admin = rights::with(&nodes[0], "admin");
    for node in &nodes {
        node.app.require_tokens(Some(rights::tokens()));
    }
    let (options, mut own) = (LockOptions::default(), Vec::new());
    let foreign = admin.lock("other", &options).await.unwrap();
    for node in &nodes {
        assert!(tie(node, "shop", foreign.lease()).await.1.contains(" 403 "));
        assert!(tie(node, "shop", "2a").await.1.contains(" 404 "));
        let lease = rights::with(node, "shop")
            .grant_lease(HOUR)
            .await
            .unwrap()
            .id;
        let (mut living, head) = tie(node, "shop", &lease).await;
        assert!(head.contains(" 101 "), "{head}");
        living.write_all(b"+-").await.unwrap();
        assert_eq!(soon(living.read(&mut [0])).await.unwrap(), 0);
        let (mut dying, _) = tie(node, "shop", &lease).await;
        dying.write_all(b"+").await.unwrap();
        eventually("it is listed", async || {
            admin.tied_leases().await.unwrap().contains(&lease)
        })
        .await;
        own.push((dying, lease));
    }
    for (dying, lease) in own {
        drop(dying);
        eventually("it is revoked", async || {
            !admin.leases().await.unwrap().contains(&lease)
        })
        .await;
    }
    assert_eq!(admin.leases().await.unwrap(), [foreign.lease()]);
}

#[tokio::test]
async fn a_repeated_beginning_finds_its_run_but_a_lease_that_takes_the_lock_again_does_not() {
    let (node, client) = started().await;
    let lease = client.grant_lease(HOUR).await.unwrap().id;
    let post = async |path: String| {
        let request = Request::post(path).header("host", "localhost");
        let answer = answer(node.router(), request.body(Body::empty()).unwrap()).await;
        (answer.status, answer.code())
    };
    let begin = format!("/v1/jobs/job/begin?cooldown=1h&lease={lease}");
    assert_eq!(post(begin.clone()).await, (200, None));
    assert_eq!(post(begin.clone()).await, (200, None));
    let release = format!("/v1/locks/job/release?lease={lease}");
    assert_eq!(post(release).await, (200, None));
    assert_eq!(post(begin).await, (409, Some("job_skipped".into())));
}

#[tokio::test]
async fn busy_work_hears_the_request_to_stop_and_so_does_a_task_whose_lead_is_dropped() {
    let (_node, client) = started().await;
    let (options, (stop, stopped)) = (LockOptions::default(), oneshot::channel::<()>());
    let mut stop = Some(stop);
    let busy = |leader: Arc<Leadership>| {
        stop = None;
        async move {
            while !leader.is_ending() {
                tokio::task::consume_budget().await;
            }
            Ok::<_, Failure>(())
        }
    };
    let led = soon(client.lead("a", &options, stopped, busy)).await;
    assert_eq!(led, Ok(()));

    let (give, mut given) = tokio::sync::mpsc::unbounded_channel();
    let giving = |leader| {
        give.send(leader).unwrap();
        pending::<Result<(), Failure>>()
    };
    let leader: Arc<Leadership> = tokio::select! {
        led = client.lead("b", &options, pending::<()>(), giving) => panic!("{led:?}"),
        leader = given.recv() => leader.unwrap(),
    };
    assert!(leader.is_ending());
}

#[tokio::test]
async fn a_leader_outlasts_the_errors_of_a_proxy_and_a_full_store() {
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(&proxy.local_addr().unwrap().to_string()).unwrap();
    let refusing = async {
        let full = serde_json::to_string(&Problem::new(Code::EntriesFull, "full")).unwrap();
        for (status, body) in [(502, "<html>"), (507, &full), (502, ""), (502, "")] {
            let (mut socket, _) = proxy.accept().await.unwrap();
            assert_ne!(socket.read(&mut [0; 4_096]).await.unwrap(), 0);
            let answer = format!("HTTP/1.1 {status} No\r\nconnection: close\r\n\r\n{body}");
            socket.write_all(answer.as_bytes()).await.unwrap();
        }
    };
    let (options, work) = (LockOptions::default(), |_| pending::<Result<(), Failure>>());
    let led = soon(client.lead("a", &options, refusing, work)).await;
    assert_eq!(led, Ok(()));
}
