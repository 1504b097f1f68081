//! Listed: the answer to a read of Consul. It travels like a range of etcd, so no node has all of it.

use dui_kv::consul::{Listing, Pages};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use prost::Message;
use prost::bytes::BytesMut;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::access::Service;
use super::decode::{decode, malformed};
use super::error::Error;
use super::forward::link::{Channel, WINDOW_BYTES};
use super::forward::older::{Items, OlderCall};
use super::reply::{Encoded, Output, Source, send_pieces};

pub struct Listed(Result<Box<Local>, Encoded>);

#[derive(Default)]
struct Local {
    /// With the first page.
    head: Option<Listing>,
    pages: Option<Pages>,
    left: usize,
    memory: usize,
}

impl Listed {
    /// Reads all pages once, to measure them. They are withheld if they exceed `bytes_max`.
    pub(super) fn new(mut head: Listing, mut pages: Option<Pages>, bytes_max: u64) -> Self {
        let first = pages.iter_mut().flatten().next().unwrap_or_default();
        let (mut bytes, mut largest, mut left) = (first.bytes(), first.encoded_len(), 0);
        for page in pages.clone().into_iter().flatten() {
            let length = page.encoded_len();
            (bytes, largest, left) = (bytes + page.bytes(), largest.max(length), left + length);
        }
        match bytes as u64 > bytes_max {
            true => (head.withheld_bytes, largest, left) = (bytes as u64, 0, 0),
            false => (head.pairs, head.sessions) = (first.pairs, first.sessions),
        }
        let pages = pages.filter(|_| left > 0);
        let memory = (pages.as_ref()).map_or(largest.saturating_sub(WINDOW_BYTES), |it| {
            largest + it.memory()
        });
        let (left, head) = (left + head.encoded_len(), Some(head));
        Self(Ok(Local {
            head,
            pages,
            left,
            memory,
        }
        .into()))
    }

    /// The encoded size.
    pub fn length(&self) -> usize {
        self.0.as_ref().map_or_else(Encoded::length, |it| it.left)
    }

    /// The listing with about its first `bytes` of keys or sessions, and the other pages if there
    /// may be some.
    pub async fn begin(self, bytes: usize) -> Result<(Listing, Option<Items<Listing>>), Error> {
        let mut pages = match self.0 {
            Ok(it) => stream::iter(it.head.into_iter().chain(it.pages.into_iter().flatten()))
                .map(Ok)
                .boxed(),
            Err(encoded) => pages_in(encoded.into_pieces()),
        };
        let (mut all, mut read) = (Listing::default(), 0);
        while let Some(page) = pages.try_next().await? {
            read += page.bytes();
            all.index = all.index.max(page.index);
            all.revision = all.revision.max(page.revision);
            all.withheld_bytes += page.withheld_bytes;
            all.ranges.extend(page.ranges);
            all.pairs.extend(page.pairs);
            all.sessions.extend(page.sessions);
            if read > bytes {
                return Ok((all, Some(pages)));
            }
        }
        Ok((all, None))
    }
}

/// Decodes the fields of a listing as soon as they are whole.
fn pages_in(pieces: Items<prost::bytes::Bytes>) -> Items<Listing> {
    let pages = stream::try_unfold((pieces, BytesMut::new()), |(mut pieces, mut read)| async {
        let Some(piece) = pieces.try_next().await? else {
            return if read.is_empty() {
                Ok(None)
            } else {
                Err(malformed())
            };
        };
        read.extend_from_slice(&piece);
        let page = decode(read.split_to(whole_fields(&read)).freeze())?;
        Ok(Some((page, (pieces, read))))
    });
    pages.boxed()
}

fn whole_fields(bytes: &[u8]) -> usize {
    let (mut rest, mut length) = (bytes, 0);
    while let Ok((tag, kind)) = decode_key(&mut rest)
        && skip_field(kind, tag, &mut rest, DecodeContext::default()).is_ok()
    {
        length = bytes.len() - rest.len();
    }
    length
}

impl Iterator for Local {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let page = self.head.take().or_else(|| self.pages.as_mut()?.next())?;
        let piece = page.encode_to_vec();
        self.left -= piece.len();
        Some(piece)
    }
}

impl Source for Local {
    fn left(&self) -> usize {
        self.left
    }

    fn memory(&self) -> usize {
        self.memory
    }

    fn must_search(&self) -> bool {
        self.head.is_none()
    }
}

impl Output for Listed {
    async fn send(self, service: &Service, to: &Channel) -> Result<(), Error> {
        match self.0 {
            Ok(local) => send_pieces(*local, true, service, to).await,
            Err(encoded) => to.send(&encoded.whole().await?, 0).await,
        }
    }

    async fn receive(from: Channel) -> Result<Self, Error> {
        Ok(Self(Err(Encoded::receive(from).await?)))
    }

    async fn ask_older(call: OlderCall<'_>) -> Result<Self, Error> {
        Ok(Self(Err(call.answer().await?.into())))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Change, Command, KeySet, Store};

    use super::*;
    use crate::service::entries::put;

    #[tokio::test]
    async fn a_listing_has_each_key_or_name_once_wherever_its_pages_and_pieces_end() {
        let mut store = Store::default();
        let keys = Vec::from_iter((0..3_000).map(|it| format!("{:04}/{}", it / 2, it % 2)));
        for key in &keys {
            let change = Some(Change::Put(put(&**key, "value", 0)));
            store.apply(&Command { now_ms: 0, change }).unwrap();
        }
        let names = keys.iter().step_by(2).map(|it| it[..5].into()).collect();
        for (cut, expected) in [(None, keys), (Some((0, "/".into())), names)] {
            let pages = Pages::of_keys(store.clone(), &KeySet::ALL, cut);
            let listed = Listed::new(Listing::default(), Some(pages), u64::MAX);
            let (length, sent) = (listed.length(), Vec::from_iter(listed.0.unwrap().flatten()));
            assert_eq!(length, sent.len());
            let pieces = Vec::from_iter(sent.chunks(17).map(|it| Ok(it.to_vec().into())));
            let pages: Vec<_> = pages_in(stream::iter(pieces).boxed())
                .try_collect()
                .await
                .unwrap();
            let got = pages.into_iter().flat_map(|it| it.pairs).map(|it| it.key);
            assert_eq!(Vec::from_iter(got), expected);
        }
    }
}
