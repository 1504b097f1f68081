//! Keys: shows which cluster keys the members have, and which step of a key rotation is
//! safe.

use axum::extract::State;
use dui_client::{AllKeys, KeyUse, MemberKeys};
use dui_node::core::{self, rotation};

use crate::app::App;
use crate::control::{convert, managers_keys};
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;

/// The fingerprints of the cluster keys and the managers' keys of all members.
///
/// The response also shows which steps of a key rotation are safe now. The keys themselves
/// are never sent.
#[utoipa::path(
    get, path = "/v1/keys", operation_id = "listClusterKeys", tag = "members",
    responses((status = 200, body = AllKeys, description = "The fingerprints, and which steps of a key rotation are safe"), Always)
)]
pub(crate) async fn keys(State(app): State<App>) -> Result<Json<AllKeys>, Refusal> {
    let members = ask(app.handle().members()).await?;
    let ids: Vec<core::NodeId> = members.iter().map(|member| member.id).collect();
    // Both may wait for a silent member.
    let (keys, managers) = tokio::try_join!(
        ask(app.handle().member_keys(&ids)),
        managers_keys::survey(app.handle(), &members),
    )?;
    Ok(Json(AllKeys {
        managers,
        ..list(&members, keys)
    }))
}

fn list(members: &[core::Member], keys: Vec<rotation::MemberKeys>) -> AllKeys {
    let both = || members.iter().zip(&keys);
    let live = both().filter(|(member, _)| {
        matches!(
            member.state,
            core::MemberState::Alive | core::MemberState::Suspect
        )
    });
    let live: Vec<_> = live.map(|(_, keys)| keys.clone()).collect();
    AllKeys {
        managers: None,
        members: both()
            .map(|(member, keys)| of_member(member, keys))
            .collect(),
        keys: rotation::key_uses(&live).iter().map(use_of).collect(),
    }
}

fn of_member(member: &core::Member, keys: &rotation::MemberKeys) -> MemberKeys {
    let keys = keys.keys.as_ref();
    MemberKeys {
        id: member.id.to_string(),
        name: member.name.to_string(),
        state: convert::state(member.state),
        keys: keys.map(|keys| texts(keys)),
    }
}

fn use_of(key: &rotation::KeyUse) -> KeyUse {
    KeyUse {
        key: key.key.to_string(),
        first_on: texts(&key.first_on),
        missing_on: texts(&key.missing_on),
        may_be_first: key.may_be_first(),
        may_be_removed: key.may_be_removed(),
    }
}

fn texts(all: &[impl ToString]) -> Vec<String> {
    all.iter().map(ToString::to_string).collect()
}
