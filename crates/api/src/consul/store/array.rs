//! Array: the pages of a listing as one JSON array, written while the client reads.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::response::Response;
use dui_kv::consul::Listing;
use dui_node::Buffer;
use dui_node::service::{Error, Items};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::call::Call;
use crate::exchange::answer::json_response;

/// How long a client may take no page.
const STALL_MAX: Duration = Duration::from_secs(120);

/// Gives the items of one page as a JSON array.
type Render = fn(&Listing) -> Buffer;

impl Call {
    pub(super) async fn array(
        self,
        first: Listing,
        rest: Option<Items<Listing>>,
        render: Render,
    ) -> Response {
        let index = first.index;
        let Some(rest) = rest else {
            let text = self.render(first.bytes(), move || render(&first)).await;
            return self.indexed(index, json_response(text));
        };
        // `None` is the end. A body without it fails, so that no client takes a part for the whole.
        let (sender, receiver) = mpsc::channel(1);
        let body = stream::try_unfold(receiver, |mut receiver| async {
            let piece: Option<Bytes> = receiver.recv().await.ok_or(Error::ConnectionLost)?;
            Ok::<_, Error>(piece.map(|piece| (piece, receiver)))
        });
        let response = self.indexed(index, json_response(Buffer::default()));
        // In a task, because nothing polls the body of a stalled client, and the pages pin a state.
        tokio::spawn(async move {
            let mut pages = stream::iter([Ok(first)]).chain(rest).boxed();
            self.feed(&mut pages, render, sender).await;
            spawn_blocking(move || drop(pages));
        });
        response.map(|_| Body::from_stream(body))
    }

    async fn feed(
        &self,
        pages: &mut Items<Listing>,
        render: Render,
        to: mpsc::Sender<Option<Bytes>>,
    ) -> Option<()> {
        let send = |piece| async { timeout(STALL_MAX, to.send(piece)).await.ok()?.ok() };
        send(Some("[".into())).await?;
        let mut comma: &[u8] = b"";
        while let Some(page) = pages.try_next().await.ok()? {
            let text = self.render(page.bytes(), move || render(&page)).await;
            if let [b'[', items @ .., b']'] = &text[..]
                && !items.is_empty()
            {
                self.in_flight
                    .iter()
                    .for_each(|it| it.note_sent(items.len()));
                send(Some([comma, items].concat().into())).await?;
                comma = b",";
            }
        }
        send(Some("]".into())).await?;
        send(None).await
    }
}
