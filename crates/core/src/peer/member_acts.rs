//! Member acts: carries out the actions that the membership component requests.

use super::Peer;
use crate::clock::Now;
use crate::membership::{Act, Cause};
use crate::types::{Event, ForgetReason, Known, MemberState};
use crate::wire::{self, Body, MemberRecord, Path, Relay};

/// Maximum number of members in one rumor. Each takes about 30 bytes, so the
/// rumor fits into a packet.
const SUBJECTS_MAX: usize = 24;

impl Peer {
    pub(super) fn drain_acts(&mut self, now: Now) {
        while let Some(act) = self.membership.poll() {
            self.act(now, act);
        }
    }

    fn act(&mut self, now: Now, act: Act) {
        let mut packet = self.outbox.packer.empty();
        match act {
            Act::Ping {
                to,
                seq,
                again,
                target,
                accused,
            } => {
                packet.brief = target.is_some();
                packet.digest = Some(self.digest(seq));
                packet.probe.ping = Some(seq);
                packet.members.records.extend(accused);
                let (by_packet, by_stream) = match target {
                    Some(target) => self.outbox.detours.probe_paths(self.outbox.present, target),
                    None => (true, false),
                };
                if by_stream {
                    self.send(Path::Packet(to), target, packet.clone());
                }
                // Send a repeated ping by UDP even if the member's traffic uses a stream. The
                // stream may be stuck, and UDP may work again.
                if by_packet || again {
                    self.send_packet(to, target, packet);
                }
            }
            Act::Relay {
                via,
                seq,
                target,
                address,
            } => {
                packet.probe.relay = Some(Relay {
                    seq,
                    target,
                    address,
                });
                // Digests ignore suspicions, so nothing else makes up for a lost accusation.
                let accused = self.membership.accused_by_us_alone(target);
                packet.members.records.extend(accused);
                self.send_to(via, packet);
            }
            Act::StreamPing {
                to,
                seq,
                target,
                accused,
            } => {
                packet.probe.ping = Some(seq);
                packet.members.records.extend(accused);
                packet.stream = Some(wire::Purpose::Probe);
                self.open_stream(to, Some(target), packet);
            }
            Act::AckFor { asker, seq } => {
                packet.probe.ack = Some(seq);
                self.send_to(asker, packet);
            }
            Act::NackFor { asker, seq } => {
                packet.probe.nack = Some(seq);
                self.send_to(asker, packet);
            }
            Act::AskConfirm { who, seq, subject } => {
                packet.probe.confirm = Some(wire::Confirm { seq, subject });
                self.send_to(who, packet);
            }
            Act::Report { to, seq, verdict } => {
                packet.probe.report = Some(wire::Report { seq, verdict });
                self.send_to(to, packet);
            }
            Act::Accuse(subjects) => self.originate(now, Body::Suspect(subjects)),
            // Split a long list of members into several rumors, so that each rumor fits into a
            // packet.
            Act::Declare(subjects, cause) => {
                for some in subjects.chunks(SUBJECTS_MAX) {
                    let body = match cause {
                        Cause::Silence => Body::Failed(some.to_vec()),
                        Cause::Crash => Body::Crashed(some.to_vec()),
                    };
                    self.originate(now, body);
                }
            }
            Act::Refute => self.refute(now),
            Act::Moved(id) => {
                self.outbox.detours.forget(id);
                self.close_all(self.streams.with(id));
            }
            Act::Greet(address) => self.greet_back(address),
            Act::Warn(info) => {
                let (id, state) = (info.id, MemberState::Alive);
                packet.members.records.push(MemberRecord { info, state });
                self.send_to(id, packet);
            }
            Act::Tell(event) => self.member_event(now, event),
        }
    }

    /// Tells all nodes that this node is alive, with its new, higher
    /// incarnation.
    fn refute(&mut self, now: Now) {
        self.persist(true);
        let info = self.membership.myself().clone();
        self.originate(now, Body::Alive(info));
    }

    /// Reports a change of the view to discovery, to the streams and to the
    /// application.
    fn member_event(&mut self, now: Now, event: Event) {
        match &event {
            Event::MemberAlive(member) => {
                // The member may be a new process with another clock, so discard what we
                // know about its clock.
                self.entries.gate_mut().forget(member.id);
                // If no peer has reported its wall-clock time yet, ask the first few members for
                // their time.
                if self.entries.gate_mut().asks(member.id) {
                    self.membership.ask_time(true);
                    self.membership.look_at(now, member.id, &mut self.rng);
                }
                self.discovery.met(Known {
                    id: member.id,
                    address: member.address,
                });
                self.member_sync.newcomer.met_somebody(now.mono);
            }
            Event::MemberLeft(member) => {
                self.entries.gate_mut().forget(member.id);
                self.outbox.detours.forget(member.id);
                self.discovery.unmeet(member.id);
            }
            Event::MemberSuspect(member) => {
                self.outbox.counters.suspicions += 1;
                // The accuser may have kept the rumor from the manager. A ping tells it.
                if [self.config.id, member.id]
                    .iter()
                    .all(|id| self.membership.is_guarded(*id))
                {
                    self.membership.look_at(now, member.id, &mut self.rng);
                }
            }
            Event::MemberFailed(member) => {
                self.outbox.counters.failures += 1;
                self.entries.gate_mut().forget(member.id);
                self.outbox.detours.forget(member.id);
                self.close_all(self.streams.with(member.id));
            }
            Event::MemberForgotten { member, reason } => {
                self.entries.gate_mut().forget(member.id);
                self.outbox.detours.forget(member.id);
                self.close_all(self.streams.with(member.id));
                if *reason != ForgetReason::Reaped {
                    self.discovery.unmeet(member.id);
                }
            }
            _ => {}
        }
        self.streams.view_changed(now.mono);
        self.outbox.tell(event);
    }
}
