//! Shown: the rows of the roster, as the API gives them.

use dui_client::{ApiToken, Invitation, JoinedHost, Rollout, rfc3339};
use dui_kv::roster::{self, Host};
use dui_node::service::roster::Answer;

use crate::access::auth::Token;
use crate::exchange::answer::Json;

pub(super) fn shown_token(row: &roster::Token) -> ApiToken {
    let mut it = ApiToken::default();
    if let Ok(line) = row.line.parse::<Token>() {
        it.role = line.role().as_str().into();
        let texts = |all: &[Vec<u8>]| {
            all.iter()
                .map(|it| String::from_utf8_lossy(it).into())
                .collect()
        };
        (it.prefixes, it.read_prefixes) = (texts(line.prefixes()), texts(line.read_prefixes()));
        it.read_services = line.read_services().into();
        it.services = line.services().into();
        it.quota_bytes = line.rights().quota_bytes();
    }
    it.name.clone_from(&row.name);
    (it.created_at, it.expires_at) = (rfc3339(row.created_ms), row.expires_ms.map(rfc3339));
    it
}

pub(super) fn shown_invitation(row: roster::Invitation) -> Invitation {
    let mut it = Invitation::default();
    (it.id, it.role, it.tls_names) = (row.id, role(row.is_manager), row.tls_names);
    (it.created_at, it.expires_at) = (rfc3339(row.created_ms), rfc3339(row.expires_ms));
    (it.used, it.uses) = (row.uses, row.uses_max);
    it
}

pub(super) fn shown_host(row: Host) -> JoinedHost {
    let mut it = JoinedHost::default();
    (it.id, it.name, it.role, it.ip) = (row.id, row.name, role(row.is_manager), row.ip);
    it.joined_at = rfc3339(row.joined_ms);
    it.invitation = Some(row.invitation).filter(|it| !["", Host::PREPARED].contains(&&**it));
    it
}

pub(super) fn shown_rollout(answer: Answer) -> Json<Rollout> {
    let mut it = Rollout::default();
    it.steps_left = answer.steps_left;
    (it.waiting, it.absent) = (answer.progress.waiting, answer.progress.absent);
    Json(it)
}

fn role(is_manager: bool) -> String {
    if is_manager { "manager" } else { "worker" }.into()
}
