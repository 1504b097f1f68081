//! OpenAPI: the parts of the document that several routes share.
//!
//! Each handler describes its own parameters and responses. This module describes the
//! errors that many routes have in common. The route table in `routes.rs` combines all
//! parts into the document.

use std::collections::BTreeMap;

use dui_client::{ConsistentChange, Forgotten, Problem, Revision, SharedChange, View};
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{
    Content, KnownFormat, ObjectBuilder, Ref, RefOr, Required, Response, ResponseBuilder, Schema,
    SchemaFormat, Server, Type,
};
use utoipa::{IntoResponses, OpenApi, PartialSchema, ToSchema};

use crate::exchange::refusal::PROBLEM_JSON;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "dui",
        description = "HTTP API of a dui node. Errors are problem details (RFC 9457) with a stable `code`, explained in docs/errors.md. Paths tagged `health` are served at the health port (default 8888), all others at the client port (default 7777).",
        license(name = "MIT", identifier = "MIT")
    ),
    servers((url = "http://127.0.0.1:7777")),
    components(schemas(Problem, Forgotten, SharedChange, ConsistentChange, Revision, View)),
    tags(
        (name = "members", description = "The members of the cluster, as this node sees them"),
        (name = "leader", description = "The decisions of the managers: the leader, the voters, and numbered member lists (views)"),
        (name = "shared", description = "Entries that every node stores. Any node accepts writes, and the latest write wins"),
        (name = "consistent", description = "Entries that a majority of the managers agrees on, with transactions, leases, locks and elections"),
        (name = "services", description = "The instances of services on all nodes, and the registration of those on this node"),
        (name = "events", description = "Small messages that are sent to every node"),
        (name = "queries", description = "Requests that are sent to many members at the same time, and the members' answers"),
        (name = "watch", description = "A live stream of changes and events"),
        (name = "access", description = "Tokens, invitations for new hosts, and shutting a host out"),
        (name = "health", description = "Health probes and metrics, at the health port"),
        (name = "meta", description = "About this API")
    )
)]
struct Frame;

/// The OpenAPI document without its routes.
pub(crate) fn frame() -> utoipa::openapi::OpenApi {
    const NAME: &str = "token";
    const NO_SCOPES: [&str; 0] = [];
    let mut frame = Frame::openapi();
    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    let components = frame.components.get_or_insert_default();
    components.add_security_scheme(NAME, bearer);
    // The token is optional, because a node without a token file needs none.
    frame.security = Some(vec![
        SecurityRequirement::default(),
        SecurityRequirement::new(NAME, NO_SCOPES),
    ]);
    frame
}

/// The default address of the health port. The health paths are served there.
pub(crate) fn health_port() -> Server {
    Server::new("http://127.0.0.1:8888")
}

/// A body of raw bytes instead of JSON. With this schema, generated API clients treat the body as
/// bytes.
pub(crate) struct Octets;

impl PartialSchema for Octets {
    fn schema() -> RefOr<Schema> {
        ObjectBuilder::new()
            .schema_type(Type::String)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary)))
            .into()
    }
}

impl ToSchema for Octets {}

/// Marks the binary request body of `operation` as optional if the operation accepts an empty body.
pub(crate) fn allow_empty_body(operation: &mut Operation) {
    const NEED_BYTES: [&str; 3] = ["campaignInElection", "proclaimInElection", "restoreBackup"];
    let id = operation.operation_id.as_deref().unwrap_or_default();
    if let Some(RefOr::T(body)) = &mut operation.request_body
        && body.content.contains_key("application/octet-stream")
        && !NEED_BYTES.contains(&id)
    {
        body.required = Some(Required::False);
    }
}

/// Says that the boolean parameters of `operation` need no value, as in `?stale`.
pub(crate) fn allow_empty_switches(operation: &mut Operation) {
    for parameter in operation.parameters.iter_mut().flatten() {
        if let RefOr::T(parameter) = parameter
            && let Some(RefOr::T(Schema::Object(schema))) = &parameter.schema
            && schema.schema_type == Type::Boolean.into()
        {
            // utoipa has no field for it.
            let fields = parameter.extensions.get_or_insert_default();
            fields.insert("allowEmptyValue".into(), true.into());
        }
    }
}

const UNAUTHORIZED: (&str, &str) = (
    "401",
    "`no_token`, `wrong_token`, `unknown_certificate`: only if the node demands tokens",
);
const FORBIDDEN: (&str, &str) = (
    "403",
    "`forbidden_host`, `forbidden_origin`, `remote_forbidden`, `role_too_low`, `not_owner`",
);

const TOO_MANY: (&str, &str) = (
    "429",
    "`too_many_requests`, if the node runs with `--requests-per-second`; see Retry-After",
);

/// Errors that every route of the client port can return.
pub(crate) struct Always;

impl IntoResponses for Always {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let unavailable = "`stalled`, `stopped`, `leaving`, `overloaded`, `tokens_not_read`, \
                           `too_many_watchers`; see Retry-After";
        [
            UNAUTHORIZED,
            FORBIDDEN,
            TOO_MANY,
            ("431", "`head_too_large`"),
            ("503", unavailable),
        ]
        .map(|(status, codes)| (status.into(), problem(codes).into()))
        .into()
    }
}

/// The errors of routes that write shared entries.
pub(crate) struct WriteRefusals;

impl IntoResponses for WriteRefusals {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let bad =
            "`bad_key`, `bad_parameter`, `bad_content_type`, `bad_request`, `conditional_write`";
        let unavailable = "`clock_ahead`, `storage_failed`, `overloaded`, `too_many_writes`, `leaving`, \
                           `stalled`, `stopped`; see Retry-After";
        let late = "`ack_timeout`; `acked` is the number of members that stored the write";
        [
            ("400", bad),
            ("503", unavailable),
            ("504", late),
            ("507", "`entries_full`, `tombstones_full`, `not_stored`"),
        ]
        .map(|(status, codes)| (status.into(), problem(codes).into()))
        .into()
    }
}

/// The errors of routes that read data from the managers.
pub(crate) struct AgreedReads;

impl IntoResponses for AgreedReads {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let unavailable = "`no_leader`, `no_answer`, `overloaded`, `leaving`, `stalled`, `stopped`, \
                           `tokens_not_read`; see Retry-After";
        [("410", "`compacted`"), ("503", unavailable)]
            .map(|(status, codes)| (status.into(), problem(codes).into()))
            .into()
    }
}

/// The errors of routes for tokens, invitations and hosts.
pub(crate) struct Rostered;

impl IntoResponses for Rostered {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let unavailable = "`no_leader`, `no_answer`, `not_done`, `overloaded`, `stalled`, `stopped`; see Retry-After";
        [("503", unavailable), ("504", "`outcome_unknown`")]
            .map(|(status, codes)| (status.into(), problem(codes).into()))
            .into()
    }
}

/// The errors of routes that change data on the managers.
pub(crate) struct AgreedWrites;

impl IntoResponses for AgreedWrites {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let unavailable = "`no_leader`, `overloaded`, `leaving`, `stalled`, `stopped`, \
                           `tokens_not_read`; see Retry-After";
        [
            ("400", "`bad_key`, `bad_parameter`, `bad_request`"),
            ("412", "`condition_failed`, `lock_lost`"),
            ("413", "`body_too_large`"),
            ("503", unavailable),
            ("504", "`outcome_unknown`"),
            ("507", "`entries_full`"),
        ]
        .map(|(status, codes)| (status.into(), problem(codes).into()))
        .into()
    }
}

/// The errors of routes whose parameter identifies a member. They occur if no member matches, or if
/// several members match.
pub(crate) struct NotOneMember;

impl IntoResponses for NotOneMember {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let ambiguous = "`ambiguous_name`, with the matching ids";
        [
            ("400", "`bad_parameter`, `bad_request`"),
            ("404", "`unknown_member`"),
            ("409", ambiguous),
        ]
        .map(|(status, codes)| (status.into(), problem(codes).into()))
        .into()
    }
}

/// Errors of a route with which an operator changes a manager.
pub(crate) struct Operated;

impl IntoResponses for Operated {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let conflict = "`not_a_manager`, `not_a_voter`, `serves_no_api`, `no_quorum`, `busy`; `ambiguous_name`, with the matching ids";
        let unavailable = "`no_leader`, `no_answer`, `not_leader`, `not_done`, `not_moved`, `other_cluster`, `log_stopped`, `overloaded`, `tokens_not_read`, `stalled`, `stopped`; see Retry-After";
        [
            ("400", "`bad_parameter`, `bad_request`"),
            ("404", "`unknown_member`"),
            ("409", conflict),
            ("503", unavailable),
            ("504", "`outcome_unknown`"),
        ]
        .map(|(status, codes)| (status.into(), problem(codes).into()))
        .into()
    }
}

fn problem(codes: &str) -> Response {
    let content = Content::new(Some(Ref::from_schema_name(Problem::name())));
    ResponseBuilder::new()
        .description(codes)
        .content(PROBLEM_JSON, content)
        .build()
}
