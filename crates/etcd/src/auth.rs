//! Auth: translates etcd's API for logins, users and roles to the service.
//!
//! A client can also log in with a token of the token file: the user name is the name of the token,
//! and the password is the token itself.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dui_kv::{AuthChange, AuthError, Grant, Permission, PermissionType, User};
use dui_node::service::{AccountQuery, Accounts, Error};
use tonic::Status;

use crate::codec::{decode, encode};
use crate::error::{Problem, status as failed};
use crate::proto::etcdserverpb::{
    AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, ChangePasswordRequest, Named,
    Names, Permissions, RevokePermissionRequest, UserAddRequest,
};
use crate::service::{Etcd, Login};

type Answer = Result<Bytes, Status>;

pub(crate) async fn authenticate(etcd: &Etcd, request: Bytes) -> Answer {
    let AuthenticateRequest { name, password } = decode(request)?;
    let login = (etcd.settings().login)(&name, &password, etcd.address());
    if login == Login::Accepted {
        let (header, token) = (Some(etcd.header().await?), password);
        return Ok(encode(AuthenticateResponse { header, token }));
    }
    match etcd.service().login(name, password).await {
        Err(Error::Denied(AuthError::NotEnabled)) if login == Login::Refused => {
            Err(Problem::WrongPassword.status())
        }
        logged_in => logged_in.map(encode).map_err(failed),
    }
}

pub(crate) async fn status(etcd: &Etcd, _request: Bytes) -> Answer {
    let header = Some(etcd.header().await?);
    let demands_tokens = (etcd.settings().login)("", "", None) != Login::NotNeeded;
    let accounts = match etcd.service().accounts(AccountQuery::Status(())).await {
        Err(Error::Unsupported(_)) => Accounts::default(),
        accounts => accounts.map_err(failed)?,
    };
    Ok(encode(AuthStatusResponse {
        header: accounts.header.or(header),
        enabled: demands_tokens || accounts.is_enabled,
        revision: accounts.revision,
    }))
}

pub(crate) async fn enable(etcd: &Etcd, _request: Bytes) -> Answer {
    administer(etcd, AuthChange::Enable(true)).await
}

pub(crate) async fn disable(etcd: &Etcd, _request: Bytes) -> Answer {
    administer(etcd, AuthChange::Enable(false)).await
}

pub(crate) async fn add_user(etcd: &Etcd, request: Bytes) -> Answer {
    let UserAddRequest {
        name,
        password,
        options,
    } = decode(request)?;
    let hash = match options.is_some_and(|options| options.no_password) {
        true => None,
        false => Some(hashed(etcd, password).await?),
    };
    administer(etcd, AuthChange::AddUser(User::new(name, hash))).await
}

/// Without a password, the request can bring a hash. That is how a migration moves passwords.
pub(crate) async fn change_password(etcd: &Etcd, request: Bytes) -> Answer {
    let ChangePasswordRequest {
        name,
        password,
        hash,
    } = decode(request)?;
    let hash = match password.is_empty() {
        true => (STANDARD.decode(hash)).map_err(|_| failed(AuthError::BadPassword))?,
        false => hashed(etcd, password).await?,
    };
    administer(etcd, AuthChange::SetPassword(User::new(name, Some(hash)))).await
}

pub(crate) async fn delete_user(etcd: &Etcd, request: Bytes) -> Answer {
    administer(etcd, AuthChange::DeleteUser(name_in(request)?)).await
}

pub(crate) async fn grant_role(etcd: &Etcd, request: Bytes) -> Answer {
    administer(etcd, AuthChange::GrantRole(decode(request)?)).await
}

pub(crate) async fn revoke_role(etcd: &Etcd, request: Bytes) -> Answer {
    administer(etcd, AuthChange::RevokeRole(decode(request)?)).await
}

pub(crate) async fn add_role(etcd: &Etcd, request: Bytes) -> Answer {
    administer(etcd, AuthChange::AddRole(name_in(request)?)).await
}

pub(crate) async fn delete_role(etcd: &Etcd, request: Bytes) -> Answer {
    administer(etcd, AuthChange::DeleteRole(name_in(request)?)).await
}

pub(crate) async fn grant_permission(etcd: &Etcd, request: Bytes) -> Answer {
    administer(etcd, AuthChange::GrantPermission(decode(request)?)).await
}

pub(crate) async fn revoke_permission(etcd: &Etcd, request: Bytes) -> Answer {
    let RevokePermissionRequest {
        role,
        key,
        range_end,
    } = decode(request)?;
    let permission = Some(Permission::new(PermissionType::ReadWrite, key, range_end));
    administer(
        etcd,
        AuthChange::RevokePermission(Grant { role, permission }),
    )
    .await
}

pub(crate) async fn users(etcd: &Etcd, _request: Bytes) -> Answer {
    names(etcd, AccountQuery::Users(())).await
}

pub(crate) async fn roles(etcd: &Etcd, _request: Bytes) -> Answer {
    names(etcd, AccountQuery::Roles(())).await
}

pub(crate) async fn user(etcd: &Etcd, request: Bytes) -> Answer {
    names(etcd, AccountQuery::User(name_in(request)?)).await
}

pub(crate) async fn role(etcd: &Etcd, request: Bytes) -> Answer {
    let query = AccountQuery::Role(name_in(request)?);
    let Accounts {
        header,
        permissions,
        ..
    } = etcd.service().accounts(query).await.map_err(failed)?;
    Ok(encode(Permissions {
        header,
        permissions,
    }))
}

async fn names(etcd: &Etcd, query: AccountQuery) -> Answer {
    let Accounts { header, names, .. } = etcd.service().accounts(query).await.map_err(failed)?;
    Ok(encode(Names { header, names }))
}

async fn administer(etcd: &Etcd, change: AuthChange) -> Answer {
    let Accounts { header, .. } = etcd.service().administer(change).await.map_err(failed)?;
    let names = Vec::new();
    Ok(encode(Names { header, names }))
}

async fn hashed(etcd: &Etcd, password: String) -> Result<Vec<u8>, Status> {
    etcd.service().hash_password(password).await.map_err(failed)
}

fn name_in(request: Bytes) -> Result<String, Status> {
    decode(request).map(|Named { name }| name)
}
