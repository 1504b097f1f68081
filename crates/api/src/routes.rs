//! Routes: a table with the method, path, role, priority and handler of each route.
//!
//! The client router, the health router and the OpenAPI document are generated from this table. The
//! document is generated only when a client requests it. Generating it at startup would more than
//! double the CPU instructions of the startup. The paths of etcd's API are in a separate table, in
//! [`dui_etcd`].

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, delete, get, post, put};
use dui_client::Code;
use dui_kv::Limits;
use dui_node::Priority;
use utoipa::OpenApi;
use utoipa::openapi::path::{Operation, PathItem};

use crate::access::auth::Role;
use crate::access::guard::{JOIN, Routes};
use crate::access::priority;
use crate::app::App;
use crate::consistent::{elections, holdings, jobs, lease, locks, tie, txn};
use crate::consul::{agent, catalog, checks, store};
use crate::control::recover::BACKUP_BYTES_MAX;
use crate::control::{
    cluster, doctor, endpoints, events, health, keys, leader, managers, members, recover, rights,
    status, timeline, top, views,
};
use crate::etcd::Call;
use crate::exchange::answer::Json;
use crate::exchange::flat::flatten;
use crate::exchange::openapi::{
    Always, allow_empty_body, allow_empty_switches, frame, health_port,
};
use crate::exchange::paging;
use crate::exchange::refusal::{Refusal, short};
use crate::route::Route;
use crate::services::list;
use crate::services::own::{self, REGISTRATION_BYTES_MAX};
use crate::shared::VALUE_BYTES_MAX;
use crate::shared::batch::BATCH_BYTES_MAX;
use crate::trust::{issuer, routes as access};
use crate::{consistent, consul, etcd, queries, shared, ui, watch};

/// One operation of the OpenAPI document, and the role that it requires.
struct Described {
    path: &'static str,
    operation: fn(&mut PathItem) -> &mut Option<Operation>,
    role: Role,
}

/// Generates the routers and the OpenAPI document from the route table. A row has:
///
/// - the method, the path and the role;
/// - for an operator's command, its name in the audit log;
/// - the [priority](Priority);
/// - the handler;
/// - in brackets, the largest body, if it is not the default;
/// - [`direct`](Route::direct), if the table need not bound the answers of a `get`.
macro_rules! routes {
    (
        client { $($method:ident $path:literal $role:ident $(($command:literal))? $priority:ident $($handler:ident)::+ $([$body_bytes_max:expr])? $(, $direct:ident)?;)+ }
        consul { $($its_method:ident $its_path:literal $its_role:ident $its_priority:ident $($its_handler:ident)::+ $([$its_bytes_max:expr])?;)+ }
        store { $($kv_method:ident $kv_path:literal $kv_role:ident $kv_priority:ident $($kv_handler:ident)::+ $([$kv_bytes_max:expr])?;)+ }
        health { $($probe:ident $probe_path:literal $($answer:ident)::+;)+ }
    ) => {
        fn client_routes() -> Router<App> {
            let router = Router::new();
            $(
                let route = Route::new(Role::$role, Priority::$priority, |request, app| Handler::call($($handler)::+, request, app))$(.command($command))?$(.with_body($body_bytes_max))?$(.$direct())?;
                let router = add(router, $path, $method(route));
            )+
            $(
                let route = Route::new(Role::$its_role, Priority::$its_priority, |request, app| Handler::call($($its_handler)::+, request, app)).refusing(consul::refuse);
                let methods = $its_method(route$(.with_body($its_bytes_max))?);
                let router = add(router, $its_path, methods.fallback(consul::unknown));
            )+
            $(
                let route = Route::new(Role::$kv_role, Priority::$kv_priority, |request, app| Handler::call(store::$($kv_handler)::+, request, app));
                let route = route.refusing(store::refuse).direct()$(.with_body($kv_bytes_max))?;
                let router = add(router, $kv_path, $kv_method(route));
            )+
            router
        }

        fn health_routes() -> Router<App> {
            let router = Router::new();
            $(let router = add(router, $probe_path, $probe($($answer)::+));)+
            router
        }

        const DESCRIBED: &[Described] = &[$(Described {
            path: $path,
            operation: |item| &mut item.$method,
            role: Role::$role,
        }),+];

        pub(crate) const PRIORITIES: &[priority::Row] = &[
            $((stringify!($method), $path, Priority::$priority),)+
            $((stringify!($its_method), $its_path, Priority::$its_priority),)+
            $((stringify!($kv_method), $kv_path, Priority::$kv_priority),)+
        ];

        const PROBES: &[&str] = &[$($probe_path),+];

        #[derive(OpenApi)]
        #[openapi(paths($($($handler)::+,)+ $($($answer)::+),+))]
        struct Operations;
    };
}

// Each handler repeats its method and its path in `#[utoipa::path]`, for the OpenAPI document. A
// test checks that these attributes match this table.
routes! {
    client {
        get "/" Read Normal root, direct;
        get "/openapi.json" Read Normal openapi;

        get "/v1/self" Read Normal members::this, direct;
        get "/v1/status" Read Normal status::status, direct;
        get "/v1/health" Read Normal health::report, direct;
        get "/v1/cluster" Read Normal cluster::cluster, direct;
        get "/v1/members" Read Normal members::members;
        get "/v1/members/{member}" Read Normal members::member;
        get "/v1/members/{member}/why" Read Normal members::why;
        post "/v1/members/{member}/forget" Admin("forget") Normal members::forget;
        post "/v1/members/{member}/expel" Admin("expel") Normal access::expel;
        post "/v1/leave" Admin("leave") Normal members::leave;
        get "/v1/endpoints" Read Normal endpoints::endpoints, direct;
        get "/v1/timeline" Read Normal timeline::timeline;
        get "/v1/top" Read Normal top::top, direct;
        get "/v1/discovery" Read Normal members::discovery;
        post "/v1/doctor" Admin("doctor") Normal doctor::doctor;
        get "/v1/keys" Read Normal keys::keys, direct;
        post "/v1/keys/rotate" Admin("keys") Normal access::rotate;
        get "/v1/rights" Read Normal rights::rights, direct;
        get "/v1/protection" Read Normal access::protection, direct;
        get "/v1/rollout" Read Normal access::rollout, direct;
        get "/v1/hosts" Admin("hosts") Normal access::hosts;
        get "/v1/tokens" Admin("token") Normal access::tokens;
        post "/v1/tokens" Admin("token") Urgent access::create_token [|_| access::TOKEN_BYTES_MAX];
        delete "/v1/tokens/{name}" Admin("token") Urgent access::revoke_token;
        get "/v1/invitations" Admin("invite") Normal access::invitations;
        post "/v1/invitations" Admin("invite") Normal access::invite;
        delete "/v1/invitations/{id}" Admin("invite") Normal access::revoke_invitation;

        get "/v1/leader" Read Normal leader::leader, direct;
        post "/v1/leader" Admin("move") Normal leader::hand_over;
        get "/v1/views" Read Normal views::views;
        get "/v1/managers" Read Normal managers::managers;
        get "/v1/managers:lag" Read Normal managers::lag, direct;
        post "/v1/managers/{member}/promote" Admin("promote") Normal managers::promote;
        post "/v1/managers/{member}/demote" Admin("demote") Normal managers::demote;
        post "/v1/recover" Admin("recover") Normal recover::recover;
        get "/v1/backup" Admin("backup") Normal recover::backup, direct;
        put "/v1/restore" Admin("restore") Normal recover::restore [|_| BACKUP_BYTES_MAX];

        get "/v1/shared" Read Normal shared::list, direct;
        put "/v1/shared" Write Normal shared::put_by_query [|_| VALUE_BYTES_MAX];
        delete "/v1/shared" Write Normal shared::delete_by_query;
        get "/v1/shared/{*key}" Read Normal shared::read, direct;
        put "/v1/shared/{*key}" Write Normal shared::put [|_| VALUE_BYTES_MAX];
        delete "/v1/shared/{*key}" Write Normal shared::delete;
        get "/v1/shared:keys" Read Normal shared::keys::list;
        get "/v1/shared:count" Read Normal shared::keys::count, direct;
        get "/v1/consistent" Read Normal consistent::list, direct;
        put "/v1/consistent" Write Normal consistent::put_by_query [Limits::request_bytes];
        delete "/v1/consistent" Write Normal consistent::delete_by_query;
        get "/v1/consistent/{*key}" Read Normal consistent::read, direct;
        put "/v1/consistent/{*key}" Write Normal consistent::put [Limits::request_bytes];
        delete "/v1/consistent/{*key}" Write Normal consistent::delete;
        get "/v1/consistent:keys" Read Normal consistent::keys::list;
        get "/v1/consistent:count" Read Normal consistent::keys::count, direct;
        get "/v1/consistent:versions" Read Normal consistent::versions::list, direct;
        get "/v1/consistent:history" Read Normal consistent::history::list;
        get "/v1/consistent:room" Read Normal consistent::room::room;
        post "/v1/consistent:batch" Read Normal consistent::batch::batch [|_| consistent::batch::BYTES_MAX];
        post "/v1/consistent:txn" Write Normal txn::txn [txn::bytes_max];
        post "/v1/consistent:compact" Write Urgent txn::compact;
        get "/v1/leases" Read Normal lease::list;
        post "/v1/leases" Write Normal lease::grant;
        get "/v1/leases/{id}" Read Normal lease::read;
        put "/v1/leases/{id}" Write Renewal lease::keep_alive;
        delete "/v1/leases/{id}" Write Urgent lease::revoke;
        post "/v1/leases/{id}/tie" Write Normal tie::tie;
        post "/v1/leases:renew" Write Renewal holdings::renew [|_| holdings::BODY_BYTES_MAX];
        get "/v1/leases:tied" Read Normal lease::list_tied;
        post "/v1/leases:watch" Write Normal holdings::watch [|_| holdings::BODY_BYTES_MAX];
        get "/v1/locks" Read Normal locks::list;
        get "/v1/locks/{name}" Read Normal locks::look;
        post "/v1/locks/{name}/enter" Write Normal locks::enter;
        post "/v1/locks/{name}/acquire" Write Normal locks::acquire;
        post "/v1/locks/{name}/release" Write Urgent locks::release;
        post "/v1/jobs/{name}/begin" Write Normal jobs::begin;
        post "/v1/jobs/{name}/end" Write Normal jobs::end;
        get "/v1/elections" Read Normal elections::list;
        get "/v1/elections/{name}" Read Normal elections::look;
        post "/v1/elections/{name}/campaign" Write Normal elections::campaign;
        post "/v1/elections/{name}/proclaim" Write Normal elections::proclaim;
        post "/v1/elections/{name}/resign" Write Urgent elections::resign;
        post "/v1/batch" Write Normal shared::batch::batch [|_| BATCH_BYTES_MAX];

        get "/v1/services" Read Normal list::all;
        get "/v1/services/{name}" Read Normal list::named;
        get "/v1/services:prometheus" Read Normal list::prometheus;
        post "/v1/services" Write Normal own::register [|_| REGISTRATION_BYTES_MAX];
        post "/v1/services:hold" Write Normal own::hold [|_| REGISTRATION_BYTES_MAX];
        delete "/v1/instances/{id}" Write Urgent own::deregister;
        put "/v1/instances/{id}/maintenance" Write Normal own::begin_maintenance;
        delete "/v1/instances/{id}/maintenance" Write Normal own::end_maintenance;
        post "/v1/instances/{id}/heartbeat" Write Renewal own::heartbeat;

        get "/v1/events" Read Normal events::all;
        get "/v1/events/{name}" Read Normal events::named;
        post "/v1/events/{name}" Write Normal events::publish;
        post "/v1/queries/{name}" Write Normal queries::query;
        post "/v1/queries/{name}/next" Write Normal queries::next;
        post "/v1/answers/{id}" Write Normal queries::answer;
        get "/v1/watch" Read Normal watch::watch, direct;
    }
    consul {
        get "/v1/agent/self" Read Normal agent::this;
        get "/v1/agent/members" Read Normal agent::members;
        get "/v1/agent/services" Read Normal agent::services;
        get "/v1/agent/checks" Read Normal checks::list;
        get "/v1/agent/service/{*id}" Read Normal agent::service;
        get "/v1/agent/health/service/id/{*id}" Read Normal agent::health_by_id;
        get "/v1/agent/health/service/name/{*name}" Read Normal agent::health_by_name;
        put "/v1/agent/service/register" Write Normal agent::register [|_| REGISTRATION_BYTES_MAX];
        put "/v1/agent/service/deregister/{*id}" Write Urgent agent::deregister;
        put "/v1/agent/service/maintenance/{*id}" Write Normal agent::maintenance;
        put "/v1/agent/maintenance" Write Normal agent::node_maintenance;
        put "/v1/agent/check/register" Write Normal checks::register [|_| REGISTRATION_BYTES_MAX];
        put "/v1/agent/check/deregister/{*id}" Write Urgent checks::deregister;
        put "/v1/agent/check/pass/{*id}" Write Renewal checks::pass;
        put "/v1/agent/check/warn/{*id}" Write Renewal checks::warn;
        put "/v1/agent/check/fail/{*id}" Write Renewal checks::fail;
        put "/v1/agent/check/update/{*id}" Write Renewal checks::update [|_| REGISTRATION_BYTES_MAX];
        get "/v1/status/leader" Read Normal agent::leader;
        get "/v1/status/peers" Read Normal agent::peers;
        get "/v1/catalog/datacenters" Read Normal catalog::datacenters;
        get "/v1/catalog/nodes" Read Normal catalog::nodes;
        get "/v1/catalog/node/{*member}" Read Normal catalog::node;
        get "/v1/catalog/services" Read Normal catalog::services;
        get "/v1/catalog/service/{*name}" Read Normal catalog::service;
        get "/v1/health/service/{*name}" Read Normal catalog::health;
        get "/v1/health/node/{*member}" Read Normal catalog::node_health;
        get "/v1/health/checks/{*name}" Read Normal catalog::checks;
        get "/v1/health/state/{*state}" Read Normal catalog::state;
    }
    store {
        get "/v1/kv/{*key}" Read Normal keys::get;
        put "/v1/kv/{*key}" Write Normal keys::put [Limits::request_bytes];
        delete "/v1/kv/{*key}" Write Normal keys::delete;
        put "/v1/txn" Read Normal txn::txn [store::txn::bytes_max];
        put "/v1/session/create" Write Normal sessions::create;
        put "/v1/session/destroy/{*id}" Write Urgent sessions::destroy;
        put "/v1/session/renew/{*id}" Write Renewal sessions::renew;
        get "/v1/session/info/{*id}" Read Normal sessions::info;
        get "/v1/session/node/{*name}" Read Normal sessions::of_node;
        get "/v1/session/list" Read Normal sessions::list;
    }
    health {
        get "/healthz" health::live;
        get "/startupz" health::started;
        get "/readyz" health::ready;
        get "/metrics" health::metrics;
    }
}

/// Adds a route. `{*key}` matches any string, even one with slashes, but not the empty
/// string. So this function also adds the path without `{*key}`, with the same handler.
/// The handler then refuses the empty key.
fn add(router: Router<App>, path: &str, methods: MethodRouter<App>) -> Router<App> {
    match path.split_once("{*") {
        None => router.route(path, methods),
        Some((before, _)) => router.route(before, methods.clone()).route(path, methods),
    }
}

/// The routes that control the node: all paths that begin with `/v1`, and
/// `/openapi.json`.
///
/// Serve them with [`serve`](crate::serve()), which provides the address of the client.
/// Without this address, the node treats every request as a request from another host.
pub fn client_router(app: App) -> Router {
    let router = unguarded(app.clone());
    let app = Some(app);
    Router::new().fallback_service(Routes {
        app,
        router,
        priorities: PRIORITIES,
    })
}

/// The routes of [`client_router`] without the access check (module `guard`). The server of this
/// crate runs the check itself, because its limits depend on the verdict.
pub(crate) fn unguarded(app: App) -> Router {
    client_routes()
        .merge(ui::routes())
        .route(JOIN, post(issuer::join))
        // A request without an event name gets the same refusal as a request with an
        // invalid name.
        .route("/v1/events/", post(events::unnamed).fallback(unknown_path))
        // Etcd serves its metrics on the client port, so scrapers look for them there.
        .route(
            "/metrics",
            get(Route::new(Role::Read, Priority::Normal, |request, app| {
                Handler::call(health::scrape, request, app)
            })
            .direct()),
        )
        .fallback(other_path)
        .method_not_allowed_fallback(wrong_method)
        .with_state(app)
}

/// The routes for orchestrators: `/healthz`, `/startupz`, `/readyz` and `/metrics`, and etcd's
/// `/livez` and `/health`. Clients on every host can use them.
pub fn health_router(app: App) -> Router {
    health_routes()
        .route("/livez", get(health::as_etcd))
        .route("/livez/{check}", get(health::as_etcd))
        .route("/readyz/{check}", get(health::as_etcd))
        .route("/health", get(health::as_etcd))
        .fallback(no_probe)
        .method_not_allowed_fallback(wrong_method)
        .with_state(app)
}

/// Where to find the documentation.
#[utoipa::path(
    get, path = "/", operation_id = "getIndex", tag = "meta",
    responses(
        (status = 200, body = String, content_type = "text/plain", description = "A short text that points to the description of the API"),
        (status = 302, description = "The client accepts `text/html`, so it is sent to the dashboard"),
        Always,
    )
)]
async fn root() -> &'static str {
    "This is a dui node. /ui/ is its dashboard, /openapi.json describes its API, /v1/members lists its cluster.\n"
}

/// This OpenAPI document.
#[utoipa::path(
    get, path = "/openapi.json", operation_id = "getOpenapi", tag = "meta",
    responses((status = 200, description = "OpenAPI 3.1", content_type = "application/json"), Always)
)]
async fn openapi(State(app): State<App>) -> Response {
    app.pass(|| Json(document()).into_response()).await
}

/// Generates the OpenAPI document. The document is not cached, because requests for it
/// are rare. With a cache, each of a hundred nodes on one machine would keep a copy in
/// memory.
fn document() -> utoipa::openapi::OpenApi {
    let mut document = frame().merge_from(Operations::openapi());
    for described in DESCRIBED {
        let path = described.path.replace("{*", "{");
        let item = document.paths.paths.get_mut(&path);
        if let Some(operation) = item.and_then(|item| (described.operation)(item).as_mut()) {
            let extensions = operation.extensions.get_or_insert_default();
            extensions.insert("x-dui-role".into(), described.role.as_str().into());
            allow_empty_body(operation);
            allow_empty_switches(operation);
        }
    }
    for path in PROBES {
        let item = document.paths.paths.get_mut(*path);
        if let Some(probe) = item.and_then(|item| item.get.as_mut()) {
            probe.servers = Some(vec![health_port()]);
        }
    }
    if let Some(components) = &mut document.components {
        flatten(&mut components.schemas);
        paging::describe(components);
    }
    document
}

/// Handles all paths that are not in the route table. Those of etcd's API have a table of
/// their own.
async fn other_path(State(app): State<App>, request: Request) -> Result<Response, Refusal> {
    match Call::of(&request) {
        Some(call) => etcd::handle(&app, call, request).await,
        None if consul::has(request.uri().path()) => {
            Ok(consul::unknown(request.uri().clone()).await)
        }
        None => Err(unknown_path(request.uri().clone()).await),
    }
}

async fn unknown_path(uri: Uri) -> Refusal {
    let detail = format!(
        "there is nothing at {}: /openapi.json lists every path",
        short(uri.path())
    );
    Refusal::new(Code::UnknownPath, detail)
}

async fn no_probe(uri: Uri) -> Refusal {
    let detail = format!(
        "there is nothing at {}: this is the health port, which has only {}, /livez, /health. The API is on the client port",
        short(uri.path()),
        PROBES.join(", ")
    );
    Refusal::new(Code::UnknownPath, detail)
}

async fn wrong_method(method: Method, uri: Uri) -> Refusal {
    let path = short(uri.path());
    let detail =
        format!("{path} does not support {method}: the Allow header lists the supported methods");
    Refusal::new(Code::WrongMethod, detail)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::Value;

    use super::*;
    use crate::exchange::refusal::PROBLEM_JSON;

    /// The method, path and role of each route. They must stay stable, because users'
    /// programs rely on them.
    const ROUTES: &[(&str, &str, Option<&str>)] = &[
        ("get", "/", Some("read")),
        ("get", "/healthz", None),
        ("get", "/metrics", None),
        ("get", "/openapi.json", Some("read")),
        ("get", "/readyz", None),
        ("get", "/startupz", None),
        ("post", "/v1/answers/{id}", Some("write")),
        ("get", "/v1/backup", Some("admin")),
        ("post", "/v1/batch", Some("write")),
        ("get", "/v1/cluster", Some("read")),
        ("delete", "/v1/consistent", Some("write")),
        ("get", "/v1/consistent", Some("read")),
        ("put", "/v1/consistent", Some("write")),
        ("delete", "/v1/consistent/{key}", Some("write")),
        ("get", "/v1/consistent/{key}", Some("read")),
        ("put", "/v1/consistent/{key}", Some("write")),
        ("post", "/v1/consistent:batch", Some("read")),
        ("post", "/v1/consistent:compact", Some("write")),
        ("get", "/v1/consistent:count", Some("read")),
        ("get", "/v1/consistent:history", Some("read")),
        ("get", "/v1/consistent:keys", Some("read")),
        ("get", "/v1/consistent:room", Some("read")),
        ("post", "/v1/consistent:txn", Some("write")),
        ("get", "/v1/consistent:versions", Some("read")),
        ("get", "/v1/discovery", Some("read")),
        ("post", "/v1/doctor", Some("admin")),
        ("get", "/v1/elections", Some("read")),
        ("get", "/v1/elections/{name}", Some("read")),
        ("post", "/v1/elections/{name}/campaign", Some("write")),
        ("post", "/v1/elections/{name}/proclaim", Some("write")),
        ("post", "/v1/elections/{name}/resign", Some("write")),
        ("get", "/v1/endpoints", Some("read")),
        ("get", "/v1/events", Some("read")),
        ("get", "/v1/events/{name}", Some("read")),
        ("post", "/v1/events/{name}", Some("write")),
        ("get", "/v1/health", Some("read")),
        ("get", "/v1/hosts", Some("admin")),
        ("delete", "/v1/instances/{id}", Some("write")),
        ("post", "/v1/instances/{id}/heartbeat", Some("write")),
        ("delete", "/v1/instances/{id}/maintenance", Some("write")),
        ("put", "/v1/instances/{id}/maintenance", Some("write")),
        ("get", "/v1/invitations", Some("admin")),
        ("post", "/v1/invitations", Some("admin")),
        ("delete", "/v1/invitations/{id}", Some("admin")),
        ("post", "/v1/jobs/{name}/begin", Some("write")),
        ("post", "/v1/jobs/{name}/end", Some("write")),
        ("get", "/v1/keys", Some("read")),
        ("post", "/v1/keys/rotate", Some("admin")),
        ("get", "/v1/leader", Some("read")),
        ("post", "/v1/leader", Some("admin")),
        ("get", "/v1/leases", Some("read")),
        ("post", "/v1/leases", Some("write")),
        ("delete", "/v1/leases/{id}", Some("write")),
        ("get", "/v1/leases/{id}", Some("read")),
        ("put", "/v1/leases/{id}", Some("write")),
        ("post", "/v1/leases/{id}/tie", Some("write")),
        ("post", "/v1/leases:renew", Some("write")),
        ("get", "/v1/leases:tied", Some("read")),
        ("post", "/v1/leases:watch", Some("write")),
        ("post", "/v1/leave", Some("admin")),
        ("get", "/v1/locks", Some("read")),
        ("get", "/v1/locks/{name}", Some("read")),
        ("post", "/v1/locks/{name}/acquire", Some("write")),
        ("post", "/v1/locks/{name}/enter", Some("write")),
        ("post", "/v1/locks/{name}/release", Some("write")),
        ("get", "/v1/managers", Some("read")),
        ("post", "/v1/managers/{member}/demote", Some("admin")),
        ("post", "/v1/managers/{member}/promote", Some("admin")),
        ("get", "/v1/managers:lag", Some("read")),
        ("get", "/v1/members", Some("read")),
        ("get", "/v1/members/{member}", Some("read")),
        ("post", "/v1/members/{member}/expel", Some("admin")),
        ("post", "/v1/members/{member}/forget", Some("admin")),
        ("get", "/v1/members/{member}/why", Some("read")),
        ("get", "/v1/protection", Some("read")),
        ("post", "/v1/queries/{name}", Some("write")),
        ("post", "/v1/queries/{name}/next", Some("write")),
        ("post", "/v1/recover", Some("admin")),
        ("put", "/v1/restore", Some("admin")),
        ("get", "/v1/rights", Some("read")),
        ("get", "/v1/rollout", Some("read")),
        ("get", "/v1/self", Some("read")),
        ("get", "/v1/services", Some("read")),
        ("post", "/v1/services", Some("write")),
        ("get", "/v1/services/{name}", Some("read")),
        ("post", "/v1/services:hold", Some("write")),
        ("get", "/v1/services:prometheus", Some("read")),
        ("delete", "/v1/shared", Some("write")),
        ("get", "/v1/shared", Some("read")),
        ("put", "/v1/shared", Some("write")),
        ("delete", "/v1/shared/{key}", Some("write")),
        ("get", "/v1/shared/{key}", Some("read")),
        ("put", "/v1/shared/{key}", Some("write")),
        ("get", "/v1/shared:count", Some("read")),
        ("get", "/v1/shared:keys", Some("read")),
        ("get", "/v1/status", Some("read")),
        ("get", "/v1/timeline", Some("read")),
        ("get", "/v1/tokens", Some("admin")),
        ("post", "/v1/tokens", Some("admin")),
        ("delete", "/v1/tokens/{name}", Some("admin")),
        ("get", "/v1/top", Some("read")),
        ("get", "/v1/views", Some("read")),
        ("get", "/v1/watch", Some("read")),
    ];

    fn json() -> Value {
        serde_json::to_value(document()).unwrap()
    }

    fn operations(document: &Value) -> Vec<(String, String, Value)> {
        let paths = document["paths"].as_object().unwrap();
        let mut operations = Vec::new();
        for (path, item) in paths {
            for (method, operation) in item.as_object().unwrap() {
                operations.push((method.clone(), path.clone(), operation.clone()));
            }
        }
        operations.sort_by(|a, b| (&a.1, &a.0).cmp(&(&b.1, &b.0)));
        operations
    }

    #[test]
    fn every_route_of_the_contract_is_described_with_its_role_and_no_other() {
        let document = json();
        assert_eq!(document["openapi"], "3.1.0");
        let operations = operations(&document);
        let described: Vec<_> = operations
            .iter()
            .map(|(method, path, operation)| {
                let role = operation["x-dui-role"].as_str();
                (method.as_str(), path.as_str(), role)
            })
            .collect();
        assert_eq!(described, ROUTES);
    }

    #[test]
    fn the_guard_finds_the_priority_of_each_row() {
        let routes = Routes {
            app: None,
            router: Router::new(),
            priorities: PRIORITIES,
        };
        let found = |method: &str, path: &str| {
            let request = Request::builder().method(&*method.to_uppercase());
            let path = path.replace("{*", "a/").replace(['{', '}'], "");
            routes.priority(&request.uri(path).body(Default::default()).unwrap())
        };
        for (method, path, priority) in PRIORITIES {
            assert_eq!(found(method, path), *priority, "{method} {path}");
            assert_eq!(found(method, &format!("/v1/kv{path}")), Priority::Normal);
        }
        assert_eq!(found("put", "/v1/leases/1/more"), Priority::Normal);
        assert_eq!(found("post", "/v3beta/kv/lease/revoke"), Priority::Urgent);
    }

    #[test]
    fn every_admin_route_is_audited() {
        let rows = include_str!("routes.rs").lines().map(str::split_whitespace);
        let roles: Vec<_> = rows.filter_map(|mut row| row.nth(2)).collect();
        assert!(roles.contains(&r#"Admin("leave")"#) && !roles.contains(&"Admin"));
    }

    #[test]
    fn exactly_the_switches_may_be_empty() {
        let document = json();
        for (method, path, operation) in operations(&document) {
            for it in operation["parameters"].as_array().into_iter().flatten() {
                let is_switch = it["schema"]["type"].to_string().contains("boolean");
                assert_eq!(
                    it["allowEmptyValue"] == true,
                    is_switch,
                    "{method} {path}: {it}"
                );
            }
        }
    }

    #[test]
    fn every_operation_says_what_it_does_takes_and_answers() {
        for (method, path, operation) in operations(&json()) {
            let at = format!("{method} {path}");
            assert!(operation["summary"].is_string(), "{at}: summary");
            assert!(operation["tags"][0].is_string(), "{at}: tag");
            let responses = operation["responses"].as_object().unwrap();
            assert!(
                responses
                    .keys()
                    .any(|status| status.starts_with('2') || status == "101"),
                "{at}: success"
            );
            for (status, response) in responses {
                assert!(response["description"].is_string(), "{at}: {status}");
                let refusal = status.starts_with(['4', '5']);
                let described = &response["content"][PROBLEM_JSON]["schema"]["$ref"];
                assert_eq!(
                    refusal,
                    described == "#/components/schemas/Problem",
                    "{at}: {status}"
                );
            }
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                assert!(parameter["description"].is_string(), "{at}: {parameter}");
            }
            let variables = path.matches('{').count();
            let parameters = operation["parameters"].as_array();
            let in_path = parameters
                .into_iter()
                .flatten()
                .filter(|p| p["in"] == "path");
            assert_eq!(in_path.count(), variables, "{at}: path parameters");
        }
    }

    #[test]
    fn the_paths_of_the_health_port_name_its_address() {
        for (method, path, operation) in operations(&json()) {
            let port = operation["servers"][0]["url"].as_str();
            let expected = (operation["tags"][0] == "health").then_some("http://127.0.0.1:8888");
            assert_eq!(port, expected, "{method} {path}");
        }
    }

    /// Code generators use the operation ids as function names in the clients that they
    /// generate.
    #[test]
    fn every_operation_has_an_id_of_its_own_that_begins_with_a_verb() {
        let mut known = std::collections::BTreeSet::new();
        for (method, path, operation) in operations(&json()) {
            let id = operation["operationId"].as_str().unwrap().to_owned();
            let verb = id.chars().take_while(char::is_ascii_lowercase).count();
            let speaks = verb > 2 && verb < id.len() && !id.contains('_');
            assert!(speaks, "{method} {path}: {id}");
            assert!(known.insert(id), "{method} {path} has the id of another");
        }
    }

    #[test]
    fn bodies_that_are_no_json_are_binary_strings() {
        let mut bodies = 0;
        for (method, path, operation) in operations(&json()) {
            let responses = operation["responses"].as_object().unwrap().values();
            for body in responses.chain([&operation["requestBody"]]) {
                let body = &body["content"]["application/octet-stream"];
                if body.is_object() {
                    let binary = serde_json::json!({"type": "string", "format": "binary"});
                    assert_eq!(body["schema"], binary, "{method} {path}");
                    bodies += 1;
                }
            }
        }
        assert!(bodies >= 7, "{bodies} were checked");
    }

    #[test]
    fn a_body_is_required_only_where_an_empty_one_is_refused() {
        let paths = &json()["paths"];
        for (path, method, required) in [
            ("/v1/events/{name}", "post", false),
            ("/v1/queries/{name}", "post", false),
            ("/v1/shared/{key}", "put", false),
            ("/v1/elections/{name}/campaign", "post", true),
            ("/v1/restore", "put", true),
            ("/v1/batch", "post", true),
        ] {
            let body = &paths[path][method]["requestBody"];
            assert_eq!(body["required"], required, "{path}");
        }
    }

    #[test]
    fn every_schema_lists_its_fields_and_bytes_have_one_of_two() {
        let document = json();
        assert!(!document.to_string().contains("\"allOf\""), "{document}");
        let schemas = &document["components"]["schemas"];
        for (schema, always, names) in [
            ("UserEvent", "origin", ["payload", "payload_base64"]),
            ("Entry", "key", ["value", "value_base64"]),
        ] {
            let required = schemas[schema]["required"].as_array().unwrap();
            assert!(required.contains(&always.into()), "{schema}: {required:?}");
            for name in names {
                assert!(schemas[schema]["properties"][name].is_object(), "{name}");
                assert!(!required.contains(&name.into()), "{schema}: {required:?}");
            }
        }
        let this = schemas["SelfInfo"]["required"].as_array().unwrap();
        assert!(
            ["incarnation", "cluster"]
                .map(Value::from)
                .iter()
                .all(|field| this.contains(field))
        );
    }

    #[test]
    fn every_reference_leads_somewhere_and_every_field_is_explained() {
        let document = json();
        let text = document.to_string();
        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split('"').next().unwrap();
            assert!(
                document["components"]["schemas"][name].is_object(),
                "{name}"
            );
        }
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            assert!(schema["description"].is_string(), "{name}");
            let fields = schema["properties"].as_object().into_iter().flatten();
            for (field, of) in fields {
                let of_type = of["oneOf"].get(0).unwrap_or(of);
                let explained = of_type["description"].is_string() || of_type["$ref"].is_string();
                assert!(explained, "{name}.{field}: {of}");
            }
        }
    }
}
