//! Shared: the methods of `Peer` for shared entries. This module also performs the actions that the
//! `entries` module requests.

use super::{Input, Peer};
use crate::clock::Now;
use crate::entries::{Act, Members, Moment};
use crate::entry::{
    Acks, Entry, EntryKey, NotParted, PendingWrite, SharedChoice, SharedInfo, Wanted, Write,
    WriteError,
};
use crate::id::NodeId;
use crate::membership::Membership;
use crate::reconcile::Key;
use crate::types::Event;
use crate::wire::{Body, Packet, Path, Purpose, section};
use rand_chacha::ChaCha12Rng;

impl Peer {
    // --- getters ---

    /// The value of a key, or `None` if it has no value now.
    pub fn entry(&self, now: Now, key: &str) -> Option<Entry> {
        self.entries.get(now, key)
    }

    /// Returns at most `limit` entries, sorted by key. Each key begins with `prefix` and is greater
    /// than `after`. To get the next page, pass the last key of this page as `after`.
    pub fn list(&self, now: Now, prefix: &str, after: Option<&str>, limit: usize) -> Vec<Entry> {
        self.entries.list(now, prefix, after, limit)
    }

    /// The keys of the entries that [`list`](Self::list) returns, without a limit.
    pub fn shared_keys<'a>(
        &'a self,
        now: Now,
        prefix: &'a str,
        after: Option<&str>,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let keys = self.entries.keys(now, prefix, after);
        keys.filter_map(|key| self.entries.held_key(&key))
    }

    /// Like [`shared_keys`](Self::shared_keys), but faster: it looks no entry up.
    #[doc(hidden)]
    pub fn owned_shared_keys<'a>(
        &'a self,
        now: Now,
        prefix: &'a str,
        after: Option<&str>,
    ) -> impl Iterator<Item = String> + use<'a> {
        self.entries.keys(now, prefix, after)
    }

    /// Returns at most `limit` entries, including the markers of deleted and expired entries. The
    /// entries are sorted by name (a hash of key and version), and begin after the name `after`.
    /// The caller stores these entries in the data directory, and passes them to
    /// [`load`](Self::load) after a restart.
    pub fn contents(&self, after: Option<&Key>, limit: usize) -> Vec<Entry> {
        self.entries.contents(after, limit)
    }

    /// The current time of the hybrid clock, in ms. Entries expire according to this time.
    pub fn shared_ms(&self, now: Now) -> u64 {
        self.entries.life_ms(now, None)
    }

    /// The current time in ms, for deciding whether this entry has expired. If the clock has jumped
    /// ahead since the entry was written, this method returns an earlier time than `shared_ms`.
    pub fn shared_ms_of(&self, now: Now, entry: &Entry) -> u64 {
        self.entries.life_ms(now, Some(entry))
    }

    /// A summary of the shared entries.
    pub fn shared(&self, now: Now) -> SharedInfo {
        self.entries.info(now)
    }

    // --- commands ---

    /// Loads the entries of a data directory. Call this method before the first input. Expired
    /// entries are loaded too, and are removed later. Loading a million entries takes much less
    /// than a second.
    pub fn load(&mut self, now: Now, entries: Vec<Entry>) {
        let reckoned_ms = self.config.shared.reckoned_ms;
        self.entries.load(now, entries, reckoned_ms);
        self.settle(now);
    }

    /// Checks the entries of a backup, and changes nothing. An error is a reason with its remedy.
    #[doc(hidden)]
    pub fn check_saved(&self, now: Now, entries: &[Entry]) -> Result<(), &'static str> {
        self.entries.check_saved(now, entries)
    }

    /// Merges checked entries of a backup. They keep their versions, so later writes win.
    #[doc(hidden)]
    pub fn merge_saved(&mut self, now: Now, entries: Vec<Entry>) -> Result<(), &'static str> {
        let merged = self.entries.merge_saved(now, entries);
        self.drain_entries(now);
        self.settle(now);
        merged
    }

    /// Sets or deletes the value of a key. The node reports the result later as
    /// [`Output::Written`](crate::Output::Written), or as
    /// [`Output::Unacknowledged`](crate::Output::Unacknowledged) after a timeout. Readers see the
    /// old value until the write is durable on this node.
    ///
    /// # Errors
    /// See [`WriteError`]. After an error, nothing has changed.
    pub fn write(
        &mut self,
        now: Now,
        write: Write<'_>,
        wanted: impl Into<Wanted>,
    ) -> Result<PendingWrite, WriteError> {
        let pending = self.accept_write(now, &write, wanted.into());
        self.settle(now);
        pending
    }

    /// Makes many writes, which become durable together. Each write is accepted or refused
    /// separately. The result for a write is `Ok(None)` if that write deletes a key that has no
    /// value. The accepted writes get consecutive tickets (ids).
    pub fn write_all<'a, W: Into<Wanted>>(
        &mut self,
        now: Now,
        writes: impl IntoIterator<Item = (Write<'a>, W)>,
    ) -> Vec<Result<Option<PendingWrite>, WriteError>> {
        let taken = writes.into_iter().map(|(write, wanted)| match write {
            Write::Delete { key } if self.entry(now, key.as_str()).is_none() => Ok(None),
            write => self.accept_write(now, &write, wanted.into()).map(Some),
        });
        let taken = taken.collect();
        self.settle(now);
        taken
    }

    /// Deletes the value of a key. Returns `None` if the key has no value.
    ///
    /// # Errors
    /// See [`WriteError`]. After an error, nothing has changed.
    pub fn delete(
        &mut self,
        now: Now,
        key: &EntryKey,
        acks: Acks,
    ) -> Result<Option<PendingWrite>, WriteError> {
        let taken = self.write_all(now, [(Write::Delete { key }, acks)]);
        taken.into_iter().next().unwrap_or(Ok(None))
    }

    /// Applies an operator's decision about which entries to keep. This decision is needed
    /// after two parts of the cluster had no contact for a long time. Returns how many
    /// entries this node kept or dropped.
    ///
    /// Use [`Keep`](SharedChoice::Keep) on one node. The two parts then synchronize their entries
    /// through this node. Use [`Discard`](SharedChoice::Discard) on every node of the part that
    /// drops its entries.
    ///
    /// # Errors
    /// Returns [`NotParted`] if no decision is needed.
    pub fn recover_shared(&mut self, now: Now, choice: SharedChoice) -> Result<usize, NotParted> {
        let members = &self.membership;
        let held = self.entries.recover(Moment { now, members }, choice)?;
        self.persist(true);
        self.member_sync.newcomer.begin(now.mono);
        self.settle(now);
        Ok(held)
    }

    // --- inputs ---

    /// Handles the I/O layer's report that a batch was stored, or that storing it failed.
    pub(super) fn handle_store(&mut self, now: Now, input: Input<'_>) {
        let members = &self.membership;
        match input {
            Input::Stored { batch } => {
                self.entries.handle_stored(Moment { now, members }, batch);
            }
            Input::StoreFailed {
                batch,
                reason,
                full,
            } => self.entries.handle_store_failed(now, batch, &reason, full),
            _ => {}
        }
        self.drain_entries(now);
    }

    /// Runs the timers that are due, and asks the I/O layer to store new entries.
    pub(super) fn tend_entries(&mut self, now: Now) {
        self.entries.gate_mut().on_time(now.mono);
        self.membership.ask_time(self.entries.gate().is_alone());
        self.rewind_clock(now);
        let members = &self.membership;
        self.entries.on_time(Moment { now, members }, &mut self.rng);
        self.drain_entries(now);
    }

    /// Repairs timestamps after the clock has been corrected. A write or an event gets a new
    /// timestamp if it was made while the clock was wrong.
    pub(super) fn rewind_clock(&mut self, now: Now) {
        if let Some(bound_ms) = self.entries.rewind(now) {
            let gate = self.entries.gate_mut();
            self.events.stamp_anew(now, gate, bound_ms);
            self.drain_events(now);
            self.entries.stamp_anew(now, bound_ms);
        }
    }

    /// Whether this node exchanges shared entries with the node `id`.
    pub(super) fn shares_with(&mut self, now: Now, id: NodeId) -> bool {
        let members = &self.membership;
        let shares = self.entries.shares_with(Moment { now, members }, id);
        self.drain_entries(now);
        shares
    }

    fn accept_write(
        &mut self,
        now: Now,
        write: &Write<'_>,
        wanted: Wanted,
    ) -> Result<PendingWrite, WriteError> {
        // The clock may have been corrected since the last input. If so, first repair the wrong
        // timestamps.
        self.rewind_clock(now);
        let pending = self.entries.write(now, write, wanted);
        self.outbox.counters.shared_writes += u64::from(pending.is_ok());
        self.drain_entries(now);
        pending
    }

    /// Performs the actions that `self.entries` has requested.
    pub(super) fn drain_entries(&mut self, now: Now) {
        while let Some(act) = self.entries.poll() {
            self.act_for_entries(now, act);
        }
    }

    fn act_for_entries(&mut self, now: Now, act: Act) {
        match act {
            Act::Output(output) => self.outbox.push(output),
            Act::Parted(id) => {
                if let Some(member) = self.membership.snapshot(id) {
                    self.outbox.tell(Event::SharedParted(member));
                }
            }
            Act::SendTo(to, section) => {
                let packet = self.packet_with(*section);
                self.send_to(to, packet);
            }
            Act::Send(path, to, section) => {
                let packet = self.packet_with(*section);
                self.send(path, Some(to), packet);
            }
            Act::Open(peer, section) => {
                let mut packet = self.packet_with(*section);
                packet.stream = Some(Purpose::Exchange);
                let address = self.membership.table().get(peer);
                let address = address.map(|entry| entry.info.address);
                let stream = address.and_then(|to| self.open_stream(to, Some(peer), packet));
                self.entries.handle_opened(peer, stream);
            }
            Act::Ask(stream, peer, section) => {
                let packet = self.packet_with(*section);
                let present = self.outbox.present;
                if let Some(path) = self.streams.use_again(present, stream) {
                    self.send(path, Some(peer), packet);
                }
            }
            Act::Use(stream) => {
                let present = self.outbox.present;
                self.streams.use_again(present, stream);
            }
            Act::Close(stream) => self.close(stream),
            Act::Spread(news) => self.originate(now, Body::Entries(news)),
            Act::PassOn(rumor, told_by) => {
                self.rumors.gossip.spread(now.mono, rumor, Some(told_by))
            }
            Act::RefuseAhead(origin, timestamp) => self.refuse_ahead(now, origin, timestamp),
            Act::Persist => self.persist_soon(now.mono),
        }
    }

    fn packet_with(&self, section: section::Entries) -> Packet {
        let mut packet = self.outbox.packer.empty();
        packet.entries = section;
        packet
    }

    /// Whether `path` is a stream that the other node has opened with `Purpose::Exchange`.
    pub(super) fn asks_on(&self, path: Path) -> bool {
        path.stream()
            .is_some_and(|stream| self.streams.is_theirs_for(stream, Purpose::Exchange))
    }
}

impl Members for Membership {
    fn live(&self) -> &[NodeId] {
        self.live()
    }

    fn is_live(&self, id: NodeId) -> bool {
        self.is_live(id)
    }

    fn is_listed(&self, id: NodeId) -> bool {
        self.table().get(id).is_some()
    }

    fn choose(
        &self,
        count: usize,
        rng: &mut ChaCha12Rng,
        skip: &dyn Fn(NodeId) -> bool,
    ) -> Vec<NodeId> {
        self.sample(count, rng, skip)
    }
}
