//! Rumors: the rumors of this node, and lists of rumor ids.

use crate::gossip::{Gossip, JUMP_MAX};
use crate::id::{MessageCounter, NodeId, RunId};
use crate::wire::{Body, MemberInfo, Rumor, RumorId, RumorIds};

/// The rumors that this node stores, and the latest rumors that it has created.
#[derive(Debug)]
pub(super) struct Rumors {
    pub(super) gossip: Gossip,
    me: NodeId,
    run: RunId,
    /// The sequence number of the latest rumor that this node has created.
    messages: MessageCounter,
    /// The latest rumor that says that this node is alive.
    my_alive: Rumor,
}

impl Rumors {
    /// Creates the first rumor of this node, which announces the record `info`.
    pub(super) fn new(gossip: Gossip, info: MemberInfo) -> Self {
        let id = RumorId {
            origin: info.id,
            run: info.run,
            counter: info.messages,
        };
        Self {
            gossip,
            me: info.id,
            run: info.run,
            messages: info.messages,
            my_alive: Rumor {
                id,
                body: Body::Alive(info),
            },
        }
    }

    /// The sequence number of the latest rumor that this node has created.
    pub(super) fn messages(&self) -> MessageCounter {
        self.messages
    }

    /// The id of this node's latest rumor.
    pub(super) fn latest(&self) -> RumorId {
        RumorId {
            origin: self.me,
            run: self.run,
            counter: self.messages,
        }
    }

    /// The latest rumor that says that this node is alive.
    pub(super) fn my_alive(&self) -> Rumor {
        self.my_alive.clone()
    }

    /// Creates a new rumor, with this node as its origin.
    pub(super) fn originate(&mut self, mut body: Body) -> Rumor {
        self.messages = MessageCounter(self.messages.0 + 1);
        let alive = match &mut body {
            Body::Alive(info) => {
                info.messages = self.messages;
                true
            }
            _ => false,
        };
        let id = self.latest();
        let rumor = Rumor { id, body };
        if alive {
            self.my_alive = rumor.clone();
        }
        rumor
    }

    /// Whether `id` identifies this process as the creator of the rumor. If `id.counter` is higher
    /// than our own counter, another node has forged the rumor. After the forged rumor, other nodes
    /// would treat our next rumors as old, and ignore them. So this method raises our counter to
    /// the forged value, if the increase is at most `JUMP_MAX`.
    pub(super) fn is_own(&mut self, id: RumorId) -> bool {
        let own = id.origin == self.me && id.run == self.run;
        if own && id.counter > self.messages && id.counter.0 - self.messages.0 <= JUMP_MAX {
            self.messages = id.counter;
        }
        own
    }
}

/// Groups ids by their fields `origin` and `run`. The flag of an id is `true` if its rumor needs a
/// stream.
pub(super) fn group(ids: impl IntoIterator<Item = (RumorId, bool)>) -> Vec<RumorIds> {
    let mut lists: Vec<RumorIds> = Vec::new();
    for (id, large) in ids {
        let of_last = lists
            .last()
            .is_some_and(|list| (list.origin, list.run) == (id.origin, id.run));
        if !of_last {
            lists.push(RumorIds {
                origin: id.origin,
                run: id.run,
                counters: Vec::new(),
                large: Vec::new(),
            });
        }
        if let Some(list) = lists.last_mut() {
            let counters = if large {
                &mut list.large
            } else {
                &mut list.counters
            };
            counters.push(id.counter);
        }
    }
    lists
}

/// Returns the ids in these lists. Each id has a flag that is `true` if the rumor needs a stream.
pub(super) fn ungroup(lists: &[RumorIds]) -> impl Iterator<Item = (RumorId, bool)> {
    lists.iter().flat_map(|list| {
        let id = |counter: &MessageCounter| RumorId {
            origin: list.origin,
            run: list.run,
            counter: *counter,
        };
        let small = list
            .counters
            .iter()
            .map(move |counter| (id(counter), false));
        small.chain(list.large.iter().map(move |counter| (id(counter), true)))
    })
}
