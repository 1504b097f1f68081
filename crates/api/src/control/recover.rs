//! Recover: the routes for recovery, backup and restore. A node never starts these operations
//! automatically: an operator must request them.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse;
use dui_client::{Abandoned, Code, GivenUp, Problem, Recovered, RecoveredCluster, SharedChoice};
use dui_etcd::{Problem as EtcdProblem, is_snapshot};
use dui_kv::ADOPTED_REVISION_MAX;
use dui_kv::Level;
use dui_node::consensus::backup::{Backup, BadBackup, Loading, is_backup};
use dui_node::{NotDone, core};
use dui_trust::secrets::id_of;
use futures_util::StreamExt;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tonic::Status;
use utoipa::{IntoParams, ToSchema};

use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::App;
use crate::consistent::unread;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Parts;
use crate::exchange::extract::{Query, switch};
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::{Always, Octets};
use crate::exchange::refusal::Refusal;

/// The maximum size of a backup in bytes. Real backups are far smaller, because all consistent
/// entries must fit into memory.
pub(crate) const BACKUP_BYTES_MAX: usize = 64 << 30;
/// While the node sends a backup, it keeps this many bytes of the backup in memory.
const SENDING_BYTES: usize = 2 << 20;
/// How many chunks of an uploaded backup can be queued for the decoding thread.
const PARTS_MAX: usize = 4;
/// How many bytes at the start of a request body are needed to recognize a backup.
const BEGINNING_BYTES: u64 = 4 << 10;

/// How much of a file that is no backup the node reads before it answers. Many clients read the
/// answer only after they have sent everything.
const FOREIGN_BYTES_MAX: u64 = 1 << 20;

/// How long a restore waits for another restore to end.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest wait for the node to finish an operation. The node's own timeout is shorter.
const TIMEOUT: Duration = Duration::from_secs(18);
/// The assumed write speed of a slow disk, in bytes per second.
const STORED_BYTES: u64 = 8 << 20;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct RecoverQuery {
    /// Which shared entries to keep after two parts of the cluster had no contact for too long. To
    /// keep the entries of both parts, send `keep` to one node. To keep the entries of only one
    /// part, send `discard` to every node of the other part. A node that gets `discard` deletes its
    /// own entries, and receives the entries that are kept.
    #[param(value_type = Option<SharedChoice>)]
    shared: Option<String>,
    /// If `true`, this manager alone creates a new cluster from its own data. Use this
    /// parameter if a majority of the voters is permanently lost.
    #[param(value_type = Option<bool>)]
    quorum: Option<String>,
    /// Create the new cluster even if a majority of the voters is alive. Only with `quorum`.
    #[param(value_type = Option<bool>)]
    force: Option<String>,
    /// If `true`, this node gives up its id and its state as a manager. After its next
    /// start, it is a new node.
    #[param(value_type = Option<bool>)]
    reset: Option<String>,
    /// If `true`, this manager withdraws its proposal to bootstrap a cluster.
    // `abandon_founding` is the former name of this parameter. The OpenAPI document omits that
    // name.
    #[serde(alias = "abandon_founding")]
    #[param(value_type = Option<bool>)]
    abandon_bootstrap: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RestoreQuery {
    /// A revision that clients may have seen. The new cluster begins above it.
    #[param(value_type = Option<u64>)]
    min_revision: Option<String>,
    /// If `true`, the backup may come from a cluster with another name. The new cluster has the
    /// name of this node's cluster, so it never meets the original.
    #[param(value_type = Option<bool>)]
    rename: Option<String>,
}

/// The result of a recovery request. Each kind of recovery has its own form of result.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub(crate) enum Outcome {
    /// The result for `shared`.
    Shared(Recovered),
    /// The result for `quorum`.
    Quorum(RecoveredCluster),
    /// The result for `reset`.
    Reset(GivenUp),
    /// The result for `abandon_bootstrap`.
    Bootstrap(Abandoned),
}

/// Recover from a failure that needs the decision of an operator.
///
/// Send exactly one of these parameters:
///
/// - `shared`: decides which shared entries to keep after a long network partition. Nodes
///   remember deletions for 30 days. After a longer partition, one part of the cluster
///   could bring back entries that the other part has deleted. So the two parts exchange no
///   shared entries until you decide.
/// - `quorum`: creates a new cluster after a majority of the voters was lost. The remaining
///   managers never do this automatically, because two separated parts could then each
///   create a cluster.
/// - `reset` and `abandon_bootstrap`: these parameters affect only this manager.
#[utoipa::path(
    post, path = "/v1/recover", operation_id = "recoverCluster", tag = "leader", params(RecoverQuery),
    responses(
        (status = 200, body = Outcome, description = "The result"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`not_parted`; `has_quorum`, `no_copy`, `no_data_dir`, `not_a_manager`, `not_founding`, `no_quorum`"),
        Always,
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`storage_failed`, `stalled`, `stopped`; see Retry-After"),
    )
)]
pub(crate) async fn recover(
    State(app): State<App>,
    Query(query): Query<RecoverQuery>,
) -> Result<Json<Outcome>, Refusal> {
    let quorum = switch("quorum", query.quorum.as_deref())?;
    let force = switch("force", query.force.as_deref())?;
    let reset = switch("reset", query.reset.as_deref())?;
    let abandon = switch("abandon_bootstrap", query.abandon_bootstrap.as_deref())?;
    let bad = |detail: &str| Refusal::new(Code::BadParameter, detail);
    let asked = [query.shared.is_some(), quorum, reset, abandon];
    if asked.into_iter().filter(|asked| *asked).count() != 1 {
        return Err(bad(
            "pass exactly one of shared=keep|discard, quorum=true, reset=true and abandon_bootstrap=true",
        ));
    }
    if force && !quorum {
        return Err(bad("force is allowed only with quorum=true"));
    }
    let handle = app.handle();
    Ok(Json(match query.shared {
        Some(choice) => Outcome::Shared(shared(&app, &choice).await?),
        None if quorum => {
            let cluster = in_time(handle.recover_quorum(force)).await?;
            Outcome::Quorum(recovered_cluster(&cluster))
        }
        None if reset => {
            let id = ask(handle.this()).await?.member.id.to_string();
            in_time(handle.reset()).await?;
            Outcome::Reset(GivenUp { id, restart: true })
        }
        None => {
            in_time(handle.abandon_bootstrap()).await?;
            Outcome::Bootstrap(Abandoned { abandoned: true })
        }
    }))
}

async fn shared(app: &App, choice: &str) -> Result<Recovered, Refusal> {
    let choice: SharedChoice = choice
        .parse()
        .map_err(|why| Refusal::new(Code::BadParameter, format!("shared: {why}")))?;
    let said = match choice {
        SharedChoice::Keep => core::SharedChoice::Keep,
        SharedChoice::Discard => core::SharedChoice::Discard,
    };
    let entries = ask(app.handle().recover_shared(said)).await?;
    Ok(Recovered {
        shared: choice,
        entries: entries as u64,
    })
}

/// A backup of everything that the managers have agreed on, and of the shared entries.
///
/// Any node can create the backup. A majority of the managers confirms that the backup is
/// up to date. To restore the backup, send it with `PUT /v1/restore` to a manager that
/// belongs to no cluster. The shared entries are those of the leader. They are left out
/// while a manager runs release 0.2.0 or older.
#[utoipa::path(
    get, path = "/v1/backup", operation_id = "getBackup", tag = "leader",
    responses(
        (status = 200, body = inline(Octets), content_type = "application/octet-stream", description = "The backup"),
        Always,
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`no_leader`, `no_answer`, `overloaded`, `stalled`, `stopped`; see Retry-After"),
    )
)]
pub(crate) async fn backup(
    State(app): State<App>,
    in_flight: InFlight,
    client: Principal,
) -> Result<impl IntoResponse, Refusal> {
    if let Some(why) = ask(app.handle().leader()).await?.why {
        return Err(NotDone::new("no_leader", why).into());
    }
    app.service()
        .require(Level::Admin, "")
        .await
        .map_err(unread)?;
    let etcd = app.etcd().clone().acting_for(app.client());
    let pieces = etcd.backup().await.map_err(|status| {
        let detail = format!(
            "the leader did not send a backup ({}): try again, or send the request to the leader itself (see GET /v1/leader)",
            status.message()
        );
        Refusal::new(Code::NoAnswer, detail)
    })?;
    in_flight.answer_more(SENDING_BYTES).await?;
    let permit = Permit::new(&app, client);
    let pieces = pieces.map(move |piece| match permit.is_revoked() {
        true => Err::<Bytes, Status>(EtcdProblem::WrongToken.status()),
        false => piece,
    });
    let headers = [
        (CONTENT_TYPE, "application/octet-stream"),
        (CONTENT_DISPOSITION, "attachment; filename=\"dui.backup\""),
    ];
    Ok((headers, Body::from_stream(pieces)))
}

/// Create a cluster from a backup.
///
/// The node must be a manager that belongs to no cluster. This manager creates the cluster alone,
/// and other managers can join later. The consistent entries must fit into its quota.
///
/// Fencing tokens are revisions, and must never decrease. The old cluster may have gone on after
/// the backup, and the backup may have been restored before. So the first revision of the new
/// cluster grows with the clock: 64 for each ms since 2026. It stays below 10^14, unless the old
/// cluster was above that.
#[utoipa::path(
    put, path = "/v1/restore", operation_id = "restoreBackup", tag = "leader", params(RestoreQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "A backup from `GET /v1/backup`"),
    responses(
        (status = 200, body = RecoveredCluster, description = "The new cluster"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_backup`, `bad_parameter`, `bad_request`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`has_cluster`, `has_quorum`, `not_a_manager`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
    )
)]
pub(crate) async fn restore(
    State(app): State<App>,
    client: Principal,
    Query(query): Query<RestoreQuery>,
    request: Request,
) -> Result<Json<RecoveredCluster>, Refusal> {
    let least = query.min_revision.as_deref().unwrap_or("0").parse::<u64>();
    let least = least.ok().filter(|it| *it <= ADOPTED_REVISION_MAX as u64);
    let least = least.ok_or_else(|| {
        let detail = format!("min_revision: expected a number up to {ADOPTED_REVISION_MAX}");
        Refusal::new(Code::BadParameter, detail)
    })?;
    let renames = switch("rename", query.rename.as_deref())?;
    let permit = Permit::new(&app, client);
    let turn = timeout(TURN_TIMEOUT, app.restoring().acquire()).await;
    let _turn = turn.map_err(|_| {
        let detail = "this node is already receiving another backup: try again once it is restored";
        Refusal::new(Code::Overloaded, detail)
    })?;
    let allowed = app.handle().may_restore().await;
    let (parts, arriving) = mpsc::channel(PARTS_MAX);
    let decoding = spawn_blocking(|| decode(arriving));
    let (mut body, mut bytes) = (Parts::of(request), 0);
    let mut beginning = Vec::new();
    while let Some(part) = body.next().await? {
        let is_beginning = bytes < BEGINNING_BYTES;
        if is_beginning {
            beginning.extend(part.iter().take(BEGINNING_BYTES as usize));
        }
        if bytes >= FOREIGN_BYTES_MAX && !is_backup(&beginning) {
            break;
        }
        bytes += part.len() as u64;
        // If the restore is refused, decode only the beginning of the backup. This saves memory:
        // the whole backup might not fit into memory next to the data that the node already has.
        // But still read the whole body, because many clients read the response only after they
        // have sent everything.
        if allowed.is_ok() || is_beginning {
            // Sending fails only if the runtime is shutting down, so the error is ignored.
            let _ = parts.send(part).await;
        }
    }
    drop(parts);
    // The body may have taken minutes to arrive. So check again whether the client is
    // still authorized to restore a backup.
    if permit.is_revoked() {
        return Err(Permit::refusal());
    }
    let decoded = decoding.await;
    let decoded = decoded.map_err(|gone| Refusal::new(Code::Stopped, gone.to_string()))?;
    if !matches!(decoded, Err(BadBackup::Foreign)) {
        allowed?;
    }
    if is_snapshot(&beginning) {
        let detail = "this is a snapshot of etcd: \"dui restore\" converts it and sends it here";
        return Err(Refusal::new(Code::BadBackup, detail));
    }
    let (mut backup, shared) =
        decoded.map_err(|bad| Refusal::new(Code::BadBackup, bad.to_string()))?;
    if let Some(enrolment) = app.trust().enrolment.get()
        && enrolment.has_saved_secrets
        && let authority = backup.state.kv().roster().authority()
        && id_of(&enrolment.ca) != authority
        // Prepared secrets can be new on purpose: for a move from key files, or after a theft.
        && !(enrolment.stored.borrow().is_waiting && (authority.is_empty() || renames))
    {
        let detail = "the backup and the secrets are of different clusters: pass the two that belong together";
        return Err(Refusal::new(Code::BadBackup, detail));
    }
    if renames {
        // Only the head of a backup has the name. The state has none.
        backup.name = ask(app.handle().this()).await?.cluster;
    }
    let revision_before = backup.state.revision();
    backup.state = backup.state.having_reached(least);
    let limit = TIMEOUT + Duration::from_secs(bytes / STORED_BYTES);
    // Neither the limit nor a client that hangs up may leave it half done.
    let own = app.clone();
    let restoring = tokio::spawn(async move {
        let restoring = own.handle().restore_with(backup, shared);
        match own.trust().enrolment.get() {
            Some(enrolment) => enrolment.restore(restoring).await,
            None => restoring.await,
        }
    });
    let restored = async {
        restoring
            .await
            .map_err(|gone| NotDone::new("stopped", gone.to_string()))?
    };
    let cluster = within(limit, restored).await?;
    Ok(Json(RecoveredCluster {
        revision_before,
        ..recovered_cluster(&cluster)
    }))
}

/// Decodes a backup while its chunks arrive. If the client disconnects, the sender of
/// `arriving` is dropped. This function then returns, and the decoded data is freed.
fn decode(mut arriving: mpsc::Receiver<Bytes>) -> Result<(Backup, Vec<core::Entry>), BadBackup> {
    let mut file = Loading::default();
    while let Some(part) = arriving.blocking_recv() {
        file.read(&part);
    }
    file.finish_with_shared()
}

fn recovered_cluster(new: &dui_node::Recovered) -> RecoveredCluster {
    RecoveredCluster {
        cluster_id: new.cluster.to_string(),
        recovered_from: new.origin.to_string(),
        revision_before: new.revision_before,
        revision: new.revision,
        records_unknown: new.records_unknown,
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, NotDone>>) -> Result<T, Refusal> {
    within(TIMEOUT, work).await
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, NotDone>>,
) -> Result<T, Refusal> {
    match timeout(limit, work).await {
        Ok(done) => done.map_err(Refusal::from),
        Err(_) => Err(Refusal::new(
            Code::NoAnswer,
            format!(
                "the operation did not finish within {limit:?}, but may still complete: check \
                 GET /v1/leader"
            ),
        )),
    }
}
