//! Rumors: a process reports each user event at most once, and reports every event that it stores.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::{Event, NodeId, Timestamp};

use super::rule::{Check, PerLife, Truth};
use crate::world::{News, World};

/// The time limit for gossip to deliver an event to all nodes. If a node has missed the event, a
/// repair message makes the node request it. Gossip sends the last repair message after 630 ms.
/// Probes also reveal a missed event, but only after a second. The limit lies between these two
/// times, so gossip must deliver the event without the help of probes.
pub const PROMPT: Duration = Duration::from_millis(900);

#[derive(Debug, Default)]
pub(super) struct Rumors {
    told: PerLife<BTreeSet<(Timestamp, NodeId)>>,
}

impl Check for Rumors {
    fn rule(&self) -> &'static str {
        "rumors"
    }

    fn hear(&mut self, _: &World, _: &Truth, news: &News) -> Result<(), String> {
        if let Event::User(event) = &news.event {
            let told = self.told.of(news.place, news.life);
            if !told.insert((event.timestamp, event.origin)) {
                return Err(format!("{} was told {} twice", news.place, event.name));
            }
        }
        Ok(())
    }

    fn end(&mut self, world: &World, _: &Truth) -> Result<(), String> {
        for (place, host) in world.hosts().iter().enumerate() {
            let Some(peer) = host.peer() else {
                continue;
            };
            let told = self.told.of(place, host.life());
            let untold = peer.events().into_iter();
            if let Some(event) = untold
                .into_iter()
                .find(|event| !told.contains(&(event.timestamp, event.origin)))
            {
                return Err(format!(
                    "{} holds {} and never told it",
                    host.name, event.name
                ));
            }
        }
        Ok(())
    }
}
