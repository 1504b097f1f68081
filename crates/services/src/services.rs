//! Services: the handle through which a program registers instances and looks them up.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_catalog::dns::Zones;
use dui_catalog::{
    Catalog, Check, Definition, Instance, Listed, Node, Origin, Owner, Refused, Serial, Status,
};
use dui_node::Handle;
use dui_node::core::Mono;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::options::Options;
use crate::state::{Error, Stage, State};
use crate::{checks, follow, publish, registry};

/// How long a change waits for the disk.
const STORE_MAX: Duration = Duration::from_secs(4);

/// The services of a node. Clones are cheap. Its tasks end with the node.
///
/// A change returns when it is durable on this node, and on its way to the others. Every method
/// that can fail returns an [`Error`].
#[derive(Clone, Debug)]
pub struct Services {
    pub(crate) state: Arc<State>,
}

/// An instance that is registered until this value is dropped.
#[derive(Debug)]
#[must_use = "the instance is removed when this value is dropped"]
pub struct Held {
    services: Services,
    id: String,
    serial: Option<Serial>,
}

impl Services {
    /// Starts the services of a node, with the registrations of its earlier run. Call it once for
    /// a node, because two owners would undo each other's entries.
    pub async fn start(node: Handle, options: Options) -> Result<Self, Error> {
        let me = node.this().await?.member.id;
        let datacenter = options
            .datacenter
            .map_or(Zones::default().datacenter, Into::into);
        let state = Arc::new(State::new(
            node,
            me,
            datacenter,
            options.targets,
            options.run_command,
        ));
        let events = follow::subscribe(&state);
        follow::load(&state).await?;
        if let Some((dir, files)) = state.node.data_dir().zip(state.node.small_files()) {
            let unreadable = |error| Error::Unreadable(format!("{}: {error}", dir.display()));
            if let Some((saved, has_rebooted)) = registry::read(files).await.map_err(unreadable)? {
                state.input(|agent, now| agent.restore(now.mono, saved, has_rebooted));
            }
        }
        let services = Self {
            state: state.clone(),
        };
        services.configure(options.instances);
        let (catch_ups, received) = mpsc::channel(1);
        tokio::spawn(follow::follow(state.clone(), events, received));
        tokio::spawn(async move {
            tokio::select! {
                () = publish::publish(&state, catch_ups) => {}
                () = registry::save(&state) => {}
                () = state.stopped() => {}
            }
        });
        Ok(services)
    }

    // --- the catalog ---

    /// Waits until the node has the instances of its peers. After a restart, it also waits up to
    /// 1 s for the instances that were held, so hold them again before this call.
    pub async fn ready(&self) -> Result<(), Error> {
        let mut stage = self.state.stage.subscribe();
        _ = stage.wait_for(|stage| *stage != Stage::Starting).await;
        self.read(|_| ())
    }

    /// The instances of a service, healthy or not.
    pub fn look_up(&self, name: &str) -> Result<Vec<Listed>, Error> {
        self.read(|catalog| catalog.look_up(name, |_| true))
    }

    /// Reads the catalog. Changes wait meanwhile, so only copy what you need.
    pub fn read<T>(&self, read: impl FnOnce(&Catalog) -> T) -> Result<T, Error> {
        let stage = *self.state.stage.borrow();
        match stage {
            Stage::Ready => Ok(read(self.state.agent().catalog())),
            Stage::Starting => Err(Error::Starting),
            Stage::Stopped => Err(Error::Stopped),
        }
    }

    /// Waits until `has_changed` holds for the catalog. It is asked after each change.
    pub async fn wait(&self, has_changed: impl Fn(&Catalog) -> bool) -> Result<(), Error> {
        let mut version = self.state.version.subscribe();
        while !self.read(&has_changed)? {
            tokio::select! {
                _ = version.changed() => {}
                () = self.state.stopped() => {}
            }
        }
        Ok(())
    }

    /// Waits until a service no longer has the version `seen`. Other services do not wake it.
    #[doc(hidden)]
    pub async fn wait_for_service(&self, name: &str, seen: u64) -> Result<(), Error> {
        loop {
            let mut next = self.state.next_change(name);
            if self.read(|it| it.version_of(name))? != seen {
                return Ok(());
            }
            tokio::select! {
                _ = next.changed() => {}
                () = self.state.stopped() => {}
            }
        }
    }

    // --- the instances of this node ---

    /// Reads the instances of this node, and the node as the catalog shows it.
    pub fn read_own<T>(&self, read: impl FnOnce(&Owner, &Arc<Node>) -> T) -> Result<T, Error> {
        let agent = self.state.agent();
        let node = agent.catalog().node(self.state.me).ok_or(Error::Stopped)?;
        Ok(read(&agent.owner, node))
    }

    /// The instance of this node with this id.
    pub fn own(&self, id: &str) -> Result<Listed, Error> {
        let instance = self.state.agent().owner.instance(id);
        self.listed(instance.ok_or(Refused::Unknown)?)
    }

    /// Whether this is an address of the node's host.
    #[doc(hidden)]
    pub fn is_here(&self, ip: std::net::IpAddr) -> bool {
        self.state.is_here(ip)
    }

    /// How many changes of this node's instances could not be written as shared entries.
    pub fn unpublished(&self) -> usize {
        self.state.unpublished.load(Relaxed)
    }

    /// Adds an instance, or replaces the one with the same id.
    pub async fn register(&self, definition: Definition) -> Result<Listed, Error> {
        let id = definition.id();
        self.add(definition, Origin::Client, false)?;
        let listed = self.own(&id);
        self.stored().await.and(listed)
    }

    /// Adds an instance that ends with the result, or with the last of several equal holds. Nobody
    /// else can replace or remove it. If the program ends first, the restarted node waits 5 s for it
    /// to be held again.
    pub async fn hold(&self, definition: Definition) -> Result<Held, Error> {
        self.hold_as(definition, false).await
    }

    /// With `is_alone`, it shares the instance with no equal hold.
    #[doc(hidden)]
    pub async fn hold_as(&self, definition: Definition, is_alone: bool) -> Result<Held, Error> {
        let id = definition.id();
        let held = Held {
            serial: Some(self.add(definition, Origin::Holder, is_alone)?),
            services: self.clone(),
            id,
        };
        match self.stored().await {
            // An error would drop the instance. The node has logged the cause, and keeps trying.
            Ok(()) | Err(Error::NotStored(_)) => Ok(held),
            Err(error) => Err(error),
        }
    }

    /// Removes an instance. Returns its last state.
    pub async fn deregister(&self, id: &str) -> Result<Listed, Error> {
        let last = self.change(|owner, _| owner.deregister(id))?;
        self.stored().await?;
        self.listed(last)
    }

    /// Begins the maintenance of an instance, or ends it if there is no `reason`.
    pub async fn set_maintenance(&self, id: &str, reason: Option<&str>) -> Result<Listed, Error> {
        self.change(|owner, _| owner.set_maintenance(id, reason))?;
        self.stored().await?;
        self.own(id)
    }

    /// The same for all instances of this node.
    pub async fn set_node_maintenance(&self, reason: Option<&str>) -> Result<(), Error> {
        self.change(|owner, _| {
            owner.set_node_maintenance(reason);
            Ok(())
        })?;
        self.stored().await
    }

    /// Renews the TTL check with this id. It does not wait for the disk.
    pub fn heartbeat(&self, check: &str, status: Status, note: &str) -> Result<(), Error> {
        self.change(|owner, now| owner.heartbeat(now, check, status, note))
    }

    /// Replaces [`Options::instances`]. An instance that is refused is logged.
    pub fn configure(&self, instances: Vec<Definition>) {
        let refused = self
            .state
            .input(|agent, now| agent.owner.configure(now.mono, instances));
        for (id, reason) in refused {
            tracing::error!(target: "dui", event = "instance_refused", id, %reason);
        }
    }

    /// Call this before the node leaves. An older release can then read all registrations.
    #[doc(hidden)]
    pub async fn save_whole(&self) {
        self.state.saves_whole.store(true, Relaxed);
        // The node has logged an error, and the amendments are still valid.
        if self.state.is_amended.load(Relaxed) {
            _ = self.stored().await;
        }
    }

    fn add(&self, definition: Definition, origin: Origin, is_alone: bool) -> Result<Serial, Error> {
        definition.validate().map_err(Refused::from)?;
        checks::allow(&self.state, &definition)?;
        self.change(|owner, now| match is_alone {
            true => owner.hold_alone(now, definition),
            false => owner.register(now, definition, origin),
        })
    }

    fn change<T>(
        &self,
        change: impl FnOnce(&mut Owner, Mono) -> Result<T, Refused>,
    ) -> Result<T, Error> {
        if *self.state.stage.borrow() == Stage::Stopped {
            return Err(Error::Stopped);
        }
        Ok(self
            .state
            .input(|agent, now| change(&mut agent.owner, now.mono))?)
    }

    async fn stored(&self) -> Result<(), Error> {
        let both =
            async { tokio::join!(self.state.publishing.result(), self.state.saving.result()) };
        tokio::select! {
            done = timeout(STORE_MAX, both) => match done {
                Ok((published, saved)) => published.and(saved).map_err(Error::NotStored),
                Err(_) => Err(Error::NotStored(format!("the disk has not answered within {STORE_MAX:?}"))),
            },
            () = self.state.stopped() => Err(Error::Stopped),
        }
    }

    fn listed(&self, instance: Instance) -> Result<Listed, Error> {
        self.read_own(|_, node| Listed::new(node.clone(), instance))
    }
}

/// For Consul's routes.
#[doc(hidden)]
impl Services {
    pub fn datacenter(&self) -> Arc<str> {
        self.state.datacenter.clone()
    }

    /// Resolves at the first change of this node's registrations after this call, also if it is
    /// polled later. So call it before you read them.
    pub fn next_edit(&self) -> impl Future<Output = Result<(), Error>> {
        let edited = self.state.edited.notified();
        async move {
            tokio::select! {
                () = edited => Ok(()),
                () = self.state.stopped() => Err(Error::Stopped),
            }
        }
    }

    /// Like [`Self::register`], but the checks that `definition` does not replace stay.
    pub async fn register_keeping_checks(&self, definition: Definition) -> Result<(), Error> {
        definition.validate().map_err(Refused::from)?;
        checks::allow(&self.state, &definition)?;
        self.change(|owner, now| owner.register_keeping_checks(now, definition))?;
        self.stored().await
    }

    /// Adds a check with an id to an instance, or without an `instance` to the node.
    pub async fn add_check(&self, instance: Option<&str>, check: Check) -> Result<(), Error> {
        checks::allow(&self.state, &Definition::of_node(check.clone()))?;
        self.change(|owner, now| owner.add_check(now, instance, check))?;
        self.stored().await
    }

    pub async fn remove_check(&self, id: &str) -> Result<(), Error> {
        self.change(|owner, now| owner.remove_check(now, id))?;
        self.stored().await
    }
}

impl Held {
    /// The id of the instance.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Leaves the instance registered, for a holder that returns after the node's restart.
    pub fn keep_for_restart(mut self) {
        self.serial = None;
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(serial) = self.serial {
            self.services
                .state
                .input(|agent, _| agent.owner.release(&self.id, serial));
        }
    }
}
