//! Engine: the event loop of the simulator. It passes each event to the right process.
//!
//! A simulated process and a real node make the same sequence of calls to their `Peer` (the
//! *core*). If the process was suspended, it first informs the core of the suspension. Then the
//! process passes the input to the core, and carries out all outputs. A process reads all waiting
//! input before it checks its timer. Finally, if `Peer::pause` allows a pause, the process stops
//! reading for a short time.

use std::time::Duration;

use dui_core::{Event, Input, Mono, Now, Output, Peer};

use super::{Cores, Deed, Happening, News, World};
use crate::disk::SYNC;
use crate::host::{Arrival, Pause, Place, Process};
use crate::queue::Ns;

/// A process handles at most this many inputs before it checks its timer again.
const BATCH_MAX: usize = 64;

impl World {
    pub(super) fn happen(&mut self, happening: Happening) {
        match happening {
            Happening::Datagram { to, from, bytes } => self.datagram_arrives(to, from, bytes),
            Happening::Beacon { to, from, bytes } => {
                if self.hosts[to].is_reachable() {
                    self.deliver(to, Arrival::Beacon { from, bytes });
                }
            }
            Happening::Unreachable {
                to,
                life,
                peer,
                quoted,
            } => {
                if self.lives(to, life) && self.hosts[to].is_reachable() {
                    self.deliver(to, Arrival::Unreachable { peer, quoted });
                }
            }
            Happening::Connect { wire } => self.connect(wire),
            Happening::Segment {
                wire,
                from_end,
                segment,
            } => self.segment_arrives(wire, from_end, segment),
            Happening::Retransmit { wire, end } => self.retransmit(wire, end),
            Happening::FirstFrame { wire } => self.expect_first_frame(wire),
            Happening::StreamEnd {
                to,
                life,
                stream,
                how,
            } => {
                if self.lives(to, life) {
                    self.deliver(to, Arrival::Ended { stream, how });
                }
            }
            Happening::Wake { to, life } => self.wake(to, life),
            Happening::GoOn { to, life } => {
                if self.lives(to, life) {
                    self.go_on(to);
                }
            }
            Happening::Write { to, life } => {
                let (now, host) = (self.now, &mut self.hosts[to]);
                if host.life == life && host.process.is_some() && host.disk.is_due(now) {
                    let again = host.disk.retry(now);
                    self.plan_write(to, again);
                }
            }
            Happening::GiveUpLeaving { to, life } => {
                if self.lives(to, life) {
                    self.end_process(to, true);
                }
            }
            Happening::Claim { to, life, claim } => {
                if self.lives(to, life) {
                    self.answer_claim(to, claim);
                }
            }
            Happening::Store {
                to,
                life,
                batch,
                entries,
                removed,
            } => {
                // Store the entries only if the process that requested the write is still alive.
                if self.lives(to, life) {
                    let stored = self.hosts[to].disk.store(entries, &removed);
                    self.deliver(to, Arrival::Stored { batch, stored });
                }
            }
        }
    }

    pub(super) fn lives(&self, place: Place, life: u32) -> bool {
        let host = &self.hosts[place];
        host.life == life && host.process.is_some()
    }

    /// Passes input to a process now, or stores the input until the process can read it.
    pub(super) fn deliver(&mut self, to: Place, arrival: Arrival) {
        let now = self.now;
        let Some(process) = &mut self.hosts[to].process else {
            return;
        };
        let waits = self.cores.is_some()
            || process.pause != Pause::No
            || process.busy_until > now
            || process.goes_on
            || !process.inbox.is_empty();
        if waits {
            if !process.keep(arrival) {
                self.traffic.overflowed += 1;
            }
            return self.plan_going_on(to);
        }
        self.feed(to, arrival);
        self.pause_reading(to);
    }

    /// Makes the process stop reading input for a short time. The pause begins only if no input is
    /// waiting and `Peer::pause` returns a duration. In the simulator, the pause delays every kind
    /// of input. A real node delays only the packets on its peer socket.
    fn pause_reading(&mut self, place: Place) {
        let host = &mut self.hosts[place];
        let mono = host.clock.now(self.now).mono;
        let process = host.process.as_mut().filter(|process| !process.goes_on);
        let Some(pause) = process.and_then(|process| process.peer.pause(mono)) else {
            return;
        };
        self.traffic.pauses += 1;
        self.do_what_is_due(place);
        if let Some(process) = &mut self.hosts[place].process {
            process.busy_until = process.busy_until.max(self.now) + pause.as_nanos() as Ns;
        }
        self.plan_going_on(place);
    }

    /// Schedules the next run of a process that has waiting input or unfinished work.
    pub(super) fn plan_going_on(&mut self, place: Place) {
        let (now, host) = (self.now, &mut self.hosts[place]);
        let life = host.life;
        let free_at = self.cores.as_ref().map_or(0, Cores::free_at);
        if let Some(process) = &mut host.process
            && process.pause == Pause::No
            && !process.goes_on
        {
            process.goes_on = true;
            let at = process.busy_until.max(now).max(free_at);
            self.queue.push(at, Happening::GoOn { to: place, life });
        }
    }

    /// Handles the waiting input, and then the timer if it is due.
    fn go_on(&mut self, place: Place) {
        if let Some(process) = &mut self.hosts[place].process {
            process.goes_on = false;
        }
        if self.cores.is_some() {
            return self.run_on_a_core(place);
        }
        let mut batch = 0;
        loop {
            let now = self.now;
            let Some(process) = &mut self.hosts[place].process else {
                return;
            };
            if process.pause != Pause::No {
                return;
            }
            if process.busy_until > now {
                return self.plan_going_on(place);
            }
            match process.read() {
                Some(arrival) => self.feed(place, arrival),
                None => break,
            }
            batch += 1;
            if batch % BATCH_MAX == 0 {
                self.do_what_is_due(place);
            }
        }
        self.do_what_is_due(place);
        self.pause_reading(place);
    }

    /// Like `go_on`, but for a process that shares CPU cores. The process
    /// handles one batch of input without interruption, and then frees its CPU core.
    fn run_on_a_core(&mut self, place: Place) {
        let now = self.now;
        let free_at = self.cores.as_ref().map_or(0, Cores::free_at);
        let paused = self.hosts[place].pause() != Some(Pause::No);
        if paused || free_at > now {
            return self.plan_going_on(place);
        }
        for _ in 0..BATCH_MAX {
            let process = self.hosts[place].process.as_mut();
            let Some(arrival) = process.and_then(Process::read) else {
                break;
            };
            self.feed(place, arrival);
        }
        self.do_what_is_due(place);
        if let (Some(process), Some(cores)) = (&mut self.hosts[place].process, &mut self.cores) {
            process.busy_until = cores.take(now, std::mem::take(&mut process.computed));
            if !process.inbox.is_empty() {
                self.plan_going_on(place);
            }
        }
        self.pause_reading(place);
    }

    fn wake(&mut self, place: Place, life: u32) {
        let now = self.now;
        if !self.lives(place, life) {
            return;
        }
        let Some(process) = &mut self.hosts[place].process else {
            return;
        };
        // Ignore this wake-up if another wake-up has replaced it.
        if process.armed != Some(now) {
            return;
        }
        process.armed = None;
        if process.pause != Pause::No {
            return;
        }
        let waits = process.busy_until > now || !process.inbox.is_empty() || process.goes_on;
        if waits || self.cores.is_some() {
            return self.plan_going_on(place);
        }
        self.do_what_is_due(place);
    }

    /// Calls the `Peer` if its timer is due. Otherwise, schedules a wake-up.
    fn do_what_is_due(&mut self, place: Place) {
        let host = &mut self.hosts[place];
        let mono = host.clock.now(self.now).mono;
        let Some(process) = &mut host.process else {
            return;
        };
        match process.wake {
            Some((at, why)) if at <= mono => {
                process.wake = None;
                if self.trace.is_on() {
                    let name = &self.hosts[place].name;
                    self.trace.note(self.now, name, "due", &why, &[]);
                }
                self.handle(place, Input::Timeout);
            }
            Some(_) => self.arm(place),
            None => {}
        }
    }

    /// Schedules a wake-up for the timer of the `Peer`. Does nothing if an earlier wake-up is
    /// already scheduled.
    fn arm(&mut self, place: Place) {
        let host = &mut self.hosts[place];
        let life = host.life;
        let Some(process) = &mut host.process else {
            return;
        };
        let Some((at, _)) = process.wake else {
            return;
        };
        let at = host.clock.when(at).max(self.now);
        if process.armed.is_none_or(|armed| at < armed) {
            process.armed = Some(at);
            self.queue.push(at, Happening::Wake { to: place, life });
        }
    }

    /// Passes one input from the network or the system to the `Peer`.
    fn feed(&mut self, place: Place, arrival: Arrival) {
        match &arrival {
            Arrival::Datagram { from, bytes } => {
                let from = *from;
                if let Some(recorded) = &mut self.recorded {
                    recorded.push((from, self.hosts[place].address, bytes.clone()));
                }
                self.handle(place, Input::Datagram { from, bytes });
            }
            Arrival::Beacon { from, bytes } => {
                let input = Input::Beacon {
                    from: *from,
                    bytes,
                    provider: "multicast",
                };
                self.handle(place, input);
            }
            Arrival::Unreachable { peer, quoted } => {
                let peer = *peer;
                self.handle(place, Input::Unreachable { peer, quoted });
            }
            Arrival::Accepted { stream, from } => {
                let (stream, from) = (*stream, *from);
                self.handle(place, Input::StreamAccepted { stream, from });
            }
            Arrival::Frame { stream, bytes } => {
                // A process gets nothing from a stream that it has closed.
                if self.has_stream(place, *stream) {
                    let stream = *stream;
                    self.handle(place, Input::StreamFrame { stream, bytes });
                }
            }
            Arrival::Refused { refusal, stranger } => {
                let (refusal, stranger) = (refusal.clone(), *stranger);
                self.handle(place, Input::StreamRefused { refusal, stranger });
            }
            Arrival::Ended { stream, how } => {
                if self.drop_stream(place, *stream) {
                    let (stream, how) = (*stream, *how);
                    self.handle(place, Input::StreamEnded { stream, how });
                }
            }
            Arrival::Stored { batch, stored } => {
                let (batch, reason) = (*batch, "the disk is full".into());
                let input = match stored {
                    true => Input::Stored { batch },
                    false => Input::StoreFailed {
                        batch,
                        reason,
                        full: true,
                    },
                };
                self.handle(place, input);
            }
            Arrival::Candidates { addresses } => {
                let input = Input::Candidates {
                    provider: "static",
                    addresses: addresses.clone(),
                };
                self.handle(place, input);
            }
        }
    }

    /// Passes one input to the `Peer`, and carries out the outputs.
    pub(super) fn handle(&mut self, place: Place, input: Input<'_>) {
        if self.trace.is_on() {
            self.trace_input(place, &input);
        }
        self.traffic.inputs += 1;
        self.call(place, |peer, now| peer.handle(now, input));
    }

    /// Calls the `Peer`, and carries out the outputs. If the process was suspended, the `Peer`
    /// first gets `Input::Thawed`.
    pub(super) fn call<T>(
        &mut self,
        place: Place,
        act: impl FnOnce(&mut Peer, Now) -> T,
    ) -> Option<T> {
        let host = &mut self.hosts[place];
        let now = host.clock.now(self.now);
        let cost = host.cost.as_nanos() as Ns;
        let members = |peer: &Peer| peer.live() as u64;
        let merge_cost = host.merge_cost.as_nanos() as Ns;
        let process = host.process.as_mut()?;
        if process.peer.slept(now) {
            let seed = self.dice.entropy();
            process.peer.handle(now, Input::Thawed { seed });
        }
        let before = members(&process.peer);
        let told = act(&mut process.peer, now);
        let merged = members(&process.peer).saturating_sub(before);
        let cost = cost + merge_cost * merged;
        if self.cores.is_some() {
            process.computed += cost;
            self.carry_out(place);
            return Some(told);
        }
        process.busy_until = self.now + cost;
        self.carry_out(place);
        if cost > 0 {
            self.plan_going_on(place);
        }
        Some(told)
    }

    /// Carries out all outputs of the `Peer`.
    pub(super) fn carry_out(&mut self, place: Place) {
        let mut ends = false;
        while let Some(process) = &mut self.hosts[place].process
            && let Some(output) = process.peer.poll_output()
        {
            ends |= self.carry_out_one(place, output);
        }
        if ends {
            self.end_process(place, true);
        } else {
            self.arm(place);
        }
    }

    /// Carries out one output. Returns `true` if the process must exit now.
    fn carry_out_one(&mut self, place: Place, output: Output) -> bool {
        if self.trace.covers_outputs() {
            self.trace_output(place, &output);
        }
        match output {
            Output::Send { to, bytes } => self.send_datagram(place, to, bytes),
            Output::Beacon { bytes } => self.send_beacon(place, &bytes),
            Output::StreamOpen { stream, to } => self.open_stream(place, stream, to),
            Output::StreamSend { stream, bytes } => self.send_frame(place, stream, bytes),
            Output::StreamClose { stream } => self.close_stream(place, stream),
            Output::Persist(record) => {
                let again = self.hosts[place].disk.write(self.now, record);
                self.plan_write(place, again);
            }
            Output::Store {
                batch,
                entries,
                removed,
            } => {
                let life = self.hosts[place].life;
                let store = Happening::Store {
                    to: place,
                    life,
                    batch,
                    entries,
                    removed,
                };
                self.later(SYNC, store);
            }
            Output::Written { ticket, result } => {
                let life = self.hosts[place].life;
                self.deeds.push(Deed {
                    place,
                    life,
                    ticket,
                    result,
                });
            }
            Output::Unacknowledged { ticket, acked } => self.overdue.push((place, ticket, acked)),
            Output::WakeAt { at, why } => {
                if let Some(process) = &mut self.hosts[place].process {
                    process.wake = Some((at, why));
                }
            }
            Output::Event(event) => return self.hear_news(place, event),
        }
        false
    }

    fn hear_news(&mut self, place: Place, event: Event) -> bool {
        if let Event::LeaderClaimed(claim) = &event {
            self.hear_claim(place, claim.clone());
        }
        let host = &self.hosts[place];
        let ends = match &event {
            Event::Left { .. } => host.is_leaving(),
            Event::Fatal(_) => true,
            _ => false,
        };
        if self.keeps_news {
            let news = News {
                at: Mono::from_nanos(self.now),
                place,
                life: host.life,
                event,
            };
            self.news.push(news);
        }
        ends
    }

    fn plan_write(&mut self, place: Place, at: Option<Ns>) {
        if let Some(at) = at {
            let life = self.hosts[place].life;
            let delay = Duration::from_nanos(at.saturating_sub(self.now));
            self.later(delay, Happening::Write { to: place, life });
        }
    }

    fn trace_input(&mut self, place: Place, input: &Input<'_>) {
        let name = &self.hosts[place].name;
        let now = self.now;
        match input {
            Input::Datagram { from, bytes } => self.trace.note(now, name, "packet", from, bytes),
            Input::Beacon { from, bytes, .. } => self.trace.note(now, name, "beacon", from, bytes),
            Input::StreamFrame { stream, bytes } => {
                self.trace.note(now, name, "frame", stream, bytes);
            }
            // `do_what_is_due` has already recorded this timeout in the trace, with its reason.
            Input::Timeout => {}
            other => self.trace.note(now, name, "input", other, &[]),
        }
    }

    fn trace_output(&mut self, place: Place, output: &Output) {
        let name = &self.hosts[place].name;
        let now = self.now;
        match output {
            Output::Send { to, bytes } => self.trace.note(now, name, "send", to, bytes),
            Output::Beacon { bytes } => self.trace.note(now, name, "send beacon", &(), bytes),
            Output::StreamSend { stream, bytes } => {
                self.trace.note(now, name, "send frame", stream, bytes);
            }
            Output::Event(event) => self.trace.note(now, name, "event", event, &[]),
            other => self.trace.note(now, name, "output", other, &[]),
        }
    }
}
