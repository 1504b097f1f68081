//! Shell: passes inputs to the core, and carries out the outputs of the core.
//!
//! The order of the outputs matters. The core can ask the shell to store an urgent record. The
//! shell must make this record durable before the shell sends any later packet or frame.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{
    EndOfStream, Event, Fatal, Input, Known, Member, MemberState, Mono, NodeId, Now, Output, Peer,
    SharedChoice, StreamId,
};
use tokio::sync::watch;

use crate::clock;
use crate::discovery::Discovery;
use crate::entries::{self, Outcome};
use crate::event_loop::core_handle::{HandleError, Request};
use crate::event_loop::journal;
use crate::event_loop::leave::{Leave, LeaveOutcome};
use crate::event_loop::replies::Replies;
use crate::history::{History, NodeEvent};
use crate::host::host_ip::HostIp;
use crate::host::udp::PeerSocket;
use crate::shared::{Copying, WriteRequest, Writes};
use crate::storage::Writer;
use crate::streams::Streams;

/// When the node selects its own address, it uses at most this many peer addresses as hints.
const KNOWN_MAX: usize = 8;

/// The writers of a data directory.
#[derive(Debug)]
pub(crate) struct DataDir {
    /// Writes the node's id and its known peers.
    pub(crate) state: Writer,
    /// Writes the shared entries.
    pub(crate) entries: entries::Writer,
}

/// The core (the protocol logic), and the I/O resources for the core's actions.
#[derive(Debug)]
pub(crate) struct Shell {
    /// The core. It is boxed because its size is 7 KiB. Without the box, each move of the shell
    /// would copy the core.
    peer: Box<Peer>,
    udp: Arc<PeerSocket>,
    pub(crate) streams: Streams,
    pub(crate) discovery: Discovery,
    /// The writers of the data directory. If this is `None`, all data is lost when the process
    /// ends.
    pub(crate) data_dir: Option<DataDir>,
    copying: Option<Copying>,
    writes: Writes,
    /// The replies to requests from a `Handle`. They are sent at the end of [`Self::carry_out`].
    replies: Replies,
    history: Arc<History>,
    /// The last known addresses of peers, most recent first. When the network changes, these
    /// addresses are used to select the node's new address.
    known: watch::Sender<Vec<SocketAddr>>,
    leave_timeout: Duration,
    leave: Leave,
    /// The time at which the core wants its next `Input::Timeout`. It is `None` after this input
    /// was delivered.
    wake_at: Option<Mono>,
    /// The error after which the node cannot continue.
    pub(crate) fatal: Option<Fatal>,
    /// Streams that ended while `carry_out` was processing the core's outputs. `carry_out` reports
    /// these streams to the core after it has processed all outputs.
    ended: Vec<(StreamId, EndOfStream)>,
    /// Without a data directory, each batch of entries counts as stored immediately. This field is
    /// the sequence number of such a batch. `carry_out` must tell the core that this batch is
    /// stored. With a data directory, the field is not used.
    stored: Option<u64>,
    /// The sequence number of the last batch that was sent to the thread that writes entries.
    last_batch: u64,
    /// The destination addresses of packets that this host's firewall has blocked. `carry_out`
    /// reports these addresses to the core after it has processed all outputs.
    denied: Vec<SocketAddr>,
}

impl Shell {
    pub(crate) fn new(
        peer: Box<Peer>,
        udp: Arc<PeerSocket>,
        streams: Streams,
        discovery: Discovery,
        data_dir: Option<DataDir>,
        history: Arc<History>,
        leave_timeout: Duration,
    ) -> Self {
        Self {
            peer,
            udp,
            streams,
            discovery,
            data_dir,
            copying: None,
            writes: Writes::default(),
            replies: Replies::default(),
            history,
            known: watch::Sender::default(),
            leave_timeout,
            leave: Leave::default(),
            wake_at: None,
            fatal: None,
            ended: Vec::new(),
            stored: None,
            last_batch: 0,
            denied: Vec::new(),
        }
    }

    /// The last known addresses of peers, most recent first.
    pub(crate) fn known(&self) -> watch::Receiver<Vec<SocketAddr>> {
        self.known.subscribe()
    }

    /// Stores the most recently known addresses of peers.
    pub(crate) fn know(&self, peers: &[Known]) {
        let latest = peers.iter().take(KNOWN_MAX);
        self.known
            .send_replace(latest.map(|peer| peer.address).collect());
    }

    /// Uses another socket and another address from now on.
    pub(crate) fn use_socket(&mut self, udp: Arc<PeerSocket>, source: HostIp) {
        self.udp = udp;
        self.streams.moved(source);
    }

    /// The time of the next timer, either of the core or of this module.
    pub(crate) fn next_timer(&self) -> Option<Mono> {
        let give_up_at = self.leave.give_up_at();
        self.wake_at.into_iter().chain(give_up_at).min()
    }

    /// Asks the core whether the node can delay the handling of packets and timers. Call this after
    /// all packets were read from the peer socket. Returns the time at which this pause ends, or
    /// `None` if there is no pause.
    pub(crate) fn pause(&mut self) -> Option<Mono> {
        let now = clock::mono();
        self.peer.pause(now).map(|pause| now + pause)
    }

    /// Passes one input to the core, and carries out the core's outputs.
    pub(crate) async fn tell(&mut self, input: Input<'_>) {
        if let Some(now) = self.wake_up() {
            self.peer.handle(now, input);
            self.carry_out().await;
        }
    }

    /// Passes a request from a `Handle` to the core. The caller must call [`Self::carry_out`] after
    /// the last request.
    pub(crate) async fn serve(&mut self, request: Request) {
        let Some(now) = self.wake_up() else {
            return;
        };
        match request {
            Request::Ask(question) => self.replies.add([question(&mut self.peer, now)]),
            Request::Write(request) => self.write(vec![request]),
            Request::Forget { id, force, reply } => {
                // `forget` waits for the disk, which may be slow. So first answer the earlier
                // requests.
                self.carry_out().await;
                let forgotten = self.forget(id, force).await;
                // The caller may have stopped waiting. The member is removed even in that case.
                let _ = reply.send(forgotten);
            }
            Request::RecoverShared { choice, reply } => {
                self.carry_out().await;
                let recovered = self.recover_shared(choice).await;
                let _ = reply.send(recovered);
            }
            Request::Leave(reply) => {
                if self.leave.ask(reply, now.mono + self.leave_timeout) {
                    self.history.leaving();
                    self.peer.leave(now);
                }
            }
        }
    }

    /// Passes several write requests to the core in one call, and keeps their order. The caller
    /// must call [`Self::carry_out`] afterwards.
    pub(crate) fn write(&mut self, requests: Vec<WriteRequest>) {
        if !requests.is_empty()
            && let Some(now) = self.wake_up()
        {
            let answered = self.writes.begin(&mut self.peer, now, requests);
            self.replies.add(answered);
        }
    }

    /// Removes a member permanently. The removal is written to disk first. If that fails, nothing
    /// is changed, and the removal is not sent to other nodes.
    async fn forget(&mut self, id: NodeId, force: bool) -> Result<Option<Member>, HandleError> {
        let keys = self.peer.managers_keys();
        if keys.demands_proof() && keys.signer().is_none() {
            return Err(HandleError::NoManagersKey);
        }
        let record = self.peer.may_forget(id, force)?;
        if let Some(dir) = &mut self.data_dir
            && let Err(reason) = dir.state.write(record).await
        {
            // The writer retries a failed write, so the removal could still reach the disk later.
            // To prevent that, give the writer a newer record without the removal.
            let _ = dir.state.write(self.peer.to_keep(false)).await;
            return Err(HandleError::NotKept { reason });
        }
        Ok(self.peer.forget(clock::now(), id, force)?)
    }

    /// Decides which shared entries are kept after a long partition. The decision is durable when
    /// this function returns `Ok`. The function first tests the disk with a write. If this test
    /// fails, nothing changes. If the test succeeds but the decision cannot be written, the
    /// decision still takes effect, and the write is retried later.
    async fn recover_shared(&mut self, choice: SharedChoice) -> Result<usize, HandleError> {
        if let Some(dir) = &mut self.data_dir {
            let written = dir.state.write(self.peer.to_keep(true)).await;
            written.map_err(|reason| HandleError::NotKept { reason })?;
        }
        let earlier_batch = self.last_batch;
        let recovered = self.peer.recover_shared(clock::now(), choice)?;
        if choice == SharedChoice::Discard {
            self.history.reset();
        }
        self.carry_out().await;
        // The new batch removes the discarded entries from the disk. If they stayed there, the node
        // would spread them again after a restart.
        if self.last_batch > earlier_batch {
            self.wait_for_batch(self.last_batch).await?;
        }
        // The state now includes `choice`. But `carry_out` ignores a failed write. So write the
        // state once more, and check the result.
        if let Some(dir) = &mut self.data_dir {
            let written = dir.state.write(self.peer.to_keep(true)).await;
            let event = "storage_recovered";
            written.map_err(|reason| HandleError::NotDurable { reason, event })?;
        }
        Ok(recovered)
    }

    /// Handles the results of the thread that writes entries, until the batch `wanted` is durable
    /// or has failed.
    async fn wait_for_batch(&mut self, wanted: u64) -> Result<(), HandleError> {
        while let Some(dir) = &mut self.data_dir
            && let Some(outcome) = dir.entries.outcome().await
        {
            let result = match &outcome {
                Outcome::Stored { batch } if *batch >= wanted => Some(Ok(())),
                Outcome::Failed { batch, reason, .. } if *batch >= wanted => {
                    let (reason, event) = (reason.clone(), "entries_stored");
                    Some(Err(HandleError::NotDurable { reason, event }))
                }
                _ => None,
            };
            self.take_outcome(outcome).await;
            if let Some(result) = result {
                return result;
            }
        }
        Err(HandleError::Stopped)
    }

    /// Calls the core if the core's timer is due. Also checks the timeout of a leaving node. After
    /// that timeout, the node stops waiting for confirmations from peers.
    pub(crate) async fn take_due_timers(&mut self) {
        let now = clock::mono();
        if self.wake_at.is_some_and(|at| at <= now) {
            self.wake_at = None;
            self.tell(Input::Timeout).await;
        }
        if self.leave.give_up_at().is_some_and(|at| at <= now) {
            let wanted = self.others_alive();
            tracing::warn!(
                target: "dui", event = "leave_timeout", wanted,
                remedy = "peers will detect that this node is gone; raise --leave-timeout for a slow network",
            );
            self.leave.finish(LeaveOutcome { acked: 0, wanted });
        }
    }

    /// Carries out all outputs of the core, and sends the replies to handles.
    pub(crate) async fn carry_out(&mut self) {
        loop {
            while let Some(output) = self.peer.poll_output() {
                self.carry_out_one(output).await;
            }
            let ended = self.ended.pop();
            let ended = ended.map(|(stream, how)| Input::StreamEnded { stream, how });
            let stored = || self.stored.take().map(|batch| Input::Stored { batch });
            let denied = || self.denied.pop().map(|to| Input::SendDenied { to });
            let Some(input) = ended.or_else(stored).or_else(denied) else {
                return self.replies.send();
            };
            self.peer.handle(clock::now(), input);
        }
    }

    /// Passes the result of a disk write to the core, or sends the next part of a
    /// checkpoint to the writer.
    pub(crate) async fn take_outcome(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Stored { batch } => self.tell(Input::Stored { batch }).await,
            Outcome::Failed {
                batch,
                reason,
                full,
            } => {
                let input = Input::StoreFailed {
                    batch,
                    reason,
                    full,
                };
                self.tell(input).await;
            }
            Outcome::Checkpoint => {
                self.copying = Some(Copying::default());
                self.copy();
            }
            Outcome::Copied => self.copy(),
        }
    }

    /// Passes the next part of a checkpoint to the thread that writes entries.
    fn copy(&mut self) {
        if let (Some(dir), Some(copying)) = (&self.data_dir, &mut self.copying) {
            let (part, last) = copying.part(&self.peer);
            dir.entries.copy(part, last);
            if last {
                self.copying = None;
            }
        }
    }

    /// Finishes the pending writes to the data directory. Returns the fatal error, if any.
    pub(crate) async fn finish(mut self) -> Option<Fatal> {
        if let Some(mut dir) = self.data_dir.take() {
            if let Some(Fatal::Copied { other, .. }) = self.fatal {
                // The next start asks there first, so a restart loop does not disturb the cluster.
                dir.state.set_address(other);
                let _ = dir.state.write(self.peer.to_keep(false)).await;
            }
            dir.entries.finish().await;
            dir.state.finish().await;
        }
        self.fatal.take()
    }

    /// Returns the current time for the next input to the core. If the process was suspended, this
    /// function first reports the suspension to the core, and gives the core a new random seed.
    ///
    /// Returns `None` if the system cannot provide the seed. The node must then send nothing,
    /// because it might use a nonce twice.
    fn wake_up(&mut self) -> Option<Now> {
        let now = clock::now();
        if self.peer.slept(now) {
            let seed = clock::entropy().inspect_err(|error| {
                tracing::error!(target: "dui", event = "no_entropy", %error);
            });
            let seed = seed.ok()?;
            self.peer.handle(now, Input::Thawed { seed });
        }
        Some(now)
    }

    async fn carry_out_one(&mut self, output: Output) {
        match output {
            Output::Send { to, bytes } => {
                if !self.udp.send(to, &bytes) {
                    self.denied.push(to);
                }
            }
            Output::Beacon { bytes } => self.discovery.announce(&bytes),
            Output::StreamOpen { stream, to } => {
                self.streams.open(stream, to);
            }
            Output::StreamSend { stream, bytes } => {
                let sent = self.streams.send(stream, &bytes);
                self.note_end(stream, sent);
            }
            Output::StreamClose { stream } => self.streams.close(stream),
            Output::Persist(record) => {
                self.know(&record.known);
                if let Some(dir) = &mut self.data_dir {
                    // The write below may wait for a sync. So first send the replies that are
                    // ready.
                    self.replies.send();
                    dir.state.set_address(self.peer.this().member.address);
                    // Ignore errors. If the write fails, the writer logs the error and tries again.
                    let _ = dir.state.write(record).await;
                }
            }
            Output::Store {
                batch,
                entries,
                removed,
            } => match &self.data_dir {
                Some(dir) => {
                    let requests = self.writes.take_begun();
                    dir.entries.store(batch, entries, removed, requests);
                    self.last_batch = batch;
                }
                None => self.stored = Some(batch),
            },
            Output::Written { ticket, result } => {
                self.replies.add(self.writes.done(ticket, result));
            }
            Output::Unacknowledged { ticket, acked } => {
                self.replies.add(self.writes.over(ticket, acked));
            }
            Output::Event(event) => self.take_event(event),
            Output::WakeAt { at, why } => {
                tracing::trace!(target: "dui", event = "wake_at", ?at, ?why);
                self.wake_at = Some(at);
            }
        }
    }

    fn note_end(&mut self, stream: StreamId, result: Result<(), EndOfStream>) {
        if let Err(how) = result {
            self.ended.push((stream, how));
        }
    }

    fn take_event(&mut self, event: Event) {
        journal::tell(&event);
        match &event {
            // This is by far the most frequent event, and it changes no member.
            Event::SharedChanged { .. } => return self.history.push(NodeEvent::Core(event)),
            Event::Left { acked, wanted } => self.leave.finish(LeaveOutcome {
                acked: *acked,
                wanted: *wanted,
            }),
            Event::Fatal(fatal) => self.fatal = Some(fatal.clone()),
            _ => {}
        }
        self.history.add(event);
        self.discovery.set_alone(self.peer.alone());
    }

    fn others_alive(&self) -> usize {
        let own = self.peer.this().member.id;
        let members = self.peer.members();
        let alive = |state| matches!(state, MemberState::Alive | MemberState::Suspect);
        members
            .iter()
            .filter(|member| member.id != own && alive(member.state))
            .count()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // The node's main task has ended, perhaps because of a panic. There will be no more events,
        // so end the event streams of all readers.
        self.history.close();
    }
}

#[cfg(test)]
mod tests;
