//! Follow: does the I/O of the [`Follower`], which keeps the cluster's tokens in use on this node.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::Arc;

use dui_kv::roster::TokenList;
use dui_node::core::Event;
use dui_node::{NodeEvent, Query};
use dui_trust::host::follower::{self, Follower, Output};
use dui_trust::host::renewer::Stored;
use dui_trust::rollout::{CONFIRMATION_QUERY, NOTICE_KEY, QUERY, QUERY_TIME};
use futures_util::future::Fuse;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::system::now;
use crate::app::App;

const FILE: &str = "bulletin";
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The number of this file in the condition `file_not_in_use`.
const FILE_NUMBER: usize = usize::MAX;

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
        let decode =
            |it: Vec<u8>| follower::read(&it).ok_or_else(|| io::Error::other("it is damaged"));
        match stored.and_then(|bytes| bytes.map(decode).transpose()) {
            Ok(stored) => first
                .or(stored)
                .into_iter()
                .for_each(|it| self.use_token_list(it.into())),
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

    fn use_token_list(&self, list: Arc<TokenList>) {
        let wall_ms = now().wall_ms;
        let valid = list.tokens.iter().filter(|it| it.is_valid(wall_ms));
        let tokens = valid
            .filter_map(|it| it.line.parse().ok().map(Arc::new))
            .collect();
        if self.trust().sources().cluster_tokens != tokens {
            self.change_tokens(|it| it.cluster_tokens = tokens);
        }
        if self.trust().token_list.borrow().as_ref() != Some(&list) {
            self.trust().token_list.send_replace(Some(list));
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
pub async fn follow(app: App) {
    let app = &app;
    let (trust, mut queries) = (app.trust(), app.handle().answer_queries(Some(QUERY.into())));
    if trust.token_list.borrow().is_none() {
        app.recall_tokens(None).await;
    }
    let mut keys = trust.enrolment.get().map(|it| it.stored.clone());
    let key_step = keys.as_mut().map(|it| it.borrow_and_update().step);
    let mut follower = Follower::new(now().mono, trust.token_list.borrow().clone(), key_step);
    let (mut fetching, mut storing) = (pin!(Fuse::terminated()), pin!(Fuse::terminated()));
    let mut confirming = pin!(Fuse::terminated());
    let mut notices = app.handle().subscribe_to(may_be_notice);
    let mut is_unstored = false;
    loop {
        match follower.poll(now()) {
            Output::Fetch => fetching.set(fetch(app).fuse()),
            Output::Use(list) => app.use_token_list(list),
            Output::Store(bytes) => storing.set(store(app, bytes, is_unstored).fuse()),
            Output::Answer(query, edition) => _ = Query::answer(query, edition.into()),
            Output::Confirm(payload) => confirming.set(confirm(app, payload).fuse()),
            Output::WakeAt(at) => tokio::select! {
                query = queries.next(), if follower.has_room() => {
                    let Some(query) = query else { return };
                    let payload = query.payload.clone();
                    follower.handle_query(now().mono, query, &payload);
                }
                Some(told) = notices.next() => {
                    // By now, a forged notice may have replaced that of the event.
                    let notice = match told.event {
                        NodeEvent::Core(Event::SharedChanged { entry, .. }) => Some(entry),
                        _ => app.handle().entry(NOTICE_KEY.into()).await.ok().flatten().map(|it| it.entry),
                    };
                    if let (Some(notice), Ok(this)) = (notice, app.handle().this().await) {
                        follower.handle_notice(now().mono, this.member.id, notice.value());
                    }
                }
                () = &mut confirming => {}
                list = &mut fetching => follower.handle_fetched(now().mono, list),
                is_written = &mut storing => {
                    is_unstored = !is_written;
                    follower.handle_stored(now().mono, is_written);
                }
                step = next_step(&mut keys) => follower.handle_key_step(step),
                () = trust.outdated.notified() => follower.handle_outdated(),
                () = sleep(at.saturating_sub(now().mono)) => {}
            },
        }
    }
}

fn may_be_notice(event: &NodeEvent) -> bool {
    match event {
        NodeEvent::Core(Event::SharedChanged { entry, .. }) => entry.key() == NOTICE_KEY,
        NodeEvent::Reset => true,
        _ => false,
    }
}

async fn fetch(app: &App) -> Option<TokenList> {
    app.etcd().service().token_list().await
}

/// If it gets lost, the leader repeats its notice.
async fn confirm(app: &App, payload: Vec<u8>) {
    let node = app.handle();
    if let Some(leader) = node.leader().await.ok().and_then(|it| it.leader) {
        let name = CONFIRMATION_QUERY.into();
        _ = node.query(vec![leader.id], name, payload, QUERY_TIME).await;
    }
}

/// Logs a failure, unless the last write has failed too.
async fn store(app: &App, bytes: Vec<u8>, is_repeated: bool) -> bool {
    let files = app.handle().small_files();
    let write = move || files.map_or(Ok(()), |it| it.replace(FILE, bytes));
    let Ok(written) = spawn_blocking(write).await else {
        return pending().await;
    };
    if let Some(error) = written.as_ref().err().filter(|_| !is_repeated) {
        tracing::warn!(target: "dui", event = "storage_failed", file = FILE, %error);
    }
    let is_written = written.is_ok();
    app.note_file(written);
    is_written
}

async fn next_step(keys: &mut Option<watch::Receiver<Stored>>) -> u64 {
    if let Some(keys) = keys
        && keys.changed().await.is_ok()
    {
        return keys.borrow().step;
    }
    pending().await
}
