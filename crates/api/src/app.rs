//! App: the state that all request handlers share. This state consists of a handle to the node, and
//! the API's settings and limits.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, SystemTime};

use dui_client::Code;
use dui_etcd::{ClientPort, Etcd, Handled, Login};
use dui_node::Priority;
use dui_node::core::mutex::lock;
use dui_node::service::incident::Incident;
use dui_node::service::{Doorkeeper, Granted, Identity, Service};
use dui_node::{Budget, Consumer, Full, Handle, HandleError, LeaveOutcome, Shares, Turn, Turns};
use dui_services::Services;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep_until};

use crate::access::auth::{Failures, Policy, TOKEN_START, Token, Tokens};
use crate::access::rates::Rates;
use crate::access::reviews::Reviews;
use crate::access::users::Users;
use crate::backups::Backups;
use crate::exchange::refusal::Refusal;
use crate::indexes::Indexes;
use crate::queries::Taken;
use crate::requests::Requests;
use crate::server::tls::Tls;
use crate::trust::state::{Enrolment, Sources, Trust};
use crate::wakers::Wakers;

/// A batch of shared writes waits while the main loop has this many to do.
const BATCHED_WRITES_MAX: u64 = 2_000;
/// The default limit for open event streams. To change the limit, use [`App::with_watchers`]. Each
/// stream needs a connection and a few kilobytes. A dashboard needs one stream.
pub const WATCHERS_MAX: usize = 256;

/// The memory budget in bytes for the large bodies of unauthenticated requests. A login is an
/// example of an unauthenticated request.
const TOKENLESS_BYTES_MAX: usize = 1 << 20;

/// The settings of the API. The node has its own, separate settings.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Whether clients on other hosts are served without a token. If `true`, every host that can
    /// reach the port can control the node. So set this field only if the user has passed
    /// `--api-insecure`. The field has no effect if tokens are required: see
    /// [`App::require_tokens`].
    pub open: bool,
    /// Whether `/metrics` also requires a token. This field has an effect only if the client port
    /// requires tokens.
    pub metrics_token: bool,
    /// Whether the node was started with `--insecure`. This value is shown in `/v1/self`.
    pub insecure: bool,
    /// How many requests one client can send in a second, or `None` for no limit. The
    /// limit never applies to a client that is on this host and needs no token.
    pub requests_per_second: Option<NonZeroU32>,
    /// How many requests can be open at the same time on an HTTP/2 connection. This number also
    /// limits the total number of open requests to etcd's JSON gateway. etcd has the same rule. If
    /// this is `None`, only the memory budget limits open requests.
    pub max_concurrent_streams: Option<NonZeroU32>,
    /// The address of the client port. It is shown in `/v1/self`.
    pub client_address: SocketAddr,
    /// The address of the health port. It is shown in `/v1/self`.
    pub health_address: SocketAddr,
    /// The drain time: how long the node continues to serve requests before it leaves the cluster.
    /// During this time, the node reports that it is not ready, so that load balancers can switch
    /// to other nodes.
    pub drain: Duration,
}

/// The state that the client router and the health router share. Clones are cheap, and
/// all clones share the same limits.
#[derive(Clone, Debug)]
pub struct App(
    Arc<Shared>,
    /// The client, in the clone that a handler gets.
    Option<Arc<Identity>>,
    /// Whose limits apply to it.
    Option<Consumer>,
    /// The priority of its request.
    Priority,
);

/// The data that all clones of an [`App`] share. Each request clones the `App`.
#[derive(Debug)]
struct Shared {
    handle: Handle,
    settings: Mutex<Settings>,
    policy: watch::Sender<Policy>,
    /// The certificates and keys of the client port. `None` if the port does not use TLS.
    tls: watch::Sender<Option<Tls>>,
    failures: Failures,
    trust: Trust,
    users: Users,
    reviews: Reviews,
    batches: Turns,
    rates: Option<Rates>,
    requests: Requests,
    handled: Handled,
    tokenless: Budget,
    /// Counts the open event streams.
    watchers: Arc<Mutex<Shares>>,
    /// Counts the open streams of gRPC, for `dui top`.
    grpc_streams: Arc<Mutex<Shares>>,
    watchers_max: usize,
    /// Lets only one restore run at a time.
    restoring: Semaphore,
    /// When the drain time ends: see [`Settings::drain`]. This field is set when the node is first
    /// asked to leave the cluster.
    drained_at: OnceLock<Instant>,
    build: OnceLock<&'static str>,
    backups: watch::Sender<Option<Backups>>,
    taken: Arc<Taken>,
    /// The API of etcd. It is created when the first request for it arrives.
    etcd: OnceLock<Etcd>,
    services: OnceLock<Services>,
    indexes: Indexes,
    wakers: Wakers,
    /// Limits the number of open requests to etcd's JSON gateway. `None` if there is no limit.
    gateway: Option<Arc<Semaphore>>,
}

impl App {
    /// Creates the API for the node that `handle` refers to.
    pub fn new(handle: Handle, settings: Settings) -> Self {
        Self::with_watchers(handle, settings, WATCHERS_MAX)
    }

    /// Like [`App::new`], but allows at most `watchers_max` open event streams.
    pub fn with_watchers(handle: Handle, settings: Settings, watchers_max: usize) -> Self {
        let policy = Sources::default().policy(settings.open);
        let shared = Arc::new(Shared {
            handle,
            settings: Mutex::new(settings),
            policy: watch::Sender::new(policy),
            tls: watch::Sender::default(),
            failures: Failures::default(),
            trust: Trust::default(),
            users: Users::default(),
            reviews: Reviews::default(),
            batches: Turns::new(BATCHED_WRITES_MAX),
            rates: settings.requests_per_second.map(Rates::new),
            requests: Requests::default(),
            handled: Handled::default(),
            tokenless: Budget::new(TOKENLESS_BYTES_MAX),
            watchers: Arc::default(),
            grpc_streams: Arc::default(),
            watchers_max,
            restoring: Semaphore::new(1),
            drained_at: OnceLock::new(),
            build: OnceLock::new(),
            backups: watch::Sender::default(),
            taken: Arc::default(),
            etcd: OnceLock::new(),
            services: OnceLock::new(),
            indexes: Indexes::default(),
            wakers: Wakers::default(),
            gateway: settings.max_concurrent_streams.map(|most| {
                let most = most.get() as usize;
                Arc::new(Semaphore::new(most.min(Semaphore::MAX_PERMITS)))
            }),
        });
        shared
            .handle
            .set_doorkeeper(Arc::<Shared>::downgrade(&shared));
        Self::of(shared)
    }

    fn of(shared: Arc<Shared>) -> Self {
        Self(shared, None, None, Priority::Normal)
    }

    /// The same app for the handler of this client's request.
    pub(crate) fn acting_for(self, client: Arc<Identity>, limits: Option<Consumer>) -> Self {
        Self(self.0, Some(client), limits, self.3)
    }

    pub(crate) fn with_priority(self, priority: Priority) -> Self {
        Self(self.0, self.1, self.2, priority)
    }

    /// Runs long work on another thread, when it is this client's turn.
    pub(crate) async fn pass<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.handle().budget().pass_for(self.2.as_ref(), work).await
    }

    /// Waits until this client may hand so many shared writes to the main loop.
    pub(crate) async fn batch_turn(&self, writes: usize) -> Turn {
        self.0.batches.take(self.2.clone(), writes as u64).await
    }

    /// The client of the request. Outside of a handler there is none, and it has no rights.
    pub(crate) fn client(&self) -> Arc<Identity> {
        self.1.clone().unwrap_or_else(|| Identity::unknown().into())
    }

    pub(crate) fn client_address(&self) -> Option<IpAddr> {
        self.1.as_ref()?.address()
    }

    /// Records new addresses for the client port and the health port. `/v1/self` shows these
    /// addresses.
    pub fn moved(&self, client_address: SocketAddr, health_address: SocketAddr) {
        let mut settings = self.locked();
        settings.client_address = client_address;
        settings.health_address = health_address;
    }

    /// Sets the program version that `/v1/status` shows. The default is the version of this crate.
    pub fn set_build(&self, build: &'static str) {
        // The version of a program never changes, so later calls are ignored.
        let _ = self.0.build.set(build);
    }

    /// Sets the URL under which etcd's member list shows this node, such as one with the host name
    /// of its certificate. Only the first call has an effect.
    pub fn advertise_client_url(&self, url: String) {
        self.etcd().advertise(url);
    }

    /// Serves this catalog under `/v1/services` and Consul's routes. Only the first call has an
    /// effect.
    pub fn use_services(&self, services: Services) {
        let _ = self.0.services.set(services);
    }

    pub(crate) fn wakers(&self) -> &Wakers {
        &self.0.wakers
    }

    pub(crate) fn indexes(&self) -> &Indexes {
        &self.0.indexes
    }

    pub(crate) fn services(&self) -> Result<&Services, Refusal> {
        let detail = "the program that embeds this node serves no catalog: ask another node";
        let services = self.0.services.get();
        services.ok_or_else(|| Refusal::new(Code::NotReady, detail))
    }

    /// Tells the metrics when the newest scheduled backup was made, and how many have failed.
    pub fn note_backups(&self, newest: SystemTime, failures: u64) {
        let backups = Backups { newest, failures };
        self.0.backups.send_replace(Some(backups));
    }

    pub(crate) fn backups(&self) -> Option<Backups> {
        *self.0.backups.borrow()
    }

    /// Serves requests for etcd's API that other nodes forward to this node. Ends
    /// when the node stops.
    pub async fn serve_tunnels(self) {
        self.etcd().clone().serve_tunnels().await;
    }

    /// The service for consistent entries, with the rights of the request's client. Through `Etcd`,
    /// it also reaches older leaders.
    pub(crate) fn service(&self) -> Service {
        let service = self.etcd().service().clone().for_client(self.2.clone());
        service.acting_for(self.client()).with_priority(self.3)
    }

    /// The API of etcd on this node.
    pub fn etcd(&self) -> &Etcd {
        self.0.etcd.get_or_init(|| {
            // The app owns the `Etcd` value. To avoid a reference cycle, the callbacks
            // in `Etcd` hold only weak pointers to the app.
            let [port, logins] = [(); 2].map(|()| Arc::downgrade(&self.0));
            let settings = dui_etcd::Settings {
                client_port: Box::new(move || {
                    let app = port.upgrade().map(App::of);
                    ClientPort {
                        number: app
                            .as_ref()
                            .map_or(0, |app| app.settings().client_address.port()),
                        has_tls: app.is_some_and(|app| app.tls().is_some()),
                    }
                }),
                login: Box::new(move |name: &str, token: &str, _| {
                    let app = logins.upgrade().map(App::of);
                    app.map_or(Login::Refused, |app| app.login(name, token))
                }),
            };
            Etcd::new(self.handle().clone(), settings)
        })
    }

    /// Checks the name and the secret of a token. etcd clients send them as user name and
    /// password. A refusal is not counted, because the name may be that of a user.
    fn login(&self, name: &str, token: &str) -> Login {
        match Doorkeeper::token(&*self.0, token) {
            _ if !self.demands_tokens() && !token.starts_with(TOKEN_START) => Login::NotNeeded,
            Some(known) if known.name.as_deref() == Some(name) => Login::Accepted,
            _ => Login::Refused,
        }
    }

    /// Returns the semaphore that limits the open requests at etcd's JSON gateway, or
    /// `None` if there is no limit.
    pub(crate) fn gateway(&self) -> Option<&Arc<Semaphore>> {
        self.0.gateway.as_ref()
    }

    /// Returns the store of incoming queries. Other programs fetch these queries and answer them
    /// over HTTP.
    pub(crate) fn taken(&self) -> &Arc<Taken> {
        &self.0.taken
    }

    pub(crate) fn build(&self) -> &'static str {
        let build = self.0.build.get().copied();
        build.unwrap_or(env!("CARGO_PKG_VERSION"))
    }

    /// Requires one of these tokens for every later request at the client port. Clients
    /// on any host can then use the port. If `tokens` is `None`, no token is valid yet,
    /// so all requests are refused. If a client's token is not among the new tokens,
    /// the node closes the event streams of that client.
    pub fn require_tokens(&self, tokens: Option<Tokens>) {
        self.change_tokens(|it| (it.has_token_file, it.file_tokens) = (true, tokens));
    }

    /// Requires tokens, of which `local_token` is for the commands on this host.
    #[doc(hidden)]
    pub fn enrol(&self, enrolment: Enrolment, local_token: &str) {
        let token = Token::local(local_token, enrolment.issuer.is_some());
        _ = self.0.trust.enrolment.set(enrolment);
        self.change_tokens(|it| it.local_token = Some(token.into()));
    }

    pub(crate) fn trust(&self) -> &Trust {
        &self.0.trust
    }

    pub(crate) fn change_tokens(&self, change: impl FnOnce(&mut Sources)) {
        let (is_open, mut sources) = (self.settings().open, self.0.trust.sources());
        change(&mut sources);
        self.0.policy.send_replace(sources.policy(is_open));
        drop(sources);
        self.handle().review_rights();
    }

    /// From now on, the client port uses TLS with these settings. Open connections are not
    /// affected, with one exception: a connection is closed if the new settings no longer trust the
    /// CA that signed the client's certificate.
    pub fn use_tls(&self, tls: Tls) {
        if tls.has_certificate() {
            self.handle().set_certificate_expiry(tls.expires_at());
        }
        self.change_tls(|it| it.file_tls = Some(tls));
    }

    /// Uses the certificate of the cluster's own authority, unless [`Self::use_tls`] has set one.
    #[doc(hidden)]
    pub fn use_issued_tls(&self, tls: Tls) {
        self.handle().note_issued_expiry(tls.expires_at());
        self.change_tls(|it| it.issued_tls = Some(tls));
    }

    fn change_tls(&self, change: impl FnOnce(&mut Sources)) {
        let mut sources = self.0.trust.sources();
        change(&mut sources);
        self.0.tls.send_replace(sources.tls());
    }

    pub(crate) fn tls(&self) -> Option<Tls> {
        self.0.tls.borrow().clone()
    }

    /// Returns a receiver that is notified after each change of [`Self::tls`].
    pub(crate) fn tls_changes(&self) -> watch::Receiver<Option<Tls>> {
        self.0.tls.subscribe()
    }

    /// Returns the current policy, which decides which clients are served. The policy
    /// cannot change until the returned guard is dropped.
    pub(crate) fn policy(&self) -> watch::Ref<'_, Policy> {
        self.0.policy.borrow()
    }

    /// Returns a receiver that is notified after each change of [`Self::policy`].
    pub(crate) fn policies(&self) -> watch::Receiver<Policy> {
        self.0.policy.subscribe()
    }

    /// The counters of requests that were refused because of their token.
    pub(crate) fn failures(&self) -> &Failures {
        &self.0.failures
    }

    /// What the managers have said about users.
    pub(crate) fn users(&self) -> &Users {
        &self.0.users
    }

    pub(crate) fn reviews(&self) -> &Reviews {
        &self.0.reviews
    }

    /// Whether the node has a token file.
    pub(crate) fn demands_tokens(&self) -> bool {
        self.0.demands_tokens()
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.0.handle
    }

    /// The memory budget for unauthenticated requests. These requests cannot use the
    /// node's main budget, so they take no memory away from clients with a token.
    pub(crate) fn tokenless(&self) -> &Budget {
        &self.0.tokenless
    }

    /// The limit for requests per second; `None` if there is none.
    pub(crate) fn rates(&self) -> Option<&Rates> {
        self.0.rates.as_ref()
    }

    /// The counters of answered requests.
    pub(crate) fn requests(&self) -> &Requests {
        &self.0.requests
    }

    /// The counters of gRPC calls that have ended.
    pub(crate) fn handled(&self) -> &Handled {
        &self.0.handled
    }

    /// Reserves a slot for one more open stream. Dropping the returned value frees the
    /// slot. A single client cannot take all slots: see [`Shares`].
    pub(crate) fn open_stream(&self, client: Option<Consumer>) -> Result<StreamSlot, Full> {
        StreamSlot::take(&self.0.watchers, client, self.0.watchers_max)
    }

    /// Counts a stream of gRPC or of renewals. Only its connection limits it.
    pub(crate) fn open_grpc_stream(&self, client: Option<Consumer>) -> Result<StreamSlot, Full> {
        StreamSlot::take(&self.0.grpc_streams, client, u32::MAX as usize)
    }

    /// The number of open streams.
    pub(crate) fn open_streams(&self) -> usize {
        counts(&self.0.watchers).used()
    }

    /// A semaphore with one permit, so that only one restore runs at a time.
    pub(crate) fn restoring(&self) -> &Semaphore {
        &self.0.restoring
    }

    pub(crate) fn settings(&self) -> Settings {
        *self.locked()
    }

    fn locked(&self) -> MutexGuard<'_, Settings> {
        let settings = &self.0.settings;
        lock(settings)
    }

    /// Marks the node as not ready, and waits for [`Settings::drain`]. If an earlier call
    /// has already started the drain time, waits only for the remaining time.
    pub async fn drain(&self) {
        let drained_at = self.0.drained_at.get_or_init(|| {
            self.handle().begin_drain();
            let drain = self.settings().drain;
            tracing::info!(target: "dui", event = "leaving", drain_ms = drain.as_millis() as u64);
            Instant::now() + drain
        });
        sleep_until(*drained_at).await;
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.0.drained_at.get().is_some()
    }

    /// Waits for the drain time, and then leaves the cluster. The work runs in its own
    /// task, so it continues even if the caller drops this future.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn leave(&self) -> Result<LeaveOutcome, HandleError> {
        let app = self.clone();
        let leaving = tokio::spawn(async move {
            app.drain().await;
            app.handle().leave().await
        });
        // The task is cancelled only if the runtime shuts down. In that case the node
        // stops too, so the right error is `Stopped`.
        leaving.await.unwrap_or(Err(HandleError::Stopped))
    }
}

impl Doorkeeper for Shared {
    fn demands_tokens(&self) -> bool {
        matches!(*self.policy.borrow(), Policy::Tokens(_) | Policy::Nobody)
    }

    fn token(&self, secret: &str) -> Option<Granted> {
        Some(self.policy.borrow().find(secret)?.granted())
    }

    fn refused(&self, reason: &'static str, client: &Identity) {
        self.failures.note_judged(reason, client);
    }

    fn tokens(&self) -> Vec<Granted> {
        match &*self.policy.borrow() {
            Policy::Tokens(tokens) | Policy::Optional { tokens, .. } => tokens.granted(),
            Policy::OwnHost | Policy::Everybody | Policy::Nobody => Vec::new(),
        }
    }

    fn streams(&self) -> Vec<(Option<Consumer>, usize)> {
        [&self.watchers, &self.grpc_streams]
            .map(|it| counts(it).each())
            .concat()
    }

    fn note(&self, incident: &Incident<'_>) {
        self.failures.note_incident(incident);
    }
}

/// Counts one event stream as open until this value is dropped. The number of open streams is
/// limited.
#[derive(Debug)]
pub(crate) struct StreamSlot {
    all: Arc<Mutex<Shares>>,
    client: Option<Consumer>,
}

fn counts(streams: &Mutex<Shares>) -> MutexGuard<'_, Shares> {
    lock(streams)
}

impl StreamSlot {
    fn take(
        all: &Arc<Mutex<Shares>>,
        client: Option<Consumer>,
        limit: usize,
    ) -> Result<Self, Full> {
        counts(all).take(client.as_ref(), 1, limit)?;
        let all = all.clone();
        Ok(Self { all, client })
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        counts(&self.all).give_back(self.client.as_ref(), 1);
    }
}
