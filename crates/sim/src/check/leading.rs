//! Leading: checks each node's leader news (the announcement of the current leader).
//!
//! A process must not replace its news with older news, or treat forged news as confirmed. When a
//! process stores news, it must also report the news as an event. At the end of a run, all nodes of
//! a cluster must have the newest news that any of them received.

use std::collections::BTreeMap;

use dui_core::{Event, LeaderNews, NodeId};

use super::rule::{Check, PerLife, Truth, cluster_of};
use crate::world::{News, World};

/// Every forged announcement claims that the node with this id is the leader.
pub const LIAR: NodeId = NodeId(0x11a4_11a4);

#[derive(Debug, Default)]
pub(super) struct Leading {
    told: PerLife<Option<LeaderNews>>,
}

impl Check for Leading {
    fn rule(&self) -> &'static str {
        "leading"
    }

    fn hear(&mut self, world: &World, _: &Truth, news: &News) -> Result<(), String> {
        let Event::LeaderNews(told) = &news.event else {
            return Ok(());
        };
        let host = world.host(news.place);
        let peer = host.peer().filter(|peer| peer.leader_is_confirmed());
        if peer.is_some_and(|peer| peer.leader_news().is_some_and(is_lie)) {
            return Err(format!("{} takes a lie for confirmed", host.name));
        }
        let before = self.told.of(news.place, news.life);
        if let Some(before) = before
            && !told.is_newer_than(before)
            && !is_lie(before)
        {
            let (at, from, to) = (news.place, before.revision, told.revision);
            return Err(format!("{at} went from revision {from} to {to}"));
        }
        *before = Some(told.clone());
        Ok(())
    }

    fn look(&mut self, world: &World, _: &Truth) -> Result<(), String> {
        for (place, host) in world.hosts().iter().enumerate() {
            if let Some(peer) = host.peer()
                && peer.leader_news() != self.told.of(place, host.life()).as_ref()
            {
                let name = &host.name;
                return Err(format!("{name} holds other leader news than it told"));
            }
        }
        Ok(())
    }

    fn end(&mut self, world: &World, truth: &Truth) -> Result<(), String> {
        self.look(world, truth)?;
        let mut newest: BTreeMap<String, LeaderNews> = BTreeMap::new();
        let running = || {
            world
                .hosts()
                .iter()
                .filter_map(|host| Some((host, host.peer()?)))
        };
        for (host, peer) in running() {
            if let Some(news) = peer.leader_news() {
                let newest = newest
                    .entry(cluster_of(host))
                    .or_insert_with(|| news.clone());
                let truer = is_lie(newest) && !is_lie(news);
                let newer = is_lie(newest) == is_lie(news) && news.is_newer_than(newest);
                if truer || newer {
                    *newest = news.clone();
                }
            }
        }
        for (host, peer) in running() {
            let (holds, newest) = (peer.leader_news(), newest.get(&cluster_of(host)));
            if holds != newest {
                let revision = |news: Option<&LeaderNews>| news.map(|news| news.revision);
                let (name, holds, newest) = (&host.name, revision(holds), revision(newest));
                return Err(format!("{name} holds {holds:?}, the newest is {newest:?}"));
            }
        }
        Ok(())
    }
}

fn is_lie(news: &LeaderNews) -> bool {
    news.leader == LIAR
}
