//! Accounts: reads and changes users and roles.

use dui_kv::{Auth, AuthChange, AuthError, Change, Header, Level, Permission, Store};
use prost::Message;

use super::identity::Granted;
use super::passwords::check_hash;
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

/// What a caller wants to know about users and roles.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
#[non_exhaustive]
pub enum AccountQuery {
    /// Whether users are enabled. Anybody may ask.
    #[prost(message, tag = "1")]
    Status(()),
    /// The names of all users.
    #[prost(message, tag = "2")]
    Users(()),
    /// The names of all roles.
    #[prost(message, tag = "3")]
    Roles(()),
    /// The names of the roles of a user. That user may ask too.
    #[prost(string, tag = "4")]
    User(String),
    /// The permissions of a role. Its users may ask too.
    #[prost(string, tag = "5")]
    Role(String),
}

#[derive(Clone, Message)]
pub(in crate::service) struct Asked {
    #[prost(oneof = "AccountQuery", tags = "1, 2, 3, 4, 5")]
    query: Option<AccountQuery>,
}

/// The answer to an [`AccountQuery`], or to a change.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Accounts {
    /// The cluster, the node that has answered, and the revision of its store.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// Whether users are enabled.
    #[prost(bool, tag = "2")]
    pub is_enabled: bool,
    /// See [`Auth::revision`].
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// The names that were asked for, sorted.
    #[prost(string, repeated, tag = "4")]
    pub names: Vec<String>,
    /// The permissions that were asked for.
    #[prost(message, repeated, tag = "5")]
    pub permissions: Vec<Permission>,
}

impl Service {
    /// Reads users and roles. Unless the query says otherwise, this is for administrators.
    pub async fn accounts(&self, query: AccountQuery) -> Result<Accounts, Error> {
        self.call(Asked { query: Some(query) }).await
    }

    /// Changes users and roles, if the caller is an administrator. When this returns, no write
    /// can still happen that the change forbids.
    pub async fn administer(&self, change: AuthChange) -> Result<Accounts, Error> {
        self.call(change).await
    }

    fn status(&self, store: &Store) -> Result<Accounts, Error> {
        Ok(Accounts {
            header: Some(self.header(store.revision())?),
            is_enabled: store.auth().is_enabled(),
            revision: store.auth().revision(),
            ..Accounts::default()
        })
    }
}

impl Call for Asked {
    type Output = Accounts;

    fn plan(&self) -> Plan {
        Plan::new(Method::Accounts, Needs::CurrentCopy, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Accounts, Error> {
        let store = service.consistent.read_here().await?;
        let (auth, mut answer) = (store.auth(), service.status(&store)?);
        let query = self.query.unwrap_or(AccountQuery::Status(()));
        if query != AccountQuery::Status(()) && !may_ask(&service.judge(auth)?, auth, &query) {
            return Err(AuthError::Forbidden.into());
        }
        match query {
            AccountQuery::Status(()) => {}
            AccountQuery::Users(()) => answer.names.extend(auth.users().map(|it| it.name.clone())),
            AccountQuery::Roles(()) => answer.names.extend(auth.roles().map(|it| it.name.clone())),
            AccountQuery::User(name) => answer.names.clone_from(&auth.user(&name)?.roles),
            AccountQuery::Role(name) => {
                answer
                    .permissions
                    .clone_from(&auth.role(&name)?.permissions);
            }
        }
        Ok(answer)
    }
}

fn may_ask(granted: &Granted, auth: &Auth, query: &AccountQuery) -> bool {
    let name = granted.name.as_deref().filter(|_| granted.is_user);
    let own = name.and_then(|it| auth.user(it).ok());
    granted.rights.level() == Level::Admin
        || own.is_some_and(|own| match query {
            AccountQuery::User(name) => own.name == *name,
            AccountQuery::Role(name) => own.roles.contains(name),
            _ => false,
        })
}

impl Call for AuthChange {
    type Output = Accounts;

    fn plan(&self) -> Plan {
        Plan::new(Method::Administer, Needs::Leader, Effect::Writes)
    }

    fn encoded(&self) -> Vec<u8> {
        self.to_bytes()
    }

    async fn run(self, service: &Service) -> Result<Accounts, Error> {
        // If this failed after the write, the caller would conclude that nothing has changed.
        let before = service.status(&service.copy()?)?;
        let permit = |store: &Store, _: &mut Change| {
            let granted = service.permit(store, |it| it.level() == Level::Admin)?;
            let request = describe(&self).ok_or(AuthError::Forbidden)?;
            if let Self::AddUser(user) | Self::SetPassword(user) = &self {
                check_hash(&user.hash)?;
            }
            store.auth().changed(&self)?;
            service.audit(&request, &granted, "allowed");
            Ok(())
        };
        match service.replica().write_if(self.to_change(), permit).await {
            Ok(_) => Ok(service
                .copy()
                .and_then(|it| service.status(&it))
                .unwrap_or(before)),
            // A change whose caller had given up was still in the log, and came first.
            Err(Error::Refused(dui_kv::Error::EmptyKey)) => Err(AuthError::Invalid.into()),
            Err(error) => Err(error),
        }
    }
}

/// The change for the audit log, in the words of `etcdctl`. `None` if no client may make it.
fn describe(change: &AuthChange) -> Option<String> {
    let range = |grant: &dui_kv::Grant| {
        let it = grant.permission.clone().unwrap_or_default();
        let (key, end) = (it.key.escape_ascii(), it.range_end.escape_ascii());
        format!("{} {:?} {key} {end}", grant.role, it.kind())
    };
    Some(match change {
        AuthChange::Enable(true) => "auth enable".into(),
        AuthChange::Enable(false) => "auth disable".into(),
        AuthChange::AddUser(user) => format!("user add {}", user.name),
        AuthChange::DeleteUser(name) => format!("user delete {name}"),
        AuthChange::SetPassword(user) => format!("user passwd {}", user.name),
        AuthChange::GrantRole(it) => format!("user grant-role {} {}", it.user, it.role),
        AuthChange::RevokeRole(it) => format!("user revoke-role {} {}", it.user, it.role),
        AuthChange::AddRole(name) => format!("role add {name}"),
        AuthChange::DeleteRole(name) => format!("role delete {name}"),
        AuthChange::GrantPermission(it) => format!("role grant-permission {}", range(it)),
        AuthChange::RevokePermission(it) => format!("role revoke-permission {}", range(it)),
        _ => return None,
    })
}
