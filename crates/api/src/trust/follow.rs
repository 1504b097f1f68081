//! Follow: keeps the cluster's tokens in use on this node, and in its data directory.
//!
//! So the node judges them without a quorum, also after a restart. Fetching, storing and answering
//! the leader run side by side: a disk that hangs must not delay a revocation.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use dui_kv::roster::TokenList;
use dui_node::Query;
use dui_node::service::Error;
use dui_node::service::roster::{QUERY, Wish};
use futures_util::{StreamExt, stream};
use prost::Message;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::secrets::digest;
use crate::app::App;

const FILE: &str = "bulletin";
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The number of this file in the condition `file_not_in_use`.
const FILE_NUMBER: usize = usize::MAX;
/// The leader tells of each change, but a thief of the cluster key can keep it from doing so.
const FETCH_EVERY: Duration = Duration::from_mins(10);
/// Any member can cause a fetch, so there is a pause after each.
const PAUSE: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_secs(1);
/// A clock can jump over an expiry.
const EXPIRE_WITHIN: Duration = Duration::from_secs(10);
const QUERIES_MAX: usize = 16;

impl App {
    /// Puts the stored tokens to use, or those of `first` on a host that has just joined.
    #[doc(hidden)]
    pub async fn recall_tokens(&self, first: Option<TokenList>) {
        let files = self.handle().small_files().filter(|_| first.is_none());
        let stored = match files {
            Some(files) => spawn_blocking(move || files.read(FILE, FILE_BYTES_MAX))
                .await
                .unwrap_or(Ok(None)),
            None => Ok(None),
        };
        match stored.and_then(|bytes| bytes.map(|it| decode(&it)).transpose()) {
            Ok(stored) => {
                if let Some(token_list) = first.or(stored) {
                    self.take(token_list);
                    self.trust().outdated.notify_one();
                }
            }
            Err(error) => {
                tracing::warn!(target: "dui", event = "cluster_tokens_not_read", file = FILE, %error);
                self.note_file(Err(error));
                self.trust().outdated.notify_one();
            }
        }
    }

    #[doc(hidden)]
    pub fn token_lists(&self) -> watch::Receiver<Option<Arc<TokenList>>> {
        self.trust().token_list.subscribe()
    }

    fn take(&self, token_list: TokenList) {
        if self.trust().token_list.borrow().as_deref() != Some(&token_list) {
            self.accept_tokens(&token_list);
            self.trust()
                .token_list
                .send_replace(Some(token_list.into()));
        }
    }

    fn accept_tokens(&self, token_list: &TokenList) {
        let valid = token_list.tokens.iter().filter(|it| it.is_valid(now_ms()));
        let tokens = valid
            .filter_map(|it| it.line.parse().ok().map(Arc::new))
            .collect();
        if self.trust().sources().cluster_tokens != tokens {
            self.change_tokens(|it| it.cluster_tokens = tokens);
        }
    }

    fn note_file(&self, outcome: io::Result<()>) {
        let problem = outcome.err().map(|why| {
            format!("the cluster's tokens are not in the file {FILE} of the data directory: {why}")
        });
        self.handle()
            .note_file_problem(FILE_NUMBER, problem.as_deref());
    }
}

/// Runs until the node stops.
pub(crate) async fn follow(app: &App) {
    let queries = app.handle().answer_queries(Some(QUERY.into()));
    if app.trust().token_list.borrow().is_none() {
        app.recall_tokens(None).await;
    }
    let stored = watch::Sender::default();
    let queries = stream::unfold(queries, async |mut it| Some((it.next().await?, it)));
    tokio::select! {
        () = queries.for_each_concurrent(QUERIES_MAX, |it| confirm(app, it, stored.subscribe())) => {}
        _ = async { tokio::join!(fetch(app), expire(app), store(app, &stored)) } => {}
    }
}

async fn fetch(app: &App) {
    let trust = app.trust();
    loop {
        let is_quiet = trust
            .token_list
            .borrow()
            .as_ref()
            .is_none_or(|it| **it == TokenList::default());
        _ = timeout(
            if is_quiet { Duration::MAX } else { FETCH_EVERY },
            trust.outdated.notified(),
        )
        .await;
        loop {
            match app.etcd().service().roster(None, Wish::TokenList).await {
                Ok(answer) => break app.take(answer.token_list),
                // Under a leader of an older release, the cluster has no tokens.
                Err(Error::Unsupported(_)) => break app.take(TokenList::default()),
                Err(_) => _ = tokio::join!(sleep(PAUSE), timeout(RETRY, trust.outdated.notified())),
            }
        }
        sleep(PAUSE).await;
    }
}

async fn expire(app: &App) {
    let mut token_lists = app.token_lists();
    loop {
        let (token_list, now_ms) = (
            token_lists.borrow_and_update().clone().unwrap_or_default(),
            now_ms(),
        );
        app.accept_tokens(&token_list);
        let ends = token_list.tokens.iter().filter_map(|it| it.expires_ms);
        let left = ends
            .map(|end| {
                end.checked_sub(now_ms)
                    .map_or(EXPIRE_WITHIN, Duration::from_millis)
            })
            .min();
        _ = timeout(
            left.map_or(Duration::MAX, |it| it.min(EXPIRE_WITHIN)),
            token_lists.changed(),
        )
        .await;
    }
}

/// `stored` gets the edition and the step of each token list that is safe from a crash.
async fn store(app: &App, stored: &watch::Sender<([u8; 32], u64)>) {
    let mut token_lists = app.token_lists();
    loop {
        let (token_list, mut pause) = (token_lists.borrow_and_update().clone(), Duration::MAX);
        if let Some(token_list) = token_list {
            let (files, bytes) = (app.handle().small_files(), token_list.encode_to_vec());
            let write = move || {
                files.map_or(Ok(()), |it| {
                    it.replace(FILE, [&digest(&bytes)[..], &bytes].concat())
                })
            };
            let Ok(written) = spawn_blocking(write).await else {
                return pending().await;
            };
            match written {
                Ok(()) => _ = stored.send_replace((token_list.edition(), token_list.step)),
                Err(_) => pause = RETRY,
            }
            app.note_file(written);
        }
        _ = timeout(pause, token_lists.changed()).await;
    }
}

async fn confirm(app: &App, query: Query, mut stored: watch::Receiver<([u8; 32], u64)>) {
    let current = async {
        if stored.borrow().0 != *query.payload {
            app.trust().outdated.notify_one();
        }
        let (edition, step) = *stored.wait_for(|it| it.0 == *query.payload).await.ok()?;
        if let Some(enrolment) = app.trust().enrolment.get() {
            enrolment
                .step
                .clone()
                .wait_for(|own| *own >= step)
                .await
                .ok()?;
        }
        Some(edition)
    };
    // No answer would mean that this node has no API.
    let edition = timeout(RETRY, current).await.ok().flatten();
    query.answer(edition.unwrap_or_default().into());
}

fn decode(bytes: &[u8]) -> io::Result<TokenList> {
    let whole = bytes
        .split_first_chunk()
        .filter(|(check, body)| **check == digest(body));
    whole
        .and_then(|it| TokenList::decode(it.1).ok())
        .ok_or_else(|| io::Error::other("it is damaged"))
}

pub(super) fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
