//! Endings: if a node exits with the error `Forgotten`, some node must really have forgotten the id
//! of the exiting node.

use dui_core::{Event, Fatal};

use super::rule::{Check, Truth};
use crate::world::{News, World};

#[derive(Debug)]
pub(super) struct Endings;

impl Check for Endings {
    fn rule(&self) -> &'static str {
        "endings"
    }

    fn hear(&mut self, world: &World, _: &Truth, news: &News) -> Result<(), String> {
        let Event::Fatal(Fatal::Forgotten { id }) = news.event else {
            return Ok(());
        };
        let knows = world.hosts().iter().any(|host| {
            let runs = host.peer().is_some_and(|peer| peer.is_forgotten(id));
            let wrote = host.disk.durable();
            runs || wrote.is_some_and(|record| record.forgotten.contains(&id))
        });
        if knows {
            return Ok(());
        }
        let name = &world.host(news.place).name;
        Err(format!(
            "{name} ended as forgotten, and nobody has forgotten it"
        ))
    }
}
