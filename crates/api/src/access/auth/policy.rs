//! Policy: decides which clients the client port serves.

use std::sync::Arc;

use dui_client::Code;
use dui_kv::{Level, Rights};
use dui_node::service::{Granted, Identity};
use dui_trust::join_token::TOKEN_START;

use super::role::Role;
use super::tokens::{Token, Tokens};
use crate::exchange::refusal::Refusal;

/// The clients that the client port serves.
#[derive(Clone, Debug)]
pub(crate) enum Policy {
    /// Only clients on this host. They need no token.
    OwnHost,
    /// Clients on any host. They need no token. `--api-insecure` selects this policy.
    Everybody,
    /// No clients. A token file is configured, but the file is still missing or invalid.
    Nobody,
    /// Clients on any host. They need one of these tokens.
    Tokens(Arc<Tokens>),
    /// Like [`Self::OwnHost`] or [`Self::Everybody`], and clients on any host with a token of the cluster.
    Optional { tokens: Arc<Tokens>, is_open: bool },
}

/// The client that has sent a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Principal {
    /// An unknown client. The node uses no tokens, so only the managers can refuse it.
    Anyone,
    /// A client that has authenticated with this token, or with a certificate.
    Token(Arc<Token>),
    /// A client that the token file does not know, but the managers do.
    User(Arc<User>),
}

/// A user of the cluster, as the managers have described it a moment ago.
#[derive(Debug)]
pub(crate) struct User {
    pub(crate) granted: Granted,
    /// The credential by which they know it.
    pub(crate) identity: Arc<Identity>,
    pub(crate) credential: Credential,
}

/// What a client has shown.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Credential {
    Login(String),
    Certificate(String),
}

impl PartialEq for User {
    fn eq(&self, other: &Self) -> bool {
        self.granted == other.granted
    }
}

impl Eq for User {}

static ALL: Rights = Rights::ALL;

impl Principal {
    /// The role of the client.
    pub(crate) fn role(&self) -> Role {
        match self {
            Self::Anyone => Role::Admin,
            Self::Token(token) => token.role(),
            Self::User(user) => match user.granted.rights.level() {
                Level::Admin => Role::Admin,
                Level::Write => Role::Write,
                Level::Read | Level::None => Role::Read,
            },
        }
    }

    /// What this node allows the client.
    pub(crate) fn rights(&self) -> &Rights {
        match self {
            Self::Anyone => &ALL,
            Self::Token(token) => token.rights(),
            Self::User(user) => &user.granted.rights,
        }
    }

    /// The services that the client reaches with its role, apart from its rights to keys.
    pub(crate) fn services(&self) -> &[String] {
        match self {
            Self::Token(token) => token.services(),
            Self::Anyone | Self::User(_) => &[],
        }
    }

    /// The services that it may only read.
    pub(crate) fn read_services(&self) -> &[String] {
        match self {
            Self::Token(token) => token.read_services(),
            Self::Anyone | Self::User(_) => &[],
        }
    }

    pub(crate) fn has_all_services(&self) -> bool {
        matches!(self, Self::Token(it) if it.has_all_services())
    }

    /// The name of the client's token, certificate or user.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::Anyone => None,
            Self::Token(token) => Some(token.name()),
            Self::User(user) => user.granted.name.as_deref(),
        }
    }

    /// Returns a refusal if the request needs a higher role than the client has.
    pub(crate) fn check(&self, needed: Role) -> Result<(), Refusal> {
        let (role, name) = (self.role(), self.name().unwrap_or_default());
        if role >= needed {
            return Ok(());
        }
        if self.has_all_services() {
            let detail = "on a worker, commands only see the cluster and run services: run this one on a manager";
            return Err(Refusal::new(Code::RoleTooLow, detail));
        }
        let detail = format!(
            "'{name}' has the role {role}, and this request needs {needed}: use a token with that role"
        );
        Err(Refusal::new(Code::RoleTooLow, detail))
    }
}

impl Policy {
    pub(crate) fn find(&self, secret: &str) -> Option<Arc<Token>> {
        match self {
            Self::Tokens(tokens) | Self::Optional { tokens, .. } => tokens.find(secret),
            Self::OwnHost | Self::Everybody | Self::Nobody => None,
        }
    }

    /// Returns a refusal if the node does not serve the client's host. `is_local` is
    /// true if the client is on the same host as the node.
    pub(crate) fn check_host(&self, is_local: bool) -> Result<(), Refusal> {
        match self {
            Self::OwnHost if !is_local => Err(Refusal::new(
                Code::RemoteForbidden,
                "this node serves clients on its own host only: use 127.0.0.1 there, or start the node with --token-file (\"dui token generate\" makes a token)",
            )),
            Self::Nobody if !is_local => Err(tokens_not_read()),
            _ => Ok(()),
        }
    }

    /// Identifies the client of a request. `certificate` is the name in the client's
    /// certificate. `token` is the token in the request. If both are present, the token
    /// takes precedence.
    pub(crate) fn authenticate(
        &self,
        is_local: bool,
        certificate: Option<&str>,
        token: Option<&str>,
    ) -> Result<Principal, Refusal> {
        self.check_host(is_local)?;
        match (self, token, certificate) {
            (Self::Nobody, ..) => Err(tokens_not_read()),
            (_, Some(token), _) if token.starts_with(TOKEN_START) => {
                let detail = "this token was revoked, has expired, or is of another cluster: get a new one from \"dui token create\" on a manager. If it is that of a context, \"dui context use\" leaves that";
                self.find(token)
                    .map(Principal::Token)
                    .ok_or_else(|| Refusal::new(Code::WrongToken, detail))
            }
            (Self::Optional { is_open: false, .. }, ..) if !is_local => Err(Refusal::new(
                Code::NoToken,
                "a client on another host needs a token of \"dui token create\"",
            )),
            (Self::OwnHost | Self::Everybody | Self::Optional { .. }, ..) => Ok(Principal::Anyone),
            (Self::Tokens(tokens), Some(token), _) => {
                let known = tokens.find(token).map(Principal::Token);
                known.ok_or_else(|| {
                    Refusal::new(
                        Code::WrongToken,
                        "this node does not know this token: use another one, or add the line that \"dui token generate\" printed with it to the node's token file",
                    )
                })
            }
            (Self::Tokens(tokens), None, Some(name)) => {
                let known = tokens.find_certificate(name).map(Principal::Token);
                known.ok_or_else(|| {
                    let detail = format!(
                        "this node does not know the certificate of '{name}': add the line \
                         role:{name}:cert to the node's token file, or use a token"
                    );
                    Refusal::new(Code::UnknownCertificate, detail)
                })
            }
            (Self::Tokens(tokens), None, None) => {
                let mut detail = "this node requires a token in the header \"Authorization: \
                                  Bearer TOKEN\": for a dui command, pass the token's file with \
                                  --token-file or DUI_TOKEN_FILE"
                    .to_owned();
                if tokens.take_certificates() {
                    detail += "; or pass a client certificate with --client-cert and --client-key";
                }
                Err(Refusal::new(Code::NoToken, detail))
            }
        }
    }

    /// Whether this policy still allows a client that was authenticated earlier.
    pub(crate) fn admits(&self, principal: &Principal) -> bool {
        match (self, principal) {
            (Self::Tokens(tokens) | Self::Optional { tokens, .. }, Principal::Token(token)) => {
                tokens.contain(token)
            }
            (Self::Tokens(_), Principal::User(_)) => true,
            (Self::Tokens(_) | Self::Nobody, _) | (_, Principal::Token(_)) => false,
            (Self::OwnHost | Self::Everybody | Self::Optional { .. }, _) => true,
        }
    }
}

/// Creates the error that clients get while the token file is not valid. The message has no
/// details, because unauthenticated clients receive it. The log has the details.
fn tokens_not_read() -> Refusal {
    let detail = "this node's token file is missing or invalid, so the node refuses all clients: the node's log says what to fix";
    Refusal::new(Code::TokensNotRead, detail)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn policies() -> [Policy; 4] {
        let mut lines = [(Role::Read, "grafana"), (Role::Admin, "ops")]
            .map(|(role, name)| Token::new(role, name, name).unwrap().to_string())
            .to_vec();
        lines.push("write:deploy:cert".into());
        let tokens = Tokens::parse(&lines.join("\n")).unwrap();
        let tokens = Policy::Tokens(Arc::new(tokens));
        [Policy::OwnHost, Policy::Everybody, Policy::Nobody, tokens]
    }

    /// Authenticates a client. Returns the client's role, or the error code if the
    /// client is refused.
    fn verdict(policy: &Policy, is_local: bool, token: Option<&str>) -> String {
        match policy.authenticate(is_local, None, token) {
            Ok(principal) => principal.role().to_string(),
            Err(refusal) => refusal.into_problem().code,
        }
    }

    #[test]
    fn who_is_served_depends_on_the_host_the_token_and_nothing_else() {
        // Each row is a policy. The columns show the result for: no token, a wrong token, and a
        // token with the role `read`.
        let tokens = [None, Some("guess"), Some("grafana")];
        let here = [
            ["admin"; 3],
            ["admin"; 3],
            ["tokens_not_read"; 3],
            ["no_token", "wrong_token", "read"],
        ];
        let elsewhere = [
            ["remote_forbidden"; 3],
            ["admin"; 3],
            ["tokens_not_read"; 3],
            ["no_token", "wrong_token", "read"],
        ];
        for (is_local, expected) in [(true, here), (false, elsewhere)] {
            for (policy, row) in policies().iter().zip(expected) {
                let verdicts = tokens.map(|token| verdict(policy, is_local, token));
                assert_eq!(verdicts, row, "{policy:?}, local: {is_local}");
            }
        }
    }

    #[test]
    fn a_role_includes_the_ones_before_it() {
        let [.., tokens] = policies();
        let reader = tokens.authenticate(false, None, Some("grafana")).unwrap();
        assert!(reader.check(Role::Read).is_ok());
        for higher in [Role::Write, Role::Admin] {
            let refusal = reader.check(higher).unwrap_err();
            assert!(refusal.problem().is(Code::RoleTooLow));
            assert!(refusal.problem().detail.contains("'grafana'"));
        }
        for role in Role::ALL {
            assert!(Principal::Anyone.check(role).is_ok(), "{role}");
        }
    }

    #[test]
    fn a_certificate_counts_unless_the_request_has_a_token() {
        let [own_host, .., tokens] = policies();
        let client = |certificate, token| {
            let client = tokens.authenticate(false, Some(certificate), token);
            client.map(|client| (client.role(), client.name().unwrap().to_owned()))
        };
        let deploy = (Role::Write, "deploy".to_owned());
        assert_eq!(client("deploy", None).unwrap(), deploy);
        let grafana = (Role::Read, "grafana".to_owned());
        assert_eq!(client("deploy", Some("grafana")).unwrap(), grafana);
        let wrong = client("deploy", Some("guess")).unwrap_err();
        assert!(wrong.problem().is(Code::WrongToken));
        // `ops` is the name of a token. A certificate with the same name must still be refused.
        for stranger in ["ops", "", "other"] {
            let refusal = client(stranger, None).unwrap_err();
            assert!(refusal.problem().is(Code::UnknownCertificate), "{stranger}");
        }
        let here = own_host.authenticate(true, Some("other"), None);
        assert_eq!(here.unwrap(), Principal::Anyone);
    }

    #[test]
    fn a_client_whose_token_is_removed_is_not_served_any_more() {
        let [own_host, _, nobody, tokens] = policies();
        let reader = tokens.authenticate(false, None, Some("grafana")).unwrap();
        assert!(tokens.admits(&reader) && !nobody.admits(&reader));
        let left = Token::new(Role::Admin, "ops", "ops").unwrap().to_string();
        let left = Policy::Tokens(Arc::new(Tokens::parse(&left).unwrap()));
        assert!(!left.admits(&reader));
        assert!(own_host.admits(&Principal::Anyone) && !left.admits(&Principal::Anyone));
    }
}
