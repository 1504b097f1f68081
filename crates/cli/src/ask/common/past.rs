//! Past: reads the history of consistent entries in pages, from a cluster or from a backup.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dui_client::history::{HistoryPage, PastVersion};
use dui_client::{Client, Code, Error};
use dui_node::kv::history::{Ask, Moment, cursor_before, place_of};
use dui_node::kv::{Rights, Store};

use super::patience::patiently;
use super::scope::Scope;
use crate::failure::Failure;
use crate::time;

pub(crate) const NEWEST: Moment = Moment::Revision(0);
/// The most versions on a page of an older node.
const VERSIONS_MAX: u32 = 100;

#[derive(Clone, Copy)]
pub(crate) enum Past<'a> {
    Cluster(&'a Client),
    Backup(&'a Store),
}

/// The answer to an [`Ask`], version by version.
pub(crate) struct Versions<'a> {
    past: Past<'a>,
    ask: Ask,
    /// What is left of it, the next version last.
    pub(crate) page: HistoryPage,
}

impl<'a> Past<'a> {
    /// A page with the last change of `scope` up to this revision. Before the page's oldest revision,
    /// it knows only those that were still in force then.
    pub(crate) async fn last_change(
        self,
        scope: &Scope,
        revision: i64,
    ) -> Result<HistoryPage, Failure> {
        let ask = Ask {
            at: None,
            cursor: cursor_before(revision.saturating_add(1), 0),
            limit: 1,
            ..scope.at(NEWEST)
        };
        Ok(self.read(ask).await?.page)
    }

    pub(crate) async fn read(self, mut ask: Ask) -> Result<Versions<'a>, Failure> {
        let mut page = match self {
            Self::Cluster(client) => of_cluster(client, &ask).await?,
            Self::Backup(store) => {
                let now_ms = time::now().as_millisecond().unsigned_abs();
                let page =
                    dui_api::history_page(store.history(&ask, Rights::ALL.readable(), now_ms));
                page.map_err(|(_, why)| Failure::failed(format!("in this backup, {why}")))?
            }
        };
        page.versions.reverse();
        ask.at = ask
            .at
            .map(|_| Moment::Revision(page.revision.cast_signed()));
        Ok(Versions {
            past: self,
            ask,
            page,
        })
    }
}

impl Versions<'_> {
    pub(crate) async fn next(&mut self) -> Result<Option<PastVersion>, Failure> {
        if self.page.versions.is_empty()
            && let Some(cursor) = &self.page.cursor
        {
            let cursor = URL_SAFE_NO_PAD.decode(cursor);
            self.ask.cursor =
                cursor.map_err(|_| Failure::failed("the node has sent a bad cursor"))?;
            *self = self.past.read(self.ask.clone()).await?;
        }
        Ok(self.page.versions.pop())
    }
}

async fn of_cluster(client: &Client, ask: &Ask) -> Result<HistoryPage, Failure> {
    match patiently(async || page_of(client, ask, ask.limit).await).await {
        Err(error) if error.is(Code::UnknownPath) || error.is(Code::NotDone) => {
            match ask.is_prefix || ask.at.is_some() {
                true => Err(Failure::failed(
                    "the node or its leader is too old for this command: upgrade them",
                )),
                false => Ok(of_older_node(client, ask).await?),
            }
        }
        page => Ok(page?),
    }
}

pub(crate) async fn page_of(client: &Client, ask: &Ask, limit: u32) -> Result<HistoryPage, Error> {
    let at = ask.at.map(|at| match at {
        Moment::Revision(revision) => revision.to_string(),
        Moment::UnixMs(ms) => format!("@{ms}"),
        Moment::AgoMs(ms) => format!("{ms}ms"),
    });
    let (cursor, limit) = (URL_SAFE_NO_PAD.encode(&ask.cursor), limit.to_string());
    let parameters = [
        (
            if ask.is_prefix { "prefix" } else { "key" },
            Some(&*ask.key),
        ),
        ("at", at.as_deref()),
        ("cursor", Some(&*cursor)),
        ("limit", Some(&*limit)),
    ];
    client.history(&parameters).await
}

/// It knows only the versions since a key was last created.
async fn of_older_node(client: &Client, ask: &Ask) -> Result<HistoryPage, Error> {
    let before =
        place_of(&ask.cursor).map(|(revision, number)| revision.unsigned_abs() + number.min(1));
    let list = client.versions(&ask.key, Some(ask.limit.min(VERSIONS_MAX) as u16), before);
    let list = list.await?.unwrap_or_default();
    let last = list.versions.last().map_or(1, |it| it.revision);
    let cursor = cursor_before(last.cast_signed(), 0);
    Ok(HistoryPage {
        versions: list.versions.into_iter().map(Into::into).collect(),
        cursor: list.more.then(|| URL_SAFE_NO_PAD.encode(cursor)),
        oldest_revision: if list.compacted { last } else { 1 },
        revision: 0,
    })
}
