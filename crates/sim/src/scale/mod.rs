//! Scale: measures clusters with thousands of nodes.
//!
//! The stages run one after another. First all nodes start at the same time, and join through the
//! first node. Then nodes publish events, one event at a time. After an idle time, members are
//! killed, and then other members leave. Finally, new nodes join at the same time. [`Figures`]
//! records how long each node needed to learn of each change. These results do not depend on the
//! speed of the machine.

mod figures;
mod memberlist;
mod parameters;
mod plot;
mod stages;
mod stalls;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::{Event, Incarnation, Key, Keyring, Mono, NodeId};

use crate::dice::Dice;
use crate::host::Place;
use crate::trace::Trace;
use crate::world::{Habitat, News, World};
pub use figures::{Figures, Tally, Times};
pub use memberlist::memberlist;
pub use parameters::Scale;
pub use plot::plot;
use stalls::Stalls;

/// The progress of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The current stage.
    pub stage: &'static str,
    /// The fraction of this stage that is finished, from 0 to 1.
    pub done: f64,
    /// Virtual time.
    pub now: Mono,
}

/// Number of simulation steps between two progress reports.
const STEPS_PER_REPORT: u64 = 20_000;

/// Runs the simulation, and regularly reports its progress.
pub fn run(scale: &Scale, progress: &mut dyn FnMut(Progress)) -> Figures {
    let mut run = Run::new(scale, progress);
    run.boot();
    run.spread();
    run.idle();
    run.kill();
    run.leave();
    run.join();
    run.finish()
}

/// A running simulation.
struct Run<'a> {
    scale: &'a Scale,
    world: World,
    dice: Dice,
    began: Mono,
    /// The ids of all nodes that ever started, with their hosts.
    places: BTreeMap<NodeId, Place>,
    /// The nodes that are running. Nodes that the simulation has killed or asked to leave are not
    /// included.
    living: Vec<Place>,
    stalls: Stalls,
    /// Running nodes that another node wrongly reported as failed.
    false_failed: BTreeSet<(NodeId, Incarnation)>,
    /// Running nodes that another node wrongly suspected.
    false_suspected: BTreeSet<(NodeId, Incarnation)>,
    figures: Figures,
    progress: &'a mut dyn FnMut(Progress),
    steps: u64,
    stage: &'static str,
}

impl<'a> Run<'a> {
    fn new(scale: &'a Scale, progress: &'a mut dyn FnMut(Progress)) -> Self {
        let mut world = World::new(scale.seed);
        world.network.latency = scale.latency;
        world.network.loss_ppm = scale.loss_ppm;
        world.network.multicast = false;
        world.network.evidence = scale.evidence;
        world.probe_interval = scale.probe_interval;
        world.tuning = scale.tuning;
        world.trace = Trace::inputs();
        let mut dice = world.dice.fork();
        Self {
            stalls: Stalls::new(dice.fork()),
            began: world.now(),
            world,
            dice,
            places: BTreeMap::new(),
            living: Vec::new(),
            false_failed: BTreeSet::new(),
            false_suspected: BTreeSet::new(),
            figures: Figures::of(scale),
            scale,
            progress,
            steps: 0,
            stage: "",
        }
    }

    fn finish(mut self) -> Figures {
        let stalled = |(id, _): &&(NodeId, Incarnation)| self.stalls.has(self.places[id]);
        let apart = |lives: &BTreeSet<(NodeId, Incarnation)>| {
            let sick = lives.iter().filter(stalled).count();
            (lives.len() - sick, sick)
        };
        (self.figures.false_failed, self.figures.stalled_failed) = apart(&self.false_failed);
        (self.figures.false_suspected, self.figures.stalled_suspected) =
            apart(&self.false_suspected);
        self.figures.virtual_time = self.world.now() - self.began;
        self.figures.trace_hash = self.world.trace.fingerprint().unwrap_or_default();
        self.figures.sort();
        self.figures
    }

    /// Builds a host and starts its node. If `through` is set, the node joins through that host.
    fn start(&mut self, through: Option<Place>) -> Place {
        let name = format!("n{}", self.world.hosts().len());
        let keys = if self.scale.sealed {
            key()
        } else {
            Keyring::default()
        };
        let place = self.world.build(Habitat {
            keys,
            ..Habitat::named(&name)
        });
        let joins = through.map(|other| self.world.host(other).address);
        let host = self.world.host_mut(place);
        host.joins.extend(joins);
        host.cost = self.scale.input_cost;
        host.merge_cost = self.scale.merge_cost;
        self.places.insert(host.id, place);
        self.living.push(place);
        self.world.start(place);
        place
    }

    /// Removes a random node from `living` and returns it. Never selects the first node or
    /// an overloaded node.
    fn take_one(&mut self) -> Option<Place> {
        let well: Vec<usize> = (1..self.living.len())
            .filter(|at| !self.stalls.has(self.living[*at]))
            .collect();
        let at = *self.dice.pick(&well)?;
        Some(self.living.swap_remove(at))
    }

    fn begin(&mut self, stage: &'static str) {
        self.stage = stage;
        self.report(0.0);
    }

    fn report(&mut self, done: f64) {
        let now = self.world.now();
        (self.progress)(Progress {
            stage: self.stage,
            done,
            now,
        });
    }

    /// Runs the world, and passes each event that a node reports to `heard`. Returns `true`
    /// as soon as `heard` returns `true`. Returns `false` if `span` elapses first.
    fn until(&mut self, span: Duration, mut heard: impl FnMut(&World, &News) -> bool) -> bool {
        let start = self.world.now();
        let end = start + span;
        loop {
            let next = self.stalls.next_at().map_or(end, |at| at.min(end));
            if !self.world.step(next) {
                let gap = next.saturating_sub(self.world.now());
                self.world.run(gap);
                self.stalls.act(&mut self.world);
                if next == end {
                    return false;
                }
            }
            self.steps += 1;
            if self.steps.is_multiple_of(STEPS_PER_REPORT) {
                let passed = (self.world.now() - start).as_secs_f64();
                self.report(passed / span.as_secs_f64());
            }
            if self.world.news.is_empty() {
                continue;
            }
            let mut complete = false;
            let mut news = std::mem::take(&mut self.world.news);
            for told in news.drain(..) {
                self.look_for_mistakes(&told);
                complete |= heard(&self.world, &told);
            }
            // Reuse the allocation of the list for the next events.
            if self.world.news.is_empty() {
                self.world.news = news;
            }
            if complete {
                return true;
            }
        }
    }

    fn pass(&mut self, span: Duration) {
        self.until(span, |_, _| false);
    }

    fn look_for_mistakes(&mut self, news: &News) {
        let (member, lives) = match &news.event {
            Event::MemberFailed(member) => (member, &mut self.false_failed),
            Event::MemberSuspect(member) => (member, &mut self.false_suspected),
            _ => return,
        };
        let place = self.places.get(&member.id);
        if place.is_some_and(|place| self.living.contains(place)) {
            lives.insert((member.id, member.incarnation));
        }
    }
}

fn key() -> Keyring {
    let key = Key::from_slice(&[7; 32]).expect("32 bytes are a key");
    Keyring::new(vec![key]).expect("one key is a keyring")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn small() -> Scale {
        Scale {
            nodes: 30,
            loss_ppm: 20_000,
            kill: 2,
            leave: 2,
            join: 3,
            ..Scale::default()
        }
    }

    #[test]
    fn every_stage_is_measured_and_one_seed_gives_one_result() {
        let figures = run(&small(), &mut |_| ());
        assert_eq!(figures.join.len(), 30);
        assert_eq!(figures.spread.len(), 10 * 29);
        assert_eq!(figures.detect.len(), 29 + 28);
        assert_eq!(figures.leave.len(), 27 + 26);
        assert_eq!(figures.newcomers.len(), 3);
        assert_eq!(figures.false_failed, 0);
        assert!(figures.bytes_per_node_s > 100.0);
        assert_eq!(figures, run(&small(), &mut |_| ()));
        let other = Scale { seed: 2, ..small() };
        assert_ne!(figures.trace_hash, run(&other, &mut |_| ()).trace_hash);
    }

    #[test]
    fn who_knows_the_others_from_the_start_needs_no_boot() {
        let acquainted = Scale {
            acquainted: true,
            ..small()
        };
        let figures = run(&acquainted, &mut |_| ());
        assert_eq!(figures.join.len(), 0);
        assert_eq!(figures.spread.len(), 10 * 29);
        let last = figures.spread.last().expect("news");
        assert!(*last < Duration::from_secs(1), "{last:?}");
        assert_eq!(figures.detect.len(), 29 + 28);
    }

    /// Checks that the results show when a live member was wrongly reported as failed. The test
    /// sets a very short suspicion timeout. So if a node stalls for a few seconds, other nodes
    /// report it as failed.
    #[test]
    fn whoever_is_called_dead_and_lives_is_counted() {
        let mut hasty = Scale {
            stalled: 3,
            idle: Duration::from_secs(60),
            ..small()
        };
        hasty.tuning.suspicion_min = Duration::from_millis(1);
        hasty.tuning.suspicion_max_times = 1;
        let figures = run(&hasty, &mut |_| ());
        assert!(figures.stalled_failed > 0);
        assert!(figures.stalled_suspected >= figures.stalled_failed);
    }
}
