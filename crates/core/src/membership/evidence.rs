//! Evidence: handles this node's own observations of its peers.
//!
//! The observations are answers, timeouts, refusals and lost streams. Other modules collect them,
//! and this module decides how they change the state of a member.

use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;

use super::Membership;
use super::act::{Act, Cause, Heard};
use super::confirm::Outcome;
use super::damping::Evidence;
use super::entry::Entry;
use super::failure_detector::{Ack, Silence};
use super::probe::{Reason, Step};
use super::story::Fact;
use crate::bugs::Bug;
use crate::clock::Now;
use crate::id::NodeId;
use crate::types::{Event, MemberState};
use crate::wire::{Subject, Verdict};

impl Membership {
    // --- observations ---

    /// Records that a packet or frame has arrived from a member. `from` is the source
    /// address of the packet.
    pub(crate) fn heard(&mut self, now: Now, id: NodeId, from: Option<SocketAddr>) {
        self.damping.heard(now.mono, id, from);
    }

    /// Handles an ack from a member or a relay. `from` is the authenticated sender. Returns `true`
    /// if the member itself has answered our probe in time. Such an ack is hard to forge, because
    /// it must contain the sequence number of the probe.
    pub(crate) fn hear_ack(
        &mut self,
        now: Now,
        seq: u32,
        from: NodeId,
        by_packet: bool,
        rng: &mut ChaCha12Rng,
    ) -> bool {
        let table = &mut self.table;
        let ack = self
            .detector
            .handle_ack(now.mono, table, seq, from, by_packet);
        let Some(ack) = ack else {
            return false;
        };
        if !ack.relayed {
            self.damping.answered(ack.from);
        }
        if ack.late {
            self.handle_late_ack(now, ack);
            return false;
        }
        self.handle_ack(now, ack, rng);
        ack.reason.target().is_some() && !ack.relayed && self.is_live(ack.from)
    }

    fn handle_ack(&mut self, now: Now, ack: Ack, rng: &mut ChaCha12Rng) {
        self.crashes.answered(ack.from);
        match ack.reason {
            Reason::Round(subject) => {
                self.suspects.looked(now.mono, subject.id, true);
                // An ack that comes through a relay does not contain the suspect's
                // refutation. So probe the suspect again.
                if ack.relayed && self.suspects.is_ours(subject.id) {
                    self.look_at(now, subject.id, rng);
                }
            }
            // `crashes.answered` has already recorded that the member has not crashed.
            Reason::Confirm(_) => {}
            Reason::ConfirmFor { asker, seq, .. } => self.report(asker, seq, Verdict::Answered),
            Reason::Relay { asker, seq, .. } => self.acts.push_back(Act::AckFor { asker, seq }),
            Reason::Claim(newcomer) if newcomer == ack.from || self.bugs.has(Bug::StrangersAck) => {
                self.grant_claim(now, newcomer);
            }
            // The listed member still answers at this address. So reject the newcomer's claim to
            // the address.
            Reason::Claim(newcomer) => {
                self.claims.take(newcomer);
            }
            Reason::OwnId => self.meet_rival(now, Some(ack.from)),
        }
    }

    fn handle_late_ack(&mut self, now: Now, ack: Ack) {
        self.suspects.looked(now.mono, ack.from, true);
        match ack.reason {
            Reason::Confirm(subject) => self.crashes.own_verdict(subject.id, Verdict::Answered),
            Reason::ConfirmFor { asker, seq, .. } => self.report(asker, seq, Verdict::Answered),
            _ => {}
        }
    }

    /// Handles a nack: a relay reports that the target has not answered yet.
    pub(crate) fn hear_nack(&mut self, seq: u32) {
        self.detector.handle_nack(seq);
    }

    /// Pings `target` on behalf of `asker`, which has requested an indirect probe.
    pub(crate) fn relay_for(
        &mut self,
        now: Now,
        asker: NodeId,
        seq: u32,
        target: NodeId,
        address: SocketAddr,
        rng: &mut ChaCha12Rng,
    ) {
        let reason = Reason::Relay { target, asker, seq };
        self.start_probe(now, reason, address, rng);
    }

    /// Checks on behalf of `asker` whether a member has crashed. The verdict is sent to `asker`.
    pub(crate) fn confirm_for(
        &mut self,
        now: Now,
        asker: NodeId,
        seq: u32,
        subject: Subject,
        rng: &mut ChaCha12Rng,
    ) {
        let Some(entry) = self.table.get(subject.id) else {
            return self.report(asker, seq, Verdict::Silent);
        };
        if entry.info.incarnation > subject.incarnation {
            return self.report(asker, seq, Verdict::Answered);
        }
        if entry.is_crashed() {
            return self.report(asker, seq, Verdict::Refused);
        }
        let address = entry.info.address;
        if self.is_dismissed(now, subject.id, Evidence::Refusal) {
            return self.report(asker, seq, Verdict::Answered);
        }
        let reason = Reason::ConfirmFor {
            subject,
            asker,
            seq,
        };
        self.start_probe(now, reason, address, rng);
    }

    /// Handles the verdict of a witness in one of our crash checks.
    pub(crate) fn hear_report(
        &mut self,
        now: Now,
        seq: u32,
        from: NodeId,
        verdict: Verdict,
        rng: &mut ChaCha12Rng,
    ) {
        if let Some(id) = self.crashes.handle_report(seq, from, verdict) {
            self.judge_crash(now, id, rng);
        }
    }

    /// Called when an address has refused a packet or stream of this node. `pause` is how long a
    /// live member at that address might need to read a ping.
    pub(crate) fn refused(
        &mut self,
        now: Now,
        address: SocketAddr,
        pause: Duration,
        rng: &mut ChaCha12Rng,
    ) {
        let member = self.table.live_at(address).map(|entry| entry.info.id);
        if let Some(id) = member {
            self.damping.refused(now.mono, id);
        }
        let table = &self.table;
        let pings = self
            .detector
            .handle_refusal(now.mono, table, address, member, pause);
        if let Some(pings) = pings {
            for ping in pings {
                self.send_ping(ping);
            }
            return;
        }
        if let Some(id) = member {
            if !self.is_dismissed(now, id, Evidence::Refusal) {
                self.table.note(now, id, Fact::Refused(address));
                self.question(now, id, rng);
            }
        } else if let Some(id) = self.table.silent_at(address) {
            // A failed member might still be running behind a network partition. If its address now
            // refuses our packets, a crash check can prove that the process is dead.
            self.question(now, id, rng);
        }
    }

    /// Starts a crash check, because a member's idle stream to this node has closed without a
    /// goodbye message.
    pub(crate) fn stream_lost(&mut self, now: Now, id: NodeId, rng: &mut ChaCha12Rng) {
        if self.is_live(id) {
            self.crashes.stream_lost(id);
            self.table.note(now, id, Fact::StreamEnded);
            self.question(now, id, rng);
        }
    }

    // --- probes ---

    /// Probes a member at once, without waiting for a round.
    pub(crate) fn look_at(&mut self, now: Now, id: NodeId, rng: &mut ChaCha12Rng) {
        let Some(entry) = self.table.get(id).filter(|entry| entry.is_live()) else {
            return;
        };
        let (reason, address) = (Reason::Round(entry.subject()), entry.info.address);
        if !self.detector.is_probing(reason) {
            self.start_probe(now, reason, address, rng);
        }
    }

    pub(super) fn start_probe(
        &mut self,
        now: Now,
        reason: Reason,
        address: SocketAddr,
        rng: &mut ChaCha12Rng,
    ) {
        // If this node is the only accuser of the target, it probes the target repeatedly, and does
        // not lengthen the timeouts. These probes add no new accusation.
        let target = reason.target();
        let hurried = target.is_some_and(|target| self.suspects.is_ours(target));
        let table = &self.table;
        let ping = self
            .detector
            .start(now.mono, table, reason, address, hurried, rng);
        if let Some(ping) = ping {
            self.send_ping(ping);
        }
    }

    fn send_ping(&mut self, ping: Act) {
        self.probes_sent += 1;
        self.acts.push_back(ping);
    }

    pub(super) fn begin_round(
        &mut self,
        now: Now,
        round_ms: u64,
        spared: Duration,
        rng: &mut ChaCha12Rng,
    ) {
        let target = self.detector.begin_round(now.mono, round_ms, &self.table);
        // If this node is the only accuser of a member, probe that member again. A suspension of
        // this process or a change of its address might have cancelled the earlier probe.
        for id in self.suspects.ours() {
            self.look_at(now, id, rng);
        }
        let listed = target.and_then(|id| self.table.get(id));
        let is_spared = listed.is_some_and(|it| it.info.incarnation.is_within(spared, now.wall_ms));
        if let Some(id) = target.filter(|_| !is_spared) {
            self.look_at(now, id, rng);
        }
    }

    /// Runs the step that is due for the probe `seq`.
    pub(super) fn take_step(&mut self, now: Now, seq: u32, step: Step, rng: &mut ChaCha12Rng) {
        match step {
            Step::PingAgain => {
                if let Some(ping) = self.detector.ping_again(now.mono, &self.table, seq) {
                    self.send_ping(ping);
                }
            }
            Step::Indirect => {
                let acts = self.detector.go_indirect(&self.table, seq, rng);
                self.acts.extend(acts);
            }
            Step::Verdict => {
                if let Some(silence) = self.detector.judge(seq) {
                    self.handle_silence(now, silence, rng);
                }
            }
        }
    }

    /// Handles a probe that got no answer on any path.
    fn handle_silence(&mut self, now: Now, silence: Silence, rng: &mut ChaCha12Rng) {
        let refused = silence.refused;
        match silence.reason {
            Reason::Round(subject) => self.suspect(now, subject, silence, rng),
            Reason::Confirm(subject) => {
                let verdict = self.crashes.verdict_on_silence(subject.id, refused);
                self.crashes.own_verdict(subject.id, verdict);
                if refused {
                    self.confirm_hearsay(now, subject);
                }
            }
            Reason::ConfirmFor {
                subject,
                asker,
                seq,
            } => {
                let verdict = self.crashes.verdict_on_silence(subject.id, refused);
                self.report(asker, seq, verdict);
            }
            Reason::Relay { .. } => {}
            // A newcomer has claimed this address, but no node answers at the address yet. Repeat
            // the probe until the newcomer's claim expires.
            Reason::Claim(newcomer) => {
                if self.claims.is_open(now.mono, newcomer) {
                    self.start_probe(now, silence.reason, silence.address, rng);
                }
            }
            Reason::OwnId => self.meet_rival(now, None),
        }
    }

    // --- suspicions ---

    /// Reports a member as suspect because it did not answer our probe. Does nothing if
    /// `is_dismissed` decides to ignore the missing answer.
    fn suspect(&mut self, now: Now, subject: Subject, silence: Silence, rng: &mut ChaCha12Rng) {
        let id = subject.id;
        self.probes_failed += 1;
        if self.is_dismissed(now, id, Evidence::Silence) {
            return;
        }
        // Healthy relays send a nack if the target does not answer. If no nack has arrived, this
        // node itself might have the problem.
        if silence.nacks == 0 && !self.suspects.is_ours(id) {
            self.detector.note_own_fault();
        }
        let fact = Fact::ProbeTimeout {
            address: silence.address,
            relays: silence.relays as u8,
            nacks: u8::try_from(silence.nacks).unwrap_or(u8::MAX),
        };
        self.table.note(now, id, fact);
        self.suspects.looked(now.mono, id, false);
        self.accuse(now, subject);
        // Probe the suspect again, because a live suspect includes its refutation in its ack. If
        // only a few packets reach this node, the refutation might not arrive in any other way.
        if self.suspects.is_ours(id) {
            self.look_at(now, id, rng);
        }
    }

    fn accuse(&mut self, now: Now, subject: Subject) {
        let known = self.table.get(subject.id).map(Entry::subject);
        if self.suspects.is_quiet(now.mono) || known != Some(subject) {
            return;
        }
        if self.hear_suspect(now, subject, self.table.me()) == Heard::News {
            self.acts.push_back(Act::Accuse(vec![subject]));
        }
    }

    /// Marks a suspected member as failed if it has not refuted the suspicion in time.
    pub(super) fn judge_suspects(&mut self, now: Now) {
        let expired = self.suspects.expired(now.mono).into_iter();
        let expired = expired.filter_map(|id| self.table.get(id).map(Entry::subject));
        let mut dead: Vec<Subject> = expired.collect();
        let me = self.table.me();
        dead.retain(|subject| {
            // Every node reaches its own verdict on a guarded manager. One rumor is enough.
            let is_spread = self.hearsay.contains_key(&subject.id);
            self.hear_failed(now, *subject, me, Cause::Silence) == Heard::News && !is_spread
        });
        if !dead.is_empty() {
            self.acts.push_back(Act::Declare(dead, Cause::Silence));
        }
    }

    /// Whether to ignore this evidence that a member is dead. The evidence is ignored if the member
    /// still sends packets and earlier evidence of this kind turned out to be wrong. In that case,
    /// the member's address is probably wrong or blocked.
    pub(super) fn is_dismissed(&mut self, now: Now, id: NodeId, evidence: Evidence) -> bool {
        if self.bugs.has(Bug::Undamped) || !self.damping.dismisses(now.mono, id, evidence) {
            return false;
        }
        if self.damping.tell_once(id) {
            let from = self.damping.source(id);
            self.table.note(now, id, Fact::Unreachable(from));
            self.tell(id, |member| Event::MemberUnreachable { member, from });
        }
        true
    }

    // --- crashes ---

    /// Begins to check whether a member has crashed.
    fn question(&mut self, now: Now, id: NodeId, rng: &mut ChaCha12Rng) {
        if self.crashes.has(id) {
            return self.judge_crash(now, id, rng);
        }
        if self.suspects.is_quiet(now.mono) || self.leaving || self.crashes.is_full() {
            return;
        }
        let questioned = |entry: &&Entry| {
            entry.is_live() || (entry.state == MemberState::Failed && !entry.is_crashed())
        };
        let Some(entry) = self.table.get(id).filter(questioned) else {
            return;
        };
        let (subject, address) = (entry.subject(), entry.info.address);
        let live = self.table.live().len() + usize::from(!entry.is_live());
        self.crashes.question(now.mono, subject, live);
        self.start_probe(now, Reason::Confirm(subject), address, rng);
        self.judge_crash(now, id, rng);
    }

    /// Evaluates all open crash checks.
    pub(super) fn judge_crashes(&mut self, now: Now, rng: &mut ChaCha12Rng) {
        for id in self.crashes.ids() {
            self.judge_crash(now, id, rng);
        }
    }

    fn judge_crash(&mut self, now: Now, id: NodeId, rng: &mut ChaCha12Rng) {
        let Some(crash) = self.crashes.judge(now.mono, id) else {
            return;
        };
        match crash.outcome {
            Outcome::Open => {
                let asked = self.crashes.ask_witnesses(now.mono, &self.table, id, rng);
                self.acts.extend(asked);
            }
            Outcome::Alive => {
                self.damping.survived(now.mono, id);
                self.table.note(now, id, Fact::Answered);
            }
            Outcome::Crashed => self.declare_crashed(now, crash.subject),
            // The check has timed out, perhaps because all witnesses have crashed, too. But if the
            // member has a loopback address and that address has refused our ping, the crash is
            // proven without witnesses.
            Outcome::Undecided if crash.refused && self.is_on_loopback(id) => {
                self.declare_crashed(now, crash.subject);
            }
            Outcome::Undecided => {
                if !self.is_dismissed(now, id, Evidence::Silence) {
                    self.accuse(now, crash.subject);
                }
            }
        }
    }

    fn declare_crashed(&mut self, now: Now, subject: Subject) {
        self.table.note(now, subject.id, Fact::Crashed);
        if self.hear_failed(now, subject, self.table.me(), Cause::Crash) == Heard::News {
            self.acts
                .push_back(Act::Declare(vec![subject], Cause::Crash));
        }
    }

    /// Whether the member has a loopback address. A refusal from such an address is
    /// reliable: it comes from our own kernel, which knows all open ports.
    fn is_on_loopback(&self, id: NodeId) -> bool {
        if self.bugs.has(Bug::LoneRefusal) {
            return true;
        }
        let address = self.table.get(id).map(|entry| entry.info.address.ip());
        address.is_some_and(|ip| ip.to_canonical().is_loopback())
    }

    fn report(&mut self, to: NodeId, seq: u32, verdict: Verdict) {
        self.acts.push_back(Act::Report { to, seq, verdict });
    }
}
