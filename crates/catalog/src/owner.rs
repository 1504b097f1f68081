//! Owner: the instances that are registered at one node, with the state of their checks.
//!
//! This list is the truth about them. The shared entries only follow it.

mod checks;
mod definitions;
mod holds;
mod own;
mod saved;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dui_core::{Mono, Now};

use crate::check_state::{CheckState, short};
use crate::definition::{CHECKS_MAX, Definition, Invalid};
use crate::news::{self, News, statuses};
use crate::record::{Instance, Slot, Status};
use own::Own;
pub use own::{Origin, Registered, Serial};
use saved::SavedInstance;
pub use saved::{Amendments, Saved};

const INSTANCES_MAX: Slot = 1_000;
/// Checks other than TTLs. Each can keep a socket or a process open.
const RUNNING_CHECKS_MAX: usize = 1_000;
/// How long a restarted node waits for the holder of an instance.
const HOLDER_RETURNS: Duration = Duration::from_secs(5);
/// How long the holders that have returned wait for the others.
const HOLDERS_GATHER: Duration = Duration::from_secs(1);
/// With more, the copies of a node's checks could make a record too large to be read.
const COPIED_NOTES_BYTES_MAX: usize = 256;
const NO_RESULT: &str = "it has no result yet";

/// Why a change was refused. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refused {
    /// The request is not valid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// This node has no such instance or check.
    #[error("this node has nothing with this id: ask the node at which it was registered")]
    Unknown,
    /// A running process holds the instance.
    #[error("a running process holds this id: stop that process, or use maintenance")]
    Held,
    /// The instance is in the node's configuration.
    #[error("this id is in the node's settings file: change it there, or use maintenance")]
    Configured,
    /// A limit of the node is reached.
    #[error(
        "a node has at most {INSTANCES_MAX} instances, and runs at most {RUNNING_CHECKS_MAX} checks: deregister some, or use another node"
    )]
    Full,
}

/// The instances of this node.
#[derive(Debug, Default)]
pub struct Owner {
    own: BTreeMap<Slot, Own>,
    slots: BTreeMap<String, Slot>,
    /// The slot of each check, and its position in the instance.
    checks: BTreeMap<String, (Slot, usize)>,
    /// The slots that stand for checks of the node.
    of_node: BTreeSet<Slot>,
    running_checks: usize,
    maintenance: Option<String>,
    timers: BTreeSet<(Mono, Slot)>,
    gathers_until: Option<Mono>,
    serial: Serial,
    /// The slots whose entries may be out of date.
    pub(crate) dirty: BTreeSet<Slot>,
    /// The ids that were registered or removed since [`Self::take_redefined`].
    redefined: BTreeSet<String>,
    edition: u64,
    pub(crate) zone: String,
    pub(crate) news: VecDeque<News>,
    /// The wall clock at the time zero, and at the latest registration.
    epoch_ms: u64,
    latest_ms: u64,
}

impl Owner {
    // --- getters ---

    /// The instance with this id.
    pub fn get(&self, id: &str) -> Option<&Registered> {
        Some(&self.own[self.slots.get(id)?].registered)
    }

    /// The instance that has the check with this id.
    pub fn of_check(&self, id: &str) -> Option<&Registered> {
        Some(&self.own[&self.checks.get(id)?.0].registered)
    }

    /// The instance with this id, as it is to be published.
    pub fn instance(&self, id: &str) -> Option<Instance> {
        self.record(*self.slots.get(id)?)
    }

    /// All instances, as they are to be published.
    pub fn instances(&self) -> impl Iterator<Item = Instance> {
        self.instances_where(|_| true)
    }

    /// The same for those that are `wanted`.
    #[doc(hidden)]
    pub fn instances_where(
        &self,
        wanted: impl Fn(&Definition) -> bool,
    ) -> impl Iterator<Item = Instance> {
        let all = self.own.iter().filter(move |(slot, own)| {
            !self.of_node.contains(slot) && wanted(&own.registered.definition)
        });
        all.filter_map(|(slot, _)| self.record(*slot))
    }

    /// The reason, while the whole node is in maintenance.
    pub fn maintenance(&self) -> Option<&str> {
        self.maintenance.as_deref()
    }

    /// Whether the node has just restarted, and expects more holders. Held instances then count
    /// again all at once, because the first would take all requests from the last resorts.
    pub fn is_gathering(&self) -> bool {
        self.gathers_until.is_some()
    }

    /// A number that rises whenever [`Self::saved`] changes.
    pub fn edition(&self) -> u64 {
        self.edition
    }

    /// Whether [`Self::take_redefined`] has something.
    pub fn has_redefined(&self) -> bool {
        !self.redefined.is_empty()
    }

    /// What a restart needs.
    pub fn saved(&self) -> Saved {
        let saved = |own: &Own| SavedInstance {
            definitions: own.definitions.clone(),
            origin: own.registered.origin,
            maintenance: own.maintenance.clone(),
            times: Some(own.times),
        };
        Saved {
            instances: self
                .own
                .iter()
                .map(|(slot, own)| (*slot, saved(own)))
                .collect(),
            maintenance: self.maintenance.clone(),
        }
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.own.keys().copied()
    }

    pub(crate) fn record(&self, slot: Slot) -> Option<Instance> {
        let own = self.own.get(&slot)?;
        let it = &own.registered.definition;
        // With the node's checks in each record, nodes that do not know such checks obey them too.
        let of_node = self.of_node.iter().filter(|_| it.check_of_node().is_none());
        let of_node = of_node.flat_map(|slot| self.own[slot].results());
        let checks = own.results().chain(of_node.map(|mut it| {
            it.notes
                .truncate(it.notes.floor_char_boundary(COPIED_NOTES_BYTES_MAX));
            it
        }));
        Some(Instance {
            name: it.name.clone(),
            id: it.id(),
            address: it.address.clone().unwrap_or_default(),
            port: it.port.into(),
            tags: it.tags.clone(),
            meta: it.meta.clone(),
            weight: it.weight.unwrap_or(1).into(),
            warning_weight: it.warning_weight.unwrap_or(1).into(),
            checks: checks.collect(),
            maintenance: own.maintenance.clone(),
            node_maintenance: self.maintenance.clone(),
            awaits_holder: own.vacant_until.is_some()
                || self.is_gathering() && own.registered.origin == Origin::Holder,
            tagged_addresses: it.tagged_addresses.clone(),
            created_ms: own.times.0,
            modified_ms: own.times.1,
            enable_tag_override: it.enable_tag_override,
            zone: self.zone.clone(),
        })
    }

    // --- commands ---

    /// Adds an instance, or replaces the one with its id. Checks that stay keep their status.
    /// Holders with equal definitions share their instance.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn register(
        &mut self,
        now: Mono,
        definition: Definition,
        origin: Origin,
    ) -> Result<Serial, Refused> {
        if origin != Origin::Config {
            definition.validate()?;
        }
        self.admit(now, definition, origin)
    }

    fn admit(
        &mut self,
        now: Mono,
        definition: Definition,
        origin: Origin,
    ) -> Result<Serial, Refused> {
        let taken = self.slots.get(&definition.id()).copied();
        if origin != Origin::Client
            && definition
                .checks
                .iter()
                .any(|it| it.deregister_after.is_some())
        {
            let why =
                "an instance that is held or in the settings file cannot have deregister_after";
            return Err(Invalid(why.into()).into());
        }
        if origin != Origin::Config {
            if definition.checks.iter().any(|it| it.command.is_some()) {
                let why = "only the node's settings file can have a check with a command: use http, tcp, grpc or ttl";
                return Err(Invalid(why.into()).into());
            }
            let joins = |slot| origin == Origin::Holder && self.is_shared(slot, &definition);
            let replaced = taken.filter(|slot| !joins(*slot));
            replaced.map_or(Ok(()), |slot| self.check_free(slot))?;
        }
        let slot = taken.or_else(|| self.free_slot()).ok_or(Refused::Full)?;
        let serial = self.put(now, slot, Arc::new(definition), origin)?;
        if origin == Origin::Holder {
            self.edit(slot, |own| own.holders += 1);
        }
        self.gather(now);
        Ok(serial)
    }

    /// Removes an instance that a client has registered.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn deregister(&mut self, id: &str) -> Result<Instance, Refused> {
        let slot = *self.slots.get(id).ok_or(Refused::Unknown)?;
        self.check_free(slot)?;
        self.end(slot, "a client has deregistered it")
            .ok_or(Refused::Unknown)
    }

    /// Makes these the instances of the configuration. Returns the id of each refused one, and why.
    pub fn configure(&mut self, now: Mono, definitions: Vec<Definition>) -> Vec<(String, Refused)> {
        let wanted: BTreeSet<String> = definitions.iter().map(Definition::id).collect();
        let mut gone = self.slots.clone();
        gone.retain(|id, slot| {
            self.own[slot].registered.origin == Origin::Config && !wanted.contains(id)
        });
        for slot in gone.into_values() {
            self.end(slot, "it has left the node's settings");
        }
        let refusal =
            |it: Definition| Some((it.id(), self.register(now, it, Origin::Config).err()?));
        definitions.into_iter().filter_map(refusal).collect()
    }

    /// Begins the maintenance of an instance, or ends it if there is no `reason`.
    ///
    /// # Errors
    /// [`Refused::Unknown`].
    pub fn set_maintenance(&mut self, id: &str, reason: Option<&str>) -> Result<(), Refused> {
        let slot = *self.slots.get(id).ok_or(Refused::Unknown)?;
        self.edit(slot, |own| own.maintenance = reason.map(short));
        self.edition += 1;
        Ok(())
    }

    /// The same for all instances of this node, also for later ones.
    pub fn set_node_maintenance(&mut self, reason: Option<&str>) {
        self.maintenance = reason.map(short);
        self.dirty.extend(self.own.keys());
        self.edition += 1;
    }

    /// Takes the heartbeat of the TTL check with this id.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn heartbeat(
        &mut self,
        now: Mono,
        check: &str,
        status: Status,
        note: &str,
    ) -> Result<(), Refused> {
        let (slot, at) = *self.checks.get(check).ok_or(Refused::Unknown)?;
        let ttl = self.own[&slot].registered.definition.checks[at].ttl;
        let ttl = ttl.ok_or_else(|| Invalid("only a check with a ttl takes heartbeats".into()))?;
        self.edit(slot, |own| {
            own.checks[at].report(now, status, note);
            own.checks[at].expect_heartbeat(now + ttl);
        });
        Ok(())
    }

    /// Takes the result of a check that the node has run for the registration `serial`.
    pub fn report(&mut self, now: Mono, check: &str, serial: Serial, status: Status, reason: &str) {
        if self.of_check(check).is_some_and(|it| it.serial == serial) {
            let (slot, at) = self.checks[check];
            self.edit(slot, |own| {
                own.checks[at].run(now, &own.registered.definition.checks[at], status, reason);
            });
        }
    }

    /// The ids whose checks the node must start again, or stop.
    pub fn take_redefined(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.redefined)
    }

    /// Takes over the instances of an earlier run. Their checks keep the `published` status. After
    /// a reboot there is none, and no holder.
    pub(crate) fn restore<'a>(
        &mut self,
        now: Mono,
        saved: Saved,
        published: Option<impl Fn(Slot) -> Option<&'a Instance>>,
    ) {
        self.maintenance = saved.maintenance;
        for (slot, it) in saved.instances {
            let is_held = it.origin == Origin::Holder;
            if is_held && published.is_none()
                || self
                    .put(now, slot, it.definitions.whole(), it.origin)
                    .is_err()
            {
                continue;
            }
            if is_held {
                self.gathers_until = Some(now + HOLDERS_GATHER);
            }
            let earlier = published.as_ref().and_then(|published| published(slot));
            self.edit(slot, |own| {
                own.maintenance = it.maintenance;
                own.times = it.times.unwrap_or(own.times);
                own.vacant_until = is_held.then_some(now + HOLDER_RETURNS);
                let definition = &own.registered.definition;
                for ((id, check), state) in definition
                    .check_ids()
                    .zip(&definition.checks)
                    .zip(&mut own.checks)
                {
                    let result = earlier.and_then(|it| it.checks.iter().find(|it| it.id == id));
                    *state = match result {
                        Some(result) => CheckState::restored(now, result),
                        None => CheckState::new(now, Status::Critical, NO_RESULT),
                    };
                    check.ttl.inspect(|ttl| state.expect_heartbeat(now + *ttl));
                }
            });
        }
    }

    // --- time ---

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let first = self.timers.first().map(|(at, _)| *at);
        first.into_iter().chain(self.gathers_until).min()
    }

    pub(crate) fn tick(&mut self, now: Mono) {
        self.gather(now);
        while let Some(&(_, slot)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.edit(slot, |own| {
                own.checks.iter_mut().for_each(|it| it.tick(now))
            });
            let own = &self.own[&slot];
            if own.vacant_until.is_some_and(|end| end <= now) {
                self.end(slot, "its holder has not returned after the node's restart");
            } else if own.end().is_some_and(|end| end <= now) {
                self.end(
                    slot,
                    "a check was critical for the time in deregister_after",
                );
            }
        }
    }

    pub(crate) fn set_clock(&mut self, now: Now) {
        self.epoch_ms = now.wall_ms.saturating_sub(now.mono.as_millis() as u64);
    }

    /// Makes news of a record that is about to be published, if its status has changed.
    pub(crate) fn tell(&mut self, slot: Slot, record: &Instance) {
        let told = self
            .own
            .get_mut(&slot)
            .and_then(|own| own.told.replace(statuses(record)));
        if told.is_some_and(|told| told != statuses(record)) {
            news::push(&mut self.news, News::changed(record));
        }
    }

    // --- helpers ---

    fn gather(&mut self, now: Mono) {
        let are_back = || self.own.values().all(|it| it.vacant_until.is_none());
        if self
            .gathers_until
            .is_some_and(|end| end <= now || are_back())
        {
            self.gathers_until = None;
            self.dirty.extend(self.own.keys());
        }
    }

    fn check_free(&self, slot: Slot) -> Result<(), Refused> {
        let own = &self.own[&slot];
        match own.registered.origin {
            Origin::Config => Err(Refused::Configured),
            Origin::Holder if own.vacant_until.is_none() => Err(Refused::Held),
            Origin::Holder | Origin::Client => Ok(()),
        }
    }

    fn free_slot(&self) -> Option<Slot> {
        let mut taken = self.own.keys();
        (0..INSTANCES_MAX).find(|slot| taken.next() != Some(slot))
    }

    fn put(
        &mut self,
        now: Mono,
        slot: Slot,
        definition: Arc<Definition>,
        origin: Origin,
    ) -> Result<Serial, Refused> {
        definition.validate_own()?;
        let is_of_node = definition.check_of_node().is_some();
        if is_of_node && self.of_node.len() >= CHECKS_MAX && !self.of_node.contains(&slot) {
            return Err(
                Invalid(format!("a node has at most {CHECKS_MAX} checks of its own")).into(),
            );
        }
        let ids: Vec<String> = definition.check_ids().collect();
        if let Some(id) = ids
            .iter()
            .find(|id| self.checks.get(*id).is_some_and(|it| it.0 != slot))
        {
            return Err(Invalid(format!(
                "another instance or the node has a check with the id {id:?}"
            ))
            .into());
        }
        let replaced = self
            .own
            .get(&slot)
            .map_or(0, |own| running(&own.registered.definition));
        if self.running_checks - replaced + running(&definition) > RUNNING_CHECKS_MAX {
            return Err(Refused::Full);
        }
        let is_same =
            |own: &&Own| own.registered.definition == definition && own.registered.origin == origin;
        // Its checks go on. If they began again, a client that repeats its registration would keep
        // a slow one from ever ending.
        if let Some(serial) = self
            .own
            .get(&slot)
            .filter(is_same)
            .map(|own| own.registered.serial)
        {
            self.edit(slot, |own| own.register(now));
            return Ok(serial);
        }
        let earlier = self.remove(slot);
        self.edition += 1;
        let checks = ids.iter().zip(&definition.checks).map(|(id, check)| {
            let kept = earlier
                .as_ref()
                .and_then(|own| own.state_of(id, check.kind()));
            kept.cloned().unwrap_or_else(|| {
                let status = check.status.unwrap_or(Status::Critical);
                let mut state = CheckState::new(now, status, NO_RESULT);
                check.ttl.inspect(|ttl| state.expect_heartbeat(now + *ttl));
                state
            })
        });
        let checks = checks.collect();
        self.serial.0 += 1;
        self.running_checks += running(&definition);
        self.checks
            .extend(ids.into_iter().enumerate().map(|(at, id)| (id, (slot, at))));
        self.slots.insert(definition.id(), slot);
        self.redefined.insert(definition.id());
        self.latest_ms = (self.latest_ms + 1).max(self.epoch_ms + now.as_millis() as u64);
        if is_of_node {
            self.of_node.insert(slot);
            self.dirty.extend(self.own.keys());
        }
        let mut own = Own {
            definitions: definition.clone().into(),
            registered: Registered {
                definition,
                origin,
                serial: self.serial,
            },
            checks,
            holders: 0,
            is_alone: false,
            times: (
                earlier.as_ref().map_or(self.latest_ms, |own| own.times.0),
                self.latest_ms,
            ),
            told: earlier.as_ref().and_then(|own| own.told),
            maintenance: earlier.and_then(|own| own.maintenance),
            vacant_until: None,
        };
        own.register(now);
        self.timers.extend(own.deadline().map(|at| (at, slot)));
        self.own.insert(slot, own);
        self.dirty.insert(slot);
        Ok(self.serial)
    }

    /// Removes an instance for good. Returns its last state.
    fn end(&mut self, slot: Slot, why: &str) -> Option<Instance> {
        let last = self.record(slot)?;
        news::push(&mut self.news, News::removed(&last, why));
        self.remove(slot);
        Some(last)
    }

    fn remove(&mut self, slot: Slot) -> Option<Own> {
        let own = self.own.remove(&slot)?;
        if self.of_node.remove(&slot) {
            self.dirty.extend(self.own.keys());
        }
        let definition = &own.registered.definition;
        own.deadline()
            .inspect(|at| _ = self.timers.remove(&(*at, slot)));
        definition
            .check_ids()
            .for_each(|id| _ = self.checks.remove(&id));
        self.running_checks -= running(definition);
        self.slots.remove(&definition.id());
        self.redefined.insert(definition.id());
        self.dirty.insert(slot);
        self.edition += 1;
        Some(own)
    }

    /// Changes an instance, and keeps its timer right.
    fn edit(&mut self, slot: Slot, change: impl FnOnce(&mut Own)) {
        let own = self
            .own
            .get_mut(&slot)
            .expect("the indexes name only used slots");
        own.deadline()
            .inspect(|at| _ = self.timers.remove(&(*at, slot)));
        let before = self
            .of_node
            .contains(&slot)
            .then(|| Vec::from_iter(own.results()));
        change(own);
        self.timers.extend(own.deadline().map(|at| (at, slot)));
        if before.is_some_and(|before| !own.results().eq(before)) {
            self.dirty.extend(self.own.keys());
        }
        self.dirty.insert(slot);
    }
}

fn running(definition: &Definition) -> usize {
    definition
        .checks
        .iter()
        .filter(|it| it.ttl.is_none())
        .count()
}
