//! Reader: answers from the catalog, and waits until an answer differs from the client's.
//!
//! No counter is common to all nodes, so the *index* of an answer is a hash of its text. A client
//! can take it to any node.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use dui_kv::Level;
use dui_node::Buffer;
use dui_services::catalog::{Catalog, Instance, Listed};
use serde::Serialize;
use tokio::time::{Instant, sleep, sleep_until};

use super::access::{check, may};
use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::access::sender::client;
use crate::app::App;
use crate::exchange::building::Attempt;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::Refusal;
use crate::server::connection::{Connection, end_of_client, end_of_server};
use crate::watch::too_many_watchers;

/// The longest wait of one request.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(600);
/// Longer answers are rendered on a thread that may block.
const ITEMS_INLINE_MAX: usize = 100;
/// After a change that left its answer as it was, a reader rests this many times as long as it has
/// worked. So waiting readers take a bounded share of the processor, however much changes.
const REST: u32 = 20;

/// A client that reads the catalog.
pub(crate) struct Reader {
    pub(crate) app: App,
    pub(crate) client: Principal,
    in_flight: Option<InFlight>,
    connection: Option<Connection>,
    attempt: Attempt,
}

/// Which part of the catalog a request reads, and whether it waits.
#[derive(Clone, Copy)]
pub(crate) struct Question<'a> {
    /// The service, or `None` for all that the client may see.
    pub(crate) name: Option<&'a str>,
    /// The index that the client has, and how long it waits for another.
    pub(crate) after: Option<(u64, Duration)>,
    /// The bits of that index that the client knows.
    pub(crate) known_bits: u64,
}

/// The text of an answer, and its index.
pub(crate) type Rendered = (Buffer, u64);

impl FromRequestParts<App> for Reader {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Refusal> {
        Ok(Self {
            app: app.clone(),
            client: client(&parts.extensions)?.clone(),
            in_flight: InFlight::of(&parts.extensions),
            connection: parts.extensions.get().cloned(),
            attempt: Attempt::from_request_parts(parts, app).await?,
        })
    }
}

impl Reader {
    /// The instances of the question's services that are `wanted`.
    pub(crate) fn instances(
        &self,
        catalog: &Catalog,
        name: Option<&str>,
        wanted: impl Fn(&Instance) -> bool,
    ) -> Vec<Listed> {
        if let Some(name) = name {
            return catalog.look_up(name, wanted);
        }
        let names = catalog
            .names()
            .filter(|name| may(&self.client, Level::Read, Some(name)));
        names
            .flat_map(|name| catalog.look_up(name, &wanted))
            .collect()
    }

    /// The text of an answer, and its index. `select` runs under the catalog's lock.
    pub(crate) async fn answer<T: Send + 'static>(
        &self,
        Question {
            name,
            after,
            mut known_bits,
        }: Question<'_>,
        select: impl Fn(&Catalog) -> Vec<T>,
        render: impl Fn(&[T]) -> Rendered + Clone + Send + 'static,
    ) -> Result<Rendered, Refusal> {
        if name.is_some() {
            check(&self.app, &self.client, Level::Read, name)?;
        }
        let services = self.app.services()?;
        let version =
            |catalog: &Catalog| name.map_or(catalog.version(), |it| catalog.version_of(it));
        let mut after = after.map(|(index, wait)| (index, Instant::now() + wait.min(WAIT_MAX)));
        let mut rest = None;
        loop {
            let began = Instant::now();
            let (seen, items) = services.read(|catalog| (version(catalog), select(catalog)))?;
            let is_short = items.len() <= ITEMS_INLINE_MAX;
            let render = render.clone();
            let rendered = move || render(&items);
            let (text, index) = match is_short {
                true => rendered(),
                false => self.app.pass(rendered).await,
            };
            let unchanged = after.filter(|(known, _)| (known ^ index) & known_bits == 0);
            let Some((_, end)) = unchanged.filter(|_| self.may_wait()) else {
                return Ok((text, index));
            };
            drop(text);
            (after, known_bits) = (Some((index, end)), u64::MAX);
            let rest = rest.replace(()).map(|()| began.elapsed() * REST);
            let changed = async {
                if let Some(rest) = rest {
                    sleep(rest).await;
                }
                match name {
                    Some(name) => services.wait_for_service(name, seen).await,
                    None => services.wait(|it| it.version() != seen).await,
                }
            };
            match self.wait(changed, end).await? {
                Some(changed) => changed?,
                None => after = None,
            }
        }
    }

    /// Ask this before a wait for the catalog: see [`Attempt::may_wait`].
    pub(crate) fn may_wait(&self) -> bool {
        self.attempt.may_wait()
    }

    /// `None` if the wait is over for another reason than a change.
    pub(crate) async fn wait<T>(
        &self,
        changed: impl Future<Output = T>,
        end: Instant,
    ) -> Result<Option<T>, Refusal> {
        let consumer = self.in_flight.clone().and_then(InFlight::into_client);
        let _slot = self.app.open_stream(consumer).map_err(too_many_watchers)?;
        let mut connection = self.connection.clone();
        let stage = connection.as_ref().map(|it| it.stage.clone());
        stage.iter().for_each(|it| it.endless());
        let waiting = async {
            tokio::select! {
                changed = changed => Some(changed),
                () = sleep_until(end) => None,
                () = end_of_client(stage) => None,
                () = end_of_server(&mut connection) => None,
            }
        };
        Permit::new(&self.app, self.client.clone())
            .wait_for(waiting)
            .await
    }
}

/// An answer whose index depends on its text alone.
pub(crate) fn indexed(text: Buffer) -> Rendered {
    let index = index_of(&str::from_utf8(&text).unwrap_or_default());
    (text, index)
}

/// From 1 to 2^52, so that JavaScript's numbers hold it.
pub(crate) fn index_of(it: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    it.hash(&mut hasher);
    (hasher.finish() >> 12) + 1
}

/// A JSON array. Only one of its items is in memory as a tree at a time.
pub(crate) fn array(items: impl IntoIterator<Item = impl Serialize>) -> Buffer {
    let mut json = Buffer::default();
    // This cannot fail, because all keys of our maps are strings.
    _ = serde::Serializer::collect_seq(&mut serde_json::Serializer::new(&mut json), items);
    json
}
