//! Owner: the instances that are registered at one node, with the state of their checks.
//!
//! This list is the truth about them. The shared entries only follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dui_core::Mono;
use serde::{Deserialize, Serialize};

use crate::check_state::{CheckState, short};
use crate::definition::{Definition, Invalid};
use crate::record::{CheckResult, Instance, Slot, Status};

const INSTANCES_MAX: Slot = 1_000;
/// Checks other than TTLs. Each can keep a socket or a process open.
const RUNNING_CHECKS_MAX: usize = 1_000;
/// How long a restarted node waits for the holder of an instance.
const HOLDER_RETURNS: Duration = Duration::from_secs(5);
/// How long the holders that have returned wait for the others.
const HOLDERS_GATHER: Duration = Duration::from_secs(1);
const NO_RESULT: &str = "it has no result yet";

/// Who has registered an instance. That decides who can end it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Origin {
    /// A client. Any client can replace or remove it.
    Client,
    /// A client that holds it. It ends when that client lets go.
    Holder,
    /// The configuration of the node.
    Config,
}

/// Tells one registration from a later one with the same id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Serial(u64);

/// One instance of this node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Registered {
    /// What was registered.
    pub definition: Arc<Definition>,
    /// Who has registered it.
    pub origin: Origin,
    /// Which registration this is.
    pub serial: Serial,
}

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

/// What a node keeps on disk. The status of the checks is in the shared entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    instances: BTreeMap<Slot, SavedInstance>,
    maintenance: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SavedInstance {
    definition: Arc<Definition>,
    origin: Origin,
    maintenance: Option<String>,
}

#[derive(Debug)]
struct Own {
    registered: Registered,
    checks: Vec<CheckState>,
    maintenance: Option<String>,
    /// Until when the holder may return. `None` if it is there, or if there is none.
    vacant_until: Option<Mono>,
}

/// The instances of this node.
#[derive(Debug, Default)]
pub struct Owner {
    own: BTreeMap<Slot, Own>,
    slots: BTreeMap<String, Slot>,
    /// The slot of each check, and its position in the instance.
    checks: BTreeMap<String, (Slot, usize)>,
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
        self.own.keys().filter_map(|slot| self.record(*slot))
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
            definition: own.registered.definition.clone(),
            origin: own.registered.origin,
            maintenance: own.maintenance.clone(),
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
        let checks = it.check_ids().zip(&it.checks).zip(&own.checks);
        let checks = checks.map(|((id, check), state)| CheckResult {
            id,
            kind: check.kind().into(),
            status: state.status.into(),
            reason: state.reason.clone(),
        });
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
        })
    }

    // --- commands ---

    /// Adds an instance, or replaces the one with its id. Checks that stay keep their status.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn register(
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
                let why = "only the node's settings file can have a check with a command: use http, tcp or ttl";
                return Err(Invalid(why.into()).into());
            }
            taken.map_or(Ok(()), |slot| self.check_free(slot))?;
        }
        let slot = taken.or_else(|| self.free_slot()).ok_or(Refused::Full)?;
        let serial = self.put(now, slot, Arc::new(definition), origin)?;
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
        let last = self.record(slot);
        self.remove(slot);
        last.ok_or(Refused::Unknown)
    }

    /// Removes an instance whose holder has let go, unless it was registered again.
    pub fn release(&mut self, id: &str, serial: Serial) {
        if self.get(id).is_some_and(|it| it.serial == serial) {
            self.remove(self.slots[id]);
        }
    }

    /// Makes these the instances of the configuration. Returns the id of each refused one, and why.
    pub fn configure(&mut self, now: Mono, definitions: Vec<Definition>) -> Vec<(String, Refused)> {
        let wanted: BTreeSet<String> = definitions.iter().map(Definition::id).collect();
        let mut gone = self.slots.clone();
        gone.retain(|id, slot| {
            self.own[slot].registered.origin == Origin::Config && !wanted.contains(id)
        });
        for slot in gone.into_values() {
            self.remove(slot);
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
            self.edit(slot, |own| own.checks[at].report(now, status, reason));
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
                || self.put(now, slot, it.definition, it.origin).is_err()
            {
                continue;
            }
            if is_held {
                self.gathers_until = Some(now + HOLDERS_GATHER);
            }
            let earlier = published.as_ref().and_then(|published| published(slot));
            self.edit(slot, |own| {
                own.maintenance = it.maintenance;
                own.vacant_until = is_held.then_some(now + HOLDER_RETURNS);
                let definition = &own.registered.definition;
                for ((id, check), state) in definition
                    .check_ids()
                    .zip(&definition.checks)
                    .zip(&mut own.checks)
                {
                    let result = earlier.and_then(|it| it.checks.iter().find(|it| it.id == id));
                    *state = match result {
                        Some(result) => CheckState::new(now, result.status(), &result.reason),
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
            if self.own[&slot].end().is_some_and(|end| end <= now) {
                self.remove(slot);
            }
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
        definition.validate()?;
        let ids: Vec<String> = definition.check_ids().collect();
        if let Some(id) = ids
            .iter()
            .find(|id| self.checks.get(*id).is_some_and(|it| it.0 != slot))
        {
            return Err(Invalid(format!("another instance has a check with the id {id:?}")).into());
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
        let mut own = Own {
            registered: Registered {
                definition,
                origin,
                serial: self.serial,
            },
            checks,
            maintenance: earlier.and_then(|own| own.maintenance),
            vacant_until: None,
        };
        own.register(now);
        self.timers.extend(own.deadline().map(|at| (at, slot)));
        self.own.insert(slot, own);
        self.dirty.insert(slot);
        Ok(self.serial)
    }

    fn remove(&mut self, slot: Slot) -> Option<Own> {
        let own = self.own.remove(&slot)?;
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
        change(own);
        self.timers.extend(own.deadline().map(|at| (at, slot)));
        self.dirty.insert(slot);
    }
}

impl Own {
    fn register(&mut self, now: Mono) {
        self.vacant_until = None;
        for (state, check) in self
            .checks
            .iter_mut()
            .zip(&self.registered.definition.checks)
        {
            state.register(now, check.ttl);
        }
    }

    fn state_of(&self, id: &str, kind: &str) -> Option<&CheckState> {
        let definition = &self.registered.definition;
        let at = definition.check_ids().position(|own| own == id)?;
        (definition.checks[at].kind() == kind).then(|| &self.checks[at])
    }

    /// When the instance is removed, unless something happens before.
    fn end(&self) -> Option<Mono> {
        let checks = self.registered.definition.checks.iter().zip(&self.checks);
        let ends = checks
            .filter_map(|(check, state)| Some(state.critical_since()? + check.deregister_after?));
        ends.chain(self.vacant_until).min()
    }

    fn deadline(&self) -> Option<Mono> {
        let of_checks = self.checks.iter().filter_map(CheckState::deadline);
        of_checks.chain(self.end()).min()
    }
}

fn running(definition: &Definition) -> usize {
    definition
        .checks
        .iter()
        .filter(|it| it.ttl.is_none())
        .count()
}
