//! Routes: tokens, invitations and expulsions for an operator.

use std::cmp::Reverse;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use dui_client::{
    ApiToken, Code, Expulsion, HostList, Invitation, InvitationList, NewInvitation, NewToken,
    Problem, Protection, Rollout, TokenList, parse_duration,
};
use dui_kv::roster::{self, Edit, Host, Target};
use dui_node::service::Error;
use dui_node::service::roster::{Answer, Wish};
use dui_trust::certificate::{pem, tls_name};
use dui_trust::issuer;
use dui_trust::join_token::{JoinToken, Kind};
use dui_trust::secrets::digest;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::de::DeserializeOwned;

use super::issuer::refusal;
use super::shown::{shown_host, shown_invitation, shown_rollout, shown_token};
use super::system::{now, random};
use crate::access::audit::{Created, Revoked};
use crate::access::auth::{LOCAL, Role, Token};
use crate::app::App;
use crate::consistent::{unread, unwritten};
use crate::control::resolve::{self, Preference};
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::extract::Segment;
use crate::exchange::openapi::{Always, Rostered};
use crate::exchange::refusal::{Refusal, short};
use crate::queries::live;
use crate::server::tls::name::token_of;

/// Room for 64 prefixes of 256 bytes, in JSON.
pub(crate) const TOKEN_BYTES_MAX: usize = 128 << 10;
const TLS_NAMES_MAX: usize = 8;
/// How many addresses a join token has.
const ADDRESSES_MAX: usize = 3;
const TTL_MAX: Duration = Duration::from_hours(24 * 3_653);

/// Which protections this node has, and how many voters may still fail.
#[utoipa::path(
    get, path = "/v1/protection", operation_id = "getProtection", tag = "access",
    responses(
        (status = 200, body = Protection, description = "The protections"),
        Always,
    )
)]
pub(crate) async fn protection(State(app): State<App>) -> Result<Json<Protection>, Refusal> {
    let (node, mut it) = (app.handle(), Protection::default());
    let voters = ask(node.leader())
        .await?
        .news
        .map(|it| it.voters)
        .unwrap_or_default();
    let alive = live(&app)
        .await?
        .iter()
        .filter(|it| voters.contains(&it.id))
        .count();
    it.cluster_key = ask(node.this()).await?.key.is_some();
    it.managers_key = node.demands_proof();
    it.tokens = app.demands_tokens();
    it.tls = app.tls().is_some();
    it.ca = app
        .trust()
        .enrolment
        .get()
        .map(|it| pem("CERTIFICATE", &it.ca));
    it.dashboard = format!("{}/ui/", own_url(&app).await?);
    it.voters = voters.len() as u64;
    it.survives = (alive as u64).checked_sub(it.voters / 2 + 1);
    Ok(Json(it))
}

/// The tokens that the cluster keeps. Those of token files are not listed.
#[utoipa::path(
    get, path = "/v1/tokens", operation_id = "listTokens", tag = "access",
    responses(
        (status = 200, body = TokenList, description = "The tokens, without their secrets"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn tokens(State(app): State<App>) -> Result<Json<TokenList>, Refusal> {
    let (all, mut list) = (
        call(&app, None, Wish::Invitations).await?.token_list.tokens,
        TokenList::default(),
    );
    list.tokens.extend(
        all.iter()
            .filter(|it| it.is_valid(now().wall_ms))
            .map(shown_token),
    );
    Ok(Json(list))
}

/// Make a token that all nodes accept.
///
/// The answer waits up to a second until they have it. Only this answer has the secret.
#[utoipa::path(
    post, path = "/v1/tokens", operation_id = "createToken", tag = "access",
    request_body = NewToken,
    responses(
        (status = 200, body = ApiToken, description = "The token"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_request`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`token_exists`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`roster_full`"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn create_token(
    State(app): State<App>,
    Body(body): Body,
) -> Result<(Extension<Created>, Json<ApiToken>), Refusal> {
    let new: NewToken = parse(&body)?;
    let mut join_token = join_token(&app, Kind::Client, [0; 20]);
    join_token.secret.copy_from_slice(&entropy()?[..20]);
    let secret = match &new.certificate {
        None => join_token.api_token(),
        Some(text) => CertificateDer::from_pem_slice(text.as_bytes())
            .ok()
            .as_ref()
            .and_then(token_of)
            .ok_or_else(|| {
                bad("certificate: expected one of \"dui token create --certificate\"")
            })?,
    };
    let line =
        Token::new(new.role.parse::<Role>().map_err(bad)?, &new.name, &secret).map_err(bad)?;
    let line = line.with_prefixes(new.prefixes.into_iter().map(Vec::from).collect());
    let line = line
        .and_then(|it| {
            it.with_services(new.services)?
                .reading(new.read_prefixes, new.read_services)
        })
        .map_err(bad)?;
    let line = line
        .with_quota(new.quota_bytes)
        .ok_or_else(|| bad("a quota must be above 0, and needs the role write and a prefix"))?;
    // Browsers and proxies would drop such a part from the URL that revokes it.
    if matches!(&*new.name, "." | "..") {
        return Err(bad("the name must not be . or .."));
    } else if new.name == LOCAL
        || app
            .trust()
            .sources()
            .file_tokens
            .iter()
            .any(|it| it.has_name(&new.name))
    {
        return Err(Refusal::new(
            Code::TokenExists,
            "this node has a token of its own with this name: choose another",
        ));
    }
    let row = roster::Token {
        name: new.name,
        line: line.to_string(),
        created_ms: 0,
        expires_ms: new.ttl.as_deref().map(ttl_ms).transpose()?,
    };
    let token_list = call(&app, Some(Edit::AddToken(row.clone())), Wish::Progress)
        .await?
        .token_list;
    let mut shown = shown_token(
        token_list
            .tokens
            .iter()
            .find(|it| it.name == row.name)
            .unwrap_or(&row),
    );
    join_token.addresses = addresses(&app, &token_list).await?;
    if new.certificate.is_none() {
        (shown.token, shown.context) = (Some(secret), Some(join_token.text()));
    }
    let created = Created(format!("{}:{}", shown.role, shown.name));
    Ok((Extension(created), Json(shown)))
}

/// End a token, and its open requests.
///
/// The answer waits up to a second until all nodes refuse it, and names those that may not yet.
#[utoipa::path(
    delete, path = "/v1/tokens/{name}", operation_id = "revokeToken", tag = "access",
    params(("name" = String, Path, description = "The name of the token, or the SHA-256 of its secret")),
    responses(
        (status = 200, body = Rollout, description = "The token is revoked"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_token`"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn revoke_token(
    State(app): State<App>,
    Segment(text): Segment,
) -> Result<(Extension<Revoked>, Json<Rollout>), Refusal> {
    let all = call(&app, None, Wish::TokenList).await?.token_list.tokens;
    let is_meant = |it: &&roster::Token| {
        it.line
            .parse::<Token>()
            .is_ok_and(|it| it.is_meant_by(&text))
    };
    let found = all
        .iter()
        .find(|it| it.name == text)
        .or_else(|| all.iter().find(is_meant));
    // Any other text may be a secret, which the leader would log.
    let name = found.map(|it| it.name.clone()).unwrap_or_default();
    let answer = call(&app, Some(Edit::RevokeToken(name.clone())), Wish::Progress).await?;
    Ok((Extension(Revoked(name)), shown_rollout(answer)))
}

/// The invitations with which a host can still join.
#[utoipa::path(
    get, path = "/v1/invitations", operation_id = "listInvitations", tag = "access",
    responses(
        (status = 200, body = InvitationList, description = "The invitations, without their secrets"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn invitations(State(app): State<App>) -> Result<Json<InvitationList>, Refusal> {
    let (mut answer, mut list) = (
        call(&app, None, Wish::Invitations).await?,
        InvitationList::default(),
    );
    answer.invitations.sort_by_key(|it| it.created_ms);
    list.invitations
        .extend(answer.invitations.into_iter().map(shown_invitation));
    list.ended = answer.ended;
    Ok(Json(list))
}

/// Make an invitation. Only a manager does this, and only this answer has the secret.
#[utoipa::path(
    post, path = "/v1/invitations", operation_id = "createInvitation", tag = "access",
    request_body = NewInvitation,
    responses(
        (status = 200, body = Invitation, description = "The invitation"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_request`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`not_a_manager`, `own_files`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`roster_full`"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn invite(
    State(app): State<App>,
    Body(body): Body,
) -> Result<Json<Invitation>, Refusal> {
    invitation(&app, parse(&body)?).await.map(Json)
}

/// End an invitation. The hosts that have joined with it stay.
#[utoipa::path(
    delete, path = "/v1/invitations/{id}", operation_id = "revokeInvitation", tag = "access",
    params(("id" = String, Path, description = "The id of the invitation")),
    responses(
        (status = 200, body = Invitation, description = "The invitation is revoked"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_invitation`"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn revoke_invitation(
    State(app): State<App>,
    Segment(id): Segment,
) -> Result<(Extension<Revoked>, Json<Invitation>), Refusal> {
    let id = Some(id)
        .filter(|it| u64::from_str_radix(it, 16).is_ok())
        .unwrap_or_default();
    let mut answer = call(
        &app,
        Some(Edit::RevokeInvitation(id.clone())),
        Wish::TokenList,
    )
    .await?;
    Ok((
        Extension(Revoked(id)),
        Json(shown_invitation(
            answer.invitations.pop().unwrap_or_default(),
        )),
    ))
}

/// The hosts that can get the cluster key, whether their nodes run or not.
#[utoipa::path(
    get, path = "/v1/hosts", operation_id = "listHosts", tag = "access",
    responses((status = 200, body = HostList, description = "The hosts"), Always, Rostered)
)]
pub(crate) async fn hosts(State(app): State<App>) -> Result<Json<HostList>, Refusal> {
    let (mut all, mut list) = (
        call(&app, None, Wish::Hosts).await?.hosts,
        HostList::default(),
    );
    all.sort_by_key(|it| it.joined_ms);
    list.hosts.extend(all.into_iter().map(shown_host));
    Ok(Json(list))
}

/// Shut a host out for good.
///
/// The managers forget its node, revoke its invitation, and change the cluster key on all other
/// nodes. `GET /v1/rollout` shows when that is done. The request can be repeated.
#[utoipa::path(
    post, path = "/v1/members/{member}/expel", operation_id = "expelMember", tag = "access",
    params(("member" = String, Path, description = "The name or the id of a member or of a host")),
    responses(
        (status = 200, body = Expulsion, description = "The host gets no more keys"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_member`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`ambiguous_name`, `forget_self`, `no_quorum`, `own_files`"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn expel(
    State(app): State<App>,
    Segment(text): Segment,
) -> Result<Json<Expulsion>, Refusal> {
    let found = resolve::find(&app, &text, Preference::Live)
        .await
        .ok()
        .filter(|it| it.namesakes.is_empty());
    let node = found.map(|it| it.member.id.to_string()).unwrap_or_default();
    let mut answer = call(
        &app,
        Some(Edit::Expel(Target { text, node })),
        Wish::TokenList,
    )
    .await?;
    answer.hosts.sort_by_key(|it| Reverse(it.joined_ms));
    let mut it = Expulsion::default();
    it.expelled
        .extend(answer.expelled.into_iter().map(shown_host));
    it.same_invitation
        .extend(answer.hosts.into_iter().map(shown_host));
    Ok(Json(it))
}

/// Change the cluster key on all nodes. `GET /v1/rollout` shows when that is done.
#[utoipa::path(
    post, path = "/v1/keys/rotate", operation_id = "rotateKey", tag = "access",
    responses(
        (status = 200, body = Rollout, description = "The change has begun"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`own_files`"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn rotate(State(app): State<App>) -> Result<Json<Rollout>, Refusal> {
    match call(&app, Some(Edit::Rotate(true)), Wish::TokenList).await? {
        // An older leader overlooks the edit.
        Answer { steps_left: 0, .. } => Err(unwritten(Error::Unsupported(
            "the leader cannot change the key on demand: upgrade it".into(),
        ))),
        answer => Ok(shown_rollout(answer)),
    }
}

/// How far the latest change of the tokens or of the cluster key has come.
///
/// While a live member lacks it, the answer waits up to a second.
#[utoipa::path(
    get, path = "/v1/rollout", operation_id = "getRollout", tag = "access",
    responses(
        (status = 200, body = Rollout, description = "The progress"),
        Always,
        Rostered,
    )
)]
pub(crate) async fn rollout(State(app): State<App>) -> Result<Json<Rollout>, Refusal> {
    call(&app, None, Wish::Progress).await.map(shown_rollout)
}

impl App {
    /// Makes an invitation for the program that runs the node.
    #[doc(hidden)]
    pub async fn invite(&self, new: NewInvitation) -> Result<Invitation, String> {
        let app = self.clone().acting_for(Default::default(), None);
        invitation(&app, new)
            .await
            .map_err(|it| it.into_problem().detail)
    }
}

async fn invitation(app: &App, new: NewInvitation) -> Result<Invitation, Refusal> {
    let (enrolment, issuer) = app.issuer()?;
    let secrets = &issuer.secrets;
    let kind = match new.role.as_deref() {
        None | Some("worker") => Kind::Worker,
        Some("manager") => Kind::Manager,
        Some(_) => return Err(bad("role must be manager or worker")),
    };
    if new.uses == Some(0) || new.tls_names.len() > TLS_NAMES_MAX {
        return Err(bad(format!(
            "an invitation has at least one use, and at most {TLS_NAMES_MAX} names"
        )));
    }
    let name = |it: &String| {
        tls_name(it).ok_or_else(|| {
            bad(format!(
                "a certificate cannot have the name '{}'",
                short(it)
            ))
        })
    };
    let mut join_token = join_token(app, kind, secrets.invitation(&entropy()?));
    let row = roster::Invitation {
        id: secrets
            .invitation_id(&join_token.secret)
            .unwrap_or_default(),
        is_manager: kind == Kind::Manager,
        expires_ms: ttl_ms(new.ttl.as_deref().unwrap_or("24h"))?,
        uses_max: new.uses,
        tls_names: new.tls_names.iter().map(name).collect::<Result<_, _>>()?,
        ..roster::Invitation::default()
    };
    // The first manager enters itself a moment after the start, and that ends all invitations.
    let mut stored = enrolment.stored.clone();
    if !matches!(
        tokio::time::timeout(Duration::from_secs(5), stored.wait_for(|it| it.is_listed)).await,
        Ok(Ok(_))
    ) {
        return Err(Refusal::new(
            Code::NoLeader,
            "this manager has no cluster yet: \"dui status\" says why",
        ));
    }
    let mut answer = call(app, Some(Edit::Invite(row)), Wish::TokenList).await?;
    join_token.addresses = addresses(app, &answer.token_list).await?;
    let mut shown = shown_invitation(answer.invitations.pop().unwrap_or_default());
    shown.token = Some(join_token.text());
    Ok(shown)
}

async fn call(app: &App, edit: Option<Edit>, wish: Wish) -> Result<Answer, Refusal> {
    let unanswered = if edit.is_some() { unwritten } else { unread };
    let mut answer = app.service().roster(edit, wish).await.map_err(unanswered)?;
    let refused = answer.refused.take().map(issuer::Refusal::Roster);
    refused.map_or(Ok(answer), |it| Err(refusal(it)))
}

fn join_token(app: &App, kind: Kind, secret: [u8; 20]) -> JoinToken {
    let pin = app.trust().enrolment.get().map(|it| digest(&it.ca));
    JoinToken {
        kind,
        pin,
        secret,
        addresses: Vec::new(),
    }
}

/// Where a join token leads: to this node and other live managers, but never to an enrolled worker.
async fn addresses(app: &App, token_list: &roster::TokenList) -> Result<Vec<String>, Refusal> {
    let own = own_url(app).await?;
    let Some(enrolment) = app.trust().enrolment.get() else {
        return Ok(vec![own]);
    };
    let live: Vec<_> = live(app)
        .await?
        .iter()
        .map(|it| it.id.to_string())
        .collect();
    let managers = token_list
        .managers
        .iter()
        .filter(|it| live.contains(&it.node));
    let urls = managers
        .filter_map(Host::client_address)
        .map(|at| format!("https://{at}"));
    let first = enrolment.issuer.is_some().then(|| own.clone());
    Ok(first
        .into_iter()
        .chain(urls.filter(|it| *it != own))
        .take(ADDRESSES_MAX)
        .collect())
}

async fn own_url(app: &App) -> Result<String, Refusal> {
    Ok(app.etcd().own_url(&ask(app.handle().this()).await?.member))
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    let parsed = serde_json::from_slice(if body.is_empty() { b"{}" } else { body });
    parsed.map_err(|why| {
        Refusal::new(
            Code::BadRequest,
            format!("the body cannot be read: {}", short(&why.to_string())),
        )
    })
}

fn ttl_ms(text: &str) -> Result<u64, Refusal> {
    let ttl = parse_duration(text).filter(|it| (Duration::from_secs(1)..=TTL_MAX).contains(it));
    Ok(ttl
        .ok_or_else(|| bad("ttl: expected a duration from 1s to 10 years, such as 24h or 90d"))?
        .as_millis() as u64)
}

fn entropy() -> Result<[u8; 32], Refusal> {
    random().map_err(|why| Refusal::new(Code::Internal, why.to_string()))
}

fn bad(why: impl ToString) -> Refusal {
    Refusal::new(Code::BadParameter, why.to_string())
}
