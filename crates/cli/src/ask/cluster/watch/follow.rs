//! Following: a watch that continues when the watched node stops. It reports no event twice.
//!
//! When the watched node stops, the watch connects to another node. The new node first sends the
//! current state of the cluster. The watch reports only the differences from the last known state,
//! and marks them as replayed. The watch also fetches the user events and views that it missed
//! while it was disconnected. A watch on consistent entries needs none of these steps, because
//! revisions are the same on all nodes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use dui_client::{
    Client, Error, EventFilter, Follow, Forgotten, Leader, Member, MemberList, MemberState,
    UserEvent, View, WatchEvent, WatchFilter, Watched,
};
use tokio::time::sleep;

use super::told::Told;
use crate::stderr;
use crate::text::Text;

/// How many ids of user events are remembered, to detect duplicates. A node keeps only the latest
/// 1,024 events, so it cannot send older events again.
const EVENTS_MAX: usize = 4_096;
/// The delay before the watch tries to connect again if no node answers.
const RETRY: Duration = Duration::from_millis(500);

/// A stream of events that switches to another node when the watched node stops.
pub(super) struct Following {
    client: Client,
    wanted: WatchFilter,
    follow: Follow,
    memory: Memory,
    begun: bool,
    /// Whether the next `LeaderChanged` event must be marked as replayed. After the watch has
    /// reconnected, the first such event only describes the current leader.
    leader_is_replayed: bool,
    ready: VecDeque<Told>,
}

impl Following {
    /// Starts the watch. The watch always requests member events, even if `wanted` does not include
    /// them. The watch needs the current member list, and the node sends that list together with
    /// member events.
    pub(super) async fn start(client: Client, wanted: WatchFilter) -> Result<Self, Error> {
        let mut memory = Memory::default();
        for event in kept(&client, &wanted).await? {
            memory.note_event(&event);
        }
        let follow = client.follow(asked(&wanted));
        Ok(Self {
            client,
            wanted,
            follow,
            memory,
            begun: false,
            leader_is_replayed: false,
            ready: VecDeque::new(),
        })
    }

    /// Waits for the next event. If the watched node stops and no other node answers, this function
    /// waits until some node answers.
    ///
    /// # Errors
    /// If the watch fails with a permanent error, or if no node answers when the watch starts.
    pub(super) async fn next(&mut self) -> Result<Told, Error> {
        let mut waiting = Waiting::default();
        loop {
            let error = match self.try_next().await {
                Ok(told) => return Ok(told),
                Err(error) => error,
            };
            waiting.after(error, self.begun).await?;
        }
    }

    async fn try_next(&mut self) -> Result<Told, Error> {
        loop {
            if let Some(told) = self.ready.pop_front() {
                return Ok(told);
            }
            let Watched { id, event } = self.follow.next().await?;
            match event {
                WatchEvent::Reset(list) => {
                    if let Err(error) = self.catch_up(id, list).await {
                        // Restart the watch, so that the node sends its current state again.
                        self.follow = self.client.follow(asked(&self.wanted));
                        return Err(error);
                    }
                }
                event => {
                    let replayed = matches!(event, WatchEvent::LeaderChanged(_))
                        && std::mem::take(&mut self.leader_is_replayed);
                    if self.memory.is_news(&event) && self.is_wanted(&event) {
                        return Ok(Told {
                            id,
                            event,
                            replayed,
                        });
                    }
                }
            }
        }
    }

    /// Reports how the node's current state differs from the known state. Also reports
    /// the views and user events that were missed.
    async fn catch_up(&mut self, id: Option<String>, list: MemberList) -> Result<(), Error> {
        let events = kept(&self.client, &self.wanted).await?;
        let views = match &self.memory.view {
            Some((_, number)) => self.client.views(Some(*number)).await?.views,
            None => Vec::new(),
        };
        // The code below must not return early with an error. It marks events in `memory` as
        // reported. After an early return, the user would never see these events.
        let mut missed: Vec<WatchEvent> = Vec::new();
        if self.begun {
            missed.extend(self.memory.changes(&list));
        }
        missed.extend(views.into_iter().map(WatchEvent::ViewChanged));
        let replayed = true;
        let events = events.into_iter();
        missed.extend(events.map(|it| WatchEvent::UserEvent(UserEvent { replayed, ..it })));

        let shared = self.wanted.shared.is_some();
        let state = self.wanted.members || self.wanted.leader;
        let reset = WatchEvent::Reset(list);
        // If shared entries are watched, the node sends all entries again after a `Reset`. The
        // caller must know that these entries are repeated, so forward every `Reset`.
        if shared || state && !self.begun {
            self.ready.push_back(Told {
                id,
                event: reset.clone(),
                replayed: self.begun,
            });
        }
        self.leader_is_replayed = std::mem::replace(&mut self.begun, true);
        for event in missed {
            if self.memory.is_news(&event) && self.is_wanted(&event) {
                self.ready.push_back(Told {
                    id: None,
                    event,
                    replayed,
                });
            }
        }
        self.memory.is_news(&reset);
        Ok(())
    }

    fn is_wanted(&self, event: &WatchEvent) -> bool {
        match event {
            WatchEvent::MemberAlive(_)
            | WatchEvent::MemberSuspect(_)
            | WatchEvent::MemberFailed(_)
            | WatchEvent::MemberLeft(_)
            | WatchEvent::MemberForgotten(_) => self.wanted.members,
            // The watched node is leaving. Do not report this event, because the watch continues on
            // another node.
            WatchEvent::Leaving => false,
            // For all other kinds of events, the node sends only the events that the user wants.
            _ => true,
        }
    }
}

/// A stream of changes to consistent entries. The stream can switch to another node.
pub(super) struct Agreed {
    follow: Follow,
    begun: bool,
}

impl Agreed {
    pub(super) fn start(client: &Client, filter: WatchFilter) -> Self {
        let follow = client.follow(filter);
        let begun = false;
        Self { follow, begun }
    }

    /// Waits for the next change. If no node answers, this function behaves like
    /// [`Following::next`].
    pub(super) async fn next(&mut self) -> Result<Told, Error> {
        let mut waiting = Waiting::default();
        loop {
            match self.follow.next().await {
                // The watched node is leaving. Do not report this event, because the watch
                // continues on another node.
                Ok(Watched {
                    event: WatchEvent::Leaving,
                    ..
                }) => {}
                Ok(Watched { id, event }) => {
                    self.begun = true;
                    let replayed = false;
                    return Ok(Told {
                        id,
                        event,
                        replayed,
                    });
                }
                Err(error) => waiting.after(error, self.begun).await?,
            }
        }
    }
}

/// Whether the user was already informed that no node answers.
#[derive(Default)]
pub(super) struct Waiting(bool);

impl Waiting {
    /// Handles an error of the watch: waits until it is time for another attempt. If the error is
    /// permanent, returns the error without waiting. Also returns the error if the watch has never
    /// started (`begun` is `false`).
    pub(super) async fn after(&mut self, error: Error, begun: bool) -> Result<(), Error> {
        if !begun || !error.may_pass() {
            return Err(error);
        }
        if !std::mem::replace(&mut self.0, true) {
            let line = Text::line(format!("dui: {error}; waiting for a node"));
            stderr::write(line.as_str());
        }
        sleep(RETRY).await;
        Ok(())
    }
}

/// The filter that is sent to the node: the wanted events, plus member events.
fn asked(wanted: &WatchFilter) -> WatchFilter {
    WatchFilter {
        members: true,
        ..wanted.clone()
    }
}

/// Fetches the user events that match the filter and that the node still stores.
async fn kept(client: &Client, wanted: &WatchFilter) -> Result<Vec<UserEvent>, Error> {
    match &wanted.events {
        EventFilter::None => Ok(Vec::new()),
        EventFilter::All => client.events(None).await,
        EventFilter::Named(name) => client.events(Some(name)).await,
    }
}

/// The state and the events that were already reported. When the watch switches to another node,
/// that node might send the same data again. This struct detects such duplicates.
#[derive(Debug, Default)]
struct Memory {
    members: BTreeMap<String, Member>,
    leader: Option<Leader>,
    /// The cluster id and the sequence number of the newest view.
    view: Option<(String, u64)>,
    /// The user events that are already known. Each event is identified by its timestamp and its
    /// sender.
    events: BTreeSet<(u64, String)>,
}

impl Memory {
    /// Records an event. Returns `true` if the event is new, and `false` if it was reported before.
    fn is_news(&mut self, event: &WatchEvent) -> bool {
        match event {
            WatchEvent::Reset(list) => {
                let members = list.members.iter().cloned();
                self.members = members.map(|it| (it.id.clone(), it)).collect();
                true
            }
            WatchEvent::MemberAlive(member)
            | WatchEvent::MemberSuspect(member)
            | WatchEvent::MemberFailed(member)
            | WatchEvent::MemberLeft(member) => {
                let before = self.members.insert(member.id.clone(), member.clone());
                before.is_none_or(|before| !is_same(&before, member))
            }
            WatchEvent::MemberForgotten(gone) => self.members.remove(&gone.member.id).is_some(),
            WatchEvent::LeaderChanged(leader) => {
                let before = self.leader.replace((**leader).clone());
                before.as_ref() != Some(&**leader)
            }
            WatchEvent::ViewChanged(view) => self.note_view(view),
            WatchEvent::UserEvent(event) => self.note_event(event),
            _ => true,
        }
    }

    fn note_view(&mut self, view: &View) -> bool {
        let last = self.view.as_ref();
        let is_news = last
            .is_none_or(|(cluster, number)| *cluster != view.cluster_id || *number < view.number);
        if is_news {
            self.view = Some((view.cluster_id.clone(), view.number));
        }
        is_news
    }

    fn note_event(&mut self, event: &UserEvent) -> bool {
        let is_news = self.events.insert((event.timestamp, event.origin.clone()));
        if self.events.len() > EVENTS_MAX {
            self.events.pop_first();
        }
        is_news
    }

    /// Compares the member list `present` with the last known members. Returns the differences as
    /// events.
    fn changes(&self, present: &MemberList) -> Vec<WatchEvent> {
        let members = present.members.iter();
        let new = members.filter(|member| {
            let known = self.members.get(&member.id);
            known.is_none_or(|known| !is_same(known, member))
        });
        let mut new: Vec<&Member> = new.collect();
        new.sort_by(|a, b| a.since.cmp(&b.since));
        let ids: BTreeSet<&str> = present.members.iter().map(|it| it.id.as_str()).collect();
        let members = self.members.values();
        let gone = members.filter(|member| !ids.contains(member.id.as_str()));
        let gone = gone.map(|member| {
            WatchEvent::MemberForgotten(Forgotten {
                member: member.clone(),
                reason: "unknown".into(),
            })
        });
        gone.chain(new.into_iter().cloned().map(state_of)).collect()
    }
}

/// Whether two records of a member have the same state, incarnation and address.
fn is_same(one: &Member, other: &Member) -> bool {
    let what = |member: &Member| (member.state, member.incarnation);
    what(one) == what(other) && one.address == other.address
}

/// The event that reports the current state of a member.
fn state_of(member: Member) -> WatchEvent {
    match member.state {
        MemberState::Alive => WatchEvent::MemberAlive(member),
        MemberState::Suspect => WatchEvent::MemberSuspect(member),
        MemberState::Failed => WatchEvent::MemberFailed(member),
        _ => WatchEvent::MemberLeft(member),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn member(name: &str, state: &str, incarnation: u64) -> Member {
        serde_json::from_value(json!({
            "id": name, "name": name, "role": "worker", "address": "127.0.0.1:7782",
            "state": state, "incarnation": incarnation, "messages": 1, "version": "0.1.0",
            "tags": {}, "rtt_ms": null, "since": format!("2026-11-23T02:16:{incarnation:02}Z"),
        }))
        .unwrap()
    }

    fn list(members: &[Member]) -> MemberList {
        MemberList {
            members: members.to_vec(),
        }
    }

    #[test]
    fn after_a_gap_only_what_changed_is_told_and_in_its_order() {
        let mut memory = Memory::default();
        let before = [
            member("ann", "alive", 1),
            member("bo", "alive", 1),
            member("cy", "failed", 1),
        ];
        memory.is_news(&WatchEvent::Reset(list(&before)));
        let present = [
            member("ann", "alive", 1),
            member("bo", "failed", 9),
            member("di", "alive", 5),
        ];
        let told = memory.changes(&list(&present));
        let [
            WatchEvent::MemberForgotten(cy),
            WatchEvent::MemberAlive(di),
            WatchEvent::MemberFailed(bo),
        ] = &told[..]
        else {
            panic!("{told:?}");
        };
        assert_eq!([&cy.member.name, &di.name, &bo.name], ["cy", "di", "bo"]);
    }

    #[test]
    fn nothing_is_told_twice() {
        let mut memory = Memory::default();
        let event = |timestamp| {
            WatchEvent::UserEvent(UserEvent {
                version: String::new(),
                timestamp,
                at: String::new(),
                origin: "a1".into(),
                name: "deploy".into(),
                replayed: false,
                payload: Vec::new().into(),
            })
        };
        let failed = WatchEvent::MemberFailed(member("bo", "failed", 1));
        for once in [event(1), event(2), failed] {
            assert!(memory.is_news(&once), "{once:?}");
            assert!(!memory.is_news(&once), "{once:?}");
        }
        let back = WatchEvent::MemberAlive(member("bo", "alive", 2));
        assert!(memory.is_news(&back));
        for timestamp in 0..2 * EVENTS_MAX as u64 {
            memory.is_news(&event(timestamp));
        }
        assert_eq!(memory.events.len(), EVENTS_MAX);
    }
}
