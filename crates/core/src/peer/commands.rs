//! Commands: the methods for the application, except those for shared entries.

use super::{Peer, events};
use crate::clock::Now;
use crate::id::NodeId;
use crate::keyring::{KeyError, Keyring};
use crate::types::{ForgetError, LeaderNews, Member, PublishError, Record, UserEvent, VOTERS_MAX};
use crate::wire::{Body, Path};

impl Peer {
    // --- leaving ---

    /// Leaves the cluster. [`Event::Left`](crate::Event::Left) is emitted when enough peers have
    /// confirmed the leave, or when there are no peers. A second call has no effect.
    pub fn leave(&mut self, now: Now) {
        if !self.leave.is_begun() {
            let subject = self.membership.leave(now);
            self.originate(now, Body::Left(subject));
            self.leave.begin(now.mono, self.rumors.latest());
            self.entries.leave();
            self.deliver_rumors(now);
            self.say_goodbye(self.streams.ring());
        }
        self.settle(now);
    }

    // --- user events ---

    /// The latest user events, ordered by (timestamp, origin).
    pub fn events(&self) -> Vec<UserEvent> {
        self.events.log().list()
    }

    /// Publishes a user event.
    ///
    /// # Errors
    /// See [`PublishError`]. After an error, nothing was published.
    pub fn publish(
        &mut self,
        now: Now,
        name: &str,
        payload: &[u8],
    ) -> Result<UserEvent, PublishError> {
        if self.leave.is_begun() {
            return Err(PublishError::Leaving);
        }
        events::check(name, payload)?;
        // The clock may have been corrected since the last input. If so, first repair the wrong
        // timestamps.
        self.rewind_clock(now);
        let gate = self.entries.gate_mut();
        let event = self.events.publish(now, gate, name, payload)?;
        self.drain_events(now);
        self.settle(now);
        Ok(event)
    }

    // --- forgetting ---

    /// Whether an operator has removed this id permanently.
    pub fn is_forgotten(&self, id: NodeId) -> bool {
        self.membership.forgotten().has(id)
    }

    /// Checks whether [`forget`](Self::forget) would succeed. Returns the
    /// record to persist. This record must be durable before any node or client
    /// learns of the success.
    ///
    /// # Errors
    /// See [`ForgetError`].
    pub fn may_forget(&self, id: NodeId, force: bool) -> Result<Record, ForgetError> {
        let votes = self.leading.counts_on(id);
        self.membership.may_forget(id, force, votes)?;
        let mut record = self.to_keep(true);
        if !self.is_forgotten(id) {
            record.forgotten.push(id);
        }
        Ok(record)
    }

    /// Removes a member permanently: every node refuses its id at every incarnation. Returns the
    /// last known state of the member, or `None` if the id is not in the member list.
    ///
    /// An id that is not in the member list may be a typing error, so such an id needs `force`.
    /// There are two exceptions: an id that is already forgotten, and the id of a voter.
    ///
    /// # Errors
    /// See [`ForgetError`]. After an error, nothing has changed.
    pub fn forget(
        &mut self,
        now: Now,
        id: NodeId,
        force: bool,
    ) -> Result<Option<Member>, ForgetError> {
        let votes = self.leading.counts_on(id);
        self.membership.may_forget(id, force, votes)?;
        let (member, subject) = self.membership.forget(id);
        self.discovery.unmeet(id);
        self.persist(true);
        if let Some(member) = &member {
            // The forgotten node must learn that it was removed. Send it a
            // packet while its address is still known.
            let mut packet = self.outbox.packer.empty();
            packet.meeting.forgotten = Some(id);
            self.send(Path::Packet(member.address), Some(id), packet);
        }
        self.originate(now, Body::Forget(subject));
        self.settle(now);
        Ok(member)
    }

    // --- keys ---

    /// Sets the cluster keys. If the first key changes, this node reopens its idle streams. If the
    /// old streams stayed open, they would break when the old key is removed, and the other nodes
    /// would suspect a crash.
    ///
    /// # Errors
    /// Returns [`KeyError::Restart`] if the change would turn encryption on or off. In that case,
    /// the keys stay unchanged.
    pub fn replace_keys(&mut self, now: Now, keys: Keyring) -> Result<(), KeyError> {
        if keys.primary().is_some() != self.outbox.seal.keyed() {
            return Err(KeyError::Restart);
        }
        let swapped = keys.primary() != self.config.keys.primary();
        self.config.keys = keys.clone();
        self.outbox.seal.replace_keys(keys, &mut self.rng);
        if swapped {
            self.say_goodbye(self.streams.surplus(&[]));
            self.streams.view_changed(now.mono);
        }
        self.settle(now);
        Ok(())
    }

    // --- leader news ---

    /// The newest leader news that this node has.
    pub fn leader_news(&self) -> Option<&LeaderNews> {
        self.leading.news()
    }

    /// Whether this node's information about the leader (the *leader news*) is confirmed. Either a
    /// manager has confirmed this news, or the news is a plausible update of confirmed news.
    pub fn leader_is_confirmed(&self) -> bool {
        self.leading.is_confirmed()
    }

    /// Returns all *claims*: announcements of a leader that no manager has confirmed yet. If this
    /// node's current leader news is such a claim, that claim comes first. The other claims follow,
    /// the oldest first.
    pub fn leader_claims(&self) -> impl Iterator<Item = &LeaderNews> {
        self.leading.claims()
    }

    /// The latest 16 denied claims. A claim is an unconfirmed announcement of a leader. The claim
    /// is denied if this node has asked the managers and they did not confirm it. These claims may
    /// come from a cluster that no longer exists.
    pub fn leader_denied(&self) -> impl Iterator<Item = &LeaderNews> {
        self.leading.denied()
    }

    /// Call this method when the managers have sent leader news directly to this node. If `news` is
    /// newer than the stored news, the node emits [`Event::LeaderNews`](crate::Event::LeaderNews).
    /// It also gossips `news` to all nodes, unless it is leaving the cluster.
    ///
    /// The order of `news.voters` does not matter. If there are more than [`VOTERS_MAX`] voters,
    /// only the voters with the lowest ids are sent. This method ignores news that some dui
    /// versions cannot decode (see [`LeaderNews::is_decodable`]). Nodes with these versions would
    /// drop every packet that contains the news.
    pub fn tell_leader(&mut self, now: Now, mut news: LeaderNews) {
        news.voters.sort_unstable();
        news.voters.dedup();
        news.voters.truncate(VOTERS_MAX);
        let is_news = self.leading.handle_confirmed(&news);
        self.drain_leading(now);
        if is_news && !self.leave.is_begun() {
            self.originate(now, Body::Leader(news));
        }
        self.settle(now);
    }

    /// Call this method when a manager has confirmed `news` in an RPC. If this node already has
    /// newer confirmed news, it keeps that news. Otherwise it uses `news`. If this node was waiting
    /// for the confirmation, it also gossips `news` to all other nodes.
    pub fn confirm_leader(&mut self, now: Now, news: LeaderNews) {
        let claimed = self.leading.is_claim(&news);
        let is_news = self.leading.handle_confirmed(&news);
        self.drain_leading(now);
        let stays = !self.leave.is_begun() && !self.member_sync.newcomer.is_active();
        if is_news && claimed && stays {
            self.originate(now, Body::Leader(news));
        }
        self.settle(now);
    }

    /// Lets the next confirmed news of this cluster replace the news of another cluster, even if
    /// its revision is lower.
    #[doc(hidden)]
    pub fn follow_cluster(&mut self, cluster_id: u128) {
        self.leading.follow(cluster_id);
    }

    /// Rejects the leader news `claim`, because no manager has confirmed it.
    pub fn deny_leader(&mut self, now: Now, claim: &LeaderNews) {
        self.leading.deny(now.mono, claim);
    }

    // --- paths ---

    /// Members that this node reaches only by stream, sorted by id.
    pub fn udp_blocked(&self) -> Vec<NodeId> {
        self.outbox.detours.certain().collect()
    }
}
